"""The steps of an upgrade, one minor release at a time."""

from collections.abc import Iterator, Sequence

from kubette.api import releases
from kubette.api.releases import Release
from kubette.rehearsal.upgrade import wording
from kubette.rehearsal.upgrade.inventory import Inventory


def way(start: Release, target: Release) -> list[Release]:
    """Return the releases to install. Of a line that is too old for us, only the minor counts."""
    between = [Release(1, minor, 0) for minor in range(start.minor + 1, target.minor)]
    return [*(releases.latest(one.line) if releases.is_known(one) else one for one in between), target]


def of(inventory: Inventory, releases_to_install: Sequence[Release]) -> Iterator[str]:
    yield "Save a snapshot of etcd and each control plane's /etc/kubernetes."
    control_planes = [node.name for node in inventory.control_planes]
    workers = [node.name for node in inventory.nodes if not node.is_control_plane]
    for release in releases_to_install:
        version = str(release) if releases.is_known(release) else f"{release.line}.PATCH"
        lead = f"{wording.line(release)}:"
        if not inventory.uses_kubeadm or not control_planes:
            yield f"{lead} Upgrade the API servers to {version}, and then the controller managers and schedulers."
            yield f"{lead} Drain each node, upgrade its kubelet and kube-proxy, and uncordon it."
            continue
        first, *others = control_planes
        yield f"{lead} On {first}, install kubeadm {version} and run `kubeadm upgrade apply {version}`."
        if others:
            yield f"{lead} On {wording.listed(others)}, one at a time, install kubeadm and run `kubeadm upgrade node`."
        kubelet = f"drain the node, install and restart the kubelet {version}, and uncordon the node"
        yield f"{lead} On {wording.listed(control_planes)}, {kubelet}."
        if workers:
            yield f"{lead} On {wording.listed(workers)}, install kubeadm, run `kubeadm upgrade node`, {kubelet}."
