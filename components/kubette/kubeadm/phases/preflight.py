"""Checks the machine before anything is written (upstream: cmd/kubeadm/app/preflight)."""

import errno
import json
import os
import re
import shutil
import socket
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from kubette.api import changes, releases
from kubette.api.releases import Release
from kubette.component_base import logs, version
from kubette.component_base.node import machine_size
from kubette.kubeadm.configuration import config
from kubette.kubeadm.host import container_runtime, helper_programs, surroundings
from kubette.kubeadm.phases import external_etcd, runtime_checks
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.stdx import go_addresses, ip_family, system_errors
from kubette.stdx.ip_family import IPV4

_SCHEDULER_PORT = 10259
_CONTROLLER_MANAGER_PORT = 10257
_KUBELET_PORT = 10250
_ETCD_PORTS = (2379, 2380)
_CPUS_MIN = 2
_MEMORY_MB_MIN = 1700
_PORTS_BY_ADDRESS_SINCE_MINOR = 37
_UPGRADE_CHECKS_SINCE_MINOR = 33
_IP_FORWARD = "/proc/sys/net/ipv4/ip_forward"
_IPV6_FORWARD = "/proc/sys/net/ipv6/conf/default/forwarding"
_MANIFESTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")

log = logs.logger(__name__)


def _port_in_use(port: int, address: str) -> bool:
    """Return whether the port is taken at this address, or at any if it is empty or not an IP address."""
    parsed = go_addresses.sloppy_ip_or_none(address)
    is_specific = parsed is not None and not parsed.is_unspecified
    for family in [ip_family.of(str(parsed))] if is_specific else ip_family.BOTH:
        try:
            with socket.socket(family.number) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind((str(parsed) if is_specific else family.any_address, port))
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
    except NotADirectoryError:
        yield name, f"{path} is not empty"
    except OSError as error:
        yield name, f"unable to check if {path} is empty: open {path}: {system_errors.cause(error)}"


def _port_checks(ports: tuple[int, ...], address: str = "") -> Iterator[tuple[str, str]]:
    for port in ports:
        log.line("I", f"validating availability of port {port}", level=1)
        if _port_in_use(port, address):
            yield f"Port-{port}", f"Port {port} is in use"


def root() -> list[tuple[str, str]]:
    return [("IsPrivilegedUser", "user is not running as root")] if os.geteuid() != 0 else []


def _size_checks() -> Iterator[tuple[str, str]]:
    """Check the size that the user has given the machine. One that has the host's size passes."""
    size = machine_size.read() or machine_size.Size()
    if 0 < size.cpus < _CPUS_MIN:
        yield "NumCPU", f"the number of available CPUs {size.cpus} is less than the required {_CPUS_MIN}"
    if 0 < size.memory_bytes < _MEMORY_MB_MIN << 20:
        yield "Mem", f"the system RAM ({size.memory_bytes >> 20} MB) is less than the minimum {_MEMORY_MB_MIN} MB"


async def _machine_checks(context: Context, control_plane: Release | None = None) -> list[tuple[str, str]]:
    """Check what every node needs: a runtime, a kubelet and the kubelet's port."""
    kubeadm = context.cluster.kubeadm
    ignored = context.local.ignore_preflight_errors
    findings = await runtime_checks.readiness(context.local.cri_socket, kubeadm.minor)
    findings += await _runtime_age(context)
    _warn_of(surroundings.swap(kubeadm.minor))
    demanded, recommended = surroundings.expected_programs(kubeadm, control_plane)
    _tolerate(surroundings.missing(demanded), ignored)
    _warn_of(surroundings.missing(recommended))
    try:
        kubelet = await _installed_kubelet()
    except ValueError as error:
        findings += _verify_without_kubelet(kubeadm, error)
        findings.append(("KubeletVersion", f"couldn't get kubelet version: {error}"))
    else:
        findings += _verify_system(context, kubelet.minor, ignored)
        findings += kubelet_version(kubelet, kubeadm, control_plane or kubelet)
    _warn_of(surroundings.hostname(context.local.node_name))
    _warn_of(surroundings.kubelet_service(kubeadm.minor))
    return [*findings, *_port_checks((_KUBELET_PORT,))]


async def _runtime_age(context: Context) -> list[tuple[str, str]]:
    warnings, errors = await runtime_checks.age(context.local.cri_socket, context.cluster.kubeadm)
    _warn_of(warnings)
    return errors


async def _installed_kubelet() -> Release:
    """Return the release of the kubelet on the PATH, which kubeadm does not install. Raises ValueError."""
    lead = "cannot execute 'kubelet --version'"
    if shutil.which("kubelet") is None:
        raise ValueError(f"{lead}: executable file not found in $PATH")
    if helper_programs.is_ours("kubelet"):  # This saves the start of an interpreter.
        return releases.parse(version.installed("kubelet"))
    try:
        code, output = await helper_programs.run("kubelet", "--version")
    except OSError as error:
        raise ValueError(f"{lead}: fork/exec {error.filename}: {system_errors.cause(error)}") from error
    if code:
        raise ValueError(f"{lead}: exit status {code}")
    found = re.search(r"^Kubernetes (v\d+\.\d+\.\d+\S*)$", output, re.MULTILINE)
    if found is None:
        raise ValueError(f"Unable to parse output from Kubelet: {json.dumps(output.strip())}")
    return releases.parse(found[1])


