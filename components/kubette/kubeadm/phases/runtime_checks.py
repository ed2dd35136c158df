"""The preflight's checks of the container runtime, which each release words and weighs differently.

If the runtime cannot be reached, v1.30 fails the check `CRI` and quotes crictl. v1.31 to v1.34 only warn, so a worker
goes on to join, and a control plane fails at its images. Since v1.35, `CRI` and `ContainerRuntimeVersion` both fail.
"""

import json

from kubette.api import changes
from kubette.api.releases import Release
from kubette.component_base import logs
from kubette.kubeadm.host import container_runtime
from kubette.stdx.clock import utc_now

STRICT_SINCE_MINOR = 35
_FALLBACK_ENDS_IN_1_38 = changes.Backport(("1.35.9", "1.37.0"))
_FALLBACK_HAS_NO_END = changes.Change(38)
UNREACHABLE = "could not connect to the container runtime"

Findings = list[tuple[str, str]]

log = logs.logger(__name__)


async def readiness(socket: str, minor: int) -> Findings:
    """Return the errors of the check `CRI`."""
    log.line("I", "validating the container runtime", level=1)
    if not changes.OWN_CRI_CLIENT.is_in(minor):
        failure = await container_runtime.service_failure(socket, "runtime")
        return [("CRI", f"container runtime is not running: {_as_crictl(failure)}")] if failure else []
    if failure := await container_runtime.connection_failure(socket):
        if minor >= STRICT_SINCE_MINOR:
            return [("CRI", f"{UNREACHABLE}: {failure}")]
        lead = "[preflight] WARNING: Couldn't create the interface used for talking to the container runtime"
        log.line("W", f"{lead}: {failure}")
        return []
    failure = await container_runtime.status_failure(socket)
    return [("CRI", failure)] if failure else []


def _as_crictl(failure: str) -> str:
    time = utc_now().strftime("%Y-%m-%dT%H:%M:%SZ")
    return f'output: time="{time}" level=fatal msg={json.dumps(failure)}\n, error: exit status 1'


def _end_of_fallback(kubeadm: Release) -> str:
    """Return when this kubeadm expects the kubelet to need RuntimeConfig. Upstream has put that off several times."""
    if _FALLBACK_HAS_NO_END.is_in(kubeadm.minor):
        return "a future release"
    return "1.38" if _FALLBACK_ENDS_IN_1_38.is_in(kubeadm) else f"1.{kubeadm.minor + 1}"


async def age(socket: str, kubeadm: Release) -> tuple[Findings, Findings]:
    """Return the warnings and the errors of the check `ContainerRuntimeVersion`."""
    name = "ContainerRuntimeVersion"
    if kubeadm.minor < STRICT_SINCE_MINOR:
        return [], []
    log.line("I", "validating the container runtime version compatibility", level=1)
    if failure := await container_runtime.connection_failure(socket):
        return [], [(name, f"{UNREACHABLE}: {failure}")]
    try:
        if await container_runtime.has_runtime_config(socket):
            return [], []
    except container_runtime.CallError as error:
        lead = "could not check if the runtime config is available: failed to call RuntimeConfig gRPC method"
        return [], [(name, f"{lead}: {error}")]
    advice = (
        "You must update your container runtime to a version that supports the CRI method RuntimeConfig. "
        f"Falling back to using cgroupDriver from kubelet config will be removed in {_end_of_fallback(kubeadm)}. "
        "For more information, see https://git.k8s.io/enhancements/keps/sig-node/4033-group-driver-detection-over-cri"
    )
    return [(name, advice)], []


async def warn_of_sandbox_image(socket: str, wanted: str, minor: int) -> None:
    found = await container_runtime.sandbox_image(socket)
    if found and found != wanted:
        gap = " " if changes.SANDBOX_WARNING_HAS_SPACE.is_in(minor) else ""
        log.line(
            "W",
            f'detected that the sandbox image "{found}" of the container runtime is inconsistent with that used by '
            f'kubeadm.{gap}It is recommended to use "{wanted}" as the CRI sandbox image.',
        )
