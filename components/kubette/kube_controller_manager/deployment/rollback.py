"""Pure: the rollback that the annotation `deprecated.deployment.rollback.to` asks for (rollback.go).

`kubectl rollout undo` does not come here. It writes the old template itself.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.deployment import replica_sets
from kubette.kube_controller_manager.objects import spec
from kubette.stdx import go_integers

DONE = "DeploymentRollback"
NOT_FOUND = "DeploymentRollbackRevisionNotFound"
UNCHANGED = "DeploymentRollbackTemplateUnchanged"


@dataclass(frozen=True, slots=True)
class Rollback:
    """The Deployment to write, which no longer has the annotation, and the event about it."""

    deployment: k8s.Deployment
    reason: str
    message: str


def wanted_revision(deployment: k8s.Deployment) -> int | None:
    """Return the revision to roll back to, if any. Zero stands for the revision before the newest."""
    return go_integers.int_or_none(meta.annotations(deployment).get(replica_sets.ROLLBACK_TO, ""))


def plan_rollback(deployment: k8s.Deployment, sets: Sequence[k8s.ReplicaSet]) -> Rollback | None:
    """Return the rollback that is due, if any. It waits for a pause to end, and for the current ReplicaSet to exist."""
    revision = wanted_revision(deployment)
    if revision is None or spec(deployment).get("paused") or meta.is_being_deleted(deployment):
        return None
    new = replica_sets.find_new(deployment, sets)
    if new is None:
        return None
    changed = objects.copy(deployment)
    annotations = changed["metadata"]["annotations"]
    del annotations[replica_sets.ROLLBACK_TO]
    if revision == 0:
        revision = sorted([0, *map(replica_sets.revision, sets)])[-2]
        if revision == 0:
            return Rollback(changed, NOT_FOUND, "Unable to find last revision.")
    target = next((rs for rs in sets if replica_sets.revision(rs) == revision), None)
    if target is None:
        return Rollback(changed, NOT_FOUND, "Unable to find the revision to rollback to.")
    name = meta.name(deployment)
    if replica_sets.same_template(spec(target)["template"], spec(deployment)["template"]):
        return Rollback(
            changed, UNCHANGED, f'The rollback revision contains the same template as current deployment "{name}"'
        )
    template = objects.copy(spec(target)["template"])
    meta.labels(template).pop(replica_sets.POD_TEMPLATE_HASH, None)
    changed["spec"]["template"] = template
    own = objects.only(annotations, *replica_sets.OWN_ANNOTATIONS)
    restored = objects.without(meta.annotations(target), *replica_sets.OWN_ANNOTATIONS)
    changed["metadata"]["annotations"] = own | restored
    return Rollback(changed, DONE, f'Rolled back deployment "{name}" to revision {revision}')
