"""Checks each node's releases, runtime and kernel against those of the upgrade."""

import re
from collections.abc import Iterator, Sequence

from kubette.api import changes, version_skew
from kubette.api.releases import Release
from kubette.api.version_skew import Running
from kubette.kubeadm.configuration import cluster_config
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import images
from kubette.kubeadm.phases import runtime_checks
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import starts, stored, wording
from kubette.rehearsal.upgrade.inventory import Inventory, Node, release_in
from kubette.stdx.mappings import get_in

_NEEDS_CRI_V1 = changes.Change(26)
_FIRST_WITH_CRI_V1 = {"containerd": (1, 6)}
_FIRST_WITH_RUNTIME_CONFIG = {"containerd": (2, 0), "cri-o": (1, 28)}
# Only this kubeadm refuses to upgrade on an old kernel. Earlier ones do not look, and later ones warn.
_CHECKS_KERNEL_IN_MINOR = 33
_OLDEST_KERNEL = (4, 19)
_KERNEL_OF_CGROUP_V2 = (6, 0)  # Some distributions with older kernels mount cgroup v1 by default.
_ASK_CGROUPS = "`stat -fc %T /sys/fs/cgroup` prints tmpfs on a node with cgroup v1."
_LEAVE_CGROUP_V1 = (
    "Move the node to cgroup v2. Otherwise set `failCgroupV1: false` for its kubelet, "
    "and pass --ignore-preflight-errors=SystemVerification to kubeadm."
)


def skew(inventory: Inventory, start: Release, first: Release) -> Iterator[Finding]:
    """Yield what breaks the skew policy today, or once an API server is upgraded. The steps leave nobody behind."""
    running = list(_running(inventory))
    servers = inventory.servers or [start]
    for one, text in version_skew.violations(servers, running):
        # kubeadm goes on in spite of the others, and the upgrade then puts them right.
        severity = Severity.FAILS if one.component == version_skew.API_SERVER else Severity.NOTE
        subject = f"{one.component}/{one.node}".rstrip("/")
        change = "Bring it to the release of the other control planes."
        yield Finding(severity, "unsupported-skew", subject, f"The skew policy is broken already: {text}.", change)
    behind = [one for one in running if one.component == "kubelet" and one.release < first]
    for one, text in version_skew.violations([first], behind):
        change = f"Upgrade the node to {wording.line(start)} first."
        yield Finding(Severity.FAILS, "old-kubelet", f"node/{one.node}", f"The {text}.", change, wording.line(first))


def _running(inventory: Inventory) -> Iterator[Running]:
    for node in inventory.nodes:
        for component in ("kube-controller-manager", "kube-scheduler", "kubelet"):
            if release := node.release_of(component):
                yield Running(component, node.name, release)
    proxy = inventory.kube_proxy()
    if proxy and (release := release_in(images.tag_of(proxy.image))):
        yield Running("kube-proxy", "nodes", release)


def etcd_leaps(node: Node, cluster: Cluster, way: Sequence[Release]) -> Iterator[Finding]:
    """Yield an upgrade that skips a minor release of etcd, which its upgrade policy forbids. kubeadm does not check."""
    if "etcd" not in node.components:
        return
    running = _numbers(images.tag_of(node.components["etcd"].image))
    for release in way:
        pod = starts.manifest(stored.upgraded(cluster, release), node, "etcd")
        wanted = _numbers(images.tag_of(pod.image)) if pod else running
        if running and wanted > (running[0], running[1] + 1):
            cause = f"kubeadm would take etcd on {node.name} from 3.{running[1]} to 3.{wanted[1]} in one step."
            change = f"Upgrade etcd to 3.{running[1] + 1} first, with etcd.local.imageTag in {stored.NAME}."
            yield Finding(Severity.FAILS, "old-etcd", f"etcd/{node.name}", cause, change, wording.line(release))
        running = wanted


