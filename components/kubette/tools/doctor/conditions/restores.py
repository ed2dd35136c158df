"""Pure: components that still have the caches from before a restore of etcd.

The API servers come first. Only with fresh lists can the doctor see whether the data is another cluster's, whose pods
a restarted kubelet would run.
"""

from collections.abc import Iterator

from kubette.tools.doctor import links, remedies
from kubette.tools.doctor.conditions import certificates, foreign_data, host, kubelets, machines, static_pods
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.finding import CONTROL_PLANES, ERROR, Seen, rule, rules_of
from kubette.tools.doctor.links import link

_CACHES = "apiserver-stale-after-restore"
_WATCHES = "clients-stale-after-restore"
_CAUSE = "etcd was restored without --bump-revision and --mark-compacted"
_OF_DATA = (foreign_data.ID, *links.ETCD_OUTAGES)
# These rules judge files and processes. The others judge objects, which stale components leave in any state.
_OF_MACHINES = tuple(each.id for each in rules_of(host, machines, kubelets, static_pods, certificates))
_OF_OBJECTS = link(sparing=(_CACHES, *_OF_DATA, *_OF_MACHINES))


@rule(_CACHES, ERROR, "an API server has its caches from before a restore of etcd", CONTROL_PLANES)
def _caches(_: Facts, machine: Machine) -> Iterator[Seen]:
    stale = machine.staleness
    if stale is None or stale.clients:
        return
    what = "its lists and watches mix two histories of etcd"
    if stale.etcd_revision < stale.seen_revision:
        what = f"its lists and watches are at revision {stale.seen_revision}, but etcd is at {stale.etcd_revision}"
    why = f"{_CAUSE}, and the API server was not restarted; ask again afterwards, because its clients may be stale too"
    remedy = remedies.restart_components(machine, ["kube-apiserver"]) or "restart the API server"
    yield Seen(machine.name, what, why, remedy, causes=(link(*_OF_DATA),), effects=(_OF_OBJECTS,))


def _is_component(user: str) -> bool:
    return user.startswith(("system:node:", "system:kube-")) or user.endswith((":kube-proxy", ":coredns"))


@rule(_WATCHES, ERROR, "clients have their caches from before a restore of etcd")
def _watches(facts: Facts) -> Iterator[Seen]:
    reports = [stale for machine in facts.control_planes if (stale := machine.staleness) and stale.clients]
    if not reports:
        return
    clients = sorted({client for stale in reports for client in stale.clients})
    seen = max(stale.seen_revision for stale in reports)
    current = max(stale.etcd_revision for stale in reports)
    what = f"etcd is at revision {current}, but these wait for revisions up to {seen}: {', '.join(clients)}"
    why = f"{_CAUSE}, and they were not restarted, so they see no changes"
    has_components = any(map(_is_component, clients))
    remedy = remedies.restart_api_clients(facts) if has_components else None
    effects = (_OF_OBJECTS,) if has_components else ()
    yield Seen("etcd", what, why, remedy or "restart those programs", causes=(link(*_OF_DATA),), effects=effects)