def _verify_without_kubelet(kubeadm: Release, error: ValueError) -> Iterator[tuple[str, str]]:
    """Check the system. That fails in the releases that judge the cgroups by the kubelet's release."""
    if kubeadm.minor >= surroundings.CGROUP_V1_REFUSED_SINCE_MINOR:
        yield "SystemVerification", f"couldn't get kubelet version: {error}"
    else:
        _warn_of(surroundings.cgroups(kubeadm.minor))


def _verify_system(context: Context, kubelet_minor: int, ignored: frozenset[str]) -> list[tuple[str, str]]:
    """Return the errors about cgroup v1.

    The host's cgroups are not the user's choice, so they only give a warning. But a configuration with failCgroupV1
    is meant for servers with cgroup v1, or asks to be stopped on them. It gets upstream's error.
    """
    minor = context.cluster.kubeadm.minor
    findings = list(surroundings.cgroups(minor))
    if min(minor, kubelet_minor) < surroundings.CGROUP_V1_REFUSED_SINCE_MINOR:
        _warn_of(findings)
    elif findings and _sets_fail_cgroup_v1(context):
        return findings
    else:
        _tolerate(findings, ignored)
    return []


def _sets_fail_cgroup_v1(context: Context) -> bool:
    try:
        document = context.patches.apply("kubeletconfiguration", context.kubelet_document(), lambda _: None)
    except config.ConfigError:
        return False  # The phase that writes the file reports the patch.
    return document.get("failCgroupV1") is not None


