"""Pure: an index of the imported objects. Pods are parsed only one owner at a time, because there may be very many."""

from collections import defaultdict
from collections.abc import Iterator
from typing import cast

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.importer import conduct
from kubette.importer.reading.contents import Contents, Entry
from kubette.stdx.mappings import get_in


class Survey:
    """The objects by resource, and the pods by owner. `taken_at` is the last moment that the input tells of."""

    def __init__(self, contents: Contents) -> None:
        self.contents = contents
        self._by_resource: dict[str, list[Entry]] = defaultdict(list)
        self._by_name: dict[tuple[str, str], list[Entry]] = defaultdict(list)
        for entry in contents.entries.values():
            self._by_resource[entry.resource].append(entry)
            self._by_name[entry.namespace, entry.name].append(entry)
        self.owners: dict[str, tuple[str, k8s.OwnerReference]] = {}  # by uid, each with the pods' namespace
        # The following have what the pods refer to.
        self.node_names: set[str] = set()
        self.claims: set[str] = set()
        self.schedulers: set[str] = set()
        self.accounts: set[tuple[str, str]] = set()
        self.priorities: dict[str, tuple[int, str]] = {}  # class → its value and its preemption policy
        self.runtime_classes: dict[str, dict[str, str]] = {}  # class → its overhead
        self._pods: dict[str, list[Entry]] = defaultdict(list)
        times = [self._note_pod(entry) for entry in self.entries("pods")]
        self.taken_at = conduct.moment(max([*times, *self._heartbeats()], default=""))

    def entries(self, resource: str) -> list[Entry]:
        return self._by_resource.get(resource, [])

    def objects(self, resource: str) -> Iterator[Object]:
        return (entry.object() for entry in self.entries(resource))

    def resources(self) -> list[str]:
        return list(self._by_resource)

    def pods_of(self, owner_uid: str) -> list[k8s.Pod]:
        """Return the pods of an owner. An empty uid stands for those that have none."""
        return [cast(k8s.Pod, entry.object()) for entry in self._pods.get(owner_uid, ())]

    def find_owner(self, namespace: str, owner: k8s.OwnerReference) -> tuple[Entry, Object] | None:
        for place in dict.fromkeys((namespace, "")):
            for entry in self._by_name.get((place, owner["name"]), ()):
                # Most namesakes are of another kind, and need not be parsed.
                if owner["uid"].encode() in entry.value and meta.uid(found := entry.object()) == owner["uid"]:
                    return entry, found
        return None

    def _note_pod(self, entry: Entry) -> str:
        """Index a pod, and return the last time that it tells of."""
        pod = cast(k8s.Pod, entry.object())
        spec = pod["spec"]
        owner = meta.controller_of(pod)
        self._pods[owner["uid"] if owner else ""].append(entry)
        if owner:
            self.owners[owner["uid"]] = (entry.namespace, owner)
        if spec.get("nodeName") and not conduct.is_finished(pod):
            self.node_names.add(spec["nodeName"])
            self.schedulers.add(spec.get("schedulerName", ""))
            self.claims.update(f"{entry.namespace}/{name}" for name in volumes.claims_of(pod))
        if spec.get("serviceAccountName"):
            self.accounts.add((entry.namespace, spec["serviceAccountName"]))
        if spec.get("priorityClassName"):
            self.priorities[spec["priorityClassName"]] = (spec.get("priority", 0), spec.get("preemptionPolicy", ""))
        if spec.get("runtimeClassName"):
            self.runtime_classes[spec["runtimeClassName"]] = spec.get("overhead") or {}
        conditions = get_in(pod, "status", "conditions") or ()
        return max((one.get("lastTransitionTime") or "" for one in conditions), default="")

    def _heartbeats(self) -> Iterator[str]:
        """Yield times in UTC, so that their texts compare as they do."""
        for lease in self.objects("leases.coordination.k8s.io"):
            yield get_in(lease, "spec", "renewTime") or ""
        for node in self.objects("nodes"):
            yield from (one.get("lastHeartbeatTime") or "" for one in get_in(node, "status", "conditions") or ())
        for event in self.objects("events"):
            yield event.get("lastTimestamp") or ""
