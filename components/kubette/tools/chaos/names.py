"""Pure: the short names that people type for machines and components."""

import re
from collections.abc import Iterable

from kubette.cluster.errors import CommandError
from kubette.machines import spec

# targets that are no process of a machine
MACHINE = "machine"
GATEWAY = "gateway"
ETCD = "etcd"
API_SERVER = "kube-apiserver"
ELECTED = ("kube-controller-manager", "kube-scheduler")  # by a Lease of the same name
COMPONENTS = ("containerd", "kubelet", ETCD, API_SERVER, *ELECTED, "kube-proxy", "coredns")


class ChaosError(CommandError):
    """A fault is invalid, did not hit, or could not be healed."""


def component(word: str) -> str:
    """Expand a short name, such as `scheduler` to kube-scheduler."""
    return f"kube-{word}" if f"kube-{word}" in COMPONENTS else word


def maybe_machine(cluster: spec.Cluster, word: str) -> str:
    """Resolve a machine's name, or return "". `cp2` is the second control plane, `node1` or `w1` the first worker."""
    if any(each.name == word for each in cluster.machines):
        return word
    if short := re.fullmatch(r"(cp|controlplane|w|node)([0-9]{1,4})", word):
        among = cluster.control_planes if short[1] in ("cp", "controlplane") else cluster.workers
        if 1 <= int(short[2]) <= len(among):
            return among[int(short[2]) - 1].name
    return ""


def machines(cluster: spec.Cluster, words: Iterable[str]) -> tuple[str, ...]:
    """Return the machines' full names without duplicates. Raises SpecError, which lists the existing machines."""
    return tuple(dict.fromkeys(maybe_machine(cluster, word) or cluster.machine(word).name for word in words))
