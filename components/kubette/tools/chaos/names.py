"""Pure: the short names that people type for machines and components."""

import re
from collections.abc import Iterable

from kubette.cluster.errors import CommandError
from kubette.machines import spec

# targets that are not processes on a machine
MACHINE = "machine"
GATEWAY = "gateway"
ETCD = "etcd"
API_SERVER = "kube-apiserver"
ELECTED = ("kube-controller-manager", "kube-scheduler")  # Each holds a Lease of the same name.
COMPONENTS = ("containerd", "kubelet", ETCD, API_SERVER, *ELECTED, "kube-proxy", "coredns")
# the prefixes of targets that are API clients
PROGRAM = "program/"
POD = "pod/"
SERVICE_ACCOUNT = "serviceaccount/"
EMBEDDED = f"{PROGRAM}in-test"  # an operator that runs in the process of an explored test, or that the test has started
WRITES = ("create", "update", "patch", "delete", "deletecollection")
READS = ("get", "list", "watch")
_KINDS = {"po/": POD, "pods/": POD, "sa/": SERVICE_ACCOUNT, "serviceaccounts/": SERVICE_ACCOUNT}
_CLIENT = re.compile(rf"({PROGRAM}|({POD}|{SERVICE_ACCOUNT})[a-z0-9*-]+/)[\w*][\w.*-]*", re.ASCII)


class ChaosError(CommandError):
    """A fault is invalid, did not hit, or could not be healed."""


def component(word: str) -> str:
    """Expand a short name, such as `scheduler` to kube-scheduler."""
    return f"kube-{word}" if f"kube-{word}" in COMPONENTS else word


def split_client(word: str, namespace: str = "default") -> tuple[str, str]:
    """Return the namespace and the rest of a target. `sa/shop/operator` gives `shop` and `serviceaccount/operator`."""
    head, slash, name = word.partition("/")
    kind = _KINDS.get(head + slash, head + slash)
    if kind in (POD, SERVICE_ACCOUNT) and "/" in name:
        namespace, _, name = name.partition("/")
    return namespace, component(kind + name)


def client(word: str, namespace: str = "default") -> str:
    """Return the full name of a client, such as `pod/default/web`. It may have stars. Raises ValueError."""
    namespace, name = split_client(word, namespace)
    if name.startswith((POD, SERVICE_ACCOUNT)):
        name = name.replace("/", f"/{namespace}/", 1)
    if name not in ELECTED and not _CLIENT.fullmatch(name):
        raise ValueError(
            f'"{word}" is not a client; write serviceaccount/NAME, pod/NAME, program/NAME, {" or ".join(ELECTED)}'
        )
    return name


def can_be_stopped(client: str) -> bool:
    """Return whether a client can be killed, paused or restarted. Stopping a part of the test would stop the test."""
    return client != EMBEDDED


def component_behind(full_name: str) -> str:
    """Return the component that may send a client's requests. Each built-in controller has a service account."""
    if re.fullmatch(rf"{SERVICE_ACCOUNT}kube-system/.*-(controller|collector|binder)", full_name):
        return ELECTED[0]
    return full_name if full_name in ELECTED else ""


def maybe_machine(cluster: spec.Cluster, word: str) -> str:
    """Resolve a machine's name, or return "". `cp2` is the second control plane, `node1` or `w1` the first worker."""
    name = cluster.full_name(word)
    return name if any(each.name == name for each in cluster.machines) else ""


def machines(cluster: spec.Cluster, words: Iterable[str]) -> tuple[str, ...]:
    """Return the machines' full names without duplicates. Raises SpecError, which lists the existing machines."""
    return tuple(dict.fromkeys(maybe_machine(cluster, word) or cluster.machine(word).name for word in words))
