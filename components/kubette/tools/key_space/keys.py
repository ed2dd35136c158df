"""Pure: decides which writes take etcd's keys back to those of a checkpoint."""

import contextlib
import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.apimachinery import codec, meta, protobuf, timestamps
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

_COMPACTION_KEY = b"compact_rev_key"  # API servers take turns to compact etcd through this key.
_HEARTBEAT_S = 10.0  # A kubelet renews its Lease this often.
_MIRROR = "kubernetes.io/config.mirror"
_MANAGED_ENDPOINTS = "endpoints.kubernetes.io/managed-by"
_HOLDING = ("holderIdentity", "acquireTime", "renewTime", "leaseTransitions")
_KUBELETS_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready")
# Their contents go first, so that a power cut in between leaves no object that the API cannot show.
_CONTAINERS = (b"namespaces/", b"apiextensions.k8s.io/customresourcedefinitions/")


class Entry(NamedTuple):
    """The state of one key.

    `created` is the revision that made the key, and `lease` is the etcd lease that ends it, or 0.
    """

    value: bytes
    created: int
    lease: int


class Write(NamedTuple):
    """One write to etcd. A `value` of None deletes the key."""

    key: bytes
    value: bytes | None = None
    lease: int = 0


@dataclass(slots=True)
class Plan:
    """The `second` writes follow when all `first` ones are done. An `obstacle` says why writes would not be enough."""

    first: list[Write] = field(default_factory=list)
    second: list[Write] = field(default_factory=list)
    obstacle: str = ""


class KeySpace:
    """Knows what the keys below an API server's `--etcd-prefix` mean.

    In a copy, a pod is only its object. So its status is restored too, and it can come back after its deletion.
    """

    def __init__(self, prefix: str, runs_pods: bool = True) -> None:
        self._runs_pods = runs_pods
        self._prefix = prefix.rstrip("/").encode() + b"/"

    def is_under(self, key: bytes, *directories: bytes) -> bool:
        return key.startswith(tuple(self._prefix + directory for directory in directories))

    def _has_kubelet(self, key: bytes) -> bool:
        return self._runs_pods and self.is_under(key, b"pods/")

    def shown(self, key: bytes) -> str:
        return key.removeprefix(self._prefix).decode(errors="backslashreplace")

    def differs(self, key: bytes, old: Entry | None, new: Entry | None) -> bool:
        """Return whether a key has changed in more than the heartbeats that running processes keep writing."""
        if key == _COMPACTION_KEY or self.is_under(key, b"masterleases/", b"leases/kube-system/apiserver-"):
            return False
        if old is None or new is None:
            return old is not new
        if old.value == new.value:
            return False
        if not self.is_under(key, b"leases/", b"minions/") and not self._has_kubelet(key):
            return True
        before = decoded(old.value)
        after = decoded(new.value)
        return not before or not after or _essence(before, before) != _essence(after, before)

    def plan(
        self,
        wanted: Mapping[bytes, Entry],
        present: Mapping[bytes, Entry],
        now: float,
        successors: Collection[bytes] = (),
    ) -> Plan:
        """Plan the writes that turn `present` into `wanted`.

        The oldest keys are written first. Owners are older than their dependents, so no controller replaces a pod.
        `successors` are the keys of wanted pods that no kubelet has seen yet.
        """
        plan = Plan()
        last: list[Write] = []
        for key in _oldest_first(present, present.keys() - wanted.keys()):
            if self.is_under(key, *_CONTAINERS):
                last.append(Write(key))
            elif self._has_kubelet(key) and (marked := _force_deleted(present[key].value, now)):
                plan.first.append(Write(key, marked))
                plan.second.append(Write(key))
            elif self.differs(key, None, present[key]):
                plan.first.append(Write(key))
        for key in _oldest_first(wanted, (key for key in wanted if self.differs(key, wanted[key], present.get(key)))):
            before = decoded(wanted[key].value)
            after = decoded(present[key].value) if key in present else {}
            if self._has_kubelet(key) and key not in successors and (obstacle := pod_obstacle(before, after)):
                return Plan(obstacle=obstacle)
            if after and before and _needs_recreation(before, after):
                plan.first.append(Write(key))
            plan.second.append(Write(key, wanted[key].value, wanted[key].lease))
        plan.second += last
        return plan

    def plan_events(self, wanted: Mapping[bytes, Entry], present: Mapping[bytes, Entry]) -> Plan:
        """Delete the new events, and nothing else."""
        return Plan([Write(key) for key in present.keys() - wanted.keys() if self.is_under(key, b"events/")])

    @property
    def heartbeats(self) -> bytes:
        """Return the prefix of the Leases that the nodes and the control plane renew."""
        return self._prefix + b"leases/kube-"

    def unsettled_pods(self, present: Mapping[bytes, Entry]) -> list[str]:
        """Return the pods that a kubelet is starting or stopping."""
        pods = (decoded(entry.value) for key, entry in present.items() if self.is_under(key, b"pods/"))
        return [meta.key(pod) for pod in pods if get_in(pod, "spec", "nodeName") and not _is_settled(pod)]

    def has_restarted(
        self, present: Mapping[bytes, Entry], since: float, uids: Collection[str], has_leaders: bool
    ) -> bool:
        """Return whether these pods, and the controllers with `has_leaders`, work again after the boot at `since`."""
        boot = timestamps.format_time(since).removesuffix("Z")  # Such times can be compared as texts.
        lease = present.get(self._prefix + b"leases/kube-system/kube-controller-manager")
        if has_leaders and lease and (get_in(decoded(lease.value), "spec", "renewTime") or boot) < boot:
            return False
        for key, entry in present.items():
            pod = decoded(entry.value) if self.is_under(key, b"pods/") else {}
            if pod and meta.uid(pod) in uids:
                containers = get_in(pod, "status", "containerStatuses") or ()
                starts = [get_in(container, "state", "running", "startedAt") or boot for container in containers]
                if not _is_settled(pod) or min(starts, default=boot) < boot:
                    return False
        return True


