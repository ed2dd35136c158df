"""A certificate key is good for two hours: kubeadm's phases against the API server, with the two controllers that see
to it.
"""

import asyncio
import contextlib
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from aiohttp import web

from harness.kube_api import api_in_process
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.http import http_server
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_controller_manager import context as manager
from kubette.kube_controller_manager.bootstrap import tokens
from kubette.kube_controller_manager.bootstrap.cleaner import TokenCleaner
from kubette.kube_controller_manager.garbage_collector.controller import GarbageCollector
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import shared_certs
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.kubeadm.phases import join, upload
from kubette.kubeadm.phases.context import Context
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

pytestmark = pytest.mark.slow

NEVER_S = 30.0
TWO_HOURS_S = 7200


def machine(directory: Path, key: str = "") -> Context:
    return Context(
        Cluster("v1.37.0", certificates_dir=str(directory)),
        Local("cp", "a"),
        lambda _: None,
        upload_certs=True,
        certificate_key=key,
    )


async def clean_up_at(now: float, client: Client) -> None:
    """Run the controllers at that time of day until the certificates are gone."""
    clock: Any = SimpleNamespace(wall=lambda: now, monotonic=SYSTEM_CLOCK.monotonic)
    options, features = SimpleNamespace(concurrent_gc_syncs=1), FeatureGates(version.git_version())
    async with (
        Scope() as scope,
        client.watch(resources.SECRETS, "kube-system", field_selector="metadata.name=kubeadm-certs") as changes,
    ):
        context = manager.Context(
            options, client, InformerFactory(client), lambda _: client, scope, Registry(), features, clock
        )
        controllers = TokenCleaner(context), GarbageCollector(context)
        context.informers.start(scope)
        for controller in controllers:
            scope.start(controller.run())
        async for change, _ in changes:
            if change == "DELETED":
                return


async def test_a_certificate_key_opens_nothing_after_the_next_upload_or_after_two_hours(tmp_path: Path) -> None:
    first = machine(tmp_path / "first")
    for path in shared_certs.files_of(first.cluster, first.pki).values():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("secret")
    async with api_in_process.serving(tmp_path) as api, contextlib.AsyncExitStack() as stack, asyncio.timeout(NEVER_S):
        await api("POST", "/api/v1/namespaces", {"metadata": {"name": "kube-system"}})
        runner = web.ServerRunner(
            web.Server(api.app.server.handle, handler_cancellation=True, **http_server.OPTIONS), shutdown_timeout=0.1
        )
        port = await stack.enter_async_context(http_server.running(runner, "127.0.0.1", 0, None))
        kubeconfig = {
            "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{port}"}}],
            "users": [{"name": "u", "user": {"token": api_in_process.TOKEN}}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        }
        client = await stack.enter_async_context(cluster_api.connect(kubeconfig))
        await upload.upload_certs(first, client)
        old_key, first.certificate_key, began = first.certificate_key, "", SYSTEM_CLOCK.wall()
        await upload.upload_certs(first, client)
        with pytest.raises(ConfigError, match="message authentication failed"):
            await join._download_certs(machine(tmp_path / "late", old_key), kubeconfig)
        await join._download_certs(machine(tmp_path / "second", first.certificate_key), kubeconfig)
        assert (tmp_path / "second/ca.key").read_text() == "secret"

        (owner,) = meta.owner_references(await client.get(resources.SECRETS, "kube-system", "kubeadm-certs"))
        end = tokens.expires_at(await client.get(resources.SECRETS, "kube-system", owner["name"]))
        assert end is not None
        assert int(began) <= end - TWO_HOURS_S <= SYSTEM_CLOCK.wall()
        await clean_up_at(end, await stack.enter_async_context(Client(client.config)))
        with pytest.raises(ConfigError, match="This Secret might have expired"):
            await join._download_certs(machine(tmp_path / "late", first.certificate_key), kubeconfig)
    assert not (tmp_path / "late").exists()


def test_a_missing_file_is_skipped_and_a_missing_entry_is_named(tmp_path: Path) -> None:
    key = shared_certs.new_key()
    shared = {"ca.key": tmp_path / "ca.key"}
    shared_certs.decrypt(shared, key, shared_certs.encrypt(shared, key))
    assert not shared["ca.key"].exists()
    with pytest.raises(ConfigError, match="does not include the required certificate or key"):
        shared_certs.decrypt(shared, key, {})
