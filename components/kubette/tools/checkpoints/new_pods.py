"""Pure: lets the rollback of an exercise replace the pods that it cannot bring back, so that it needs no boot.

Say that a task has scaled CoreDNS to zero. A kubelet never revives a pod, so the rollback writes each of those pods
with a new UID and without a status. They get other containers and addresses than the checkpoint's facts and endpoints
have, so those may differ. That is too lax for tests, whose rollbacks boot instead.
"""

import json
import re
from collections.abc import Callable, Collection, Mapping

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in
from kubette.tools.checkpoints import facts
from kubette.tools.key_space import keys
from kubette.tools.key_space.keys import Entry, KeySpace

_OF_POD = re.compile(rf"\w+ {facts.PODS}/([^/]+)")
_OF_CONTAINER = re.compile(r"\w+ (/.*?/[0-9a-f]{64})")
_OF_ANY_POD = re.compile(
    rf"/run/netns/cni-|\b(veth[0-9a-f]{{8}}|{facts.POD_BRIDGE})\b|^{facts.FILE}/var/(lib/cni|log/pods)/"
    rf"|^{facts.PROCESS}pause |^firewall chain (KUBE-|.* of table (kube-proxy|kubette-))|^the host's port "
)


def replacements(
    space: KeySpace, wanted: Mapping[bytes, Entry], present: Mapping[bytes, Entry], new_uid: Callable[[], str]
) -> dict[bytes, Entry | None]:
    """Return the successor of each wanted pod that is lost. A pod that was being deleted has none."""
    found: dict[bytes, Entry | None] = {}
    for key, entry in wanted.items():
        if not space.is_under(key, b"pods/") or not space.differs(key, entry, present.get(key)):
            continue
        pod = keys.decoded(entry.value)
        if keys.pod_obstacle(pod, keys.decoded(present[key].value) if key in present else {}):
            found[key] = None if meta.is_being_deleted(pod) else entry._replace(value=_successor(pod, new_uid()))
    return found


def _successor(pod: Object, uid: str) -> bytes:
    successor = {**pod, "metadata": {**pod["metadata"], "uid": uid}}
    if get_in(pod, "status", "phase") not in ("Succeeded", "Failed"):
        successor["status"] = {"phase": "Pending", "qosClass": get_in(pod, "status", "qosClass")}
    return json.dumps(successor, separators=(",", ":")).encode()


def uids(space: KeySpace, entries: Mapping[bytes, Entry]) -> set[str]:
    pods = [keys.decoded(entry.value) for key, entry in entries.items() if space.is_under(key, b"pods/")]
    return {meta.uid(pod) for pod in pods if pod}


def follows_pods(space: KeySpace, key: bytes, wanted: Entry, present: Entry) -> bool:
    """Return whether an object differs only in what controllers derive from pods."""
    if space.is_under(key, b"endpointslices/", b"services/endpoints/"):
        return not keys.as_written(wanted) and not keys.as_written(present)
    return keys.differs_only_in_status(wanted, present)


def controllers_slices(
    space: KeySpace, wanted: Mapping[bytes, Entry], present: Mapping[bytes, Entry], undone: Collection[bytes]
) -> dict[bytes, Entry | None]:
    """Return the EndpointSlices that the controller has created or deleted for the wanted Services.

    It may answer a slice of lost pods with a slice of another name, and would do so after every undoing.
    """
    services = [entry for key, entry in wanted.items() if space.is_under(key, b"services/specs/")]
    service_uids = {get_in(keys.decoded(entry.value), "metadata", "uid") for entry in services}
    created = present.keys() - wanted.keys()
    deleted = (wanted.keys() - present.keys()).intersection(undone)
    found: dict[bytes, Entry | None] = {}
    for key in created | deleted:
        if not space.is_under(key, b"endpointslices/"):
            continue
        entry = present.get(key) or wanted[key]
        owners = get_in(keys.decoded(entry.value), "metadata", "ownerReferences") or ()
        if any(owner.get("controller") and owner.get("uid") in service_uids for owner in owners):
            found[key] = present.get(key)
    return found


def may_differ(thing: str, before: facts.Facts, after: facts.Facts, lasting_uids: Collection[str]) -> bool:
    """Return whether a fact comes and goes with pods. Only a boot brings back the data in an emptyDir."""
    if pod := _OF_POD.match(thing):
        is_lost_data = thing in before and facts.IN_EMPTY_DIR.search(thing)
        return pod[1] not in lasting_uids and not is_lost_data
    if container := _OF_CONTAINER.match(thing):
        directory = facts.FILE + container[1]
        return directory not in before or directory not in after
    return bool(_OF_ANY_POD.search(thing))
