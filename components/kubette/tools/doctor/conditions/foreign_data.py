"""Pure: etcd holds another cluster's data, usually after a restore by hand.

Such a cluster fails in many ways, and the usual cure of each brings it closer to running the other cluster's pods. So
this finding takes the place of the others.
"""

from collections.abc import Iterator

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.tools.doctor.conditions import host, nodes
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import ERROR, Seen, rule, rules_of
from kubette.tools.doctor.links import link

ID = "etcd-foreign-data"
_WHY = (
    "the API server calls that cluster's webhooks, and each node that is registered runs its pods with its Secrets; "
    "restarting a kubelet or the cluster, adding the encryption key or removing a webhook lets more of them run"
)
_WAY_BACK = "do not repair this cluster, but restore one of its own backups (see kubette restore --help)"
_COPY = "to look at the snapshot safely, make a copy with --from (see kubette up --help)"
_OTHERS = link(sparing=tuple(each.id for each in rules_of(host)))


@rule(ID, ERROR, "etcd holds another cluster's data")
def foreign_data(facts: Facts) -> Iterator[Seen]:
    if _is_foreign(facts):
        what = "it holds another cluster's data, with a CA and Nodes that belong to none of the machines"
        remedy = f"{_WAY_BACK}, or point etcd at its previous data directory; {_COPY}"
        yield Seen("etcd", what, _WHY, remedy, effects=(_OTHERS,))


def _is_foreign(facts: Facts) -> bool:
    """Go by a client CA that no machine has. A rotation leaves one too, so all the Nodes must be unknown as well."""
    names = [meta.name(node) for node in facts.all(resources.NODES)]
    if not names or any(map(facts.machine_of, names)) or not any(nodes.missing(facts)):
        return False
    unknown = set(facts.client_authorities)
    for machine in facts.machines:
        for certificate in machine.certificates:
            unknown -= certificate.all_keys
    return bool(unknown)
