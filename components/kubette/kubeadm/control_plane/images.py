"""Pure: which images a release of Kubernetes is made of (upstream: cmd/kubeadm/app/constants and images)."""

import re

from kubette.api import changes, releases

REPOSITORY = "registry.k8s.io"

CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
_ONE_ETCD_FOR_ALL_LINES = changes.Change(36)


def supported_minors() -> list[int]:
    """Return the minors that this kubeadm can set up."""
    return list(range(releases.OLDEST_MINOR, releases.NEWEST_MINOR + 1))


def minor_of(version: str) -> int:
    """Return 37 for `v1.37.0`. Raises ValueError for an unsupported release."""
    major, minor, _patch = version.removeprefix("v").split(".", 2)
    if major != "1" or int(minor) not in supported_minors():
        raise ValueError(version)
    return int(minor)


def tag_of(image: str) -> str:
    """Return an image's tag, also if a digest follows it. Without a tag the result is empty."""
    found = re.search(r":([\w.-]+)$", image.partition("@")[0])
    return found[1] if found else ""


def _companions(version: str) -> releases.Companions:
    return releases.companions(minor_of(version), releases.parse(version).patch)


def etcd_release(target: str, kubeadm: str) -> str:
    """Return the release whose etcd a kubeadm gives to a control plane of `target`.

    That is kubeadm's own. Before v1.36, a line that came with an older minor of etcd kept that minor.
    """
    if _ONE_ETCD_FOR_ALL_LINES.is_in(minor_of(kubeadm)):
        return kubeadm
    own_line, its_line = (_companions(each).etcd.rpartition(".")[0] for each in (kubeadm, target))
    return kubeadm if own_line == its_line else str(releases.latest(target))


def component(name: str, version: str, repository: str = REPOSITORY) -> str:
    """Return the image of a component that carries the release's own version."""
    return f"{repository}/{name}:{version}"


def etcd(version: str, repository: str = REPOSITORY, own_repository: str = "", own_tag: str = "") -> str:
    """Return etcd's image. `own_repository` and `own_tag` come from etcd's section of the configuration."""
    return f"{own_repository or repository}/etcd:{own_tag or _companions(version).etcd}"


def coredns(version: str, repository: str = REPOSITORY, own_repository: str = "", own_tag: str = "") -> str:
    """Return the image of CoreDNS, which upstream's registry keeps in a subdirectory."""
    chosen = own_repository or repository
    return f"{chosen}{'/coredns' if chosen == REPOSITORY else ''}/coredns:{own_tag or _companions(version).coredns}"


def pause(version: str, repository: str = REPOSITORY) -> str:
    return f"{repository}/pause:{_companions(version).pause}"
