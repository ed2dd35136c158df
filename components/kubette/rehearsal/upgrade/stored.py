"""Reads what kubeadm has stored in the cluster, and finds what makes `kubeadm upgrade` refuse to begin."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from kubette.api import releases
from kubette.api.releases import Release
from kubette.apimachinery import meta
from kubette.component_base import version
from kubette.kubeadm.configuration import cluster_config, feature_gates
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.control_plane import cri_annotation, images
from kubette.kubeadm.upgrade import corefile_migration
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import wording
from kubette.rehearsal.upgrade.inventory import Inventory, Node
from kubette.stdx.mappings import get_in

NAME = "kubeadm-config"
_UPLOAD = "Upload it with `kubeadm init phase upload-config all --config FILE`, with the kubeadm that is installed now."


@contextlib.contextmanager
def running_as(release: Release) -> Iterator[None]:
    """Let the components' code take this release for that of the process."""
    before = os.environ.get(version.VARIABLE)
    os.environ[version.VARIABLE] = str(release)
    try:
        yield
    finally:
        del os.environ[version.VARIABLE]
        if before is not None:
            os.environ[version.VARIABLE] = before


def cluster(inventory: Inventory, release: Release) -> Cluster | None:
    """Return the stored configuration as the kubeadm of a release reads it. `refusals` says why there is none."""
    config_map = inventory.config_map(NAME)
    with running_as(release), contextlib.suppress(ConfigError):
        return cluster_config.decode_any_release(config_map) if config_map else None
    return None


def upgraded(stored: Cluster, release: Release) -> Cluster:
    return replace(stored, kubernetes_version=str(release), kubeadm_version=str(release))


def component(inventory: Inventory, which: cluster_config.Component) -> dict[str, Any] | None:
    """Return the stored configuration of the kubelet or of kube-proxy. `refusals` says why there is none."""
    config_map = inventory.config_map(which.config_map)
    with contextlib.suppress(ConfigError):
        return cluster_config.decode_component(config_map, which) if config_map else None
    return None


def refusals(inventory: Inventory, start: Release, first: Release) -> Iterator[Finding]:
    """Yield what stops the first upgrade's kubeadm. It stores everything again, in a form that the next one reads."""
    if inventory.lacks("configmaps"):
        cause = "kubeadm builds every component's settings from its ConfigMaps, and the inputs do not have them."
        yield Finding(Severity.UNDECIDED, "unseen", NAME, cause, wording.add_dump("configmaps"))
        return
    for name in (NAME, cluster_config.KUBELET.config_map, cluster_config.PROXY.config_map):
        try:
            with running_as(first):
                _decode(inventory, name, checks_age=start.minor >= first.minor - 1)
        except ConfigError as error:
            cause = f"kubeadm {wording.line(first)} cannot use the ConfigMap {name}: {wording.quoted(error)}"
            change = f"Correct the configuration. `kubeadm config migrate` converts an old API version. {_UPLOAD}"
            yield Finding(Severity.FAILS, "kubeadm-refuses", f"configmap/{name}", cause, change, wording.line(first))
    for node in inventory.control_planes:
        yield from _of_control_plane(inventory, node, first)


def _decode(inventory: Inventory, name: str, checks_age: bool) -> None:
    """Read a ConfigMap as an upgrade does. Raises ConfigError."""
    config_map = inventory.config_map(name)
    if config_map is None:
        if name != cluster_config.PROXY.config_map:
            raise ConfigError("it does not exist")
    elif name != NAME:
        which = cluster_config.PROXY if name == cluster_config.PROXY.config_map else cluster_config.KUBELET
        cluster_config.decode_component(config_map, which)
    elif checks_age:
        cluster_config.decode(config_map)
    else:
        cluster_config.decode_any_release(config_map)


def _of_control_plane(inventory: Inventory, node: Node, first: Release) -> Iterator[Finding]:
    subject = f"node/{node.name}"
    stage = wording.line(first)
    ready = meta.condition(node.body, "Ready")
    if ready and ready.get("status") != "True":
        cause = f"The control plane {node.name} is not ready, and kubeadm does not upgrade a cluster in that state."
        yield Finding(Severity.FAILS, "not-ready", subject, cause, "Repair the node, or remove it.", stage)
    missing = [name for name in images.CONTROL_PLANE if name not in node.components]
    if missing and inventory.lacks("pods"):
        cause = f"The inputs do not have the static pods of {node.name}, whose edits kubeadm would drop."
        yield Finding(Severity.UNDECIDED, "unseen", f"{subject}/static-pods", cause, wording.add_dump("pods"))
    elif missing:
        cause = f"{node.name} has no mirror pod of {wording.listed(missing)}, and kubeadm waits for that."
        change = "Put the manifest back into /etc/kubernetes/manifests, and read the kubelet's log if no pod appears."
        yield Finding(Severity.FAILS, "no-mirror-pod", subject, cause, change, stage)
    elif not node.endpoint:
        cause = f"The API server's pod on {node.name} lacks the annotation from which kubeadm takes its address."
        change = "Write the manifest again with `kubeadm init phase control-plane apiserver`."
        yield Finding(Severity.FAILS, "no-endpoint", subject, cause, change, stage)


