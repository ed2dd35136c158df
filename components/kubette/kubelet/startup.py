"""What the kubelet needs before it can run: its credentials for the API, its container runtime, and a fitting node.

The checks have the order and the words of upstream's cmd/kubelet/app, because people search for those words.
"""

import asyncio
import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from kubette.api import changes, releases
from kubette.apimachinery import quantity
from kubette.client import kubeconfig, transport
from kubette.client.rest import Client
from kubette.component_base import error_text, logs, version
from kubette.component_base.crypto import tls
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.node import swap_areas
from kubette.component_base.run import FatalError, StartupError
from kubette.cri import dialing
from kubette.kubelet.configuration import config
from kubette.kubelet.containers import user_namespaces
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.node import node_addresses
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.serving.certificates import ClientCertificates
from kubette.stdx import go_addresses, polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

RUNTIME_WAIT_S = 0.05
SOCKET_PATIENCE_S = 1.0
RUNTIME_START_S_MAX = 90.0  # That is how long systemd lets a unit start.
RUNTIME_RESPONSE_S_MAX = 20.0
_RUN = "failed to run Kubelet"


@contextlib.contextmanager
def _step(*prefixes: str) -> Iterator[None]:
    try:
        yield
    except (StartupError, kubeconfig.KubeconfigError, CriError, OSError) as error:
        raise StartupError(": ".join([*prefixes, error_text.describe(error)])) from error


def prepare_files(settings: config.Config) -> None:
    """Check the server's files, and make the kubelet's directories. Raises StartupError."""
    with _step("failed to construct kubelet dependencies"):
        if not (settings.server_tls_bootstrap or settings.tls_cert_file or settings.tls_key_file):
            pair = (f"{settings.cert_dir}/kubelet.crt", f"{settings.cert_dir}/kubelet.key")
            unreadable = [path for path in pair if not os.access(path, os.R_OK)]
            # Upstream also refuses a key alone. A power cut between the two writes leaves that, so it is replaced.
            if unreadable == [pair[1]]:
                raise StartupError(f"error reading {pair[1]}, certificate and key must be supplied as a pair")
        if path := settings.client_ca_file:
            with _step(f"unable to load client CA file {path}"):
                tls.read_authorities(path, f"error creating pool from {path}")
    with _step(_RUN):
        for directory in (settings.root_dir, f"{settings.root_dir}/pods", settings.pod_logs_dir):
            os.makedirs(directory, exist_ok=True)


async def connect_to_api(
    settings: config.Config, stack: contextlib.AsyncExitStack, metrics: Registry | None = None
) -> Client | None:
    """Return an API client with the node's credentials, bootstrapping them if needed, or None in standalone mode."""
    if not settings.kubeconfig:
        log.info("Standalone mode, no API client")
        _check_standalone(settings)
        return None
    certificates = ClientCertificates(settings, SYSTEM_CLOCK)
    if settings.bootstrap_kubeconfig:
        with _step(_RUN):
            await certificates.bootstrap()
    rotates = settings.rotate_certificates
    with _step(_RUN, "unable to load kubeconfig" if rotates else "invalid kubeconfig"):
        found = certificates.client_config()
    if rotates and found.cert_file:
        with _step(_RUN, "failed to initialize client certificate manager"):
            tls.check_pair(found.cert_file, found.key_file)
    with _step(
        _RUN, "unable to configure TLS for the rest client" if rotates else "failed to initialize kubelet client"
    ):
        transport.check(found)
    client = await stack.enter_async_context(
        Client(found, f"kubelet/{version.git_version()} ({version.go_platform()}) kubernetes")
    )
    if rotates:
        certificates.show(metrics or Registry())
        scope = await stack.enter_async_context(Scope())
        scope.start(certificates.rotate(client), name="certificate rotation")
    return client


def _check_standalone(settings: config.Config) -> None:
    if "kind" not in settings.raw:
        return  # Without a configuration file, upstream's defaults use no webhook.
    if settings.webhook_authentication:
        raise StartupError(f"{_RUN}: no client provided, cannot use webhook authentication")
    if settings.authorization_mode == "Webhook":
        raise StartupError(f"{_RUN}: no client provided, cannot use webhook authorization")


