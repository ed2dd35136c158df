"""Checks the machine before anything is written (upstream: cmd/kubeadm/app/preflight)."""

import errno
import os
import shutil
import socket
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from kubette.api import releases
from kubette.component_base import logs, version
from kubette.component_base.node import machine_size
from kubette.kubeadm.configuration import config
from kubette.kubeadm.host import container_runtime, surroundings
from kubette.kubeadm.phases import external_etcd
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.stdx import go_addresses, ip_family, system_errors
from kubette.stdx.ip_family import IPV4

_SCHEDULER_PORT = 10259
_CONTROLLER_MANAGER_PORT = 10257
_KUBELET_PORT = 10250
_ETCD_PORTS = (2379, 2380)
_CPUS_MIN = 2
_MEMORY_MB_MIN = 1700
_CONNECT_TIMEOUT_S = 10.0
_KUBELET_ENABLED = "/etc/systemd/system/multi-user.target.wants/kubelet.service"
_IP_FORWARD = "/proc/sys/net/ipv4/ip_forward"
_IPV6_FORWARD = "/proc/sys/net/ipv6/conf/default/forwarding"
_MANIFESTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")

log = logs.logger(__name__)


def _port_in_use(port: int) -> bool:
    for family in ip_family.BOTH:
        try:
            with socket.socket(family.number) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind((family.any_address, port))
        except OSError as error:  # A kernel without IPv6 refuses even the socket.
            if error.errno == errno.EADDRINUSE:
                return True
    return False


def _file_check(path: str) -> Iterator[tuple[str, str]]:
    log.line("I", f"validating the existence of file {path}", level=1)
    if Path(path).exists():
        yield f"FileAvailable-{path.replace('/', '-')}", f"{path} already exists"


def _directory_check(path: Path) -> Iterator[tuple[str, str]]:
    name = f"DirAvailable-{str(path).replace('/', '-')}"
    try:
        if any(path.iterdir()):
            yield name, f"{path} is not empty"
    except FileNotFoundError:
        return
    except OSError as error:
        yield name, f"unable to check if {path} is empty: open {path}: {system_errors.cause(error)}"


def _port_checks(ports: tuple[int, ...]) -> Iterator[tuple[str, str]]:
    for port in ports:
        log.line("I", f"validating availability of port {port}", level=1)
        if _port_in_use(port):
            yield f"Port-{port}", f"Port {port} is in use"


def root() -> list[tuple[str, str]]:
    return [("IsPrivilegedUser", "user is not running as root")] if os.geteuid() != 0 else []


def _connection_failure(path: Path) -> str:
    """Connect to the runtime and return the error, if any. Its socket proves nothing, as a killed runtime leaves it."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(_CONNECT_TIMEOUT_S)
        try:
            probe.connect(os.fspath(path))
        except OSError as error:
            return system_errors.cause(error)
    return ""


def _size_warnings() -> Iterator[tuple[str, str]]:
    """Yield warnings about too few CPUs or too little memory. Upstream fails here, but our control plane needs less."""
    size = machine_size.read() or machine_size.Size()
    if 0 < size.cpus < _CPUS_MIN:
        yield "NumCPU", f"the number of available CPUs {size.cpus} is less than the required {_CPUS_MIN}"
    if 0 < size.memory_bytes < _MEMORY_MB_MIN << 20:
        yield "Mem", f"the system RAM ({size.memory_bytes >> 20} MB) is less than the minimum {_MEMORY_MB_MIN} MB"


def _machine_checks(context: Context, control_plane_version: str = "") -> Iterator[tuple[str, str]]:
    """Check what every node needs: a runtime, a kubelet and the kubelet's port."""
    log.line("I", "validating the container runtime", level=1)
    socket_path = Path(context.local.cri_socket.removeprefix("unix://"))
    if cause := _connection_failure(socket_path):
        yield (
            "CRI",
            "could not connect to the container runtime: failed to create new CRI runtime service: validate "
            "service connection: "
            f'validate CRI v1 runtime API for endpoint "{context.local.cri_socket}": rpc error: code = Unavailable '
            f'desc = connection error: desc = "transport: Error while dialing: dial unix {socket_path}: connect: '
            f'{cause}"',
        )
    _warn_of(surroundings.swap())
    _warn_of(surroundings.hostname(context.local.node_name))
    # kubeadm does not install the kubelet, so it must already exist.
    if shutil.which("kubelet") is None:
        yield (
            "KubeletVersion",
            "couldn't get kubelet version: cannot execute 'kubelet --version': executable file not found in $PATH",
        )
    else:
        yield from _kubelet_version(control_plane_version)
    if not os.path.lexists(_KUBELET_ENABLED):
        _warn("Service-Kubelet", "kubelet service is not enabled, please run 'systemctl enable kubelet.service'")
    yield from _port_checks((_KUBELET_PORT,))


