"""Pure: the names, hashes, revisions and annotations of a Deployment's ReplicaSets (deployment_util.go)."""

from collections.abc import Sequence

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, revisions
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx import go_integers
from kubette.stdx.mappings import get_in

REVISION = "deployment.kubernetes.io/revision"
REVISION_HISTORY = "deployment.kubernetes.io/revision-history"
DESIRED_REPLICAS = "deployment.kubernetes.io/desired-replicas"
MAX_REPLICAS = "deployment.kubernetes.io/max-replicas"
POD_TEMPLATE_HASH = "pod-template-hash"
ROLLBACK_TO = "deprecated.deployment.rollback.to"

# These annotations describe the Deployment itself, and are not copied to its ReplicaSets.
OWN_ANNOTATIONS = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        REVISION,
        REVISION_HISTORY,
        DESIRED_REPLICAS,
        MAX_REPLICAS,
        ROLLBACK_TO,
    }
)
_REVISION_HISTORY_BYTES_MAX = 2000
_NAME_LENGTH_MAX = 253


def replicas(obj: k8s.Deployment | k8s.ReplicaSet) -> int:
    """Return `spec.replicas`, which defaults to 1."""
    value = get_in(obj, "spec", "replicas")
    return 1 if value is None else int(value)


def total_replicas(replica_sets: Sequence[k8s.ReplicaSet]) -> int:
    return sum(replicas(rs) for rs in replica_sets)


def available(rs: k8s.ReplicaSet) -> int:
    return status(rs).get("availableReplicas") or 0


def resolve_fenceposts(deployment: k8s.Deployment) -> tuple[int, int]:
    """Return maxSurge and maxUnavailable as numbers of pods. They are never both zero, or no rollout could start."""
    strategy = spec(deployment).get("strategy") or {}
    if strategy.get("type") == "Recreate":
        return 0, 0
    rolling = strategy.get("rollingUpdate") or {}
    desired = replicas(deployment)
    surge = objects.scaled(rolling.get("maxSurge", "25%"), desired, round_up=True)
    unavailable = objects.scaled(rolling.get("maxUnavailable", "25%"), desired, round_up=False)
    return (surge, 1) if surge == 0 and unavailable == 0 else (surge, unavailable)


def max_surge(deployment: k8s.Deployment) -> int:
    return resolve_fenceposts(deployment)[0]


def max_unavailable(deployment: k8s.Deployment) -> int:
    """Return how many pods may be unavailable, which is at most all of them."""
    if get_in(spec(deployment), "strategy", "type") == "Recreate" or replicas(deployment) == 0:
        return 0
    return min(resolve_fenceposts(deployment)[1], replicas(deployment))


def template_hash(template: k8s.PodTemplateSpec, collision_count: int | None) -> str:
    """Return the opaque `pod-template-hash`. The collision count changes it when another object has the name."""
    return revisions.hash_data(template, collision_count)


def _without_hash(template: k8s.PodTemplateSpec) -> k8s.PodTemplateSpec:
    metadata = objects.without(template.get("metadata") or k8s.ObjectMeta(), "creationTimestamp")
    metadata["labels"] = objects.without(meta.labels(template), POD_TEMPLATE_HASH)
    return {**template, "metadata": metadata}


def same_template(one: k8s.PodTemplateSpec, other: k8s.PodTemplateSpec) -> bool:
    """Return whether the templates are equal apart from the hash label."""
    return _without_hash(one) == _without_hash(other)


def sort_oldest_first(replica_sets: Sequence[k8s.ReplicaSet]) -> list[k8s.ReplicaSet]:
    return sorted(replica_sets, key=lambda rs: (meta.creation_timestamp(rs), meta.name(rs)))


def find_new(deployment: k8s.Deployment, replica_sets: Sequence[k8s.ReplicaSet]) -> k8s.ReplicaSet | None:
    """Return the ReplicaSet of the current template; the oldest if there were ever several."""
    template = spec(deployment).get("template") or {}
    return next(
        (rs for rs in sort_oldest_first(replica_sets) if same_template(spec(rs).get("template") or {}, template)), None
    )


def find_old(new: k8s.ReplicaSet | None, replica_sets: Sequence[k8s.ReplicaSet]) -> list[k8s.ReplicaSet]:
    return [rs for rs in replica_sets if new is None or meta.uid(rs) != meta.uid(new)]


def active(replica_sets: Sequence[k8s.ReplicaSet]) -> list[k8s.ReplicaSet]:
    return [rs for rs in replica_sets if replicas(rs) > 0]


def revision(obj: k8s.KubeObject) -> int:
    """Return the revision annotation, or 0 if it is missing or invalid."""
    return go_integers.int_or_none(meta.annotations(obj).get(REVISION, "0")) or 0


def max_revision(replica_sets: Sequence[k8s.ReplicaSet]) -> int:
    return max((revision(rs) for rs in replica_sets), default=0)


def annotations_of_new(
    deployment: k8s.Deployment, existing: dict[str, str], new_revision: int, exists: bool
) -> dict[str, str]:
    """Return the new ReplicaSet's annotations: those of the Deployment, its revision and its earlier revisions."""
    found = dict(existing)
    # An existing ReplicaSet keeps the annotations that the Deployment lacks, because a user may have added them.
    found.update({k: v for k, v in meta.annotations(deployment).items() if k not in OWN_ANNOTATIONS})
    try:
        old_revision = int(found.get(REVISION, "0"))
    except ValueError:
        return found
    if old_revision < new_revision:
        if REVISION in found and exists:
            history = [*filter(None, found.get(REVISION_HISTORY, "").split(",")), str(old_revision)]
            while len(",".join(history)) > _REVISION_HISTORY_BYTES_MAX:
                history.pop(0)
            found[REVISION_HISTORY] = ",".join(history)
        found[REVISION] = str(new_revision)
    if not exists:
        found |= size_annotations(deployment)
    return found


def size_annotations(deployment: k8s.Deployment) -> dict[str, str]:
    """Return the annotations that record the Deployment's size. Proportional scaling starts from them."""
    desired = replicas(deployment)
    return {DESIRED_REPLICAS: str(desired), MAX_REPLICAS: str(desired + max_surge(deployment))}


def new_replica_set(deployment: k8s.Deployment, count: int, annotations: dict[str, str]) -> k8s.ReplicaSet:
    """Return the ReplicaSet of the current template."""
    found = spec(deployment)
    collision_count = status(deployment).get("collisionCount")
    hash_value = template_hash(found["template"], collision_count)
    template = objects.copy(found["template"])
    template_metadata = template.setdefault("metadata", {})
    template_metadata["labels"] = {**(template_metadata.get("labels") or {}), POD_TEMPLATE_HASH: hash_value}
    selector = objects.copy(found["selector"])
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), POD_TEMPLATE_HASH: hash_value}
    prefix = meta.name(deployment)[: _NAME_LENGTH_MAX - len(hash_value) - 1]
    new_spec: k8s.ReplicaSetSpec = {"replicas": count, "selector": selector, "template": template}
    if found.get("minReadySeconds"):
        new_spec["minReadySeconds"] = found["minReadySeconds"]
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{prefix}-{hash_value}",
            "namespace": meta.namespace(deployment),
            "labels": template_metadata["labels"],
            "annotations": annotations,
            "ownerReferences": [meta.controller_reference(deployment, "apps/v1", "Deployment")],
        },
        "spec": new_spec,
    }
