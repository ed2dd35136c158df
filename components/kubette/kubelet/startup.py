"""What the kubelet needs before it can run: its credentials for the API, and its container runtime."""

import contextlib

from kubette.client import kubeconfig
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.run import StartupError
from kubette.kubelet.configuration import config
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.serving.certificates import ClientCertificates
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

RUNTIME_WAIT_S = 0.05


async def connect_to_api(settings: config.Config, stack: contextlib.AsyncExitStack) -> Client | None:
    """Return an API client with the node's credentials, bootstrapping them if needed, or None in standalone mode."""
    if not settings.kubeconfig:
        log.info("Standalone mode, no API client")
        return None
    certificates = ClientCertificates(settings, SYSTEM_CLOCK)
    if settings.bootstrap_kubeconfig:
        await certificates.bootstrap()
    try:
        found = certificates.client_config()
    except kubeconfig.KubeconfigError as error:
        raise StartupError(f"failed to run Kubelet: unable to load kubeconfig: {error}") from error
    client = await stack.enter_async_context(
        Client(found, f"kubelet/{version.git_version()} ({version.go_platform()}) kubernetes", "kubelet")
    )
    if settings.rotate_certificates:
        scope = await stack.enter_async_context(Scope())
        scope.start(certificates.rotate(client), name="certificate rotation")
    return client


async def connect_to_runtime(settings: config.Config, stack: contextlib.AsyncExitStack) -> CriClient:
    return await stack.enter_async_context(CriClient(settings.runtime_endpoint, settings.runtime_timeout_s))


async def cgroup_driver(cri: CriClient, settings: config.Config) -> str:
    """Return the runtime's cgroup driver, or else the configured one. There is none without cgroupsPerQOS."""
    if not settings.cgroups_per_qos:
        return ""
    async for failures in polling.Attempts(pause=RUNTIME_WAIT_S):
        try:
            driver = await cri.cgroup_driver()
            break
        except CriError as error:
            if not failures:
                log.info("Waiting for the container runtime", endpoint=settings.runtime_endpoint, err=str(error))
    return driver or settings.cgroup_driver
