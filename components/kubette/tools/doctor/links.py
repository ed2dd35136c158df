"""Pure: the values by which one finding refers to another as its cause or its effect.

A finding says what it is `about`, such as `Component("etcd")` and `Failure.REFUSED`. A link selects findings by those
values, by their conditions and by their places. It never sees their sentences, so rewording changes no diagnosis.
"""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kubette.stdx.printable import printable
from kubette.tools.doctor import reading
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.failures import Failure, classify

if TYPE_CHECKING:
    from kubette.tools.doctor.finding import Finding

ETCD_OUTAGES = (
    *("etcd-unavailable", "etcd-emptied", "etcd-split", "etcd-alarm", "etcd-permission-denied"),
    *("etcd-member-unreachable", "etcd-member-refused", "etcd-member-left-behind", "etcd-cluster-id-mismatch"),
    *("etcd-peer-unreachable", "etcd-peer-url-wrong", "etcd-data-dir-wrong", "etcd-data-dir-not-mounted"),
)
RUNTIME_OUTAGES = ("container-runtime-not-running", "runtime-cri-disabled", "runtime-plugin-failed")
EXITS = ("static-pod-crash-loop", "unit-not-running")
# These rest on the doctor's own requests.
PROBED = (
    *("client-refused", "list-failed", "write-failed", "logs-unavailable", "lookup-failed", "service-unreachable"),
    *("pod-network-broken", "load-balancer-broken", "etcd-unavailable", "etcd-member-unreachable"),
)
# These say that something fails, and mostly not why.
SYMPTOMS = (
    *PROBED,
    *("apiserver-unreachable", "controller-behind", "kubelet-not-registered", "leader-lost", "node-not-ready"),
    *("static-pod-probe-failing", "pod-not-noticed", "pod-not-ready", "process-unresponsive", "rollout-stuck"),
    *("service-without-endpoints", "dns-down", "kube-proxy-missing", "apiservice-unavailable"),
    "service-account-missing",
)
GATEWAY = "the gateway"
DNS = Ref("deployment", "coredns", "kube-system")
PROXY = Ref("daemonset", "kube-proxy", "kube-system")


@dataclass(frozen=True, slots=True)
class Component:
    name: str


@dataclass(frozen=True, slots=True)
class FilePath:
    path: str


@dataclass(frozen=True, slots=True)
class Address:
    """A host, a host with a port, or a URL."""

    text: str


@dataclass(frozen=True, slots=True)
class Webhook:
    name: str


SIGNER = Component("certificatesigningrequest-signing")
Topic = Failure | Ref | Component | FilePath | Address | Webhook


@dataclass(frozen=True, slots=True)
class Link:
    """Selects the findings that fit all of its fields. An empty field fits any finding."""

    ids: tuple[str, ...]
    at: tuple[str, ...]
    about: Topic | None
    sparing: tuple[str, ...]  # The findings of these conditions are never selected.

    def covers(self, finding: "Finding", about: tuple[Topic, ...]) -> bool:
        is_kind = finding.id not in self.sparing and (not self.ids or finding.id in self.ids)
        is_there = not self.at or any(finding.where == printable(place) for place in self.at)
        return is_kind and is_there and self.about in (None, *about)


def link(*ids: str, at: tuple[str, ...] = (), about: Topic | None = None, sparing: tuple[str, ...] = ()) -> Link:
    return Link(ids, at, about, sparing)


def places(machine: Machine) -> tuple[str, ...]:
    """Return the names under which findings speak of a machine."""
    return machine.name, str(Ref("node", machine.node_name))


def addon_places(facts: Facts, workload: Ref) -> tuple[str, ...]:
    """Return the names under which findings speak of `DNS` or `PROXY`: its workload, its Service and its pods."""
    app = "kube-dns" if workload == DNS else workload.name
    pods = [ref("pod", pod) for pod in reading.system_pods(facts, app)]
    return tuple(map(str, (workload, Ref("service", app, workload.namespace), *pods)))


def webhook_in(error: str) -> Webhook | None:
    found = re.search(r'failed calling webhook \\*"([^"\\]+)', error)
    return Webhook(found[1]) if found else None


def of_error(error: str) -> tuple[Topic, ...]:
    """Return the kind of an error, and the webhook and the addresses that it names."""
    topics: list[Topic] = [classify(error), *filter(None, [webhook_in(error)])]
    for host, port in re.findall(r"(?://|tcp )(\[[\w:]+\]|[\w.-]+)(:\d+)?", error):
        topics += [Address(host.strip("[]")), Address(host + port)]
    return tuple(topics)


def of_file(machine: Machine, path: str) -> tuple[Topic, ...]:
    """Return a file with the components that use it. The path may name a certificate inside a kubeconfig."""
    file = path.partition(" (")[0]
    users = [name for name in machine.commands if file in machine.flags(name).values()]
    if file.startswith(("/var/lib/kubelet/", "/etc/kubernetes/kubelet.conf")):
        users.append("kubelet")
    return FilePath(file), *map(Component, users)
