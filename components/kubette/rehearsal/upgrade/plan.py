"""Rehearses an upgrade: runs every check for each minor release on the way."""

import contextlib
import io
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api import releases
from kubette.api.releases import Release
from kubette.importer.reading.errors import InputError
from kubette.importer.survey import Survey
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import (
    api_versions,
    dropped,
    expiry,
    named_files,
    nodes,
    refused,
    starts,
    steps,
    stored,
    wording,
)
from kubette.rehearsal.upgrade.inventory import Inventory, release_in


@dataclass(frozen=True, slots=True)
class Upgrade:
    """The result of a rehearsal. `start` is the cluster's release. The findings are sorted by their stages."""

    start: str
    findings: list[Finding]
    steps: list[str]


def rehearse(survey: Survey, target: Release, now: float) -> Upgrade:
    """Return what an upgrade to `target` would meet. Raises InputError."""
    inventory = Inventory(survey)
    start = _start(inventory, target)
    way = steps.way(start, target)
    by_name: dict[str, Finding] = {}
    # The components' readers log warnings that are meant for their own processes.
    with contextlib.redirect_stderr(io.StringIO()):
        for finding in _findings(inventory, start, way, now):
            by_name.setdefault(finding.name, finding)  # It bites at the first release that has it.
    findings = sorted(by_name.values(), key=lambda one: (one.stage, list(Severity).index(one.severity)))
    return Upgrade(str(start), findings, list(steps.of(inventory, way)))


def _start(inventory: Inventory, target: Release) -> Release:
    """Return the release of the oldest API server, so that an unfinished upgrade is finished first."""
    if not releases.is_known(target):
        known = f"1.{releases.OLDEST_MINOR} to 1.{releases.NEWEST_MINOR}"
        raise InputError(f"cannot rehearse an upgrade to {target}: kubette knows the releases {known}")
    found = release_in(inventory.survey.contents.found_release)
    servers = inventory.servers or ([found] if found else [])
    if not servers:
        raise InputError("cannot rehearse an upgrade: the inputs do not show the cluster's release; add its Nodes")
    if target <= min(servers) or target < max(servers):
        raise InputError(f"cannot rehearse an upgrade to {target}: the cluster already runs {max(servers)}")
    return min(servers)


def _findings(inventory: Inventory, start: Release, way: Sequence[Release], now: float) -> Iterator[Finding]:
    known = [release for release in way if releases.is_known(release)]
    today = start if releases.is_known(start) else known[0]
    cluster = stored.cluster(inventory, today) or stored.cluster(inventory, known[0])
    if cluster:
        cluster = stored.upgraded(cluster, today)
    if inventory.uses_kubeadm:
        yield from stored.refusals(inventory, start, known[0])
    if cluster:
        yield from _of_kubeadm(inventory, cluster, known)
    if not inventory.uses_kubeadm and releases.is_known(start):
        with stored.running_as(start):
            yield from _of_other_builds(inventory, start)
    for release in known:
        with stored.running_as(release):
            yield from _of_release(inventory, cluster, release)
    yield from nodes.skew(inventory, start, way[0])
    yield from nodes.runtimes(inventory, known)
    yield from nodes.cgroups(inventory, known)
    yield from expiry.findings(inventory, cluster.certificates_dir if cluster else config.PKI_DIR, now)
    yield from api_versions.of_helm(inventory.survey, start, way[-1])
    yield from api_versions.of_clients(inventory.survey, start, way[-1])
    yield from api_versions.of_definitions(inventory.survey)
    yield from _unseen(inventory, cluster, way)


def _of_kubeadm(inventory: Inventory, cluster: Cluster, way: Sequence[Release]) -> Iterator[Finding]:
    yield from stored.unknown_sockets(inventory, cluster, way[0])
    yield from stored.coredns(inventory, cluster, way)
    for node in inventory.nodes:
        yield from dropped.of_control_plane(node, cluster, way)
        yield from dropped.of_kubelet(inventory, node, way)
        yield from nodes.etcd_leaps(node, cluster, way)
    for release in way:
        yield from dropped.of_proxy(inventory, cluster, release)
        yield from stored.outdated_gates(cluster, release)
        yield from nodes.kernels(inventory, release)


