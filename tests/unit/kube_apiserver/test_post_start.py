"""What the server does before it serves its first request."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from harness.processes.eventually import eventually_async
from kubette.api import policy_rules
from kubette.api.default_roles import AUTOUPDATE
from kubette.apimachinery.status import ApiError
from kubette.component_base.run import AbortError
from kubette.kube_apiserver.bootstrap import flow_control, hooks, identity_lease
from kubette.kube_apiserver.server_id import api_server_id
from kubette.stdx import polling
from kubette.stdx.tasks import Scope
from unit.kube_apiserver.auth.test_tokens import ISSUER, key_files

pytestmark = pytest.mark.slow

ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:discovery"


@contextlib.asynccontextmanager
async def started(api: Api) -> AsyncIterator[hooks.PostStart]:
    post_start = hooks.PostStart(api.app.core, api.app.client, api.app.config)
    async with Scope() as scope:
        post_start.start(scope, 6443)
        await post_start.hold()
        yield post_start


async def unfinished(post_start: hooks.PostStart) -> list[str]:
    return [name for name, check in post_start.checks().items() if await check()]


async def test_default_objects_are_not_read_one_by_one_and_are_repaired(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    async with api_in_process.serving(tmp_path) as api:
        read: list[bytes] = []
        etcd_range = api.app.client.range

        async def counted(key: bytes, *arguments: Any, **keywords: Any) -> Any:
            read.append(key)
            return await etcd_range(key, *arguments, **keywords)

        monkeypatch.setattr(api.app.client, "range", counted)
        async with started(api) as post_start:
            assert await unfinished(post_start) == []
        assert not [key for key in read if key.endswith((b"/system:discovery", b"/catch-all", b"/v1.apps"))]
        role = (await api("GET", ROLE)).body
        await api("PUT", ROLE, {**role, "rules": []})
        async with started(api):
            assert (await api("GET", ROLE)).body["rules"] == list(policy_rules.broken_down(role["rules"]))


async def test_a_hook_that_hangs_holds_up_neither_the_others_nor_requests(tmp_path: Path, monkeypatch) -> None:
    async def hang(_: hooks.PostStart) -> None:
        await asyncio.Event().wait()

    monkeypatch.setattr(hooks.PostStart, "_rbac", hang)
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 0.01)
    async with api_in_process.serving(tmp_path) as api, started(api) as post_start, asyncio.timeout(60):
        while await unfinished(post_start) != ["poststarthook/rbac/bootstrap-roles"]:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def test_the_first_request_waits_for_the_default_objects(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    async with api_in_process.serving(tmp_path) as api, Scope() as scope:
        post_start = api.app.post_start
        monkeypatch.setattr(api.app.server, "handle", lambda _: unfinished(post_start))
        request = scope.start(api.app._handle(None))
        post_start.start(scope, 6443)
        assert await request == []


async def test_a_server_that_has_withdrawn_does_not_publish_itself_again(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    monkeypatch.setattr(hooks, "REFRESH_S", 0)
    async with api_in_process.serving(tmp_path) as api, started(api) as post_start:
        key = b"/registry/masterleases/192.0.2.10"
        assert (await api.app.client.range(key)).kvs
        await post_start.withdraw()
        for _ in range(200):  # A refresh needs only a few turns of the event loop.
            await asyncio.sleep(0)
        assert not (await api.app.client.range(key)).kvs


async def test_the_use_of_a_legacy_token_is_written_on_its_secret(tmp_path: Path) -> None:
    private, public = key_files(tmp_path)
    flags = [
        f"--service-account-key-file={public}",
        f"--service-account-signing-key-file={private}",
        f"--service-account-issuer={ISSUER}",
    ]
    secrets = "/api/v1/namespaces/default/secrets"
    async with api_in_process.serving(tmp_path, flags) as api:
        secret = (await api("POST", secrets, {"metadata": {"name": "held"}})).body
        await api.app.core.identity.tokens.legacy._note_use(secret)
        labels = (await api("GET", f"{secrets}/held")).body["metadata"]["labels"]
    assert list(labels) == ["kubernetes.io/legacy-token-last-used"]


async def test_a_start_repairs_overwritten_roles_and_bindings_unless_they_opt_out(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
    bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
    aggregation = {"clusterRoleSelectors": [{"matchLabels": {"own": "true"}}]}
    viewer = {"roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "User", "name": "guest"}]}
    async with api_in_process.serving(tmp_path) as api:
        for name in ("system:discovery", "edit"):
            await api("POST", roles, {"metadata": {"name": name}, "aggregationRule": aggregation})
        await api("POST", bindings, {"metadata": {"name": "cluster-admin"}, **viewer})
        opted_out = {"name": "system:discovery", "annotations": {AUTOUPDATE: "false"}}
        await api("POST", bindings, {"metadata": opted_out, **viewer})
        async with started(api):
            discovery = (await api("GET", ROLE)).body
            edit = (await api("GET", f"{roles}/edit")).body
            admins = (await api("GET", f"{bindings}/cluster-admin")).body
            kept = (await api("GET", f"{bindings}/system:discovery")).body
    assert "/api" in discovery["rules"][0]["nonResourceURLs"]
    assert discovery["metadata"]["annotations"] == {AUTOUPDATE: "true"}
    assert "aggregationRule" not in discovery
    assert len(edit["aggregationRule"]["clusterRoleSelectors"]) == 2
    assert "rbac.authorization.k8s.io/aggregate-to-admin" in edit["metadata"]["labels"]
    assert admins["roleRef"]["name"] == "cluster-admin"
    assert [one["name"] for one in admins["subjects"]] == ["system:masters"]
    assert kept["roleRef"]["name"] == "view"


async def test_a_server_keeps_its_lease_and_collects_those_of_dead_servers(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(identity_lease, "RENEW_S", 0.02)
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
    of_a_server = {"apiserver.kubernetes.io/identity": "kube-apiserver"}
    own = api_server_id(socket.gethostname())

    async def wait_for_names(*names: str) -> None:
        async for _ in polling.Attempts(pause=0.02):
            if {one["metadata"]["name"] for one in (await api("GET", leases)).body["items"]} == set(names):
                return

    async with api_in_process.serving(tmp_path) as api, asyncio.timeout(60):
        await api("POST", "/api/v1/namespaces", {"metadata": {"name": "kube-system"}})
        for name, labels, year in (("dead", of_a_server, 2020), ("alive", of_a_server, 2200), ("other", {}, 2020)):
            spec = {"leaseDurationSeconds": 3600, "renewTime": f"{year}-01-01T00:00:00.000000Z"}
            await api("POST", leases, {"metadata": {"name": name, "labels": labels}, "spec": spec})
        async with started(api):
            await wait_for_names(own, "alive", "other")
            assert (await api("DELETE", f"{leases}/{own}")).status == 200
            await wait_for_names(own, "alive", "other")


async def test_an_edit_of_a_default_flow_schema_stays_only_with_its_annotation(tmp_path: Path) -> None:
    schemas = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
    wishes = {"probes": "true", "system-nodes": "False"}
    defaults = {one["metadata"]["name"]: one["spec"] for one in flow_control.flow_schemas()}
    async with api_in_process.serving(tmp_path) as api:
        for name, wish in wishes.items():
            metadata = {"name": name, "annotations": {"apf.kubernetes.io/autoupdate-spec": wish}}
            await api("POST", schemas, {"metadata": metadata, "spec": defaults[name] | {"matchingPrecedence": 7}})
        async with started(api):
            found = [(await api("GET", f"{schemas}/{name}")).body for name in wishes]
    assert [one["spec"]["matchingPrecedence"] for one in found] == [2, 7]


async def test_an_own_flow_schema_that_is_marked_as_a_default_is_deleted(tmp_path: Path) -> None:
    schemas = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
    wishes = {"copied": "true", "own": "false"}
    async with api_in_process.serving(tmp_path) as api:
        for name, wish in wishes.items():
            metadata = {"name": name, "annotations": {"apf.kubernetes.io/autoupdate-spec": wish}}
            await api("POST", schemas, {"metadata": metadata, "spec": flow_control.flow_schemas()[1]["spec"]})
        async with started(api):
            kinds = [(await api("GET", f"{schemas}/{name}")).body["kind"] for name in wishes]
    assert kinds == ["Status", "FlowSchema"]


async def test_an_edited_flow_schema_of_an_earlier_kubette_stays_as_it_is(tmp_path, monkeypatch):
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    schemas = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
    [default] = (one for one in flow_control.flow_schemas() if one["metadata"]["name"] == "probes")
    edited = default | {"spec": default["spec"] | {"matchingPrecedence": 7}}
    async with api_in_process.serving(tmp_path) as api:
        await api("POST", schemas, edited, query={"fieldManager": "kube-apiserver"})
        async with started(api):
            assert (await api("GET", f"{schemas}/probes")).body["spec"]["matchingPrecedence"] == 7
            new = (await api("GET", f"{schemas}/global-default")).body
    assert flow_control.restored(new, new | {"spec": edited["spec"]}) == new


async def add_unreachable_webhook(api: Api, resource: str) -> None:
    """Register a webhook that fails closed. Its Service does not exist."""
    rule = {"operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]}
    webhook = {
        "name": "policy.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
        "rules": [rule],
    }
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    assert (await api("POST", path, {"metadata": {"name": "policy"}, "webhooks": [webhook]})).status == 201


@pytest.mark.parametrize(
    ("resource", "words"),
    [
        ("clusterroles", '"rbac/bootstrap-roles" failed: unable to initialize roles: timed out'),
        ("priorityclasses", "failed: unable to add default system priority classes: timed out"),
        ("flowschemas", "failed: unable to initialize APF bootstrap configuration: context deadline exceeded"),
    ],
)
async def test_a_server_that_cannot_write_vital_defaults_exits(
    tmp_path: Path, monkeypatch, resource: str, words: str
) -> None:
    impatient = {name: hook._replace(patience_s=0) for name, hook in hooks._VITAL_HOOKS.items()}
    monkeypatch.setattr(hooks, "_VITAL_HOOKS", impatient)
    async with api_in_process.serving(tmp_path) as api, asyncio.timeout(30):
        await add_unreachable_webhook(api, resource)
        with pytest.raises(AbortError, match=words):
            async with started(api):
                await asyncio.Event().wait()


async def test_a_server_is_healthy_without_its_config_maps_and_writes_them_later(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    path = "/api/v1/namespaces/kube-system/configmaps/kube-apiserver-legacy-service-account-token-tracking"
    async with api_in_process.serving(tmp_path) as api:
        await add_unreachable_webhook(api, "configmaps")
        async with started(api) as post_start:
            assert await unfinished(post_start) == []
            assert (await api("GET", path)).status == 404
            await api("DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/policy")
            await eventually_async(lambda: api("GET", path), lambda answer: answer.status == 200)


async def test_the_error_of_a_refused_default_role_names_it(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    async with api_in_process.serving(tmp_path) as api, started(api) as post_start:
        await api("DELETE", ROLE)
        await add_unreachable_webhook(api, "clusterroles")
        words = "unable to reconcile clusterrole.rbac.authorization.k8s.io/system:discovery: .*failed calling webhook"
        with pytest.raises(ApiError, match=words):
            await post_start._rbac()
