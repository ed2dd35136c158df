"""Pure: what a machine still holds for pods and containers that are gone.

Whatever the kubelet makes for a pod has the pod's UID in its name, and whatever the runtime makes has the ID of a
sandbox or a container. Such a thing is left over when the API has no such pod, or the runtime has no such record.
"""

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

# A static pod's UID has no dashes, so it never matches.
_POD = re.compile(r"(?:/pods/(?:[^/_]+_[^/_]+_)?|[-/]pod)([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})")
_RECORD = re.compile(r"(?:/sandboxes/|/containers/|/cri-(?:containerd-)?|kubette-hostport-)([0-9a-f]{12})")
_POD_INTERFACE = re.compile(r"veth[0-9a-f]{8}")


class Holdings(NamedTuple):
    """`things` are phrases such as "the mount PATH". `sandboxes` and `containers` are the IDs of records."""

    things: Collection[str]
    interfaces: Collection[str]
    sandboxes: Collection[str]
    containers: Collection[str]


def find(holdings: Holdings, pod_uids: Collection[str]) -> Iterator[str]:
    known = {record[:12] for record in (*holdings.sandboxes, *holdings.containers)}
    for thing in holdings.things:
        pod = _POD.search(thing)
        record = _RECORD.search(thing)
        if (pod and pod[1].replace("_", "-") not in pod_uids) or (record and record[1] not in known):
            yield thing
    # A CNI plugin gives its interfaces random names, so only their number tells.
    if sum(bool(_POD_INTERFACE.fullmatch(name)) for name in holdings.interfaces) > len(holdings.sandboxes):
        yield "more pod interfaces than sandboxes"