def _forwarding(addresses: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Check that the families of these addresses and networks are forwarded, because the machine routes for pods."""
    for path in sorted({_IP_FORWARD if ip_family.of(each) == IPV4 else _IPV6_FORWARD for each in addresses}):
        name = f"FileContent-{path.replace('/', '-')}"
        if not Path(path).exists():
            yield name, f"{path} does not exist"
        elif not Path(path).read_text().startswith("1"):
            yield name, f"{path} contents are not set to 1"


def kubelet_version(kubelet: Release, kubeadm: Release, control_plane: Release) -> Iterator[tuple[str, str]]:
    """Check the kubelet's version. A join does not know the control plane's yet, so it lets a newer kubelet pass."""
    log.line("I", "validating kubelet version", level=1)
    if kubelet < releases.oldest_kubelet(kubeadm):
        yield (
            "KubeletVersion",
            f'Kubelet version "{str(kubelet)[1:]}" is lower than kubeadm can support. Please upgrade kubelet',
        )
    elif releases.is_newer_line(kubelet, control_plane):
        yield (
            "KubeletVersion",
            "the kubelet version is higher than the control plane version. This is not a supported version skew and "
            "may lead to a malfunctional "
            f'cluster. Kubelet version: "{str(kubelet)[1:]}" Control plane version: "{str(control_plane)[1:]}"',
        )


def _kubernetes_version(context: Context) -> Iterator[str]:
    """Yield a warning if kubeadm is older than the cluster. Upstream lets it try anyway."""
    wanted = releases.parse(context.cluster.kubernetes_version)
    own = context.cluster.kubeadm
    if wanted.minor > own.minor:
        yield (
            "Kubernetes version is greater than kubeadm version. Please consider to upgrade kubeadm. "
            f"Kubernetes version: {str(wanted)[1:]}. Kubeadm version: {own.major}.{own.minor}.x"
        )


def _networks(context: Context) -> Iterable[str]:
    return ip_family.listed(f"{context.cluster.service_subnet},{context.cluster.pod_subnet}")


def _bound_address(context: Context, section: str, flag: str = "bind-address", default: str = "") -> str:
    """Return the address at which a component's port must be free. Older releases want it free at every address."""
    if context.cluster.kubeadm.minor < _PORTS_BY_ADDRESS_SINCE_MINOR:
        return ""
    return dict(context.cluster.extra_args(section)).get(flag) or default


async def warn_of_firewall(context: Context) -> None:
    _warn_of(await surroundings.firewall((context.local.bind_port, _KUBELET_PORT)))


def _component_checks(context: Context) -> list[tuple[str, str]]:
    local = context.local
    for text in _kubernetes_version(context):
        _warn("KubernetesVersion", text)
    _warn_of(surroundings.proxy(local.advertise_address, _networks(context)))
    ports = {"apiServer": local.bind_port, "scheduler": _SCHEDULER_PORT, "controllerManager": _CONTROLLER_MANAGER_PORT}
    findings = list(_size_checks())
    for section, port in ports.items():
        findings += _port_checks((port,), _bound_address(context, section))
    for name in _MANIFESTS:
        findings += _file_check(f"{config.MANIFESTS_DIR}/{name}.yaml")
    return findings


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
        is_downloading = context.discovery is not None and context.certificate_key
        for path in [] if is_downloading else context.cluster.external_etcd_files():
            if not Path(path).exists():
                yield "ExternalEtcdClientCertificates", f"{path} doesn't exist"
        return
    address = _bound_address(context, "apiServer", "advertise-address", context.local.advertise_address)
    yield from _port_checks(_ETCD_PORTS, address)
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
        findings += await _machine_checks(context)
        findings += [] if context.control_plane else _file_check(str(context.ca_certificate))
        findings += _endpoint_checks(context.discovery.endpoint if context.discovery else "")
    else:
        await warn_of_firewall(context)
        findings += _component_checks(context)
        findings += await _machine_checks(context, releases.parse(context.cluster.kubernetes_version))
        findings += _forwarding([context.local.advertise_address, *_networks(context)])
        findings += [("ExternalEtcdVersion", text) async for text in external_etcd.problems(context.cluster)]
        findings += _etcd_checks(context)
    judge(findings, ignored)


def run_control_plane(context: Context) -> None:
    """Run the additional checks for a joining control plane. Raises PhaseError."""
    judge([*_component_checks(context), *_etcd_checks(context)], context.local.ignore_preflight_errors)


async def run_upgrade(context: Context, ignored: frozenset[str]) -> None:
    """Check the machine for `upgrade apply` and `upgrade node`. Raises PhaseError."""
    kubeadm = context.cluster.kubeadm
    if kubeadm.minor < _UPGRADE_CHECKS_SINCE_MINOR:
        return
    findings: list[tuple[str, str]] = []
    try:
        kubelet = await _installed_kubelet()
    except ValueError as error:
        findings += _verify_without_kubelet(kubeadm, error)
    else:
        findings += _verify_system(context, kubelet.minor + 1, ignored)  # The kubelet will be upgraded next.
    judge([*findings, *await _runtime_age(context)], ignored)


async def pull_images(context: Context, prefix: str = "preflight", ignored: frozenset[str] | None = None) -> None:
    """Pull the images before the kubelet needs them. Raises PhaseError unless the check ImagePull is ignored."""
    if context.dry_run:
        context.say(f"[{prefix}] Would pull the required images (like 'kubeadm config images pull')")
        return
    context.say(f"[{prefix}] Pulling images required for setting up a Kubernetes cluster")
    context.say(f"[{prefix}] This might take a minute or two, depending on the speed of your internet connection")
    context.say(f"[{prefix}] You can also perform this action beforehand using 'kubeadm config images pull'")
    ignored = context.local.ignore_preflight_errors if ignored is None else ignored
    minor = context.cluster.kubeadm.minor
    endpoint = context.local.cri_socket
    if changes.OWN_CRI_CLIENT.is_in(minor) and (failure := await container_runtime.connection_failure(endpoint)):
        if minor < runtime_checks.STRICT_SINCE_MINOR:
            raise _failure(failure)  # This belongs to no check, so it cannot be ignored.
        judge([("ImagePull", f"{runtime_checks.UNREACHABLE}: {failure}")], ignored)
        return
    if context.local.image_pull_policy != "Never":
        await runtime_checks.warn_of_sandbox_image(endpoint, context.cluster.pause_image, minor)
    failures = await container_runtime.pull_all(context.local, context.cluster.required_images())
    judge([("ImagePull", text) for text in failures], ignored)


def _warn_of(findings: Iterable[tuple[str, str]]) -> None:
    for name, text in findings:
        _warn(name, text)


def _warn(name: str, text: str) -> None:
    sys.stderr.write(f"\t[WARNING {name}]: {text}\n")


def _is_ignored(name: str, ignored: frozenset[str]) -> bool:
    return "all" in ignored or name.lower() in ignored


def _tolerate(findings: Iterable[tuple[str, str]], ignored: frozenset[str]) -> None:
    """Only warn of upstream's errors about things that a machine has from its host, and that kubette does not need."""
    for name, text in findings:
        _warn(name, text)
        if not _is_ignored(name, ignored):
            sys.stderr.write(f"\tkubette goes on, but the real kubeadm stops unless you ignore the check {name}.\n")


def judge(findings: list[tuple[str, str]], ignored: frozenset[str]) -> None:
    """Warn of the ignored findings, and raise a PhaseError that lists all others."""
    fatal = ""
    for name, text in findings:
        if _is_ignored(name, ignored):
            _warn(name, text)
        else:
            fatal += f"\t[ERROR {name}]: {text}\n"
    if fatal:
        raise _failure(fatal)


def _failure(text: str) -> PhaseError:
    hint = (
        "[preflight] If you know what you are doing, you can make a check non-fatal with "
        "`--ignore-preflight-errors=...`"
    )
    return PhaseError("preflight", "preflight checks failed", f"[preflight] Some fatal errors occurred:\n{text}{hint}")
