"""The preflight checks that only warn here, such as those of the machine's name or swap (upstream: app/preflight)."""

import contextlib
import os
import shutil
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

from kubette.api import changes
from kubette.api.releases import NEWEST_MINOR, Release
from kubette.apimachinery import names
from kubette.component_base import error_text
from kubette.component_base.http import proxy_rules
from kubette.component_base.node import swap_areas
from kubette.kubeadm.host import helper_programs
from kubette.stdx import control_groups, go_addresses, go_urls

_UNIT_DIRECTORIES = ("/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
_KUBELET_ENABLED = "/etc/systemd/system/multi-user.target.wants/kubelet.service"
CGROUP_V1_REFUSED_SINCE_MINOR = 35
_EXPECTS_GETENT = changes.Change(38)
_SUGGESTIONS = {"getent": "\nSuggestion: install the package that provides getent, usually glibc or libc-bin"}


def _lookup_failure(name: str) -> str:
    try:
        socket.getaddrinfo(name, None)
    except socket.gaierror as error:
        return error_text.of_lookup(error, name)
    except UnicodeError:  # One of the name's labels is too long for DNS.
        return f"lookup {name}: no such host"
    return ""


def hostname(name: str) -> Iterator[tuple[str, str]]:
    """Yield warnings if the node's name does not resolve, or cannot be the value of its label."""
    for problem in names.qualified_name(name):
        yield "Hostname", f'invalid node name format "{name}": {problem}'
    if cause := _lookup_failure(name):
        yield "Hostname", f'hostname "{name}" could not be reached'
        yield "Hostname", f'hostname "{name}": {cause}'


def swap(minor: int = NEWEST_MINOR) -> Iterator[tuple[str, str]]:
    if not swap_areas.rows():
        return
    if not changes.SWAP_IS_SUPPORTED.is_in(minor):
        gate = "the NodeSwap feature gate of the kubelet is beta but disabled by default"
        yield "Swap", f"swap is supported for cgroup v2 only; {gate}"
    else:
        yield (
            "Swap",
            "swap is supported for cgroup v2 only. The kubelet must be properly configured to use swap. Please refer "
            "to https://kubernetes.io/docs/concepts/architecture/nodes/#swap-memory, or disable swap on the node",
        )


def _has_unit(name: str) -> bool:
    return any(Path(directory, f"{name}.service").exists() for directory in _UNIT_DIRECTORIES)


def kubelet_service(minor: int) -> Iterator[tuple[str, str]]:
    name = "Service-kubelet" if changes.KUBELET_CHECK_IN_LOWER_CASE.is_in(minor) else "Service-Kubelet"
    if not _has_unit("kubelet"):
        yield name, "kubelet service does not exist"
    elif not os.path.lexists(_KUBELET_ENABLED):
        yield name, "kubelet service is not enabled, please run 'systemctl enable kubelet.service'"


def cgroups(minor: int) -> Iterator[tuple[str, str]]:
    """Yield what the kubeadm of a minor says about cgroup v1."""
    is_v1 = (control_groups.MOUNT_POINT / "memory" / "tasks").exists()
    if is_v1 and minor >= CGROUP_V1_REFUSED_SINCE_MINOR:
        yield (
            "SystemVerification",
            "cgroups v1 support is deprecated and will be removed in a future release. Please migrate to cgroups v2. "
            "To explicitly enable cgroups v1 support for kubelet v1.35 or newer, you must set the kubelet "
            "configuration option 'FailCgroupV1' to 'false'. You must also explicitly skip this validation. For more "
            "information, see https://git.k8s.io/enhancements/keps/sig-node/5573-remove-cgroup-v1",
        )
    elif is_v1 and changes.WARNS_OF_CGROUP_V1.is_in(minor):
        yield "SystemVerification", "cgroups v1 support is in maintenance mode, please migrate to cgroups v2"


def expected_programs(kubeadm: Release, control_plane: Release | None) -> tuple[list[str], list[str]]:
    """Return the programs that a kubeadm demands, and those that it recommends. A join knows no `control_plane`."""
    oldest = min(kubeadm, control_plane or kubeadm)
    demanded = [] if changes.NO_CONNTRACK.is_in(oldest.minor) else ["conntrack"]
    if changes.EXPECTS_FEWER_PROGRAMS.is_in(kubeadm.minor):
        return [*demanded, "losetup", "mount", "cp"], ["getent"] if _EXPECTS_GETENT.is_in(kubeadm.minor) else []
    demanded += ["ip", "iptables", "mount", "nsenter"]
    recommended = ["ethtool", "tc", "touch"]
    if not changes.NO_SOCAT.is_in(kubeadm):
        recommended += ["ebtables", "socat"]
    if not changes.OWN_CRI_CLIENT.is_in(kubeadm.minor):
        demanded.append("crictl")
    elif not changes.NO_CRICTL.is_in(kubeadm.minor):
        recommended.append("crictl")
    return demanded, recommended


def missing(programs: Iterable[str]) -> Iterator[tuple[str, str]]:
    for program in programs:
        if shutil.which(program) is None:
            yield f"FileExisting-{program}", f"{program} not found in system path{_SUGGESTIONS.get(program, '')}"


async def firewall(ports: Iterable[int]) -> list[tuple[str, str]]:
    """Return a warning if firewalld runs."""
    if not _has_unit("firewalld"):
        return []
    code, _ = await helper_programs.run("systemctl", "is-active", "firewalld")
    listed = " ".join(map(str, ports))
    text = f"firewalld is active, please ensure ports [{listed}] are open or your cluster may not function correctly"
    return [] if code else [("Firewalld", text)]


def _url(host: str) -> str:
    return f"https://[{host}]:1234" if ":" in host else f"https://{host}"  # Upstream shows this port too.


def _proxy_of(host: str) -> str:
    with contextlib.suppress(ValueError):  # A setting that cannot be used leads to no proxy.
        if found := proxy_rules.proxy_of(go_urls.parse(_url(host)), os.environ):
            return found.geturl()
    return ""


def proxy(host: str, networks: Iterable[str] = ()) -> Iterator[tuple[str, str]]:
    """Yield a warning for the API server's host and for each network, unless NO_PROXY exempts it."""
    if through := _proxy_of(host):
        yield (
            "HTTPProxy",
            f'Connection to "{_url(host)}" uses proxy "{through}". If that is not intended, adjust your proxy settings',
        )
    for network in networks:
        if through := _proxy_of(str(go_addresses.parse_sloppy_cidr(network)[1].network_address + 1)):
            yield (
                "HTTPProxyCIDR",
                f'connection to "{network}" uses proxy "{through}". This may lead to malfunctional cluster setup. Make '
                "sure that Pod and Services IP ranges specified correctly as exceptions in proxy configuration",
            )