async def connect_to_runtime(settings: config.Config, stack: contextlib.AsyncExitStack) -> CriClient:
    """Return a client of a runtime that speaks CRI v1. Raises StartupError."""
    endpoint = settings.runtime_endpoint
    scheme, _, path = endpoint.rpartition("://")
    if scheme == "tcp":
        raise StartupError(f"{_RUN}: only support unix socket endpoint")
    if scheme not in ("", "unix"):
        raise StartupError(f'{_RUN}: protocol "{scheme}" not supported')
    cri = await stack.enter_async_context(CriClient(f"unix:{path}", settings.runtime_timeout_s))
    with _step(_RUN, "validate service connection", f'validate CRI v1 runtime API for endpoint "{endpoint}"'):
        await _wait_socket(path)
        await _wait_response(cri)
    return cri


async def _wait_socket(path: str) -> None:
    """Raise CriError unless the socket accepts connections soon.

    Upstream's kubelet does not wait. At a boot ours is up before the runtime, and a restart would cost ten seconds. So
    it waits for a moment, and then for as long as init is starting the runtime.
    """
    async for _ in polling.Attempts(RUNTIME_START_S_MAX, pause=RUNTIME_WAIT_S):
        if await polling.until(lambda: not dialing.failure(path), SOCKET_PATIENCE_S, RUNTIME_WAIT_S):
            return
        if not await asyncio.to_thread(_is_runtime_starting):
            break
    if cause := dialing.failure(path):
        raise CriError("Unavailable", cause)


def _is_runtime_starting() -> bool:
    try:
        jobs = subprocess.run(["systemctl", "list-jobs"], capture_output=True, timeout=30, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return b" containerd.service " in jobs.stdout


async def _wait_response(cri: CriClient) -> None:
    """containerd listens a moment before its CRI plugin is initialized."""
    async for _ in polling.Attempts(RUNTIME_RESPONSE_S_MAX, pause=RUNTIME_WAIT_S):
        try:
            await cri.version()
            return
        except CriError as error:
            if error.code == "Unimplemented":
                raise
            failure = error
    raise failure


async def cgroup_driver(cri: CriClient, settings: config.Config) -> str:
    """Return the runtime's cgroup driver, or else the configured one. There is none without cgroupsPerQOS."""
    if not settings.cgroups_per_qos:
        return ""
    async for _ in polling.Attempts(RUNTIME_RESPONSE_S_MAX, pause=RUNTIME_WAIT_S):
        try:
            return await cri.cgroup_driver() or settings.cgroup_driver
        except CriError as error:
            failure = error
    raise StartupError(f"{_RUN}: {failure}")


def check_node(settings: config.Config, node: NodeState) -> None:
    """Raise StartupError for settings that this node cannot have."""
    if settings.fail_swap_on and swap_areas.rows():
        advice = "please disable swap or set --fail-swap-on flag to false"
        raise StartupError(f"{_RUN}: running with swap on is not supported, {advice}")
    _check_node_ips(settings.node_ips)
    if changes.REFUSES_LAST_USER_ID.is_in(releases.parse(version.git_version())):
        _check_pod_ids(settings)
    if settings.tls_cert_file and settings.enable_server and not settings.server_tls_bootstrap:
        with _step(
            _RUN,
            "failed to create kubelet",
            "failed to initialize file based certificate manager",
            "unable to set up dynamic certificate manager for kubelet server cert files",
        ):
            tls.check_pair(settings.tls_cert_file, settings.tls_key_file)
    capacities = {"cpu": node.machine.cpus, "memory": node.machine.memory_bytes, "hugepages-1Gi": 0, "hugepages-2Mi": 0}
    for name, capacity in capacities.items():
        reserved = sum((quantity.parse(table.get(name, "0")) for table in node.reserved), quantity.zero())
        if reserved.value > capacity:
            raise FatalError(
                "Failed to start ContainerManager",
                f'invalid Node Allocatable configuration. Resource "{name}" has a reservation of {reserved} but '
                f"capacity of {capacity}. Expected capacity >= reservation.",
            )


def _check_pod_ids(settings: config.Config) -> None:
    ranges = user_namespaces.IdRanges(Path(settings.root_dir, "pods"), settings.ids_per_pod, settings.max_pods)
    try:
        ranges.check_end()
    except user_namespaces.UserNamespaceError as error:
        raise StartupError(f"{_RUN}: failed to create kubelet: create user namespace manager: {error}") from None


def _check_node_ips(addresses: tuple[str, ...]) -> None:
    families = [address.version for address in map(go_addresses.ip_or_none, addresses) if address]
    if len(families) != len(set(families)):
        problem = "must contain either a single IP or a dual-stack pair of IPs"
    elif len(families) == 2 and not node_addresses.are_specified(addresses):
        problem = "dual-stack node IP cannot include '0.0.0.0' or '::'"
    else:
        return
    raise StartupError(f'{_RUN}: bad --node-ip "{",".join(addresses)}": {problem}')