def differs_only_in_status(old: Entry, new: Entry) -> bool:
    before, after = (decoded(entry.value) for entry in (old, new))
    return bool(before and after) and _without_status(before) == _without_status(after)


def as_written(entry: Entry | None) -> bytes:
    """Return the part of an object that a person may have written, or nothing if a controller has made all of it."""
    obj = decoded(entry.value) if entry else {}
    if not obj:
        return entry.value if entry else b""
    labels = obj["metadata"].get("labels") or {}
    owners = obj["metadata"].get("ownerReferences") or ()
    if _MANAGED_ENDPOINTS in labels or any(owner.get("controller") for owner in owners):
        return b""
    return json.dumps(_without_status(obj), sort_keys=True).encode()


def _without_status(obj: Object) -> Object:
    return {**_without(obj, "status"), "metadata": _without(obj["metadata"], "managedFields")}


def _oldest_first(entries: Mapping[bytes, Entry], keys: Iterable[bytes]) -> list[bytes]:
    return sorted(keys, key=lambda key: entries[key].created)


def revision_before(leases: Mapping[int, bytes], moment: float) -> int:
    """Return the last revision that is known to precede `moment` shortly, or 0. `leases` are by their revisions.

    etcd keeps no times, but a Lease says when it was written.
    """
    found = 0
    for revision, value in leases.items():
        with contextlib.suppress(ValueError):
            renewed = timestamps.parse_time(get_in(decoded(value), "spec", "renewTime") or "")
            if moment - _HEARTBEAT_S <= renewed <= moment:
                found = max(found, revision)
    return found


def decoded(value: bytes) -> Object:
    """Decode a stored value. Return an empty object if it is encrypted, or if no API server wrote it."""
    try:
        found = protobuf.Decoder.load().decode(value) if value.startswith(protobuf.MAGIC) else codec.decode_json(value)
    except (protobuf.ProtobufError, codec.CodecError):
        return {}
    return found if isinstance(found, dict) and isinstance(found.get("metadata"), dict) else {}


def _essence(obj: Object, before: Object) -> Object:
    """Return a Lease, Node or Pod without what its process reports. An old report would be a false one."""
    essence = {**obj, "metadata": _without(obj["metadata"], "managedFields")}
    status = obj.get("status") or {}
    conditions = status.get("conditions") or []
    if obj.get("kind") == "Lease" and get_in(before, "spec", "holderIdentity"):
        essence["spec"] = _without(obj.get("spec") or {}, *_HOLDING)
    elif obj.get("kind") == "Node":
        essence["status"] = {**status, "conditions": [_without(each, "lastHeartbeatTime") for each in conditions]}
    elif obj.get("kind") == "Pod" and get_in(before, "spec", "nodeName"):
        others = [each for each in conditions if each.get("type") not in (*_KUBELETS_CONDITIONS, "PodScheduled")]
        essence["status"] = others
    return essence


def _without(mapping: Object, *names: str) -> Object:
    return {name: value for name, value in mapping.items() if name not in names}


def _force_deleted(value: bytes, now: float) -> bytes:
    """Return a pod as a forced deletion shows it, so that its kubelet does not wait for a preStop hook."""
    pod = decoded(value) if value.startswith(b"{") else {}
    if not get_in(pod, "spec", "nodeName"):
        return b""
    pod["metadata"] |= {"deletionTimestamp": timestamps.format_time(now), "deletionGracePeriodSeconds": 0}
    return json.dumps(pod, separators=(",", ":")).encode()


def pod_obstacle(before: Object, after: Object) -> str:
    """Return why the pod cannot be rolled back. A kubelet never undoes a pod's end or a change of its containers."""
    if not get_in(before, "spec", "nodeName") or _MIRROR in meta.annotations(before):
        return ""
    if not after or _needs_recreation(before, after):
        return f"pod {meta.key(before)} was deleted"
    return f"the spec of pod {meta.key(before)} has changed" if before["spec"] != after.get("spec") else ""


def _needs_recreation(before: Object, after: Object) -> bool:
    """Return whether an object must be deleted and recreated.

    Watchers must never see an update that changes a UID, revives an object or unbinds a pod.
    """
    paths = [("metadata", "uid"), ("metadata", "deletionTimestamp")]
    if before.get("kind") == "Pod":
        paths.append(("spec", "nodeName"))
    return any(get_in(before, *path) != get_in(after, *path) for path in paths)


def _is_settled(pod: Object) -> bool:
    is_over = get_in(pod, "status", "phase") in ("Succeeded", "Failed")
    return not meta.is_being_deleted(pod) and (is_over or meta.is_condition_true(pod, "Ready"))
