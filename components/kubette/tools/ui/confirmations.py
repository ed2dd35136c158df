"""Pure: finds what the API says although nobody has confirmed it lately, or although the machine contradicts it.

The API keeps the last status that it was given, however old that is. So the page adds the things `Stale`, `Expired`
and `Absent`.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in
from kubette.tools.chaos.names import ELECTED
from kubette.tools.ui import summaries
from kubette.tools.ui.things import Absent, Api, Expired, Machine, Node, Pod, Process, Stale, Things

NODE_LEASES = "kube-node-lease"
LATE_SHARE = 0.6  # A kubelet renews its lease four times within the duration, so it has then missed two renewals.
_NOTICING_S = 3.0  # The API may have worked for this long after its last response to us.


class Renewal(NamedTuple):
    written: str
    seen_at: float
    duration_s: float


class Renewals:
    """Remembers when each lease was seen to change. As upstream does, it trusts no holder's clock after that."""

    def __init__(self) -> None:
        self._by_key: dict[str, Renewal] = {}

    def get(self, namespace: str, name: str) -> Renewal | None:
        return self._by_key.get(f"{namespace}/{name}")

    def note(self, lease: Object, now: float) -> None:
        written = get_in(lease, "spec", "renewTime") or ""
        known = self._by_key.get(meta.key(lease))
        if known is None or known.written != written:
            duration_s = get_in(lease, "spec", "leaseDurationSeconds") or 0
            self._by_key[meta.key(lease)] = Renewal(written, now, duration_s)

    def forget(self, lease: Object) -> None:
        self._by_key.pop(meta.key(lease), None)

    def replace(self, namespace: str, leases: Collection[Object], now: float, cluster_now: float) -> None:
        """Take a namespace's list. Nobody has seen these leases change, so their own times have to do."""
        listed = {meta.key(lease) for lease in leases}
        for key in [key for key in self._by_key if meta.split_key(key)[0] == namespace and key not in listed]:
            del self._by_key[key]
        for lease in leases:
            age_s = max(0.0, cluster_now - summaries.moment(get_in(lease, "spec", "renewTime")))
            self.note(lease, now - age_s)


def stale(things: Things, renewals: Renewals, now: float) -> Iterator[Stale]:
    """Yield the nodes whose status, and whose pods' statuses, may be out of date."""
    machines = {machine.node: machine for machine in things.all(Machine)}
    for node in things.all(Node):
        renewal = renewals.get(NODE_LEASES, node.name)
        age_s = now - renewal.seen_at if renewal else 0.0
        why = _silence(things, machines.get(node.name), renewal)
        is_late = bool(renewal and age_s > renewal.duration_s * LATE_SHARE)
        if renewal and is_late and not why:
            why = "its lease has expired" if age_s > renewal.duration_s else "its kubelet is late with its lease"
        if why:
            yield Stale(name=node.name, since=renewal.seen_at if renewal else None, why=why, is_late=is_late)


def _silence(things: Things, machine: Machine | None, renewal: Renewal | None) -> str:
    """Return why a node cannot report now, if that is known before its lease shows it."""
    if machine is not None:
        if machine.state != "running":
            return f"its machine is {machine.state}"
        kubelet = things.one(Process, f"{machine.name}/kubelet")
        if kubelet and kubelet.state == "dead":
            return "its kubelet does not run"
    api = things.one(Api) or Api()
    # An overloaded server refuses reads, and may still take renewals and serve its watches.
    is_renewed_since = renewal is not None and renewal.seen_at > (api.since or 0.0) + _NOTICING_S
    return "the API is unavailable" if api.trouble and not is_renewed_since else ""


def expired(renewals: Renewals, now: float) -> Iterator[Expired]:
    for name in ELECTED:
        renewal = renewals.get("kube-system", name)
        if renewal and now - renewal.seen_at > renewal.duration_s:
            yield Expired(name=name, since=renewal.seen_at)


def absent(things: Things, running: Collection[tuple[str, str, str]]) -> Iterator[Absent]:
    """Yield the pods that lack a process. `running` has the machine, the pod's key and the name of each container."""
    # A paused machine has its processes, but is not looked into.
    machines = {machine.node: machine.name for machine in things.all(Machine) if machine.state != "paused"}
    for pod in things.all(Pod):
        machine = machines.get(pod.node)
        if machine is None or pod.is_deleted:
            continue
        if lacking := [name for name in pod.running if (machine, pod.path, name) not in running]:
            yield Absent(name=pod.name, namespace=pod.namespace, machine=machine, containers=lacking)