def _forwarding(addresses: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Check that the families of these addresses and networks are forwarded, because the machine routes for pods."""
    for path in sorted({_IP_FORWARD if ip_family.of(each) == IPV4 else _IPV6_FORWARD for each in addresses}):
        name = f"FileContent-{path.replace('/', '-')}"
        if not Path(path).exists():
            yield name, f"{path} does not exist"
        elif not Path(path).read_text().startswith("1"):
            yield name, f"{path} contents are not set to 1"


def _kubelet_version(control_plane_version: str) -> Iterator[tuple[str, str]]:
    """Check the kubelet's version. A join does not know the control plane's yet, so it lets a newer kubelet pass."""
    log.line("I", "validating kubelet version", level=1)
    kubelet = releases.parse(version.installed("kubelet"))
    control_plane = releases.parse(control_plane_version) if control_plane_version else kubelet
    if kubelet < releases.oldest_kubelet(releases.parse(version.git_version())):
        yield (
            "KubeletVersion",
            f'Kubelet version "{str(kubelet)[1:]}" is lower than kubeadm can support. Please upgrade kubelet',
        )
    if releases.is_newer_line(kubelet, control_plane):
        yield (
            "KubeletVersion",
            "the kubelet version is higher than the control plane version. This is not a supported version skew and "
            "may lead to a malfunctional "
            f'cluster. Kubelet version: "{str(kubelet)[1:]}" Control plane version: "{str(control_plane)[1:]}"',
        )


def _kubernetes_version(context: Context) -> Iterator[str]:
    """Yield a warning if kubeadm is older than the cluster. Upstream lets it try anyway."""
    wanted = releases.parse(context.cluster.kubernetes_version)
    own = releases.parse(version.git_version())
    if wanted.minor > own.minor:
        yield (
            "Kubernetes version is greater than kubeadm version. Please consider to upgrade kubeadm. "
            f"Kubernetes version: {str(wanted)[1:]}. Kubeadm version: {own.major}.{own.minor}.x"
        )


def _networks(context: Context) -> Iterable[str]:
    return ip_family.listed(f"{context.cluster.service_subnet},{context.cluster.pod_subnet}")


def _component_checks(context: Context) -> Iterator[tuple[str, str]]:
    _warn_of(_size_warnings())
    _warn_of(surroundings.proxy(context.local.advertise_address, _networks(context)))
    yield from _port_checks((context.local.bind_port, _SCHEDULER_PORT, _CONTROLLER_MANAGER_PORT))
    for name in _MANIFESTS:
        yield from _file_check(f"{config.MANIFESTS_DIR}/{name}.yaml")


def _endpoint_checks(endpoint: str) -> Iterator[tuple[str, str]]:
    """Check the way to the API server. As upstream, a join by a name or a file does not check the forwarding."""
    if not endpoint:
        return
    host, _ = ip_family.split_port(endpoint)
    _warn_of(surroundings.proxy(host))
    if address := go_addresses.sloppy_ip_or_none(host):
        yield from _forwarding([str(address)])


def _etcd_checks(context: Context) -> Iterator[tuple[str, str]]:
    if context.cluster.etcd_external:
        # With a certificate key, these files are downloaded later.
        for path in [] if context.certificate_key else context.cluster.external_etcd_files():
            if not Path(path).exists():
                yield "ExternalEtcdClientCertificates", f"{path} doesn't exist"
        return
    yield from _port_checks(_ETCD_PORTS)
    yield from _directory_check(Path(context.cluster.etcd_data_dir))


async def run(context: Context, *, joining: bool) -> None:
    """Run the checks, and raise a PhaseError that lists the failed ones that are not ignored."""
    ignored = context.local.ignore_preflight_errors
    context.say("[preflight] Running pre-flight checks")
    judge(root(), ignored)
    findings: list[tuple[str, str]] = []
    if joining:
        for name in ("kubelet.conf", "bootstrap-kubelet.conf"):
            findings += _file_check(f"{config.KUBERNETES_DIR}/{name}")
        findings += _machine_checks(context)
        findings += [] if context.control_plane else _file_check(str(context.ca_certificate))
        findings += _endpoint_checks(context.discovery.endpoint if context.discovery else "")
    else:
        for text in _kubernetes_version(context):
            _warn("KubernetesVersion", text)
        _warn_of(await surroundings.firewall((context.local.bind_port, _KUBELET_PORT)))
        findings += _component_checks(context)
        findings += _machine_checks(context, context.cluster.kubernetes_version)
        findings += _forwarding([context.local.advertise_address, *_networks(context)])
        findings += [("ExternalEtcdVersion", text) async for text in external_etcd.problems(context.cluster)]
        findings += _etcd_checks(context)
    judge(findings, ignored)


def run_control_plane(context: Context) -> None:
    """Run the additional checks for a joining control plane. Raises PhaseError."""
    judge([*_component_checks(context), *_etcd_checks(context)], context.local.ignore_preflight_errors)


async def pull_images(context: Context, prefix: str = "preflight", ignored: frozenset[str] | None = None) -> None:
    """Pull the images before the kubelet needs them. Raises PhaseError unless the check ImagePull is ignored."""
    if context.dry_run:
        context.say(f"[{prefix}] Would pull the required images (like 'kubeadm config images pull')")
        return
    context.say(f"[{prefix}] Pulling images required for setting up a Kubernetes cluster")
    context.say(f"[{prefix}] This might take a minute or two, depending on the speed of your internet connection")
    context.say(f"[{prefix}] You can also perform this action beforehand using 'kubeadm config images pull'")
    wanted = context.cluster.required_images()
    failures = await container_runtime.pull_all(context.local, wanted)
    ignored = context.local.ignore_preflight_errors if ignored is None else ignored
    judge([("ImagePull", text) for text in failures], ignored)


def _warn_of(findings: Iterable[tuple[str, str]]) -> None:
    for name, text in findings:
        _warn(name, text)


def _warn(name: str, text: str) -> None:
    sys.stderr.write(f"\t[WARNING {name}]: {text}\n")


def judge(findings: list[tuple[str, str]], ignored: frozenset[str]) -> None:
    """Warn of the ignored findings, and raise a PhaseError that lists all others."""
    fatal = []
    for name, text in findings:
        if "all" in ignored or name.lower() in ignored:
            _warn(name, text)
        else:
            fatal.append(f"\t[ERROR {name}]: {text}")
    if fatal:
        hint = (
            "[preflight] If you know what you are doing, you can make a check non-fatal with "
            "`--ignore-preflight-errors=...`"
        )
        raise PhaseError(
            "preflight", "preflight checks failed", "\n".join(["[preflight] Some fatal errors occurred:", *fatal, hint])
        )