def runtimes(inventory: Inventory, way: Sequence[Release]) -> Iterator[Finding]:
    by_runtime: dict[str, list[str]] = {}
    for node in inventory.nodes:
        by_runtime.setdefault(node.info("containerRuntimeVersion"), []).append(node.name)
    for runtime, names in by_runtime.items():
        name, _, version = runtime.partition("://")
        numbers = _numbers(version)
        if not numbers:  # A kubelet reports `Unknown` while it cannot reach its runtime.
            continue
        where = f"{name} {version} on {wording.listed(names)}"
        if numbers < _FIRST_WITH_CRI_V1.get(name, ()):
            cause = f"{where} lacks the version v1 of CRI, without which the kubelet does not start."
            stage = f"1.{_NEEDS_CRI_V1.since_minor}"
            yield Finding(Severity.FAILS, "old-runtime", f"{name}/{version}", cause, f"Upgrade {name} first.", stage)
        warning = next((one for one in way if one.minor >= runtime_checks.STRICT_SINCE_MINOR), None)
        if warning and numbers < _FIRST_WITH_RUNTIME_CONFIG.get(name, ()):
            cause = f"{where} lacks the call RuntimeConfig. The kubelet still runs, but a later release will need it."
            change = f"Plan to upgrade {name} to {'.'.join(map(str, _FIRST_WITH_RUNTIME_CONFIG[name]))} or later."
            yield Finding(Severity.NOTE, "aging-runtime", f"{name}/{version}", cause, change, wording.line(warning))


def kernels(inventory: Inventory, release: Release) -> Iterator[Finding]:
    if release.minor != _CHECKS_KERNEL_IN_MINOR:
        return
    stage = wording.line(release)
    for node in inventory.nodes:
        kernel = node.info("kernelVersion")
        if _is_linux(node) and () < _numbers(kernel) < _OLDEST_KERNEL:
            cause = f"kubeadm {stage} refuses to upgrade {node.name}, because its kernel {kernel} is older than 4.19."
            change = "Upgrade the kernel, or pass --ignore-preflight-errors=SystemVerification."
            yield Finding(Severity.FAILS, "old-kernel", f"node/{node.name}", cause, change, stage)


def cgroups(inventory: Inventory, way: Sequence[Release]) -> Iterator[Finding]:
    """Yield the nodes that have cgroup v1 or may have it. Only a kubelet's event tells, for an hour after its start."""
    release = next((one for one in way if changes.FAILS_ON_CGROUP_V1.is_in(one.minor)), None)
    if release is None:
        return
    stage = wording.line(release)
    events = [entry.object() for entry in inventory.survey.entries("events") if b'"CgroupV1"' in entry.value]
    warned = {get_in(event, "involvedObject", "name") for event in events}
    unknown = []
    for node in filter(_is_linux, inventory.nodes):
        is_allowed = _allows_cgroup_v1(inventory, node)
        kubelet = node.release_of("kubelet")
        if node.name in warned:
            cause = f"{node.name} has cgroup v1, on which kubeadm and the kubelet stop by default since 1.35."
            severity = Severity.NOTE if is_allowed else Severity.FAILS
            yield Finding(severity, "cgroup-v1", f"node/{node.name}", cause, _LEAVE_CGROUP_V1, stage)
        elif not is_allowed and not (kubelet and changes.FAILS_ON_CGROUP_V1.is_in(kubelet.minor)):
            unknown.append(node)
    if unknown:
        likely = [node for node in unknown if _numbers(node.info("kernelVersion")) < _KERNEL_OF_CGROUP_V2]
        names = wording.listed([node.name for node in likely or unknown])
        cause = f"The kubelet stops on cgroup v1 since 1.35, and no input shows the cgroups of {names}."
        severity = Severity.UNDECIDED if likely else Severity.NOTE
        yield Finding(severity, "unseen", "cgroups", cause, f"{_ASK_CGROUPS} {_LEAVE_CGROUP_V1}", stage)


def _allows_cgroup_v1(inventory: Inventory, node: Node) -> bool:
    kubelet = starts.kubelet(node)
    if kubelet and kubelet.flag("fail-cgroupv1"):
        return kubelet.flag("fail-cgroupv1") == "false"
    if inventory.uses_kubeadm:
        return (stored.component(inventory, cluster_config.KUBELET) or {}).get("failCgroupV1") is False
    text = node.archive.text(kubelet.flag("config")) if node.archive and kubelet else ""
    return starts.document_in(text).get("failCgroupV1") is False


def _is_linux(node: Node) -> bool:
    return node.info("operatingSystem") == "linux"


def _numbers(version: str) -> tuple[int, ...]:
    found = re.match(r"v?(\d{1,9})\.(\d{1,9})", version)
    return tuple(map(int, found.groups())) if found else ()
