"""Pure: what a machine still holds for pods, containers and Services that are gone.

Whatever the kubelet makes for a pod has the pod's UID in its name, and whatever the runtime makes has the ID of a
sandbox or a container. Such a thing is left over when the API has no such pod, or the runtime has no such record.
kube-proxy's rules name their Service.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

# A static pod's UID has no dashes, so it never matches.
_POD = re.compile(
    r"(?:/pods/(?:[^/_]+_[^/_]+_)?|[-/]pod| of pod |/publish/[^/]+/)([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})"
)
_RECORD = re.compile(
    r"(?:/(?:sandboxes|(?<!/log/)containers|attachments|snapshots|k8s\.io|containerd/s)/"
    r"|[/ ]cri-(?:containerd-)?|/netns/cni-|kubette-hostport-| of sandbox )([0-9a-f]{12})"
)
_SERVICE_RULE = re.compile(
    r'^-A KUBE-(?:SERVICES|NODEPORTS|EXT|SV[CL]-|SEP-|FW-).* --comment "?([a-z0-9-]+/[a-z0-9-]+)', re.MULTILINE
)
# The last slash shows that the Service's name was not cut off.
_SERVICE_CHAIN = re.compile(r"[a-z-]+-[0-9A-Z]{8}-([a-z0-9-]+/[a-z0-9-]+)/")
_POD_INTERFACE = re.compile(r"veth[0-9a-f]{8}")


class Holdings(NamedTuple):
    """What one machine holds.

    `things` are phrases such as "the mount PATH". `sandboxes` and `containers` are the IDs of records.
    `services` have firewall rules, and are written as NAMESPACE/NAME. `staged_volumes` are phrases for what the pods of
    a machine share, and `has_volume_users` says whether any pod has a volume of such a kind.
    """

    things: Collection[str]
    interfaces: Collection[str]
    sandboxes: Collection[str]
    containers: Collection[str]
    services: Collection[str] = ()
    staged_volumes: Collection[str] = ()
    has_volume_users: bool = False


def services_in(iptables_rules: str, nftables_chains: Iterable[str]) -> set[str]:
    """Return the Services that are named in the output of iptables-save, or by the chains of kube-proxy's table."""
    by_chain = {found[1] for found in map(_SERVICE_CHAIN.match, nftables_chains) if found}
    return {*_SERVICE_RULE.findall(iptables_rules), *by_chain}


def find(holdings: Holdings, pod_uids: Collection[str], services: Collection[str] | None = None) -> Iterator[str]:
    """Yield a phrase for each leftover. Without `services`, the rules of Services are not judged."""
    known = {record[:12] for record in (*holdings.sandboxes, *holdings.containers)}
    for thing in holdings.things:
        pod = _POD.search(thing)
        record = _RECORD.search(thing)
        if (pod and pod[1].replace("_", "-") not in pod_uids) or (record and record[1] not in known):
            yield thing
    if services is not None:
        yield from (f"firewall rules of Service {name}" for name in holdings.services if name not in services)
    if not holdings.has_volume_users:
        yield from holdings.staged_volumes
    # A CNI plugin gives its interfaces random names, so they can only be counted.
    if sum(bool(_POD_INTERFACE.fullmatch(name)) for name in holdings.interfaces) > len(holdings.sandboxes):
        yield "more pod interfaces than sandboxes"
