"""Pure: ControllerRevisions: the remembered templates of DaemonSets and StatefulSets (pkg/controller/history)."""

from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.objects import Object
from kubette.stdx import fnv
from kubette.stdx.mappings import get_in

HASH_LABEL = "controller-revision-hash"
STATEFUL_HASH_LABEL = "controller.kubernetes.io/hash"  # on the revisions of a StatefulSet, but not on its pods

# Maps of the user's own strings, in which an empty value means something.
_STRING_MAPS = frozenset({"labels", "annotations", "nodeSelector", "matchLabels", "volumeAttributes", "options"})
# Besides null, "" and [], these are the values that the API server writes for unset fields of a pod template.
_ZEROS: Object = {"metadata": {}, "resources": {}, "preference": {}, "divisor": "0", "seconds": 0}


def canonical(data: object) -> Any:
    """Spell the data as upstream's controllers do. They compare bytes, and replace the pods if those differ."""
    if isinstance(data, list):
        return [canonical(item) for item in data]
    if not isinstance(data, dict):
        return data
    if isinstance(data.get("volumeClaimTemplate"), dict):
        data = {**data, "volumeClaimTemplate": {"metadata": {}, **data["volumeClaimTemplate"]}}
    # Before 1.34 every template has `creationTimestamp: null`.
    return {key: canonical(data[key]) for key in sorted(data) if data[key] is not None or key != "creationTimestamp"}


def without_unset(data: object) -> object:
    """Drop unset fields. Earlier versions of kubette stored revisions without them, and those must still match."""
    if isinstance(data, list):
        return [without_unset(item) for item in data]
    if not isinstance(data, dict):
        return data
    kept = {}
    for name, value in data.items():
        stripped = value if name in _STRING_MAPS else without_unset(value)
        if not _is_unset(name, stripped):
            kept[name] = stripped
    return kept


def _is_unset(name: str, value: object) -> bool:
    if value == "":
        return name != "storageClassName"  # where "" means no class, and not the default one
    return value is None or value == [] or value == _ZEROS.get(name)


def hash_data(data: Mapping[str, object], collision_count: int | None) -> str:
    encoded = orjson.dumps(data, option=orjson.OPT_SORT_KEYS)
    if collision_count is not None:
        encoded += collision_count.to_bytes(8, "little")
    return names.safe_suffix(str(fnv.hash32(encoded)))


def new_revision(
    owner: k8s.KubeObject,
    api_version: str,
    kind: str,
    data: Mapping[str, object],
    number: int,
    labels: dict[str, str],
    collision_count: int | None,
) -> k8s.ControllerRevision:
    """Return a revision named after its content."""
    hash_value = hash_data(data, collision_count)
    hash_label = STATEFUL_HASH_LABEL if kind == "StatefulSet" else HASH_LABEL
    metadata: k8s.ObjectMeta = {
        "name": f"{meta.name(owner)[:223]}-{hash_value}",
        "namespace": meta.namespace(owner),
        "labels": {**labels, hash_label: hash_value},
        "ownerReferences": [meta.controller_reference(owner, api_version, kind)],
    }
    if meta.annotations(owner):
        metadata["annotations"] = meta.annotations(owner)
    return {
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": metadata,
        "data": canonical(data),
        "revision": number,
    }


def hash_of(revision: k8s.ControllerRevision) -> str:
    """Return what the pods of a DaemonSet's revision are labelled with."""
    return meta.labels(revision).get(HASH_LABEL) or meta.name(revision)


def history_limit(owner: k8s.DaemonSet | k8s.StatefulSet) -> int:
    return get_in(owner, "spec", "revisionHistoryLimit", default=10)


def next_number(revisions: Sequence[k8s.ControllerRevision]) -> int:
    return max((r.get("revision") or 0 for r in revisions), default=0) + 1


def oldest_first(revisions: Sequence[k8s.ControllerRevision]) -> list[k8s.ControllerRevision]:
    return sorted(revisions, key=lambda r: (r.get("revision") or 0, meta.creation_timestamp(r), meta.name(r)))


def find_equal(revisions: Sequence[k8s.ControllerRevision], data: Mapping[str, object]) -> list[k8s.ControllerRevision]:
    """Return the revisions that hold this data, oldest first."""
    wanted = without_unset(data)
    return [r for r in oldest_first(revisions) if without_unset(r.get("data")) == wanted]


def surplus(
    revisions: Sequence[k8s.ControllerRevision], live_names: set[str], limit: int
) -> list[k8s.ControllerRevision]:
    """Return the oldest unused revisions beyond the limit. A negative limit keeps all."""
    if limit < 0:
        return []
    unused = [r for r in oldest_first(revisions) if meta.name(r) not in live_names]
    return unused[: max(0, len(unused) - limit)]