def _of_other_builds(inventory: Inventory, start: Release) -> Iterator[Finding]:
    """Excuse what upstream's release refuses today. The pods run with it, so they have a wrapper or another build."""
    for one in _of_release(inventory, None, start):
        if one.rule == refused.RULE and not one.subject.startswith("kubelet/"):
            cause = f"Upstream's {one.cause} The cluster runs with that today, so the setting was not checked."
            yield Finding(Severity.NOTE, one.rule, one.subject, cause, "Read your distribution's release notes.")


def _of_release(inventory: Inventory, cluster: Cluster | None, release: Release) -> Iterator[Finding]:
    planned: list[starts.Planned] = []
    for node in inventory.nodes:
        planned += starts.of_control_plane(inventory, node, cluster, release)
        for program, definition in starts.control_plane(node, cluster, release).items():
            yield from named_files.findings(inventory, node, program, definition, release)
    planned += starts.of_kubelets(inventory, release)
    planned += starts.of_proxy(inventory, cluster, release)
    for one in planned:
        yield from refused.findings(one, release)
        yield from refused.of_maturing_features(one, release)


def _unseen(inventory: Inventory, cluster: Cluster | None, way: Sequence[Release]) -> Iterator[Finding]:
    if older := [wording.line(release) for release in way if not releases.is_known(release)]:
        oldest = f"1.{releases.OLDEST_MINOR}"
        cause = (
            f"kubette does not know {wording.listed(older)}. What it finds at {oldest} may bite earlier, "
            "and those releases may refuse more."
        )
        change = f"Read their release notes, and rehearse again when the cluster runs 1.{releases.OLDEST_MINOR - 1}."
        yield Finding(Severity.UNDECIDED, "unseen", "old-releases", cause, change, older[0])
    if not any(node.body for node in inventory.nodes):
        cause = "The inputs have no Nodes, so nothing shows their kubelets' releases."
        yield Finding(Severity.UNDECIDED, "unseen", "nodes", cause, wording.add_dump("nodes"))
    if names := [node.name for node in inventory.nodes if starts.kubelet(node) is None]:
        cause = f"The kubelet's flags and files on {wording.listed(names)} were not seen."
        yield Finding(Severity.NOTE, "unseen", "kubelet-files", cause, wording.ADD_ARCHIVE)
    for node in inventory.nodes:
        if path := starts.unseen_kubelet_file(inventory, node):
            cause = f"No input has {path} on {node.name}, which the kubelet's --config names."
            yield Finding(Severity.UNDECIDED, "unseen", f"kubelet/{node.name}/config", cause, wording.ADD_FILE)
    if names := [node.name for node in inventory.control_planes if node.archive is None]:
        cause = f"The certificates on {wording.listed(names)} were not seen."
        change = "Run `kubeadm certs check-expiration` there, or pass the same archive as for the kubelet's files."
        yield Finding(Severity.NOTE, "unseen", "certificates", cause, change)
    if names := [node.name for node in inventory.nodes if node.archive and not node.body]:
        cause = f"No Node matches {wording.listed(names)}, so each was checked as a node of its own."
        yield Finding(Severity.NOTE, "unseen", "archive-nodes", cause, "Name each archive after its Node.")
    if not inventory.uses_kubeadm and not any(node.components for node in inventory.nodes):
        cause = "kubeadm does not manage this cluster, and no input shows the flags of its control plane."
        change = "A provider that runs the control plane upgrades them itself. Otherwise add its units with --from."
        yield Finding(Severity.NOTE, "unseen", "control-plane", cause, change)
    if cluster and cluster.etcd_external:
        cause = "The external etcd was not seen, and kubeadm does not upgrade it."
        wanted = releases.companions(way[-1].minor, way[-1].patch).etcd.partition("-")[0]
        yield Finding(Severity.NOTE, "unseen", "etcd", cause, f"Upgrade it yourself. {way[-1]} comes with {wanted}.")
