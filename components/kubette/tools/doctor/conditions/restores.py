"""Pure: what a restore of etcd by hand leaves behind: another cluster's data, or the caches from before it.

The API servers come before their clients. Only with fresh lists can the doctor see whether the data is another
cluster's, whose pods a restarted kubelet would run.
"""

import re
from collections.abc import Iterator

from kubette.tools.doctor import evidence, remedies
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.finding import CONTROL_PLANES, Seen
from kubette.tools.doctor.parts import API, CACHES, OBJECTS, OWN_DATA, WATCHES

_CAUSE = "etcd was restored without --bump-revision and --mark-compacted"
_COMPONENT = re.compile(r"^system:(node:|kube-)|:(kube-proxy|coredns)$")
_DANGER = (
    "the API server calls that cluster's webhooks, and each node that is registered runs its pods with its Secrets; "
    "restarting a kubelet or the cluster, adding the encryption key or removing a webhook lets more of them run"
)


@OWN_DATA.outage("etcd-foreign-data", "etcd holds another cluster's data")
def foreign_data(facts: Facts) -> Iterator[Seen]:
    if proof := evidence.foreign_data(facts):
        remedy = (
            f"do not repair this cluster, but restore one of its own backups (see kubette restore --help), or point "
            f"{proof.thing} at its previous data directory; to look at the snapshot safely, make a copy with --from"
        )
        yield Seen("etcd", proof.observation, _DANGER, remedy)


@CACHES.outage("apiserver-stale-after-restore", "an API server has caches from before a restore", CONTROL_PLANES)
def _caches(_: Facts, machine: Machine) -> Iterator[Seen]:
    stale = machine.staleness
    if stale is None or stale.clients:
        return
    what = "its lists and watches mix two histories of etcd"
    if stale.etcd_revision < stale.seen_revision:
        what = f"its lists and watches are at revision {stale.seen_revision}, but etcd is at {stale.etcd_revision}"
    why = f"{_CAUSE}, and the API server was not restarted; ask again afterwards, because its clients may be stale too"
    remedy = remedies.restart_components(machine, ["kube-apiserver"]) or "restart the API server"
    yield Seen(machine.name, what, why, remedy, on=(machine.name,), explains=(API,))


@WATCHES.outage("clients-stale-after-restore", "clients have their caches from before a restore of etcd")
def _watches(facts: Facts) -> Iterator[Seen]:
    reports = [stale for machine in facts.control_planes if (stale := machine.staleness) and stale.clients]
    if not reports:
        return
    clients = sorted({client for stale in reports for client in stale.clients})
    seen = max(stale.seen_revision for stale in reports)
    current = max(stale.etcd_revision for stale in reports)
    what = f"etcd is at revision {current}, but these wait for revisions up to {seen}: {', '.join(clients)}"
    why = f"{_CAUSE}, and they were not restarted, so they see no changes"
    if any(map(_COMPONENT.search, clients)):
        yield Seen("etcd", what, why, remedies.restart_api_clients(facts) or "restart those programs")
    else:
        yield Seen("etcd", what, why, "restart those programs", part=OBJECTS)