def unknown_sockets(inventory: Inventory, today: Cluster, first: Release) -> Iterator[Finding]:
    """Yield the nodes whose runtime kubeadm cannot find. A Node that has been deleted returns without annotations."""
    if cri_annotation.IS_OPTIONAL.is_in(first.minor) or today.has_feature(feature_gates.LOCAL_SOCKET):
        return
    for node in inventory.nodes:
        if node.body and cri_annotation.KEY not in meta.annotations(node.body):
            cause = f"The Node {node.name} lacks the annotation {cri_annotation.KEY}, which kubeadm needs."
            change = f"Run `kubectl annotate node {node.name} {cri_annotation.KEY}=unix://SOCKET`."
            yield Finding(Severity.FAILS, "no-cri-socket", f"node/{node.name}", cause, change, wording.line(first))


def outdated_gates(stored: Cluster, release: Release) -> Iterator[Finding]:
    for name in sorted(stored.feature_gates):
        if feature_gates.is_removed(name, release.minor):
            cause = f"kubeadm {wording.line(release)} no longer has its gate {name}. An upgrade only warns of that."
            change = f"Remove it from featureGates in the ConfigMap {NAME}."
            yield Finding(Severity.NOTE, "removed-gate", f"kubeadm/{name}", cause, change, wording.line(release))


def coredns(inventory: Inventory, stored: Cluster, way: Sequence[Release]) -> Iterator[Finding]:
    """Yield what fails kubeadm's checks of CoreDNS. Each upgrade leaves the next one its own release of it."""
    if inventory.lacks("deployments.apps"):
        cause = "The inputs do not have CoreDNS's Deployment, and kubeadm refuses a release that it does not know."
        yield Finding(Severity.UNDECIDED, "unseen", "coredns", cause, wording.add_dump("deployments"))
        return
    corefile, tags = _corefile_and_tags(inventory)
    for release in way:
        planned = upgraded(stored, release)
        failed = corefile_migration.findings(corefile, tags, planned.migrated_dns_tag, release)
        if failed:
            yield from _of_failed_checks(failed, release)
        if tags and not stored.disabled("dns"):
            tags = [images.tag_of(planned.dns_image)]


def _corefile_and_tags(inventory: Inventory) -> tuple[str | None, list[str]]:
    config_map = inventory.config_map("coredns")
    if config_map is None:
        return "", []  # kubeadm then looks for no Deployment.
    found = [one for one in inventory.in_system("deployments.apps") if meta.labels(one).get("k8s-app") == "kube-dns"]
    tags = [images.tag_of(one["spec"]["template"]["spec"]["containers"][0].get("image", "")) for one in found]
    return get_in(config_map, "data", "Corefile"), tags


def _of_failed_checks(failed: Sequence[tuple[str, str]], release: Release) -> Iterator[Finding]:
    stage = wording.line(release)
    flag = f"--ignore-preflight-errors={','.join(name for name, _ in failed)}"
    message = failed[0][1]
    for path, what in corefile_migration.unknown_in(message).items():
        cause = f"kubeadm {stage} does not know how to migrate the {what} in CoreDNS's Corefile."
        change = f"Check that the new CoreDNS takes it, and pass {flag}."
        yield Finding(Severity.FAILS, "coredns", f"corefile/{path}", cause, change, stage)
    if not message.startswith(corefile_migration.UNKNOWN_PLUGINS):
        cause = f"kubeadm {stage} cannot migrate the cluster's CoreDNS: {wording.quoted(message)}"
        own = releases.companions(release.minor, release.patch).coredns
        change = f"Run a CoreDNS up to {own}, or upgrade it yourself and pass {flag} --skip-phases=addon/coredns."
        yield Finding(Severity.FAILS, "coredns", "deployment/kube-system/coredns", cause, change, stage)
