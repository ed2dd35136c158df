"""Pure: which kernel parameters a pod may set (kubelet/sysctl)."""

from collections.abc import Collection, Mapping

from kubette.apimachinery import k8s
from kubette.component_base.node.sysctl_names import dotted, namespace_of
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

# These are namespaced, and setting them does no harm to other pods.
SAFE = frozenset(
    [
        "kernel.shm_rmid_forced",
        "net.ipv4.ip_local_port_range",
        "net.ipv4.tcp_syncookies",
        "net.ipv4.ping_group_range",
        "net.ipv4.ip_unprivileged_port_start",
        "net.ipv4.ip_local_reserved_ports",
        "net.ipv4.tcp_keepalive_time",
        "net.ipv4.tcp_fin_timeout",
        "net.ipv4.tcp_keepalive_intvl",
        "net.ipv4.tcp_keepalive_probes",
    ]
)
# Later releases allow these too, up to 1.38.
_SAFE_SINCE = {
    "net.ipv4.tcp_rmem": (1, 32),
    "net.ipv4.tcp_wmem": (1, 32),
    "net.ipv4.tcp_slow_start_after_idle": (1, 37),
    "net.ipv4.tcp_notsent_lowat": (1, 37),
}
_IPC = ("kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue.")


def of_sandbox(pod: k8s.Pod, defaults: Mapping[str, str]) -> dict[str, str]:
    """Return the pod's parameters, and the node's defaults for the namespaces that the pod does not share with it."""
    is_own = {
        "ipc": not pod["spec"].get("hostIPC"),
        "net": not pod_spec.host_network(pod),
        "uts": not pod_spec.host_network(pod),
        "user": pod_spec.has_own_users(pod),
    }
    found = {dotted(name): value for name, value in defaults.items() if is_own[namespace_of(dotted(name))]}
    for entry in get_in(pod["spec"], "securityContext", "sysctls") or []:
        found[dotted(entry["name"])] = str(entry["value"])
    return found


def added_in(release: tuple[int, int]) -> tuple[str, ...]:
    """Return the parameters besides `SAFE` that every node of the release allows."""
    return tuple(name for name, since in _SAFE_SINCE.items() if release >= since)


def refusal(pod: k8s.Pod, unsafe: Collection[str]) -> str:
    """Return why the pod may not have its sysctls, if so. `unsafe` are the patterns that the node allows."""
    for entry in get_in(pod["spec"], "securityContext", "sysctls") or []:
        name = dotted(entry["name"])
        if name not in SAFE and not any(_matches(name, dotted(pattern)) for pattern in unsafe):
            return f'"{name}" not allowlisted'
        if pod_spec.host_network(pod) and name.startswith("net."):
            return f'"{name}" not allowed with host Net enabled'
        if pod["spec"].get("hostIPC") and name.startswith(_IPC):
            return f'"{name}" not allowed with host IPC enabled'
    return ""


def _matches(name: str, pattern: str) -> bool:
    return name.startswith(pattern[:-1]) if pattern.endswith("*") else name == pattern
