"""Pure: chooses the next migration of a resource, and computes the conditions of the migration and of its CRD."""

from collections.abc import Iterable

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects

Migration = k8s.StorageVersionMigration
Definition = k8s.CustomResourceDefinition

RUNNING = "The migration is running"
_COMPLETED = "Migration completed"
_MIGRATING = "StorageMigrating"


def group_resource(migration: Migration) -> str:
    target = migration["spec"]["resource"]
    return f"{target['resource']}.{target.get('group', '')}".removesuffix(".")


def is_running(migration: Migration) -> bool:
    return meta.is_condition_true(migration, "Running")


def has_ended(migration: Migration) -> bool:
    return meta.is_condition_true(migration, "Succeeded") or meta.is_condition_true(migration, "Failed")


def next_of(migrations: Iterable[Migration], resource: str) -> Migration | None:
    """Return the resource's running migration, or else the one that has waited longest."""
    left = [one for one in migrations if group_resource(one) == resource and not has_ended(one)]
    left.sort(key=lambda one: (not is_running(one), meta.creation_timestamp(one), meta.name(one)))
    return left[0] if left else None


def running(migration: Migration, message: str, now: str) -> Migration:
    return _with_condition(migration, "Running", "True", "MigrationRunning", message, now)


def ended(migration: Migration, failure: str, now: str) -> Migration:
    """Return the migration with its outcome. An empty `failure` means success."""
    stopped = _with_condition(migration, "Running", "False", "MigrationCompleted", _COMPLETED, now)
    outcome = "Failed" if failure else "Succeeded"
    return _with_condition(stopped, outcome, "True", f"StorageVersionMigration{outcome}", failure or _COMPLETED, now)


def _with_condition(migration: Migration, type: str, status: str, reason: str, message: str, now: str) -> Migration:
    before = objects.status(migration)
    new = k8s.Condition(type=type, status=status, reason=reason, message=message, lastTransitionTime=now)
    conditions = objects.replace_condition(before.get("conditions") or [], new)
    return objects.with_status(migration, {**before, "conditions": conditions})


def definition_at_start(crd: Definition, migration: Migration, now: str) -> Definition:
    """Return the patch that records at which generation of the CRD the migration began."""
    return _definition_patch(crd, "True", "MigrationRunning", f"Migration {meta.name(migration)} is running", now)


def definition_at_end(crd: Definition, failure: str, now: str) -> Definition | None:
    """Return the patch that ends the CRD's migration, or None if it is not migrating.

    The old versions stay in `storedVersions` unless it is certain that no object has them any more.
    """
    began = objects.find_condition(crd["status"].get("conditions") or [], _MIGRATING)
    if began is None or began["status"] != "True":
        return None
    if failure:
        return _definition_patch(crd, "False", "MigrationFailed", "The migration has failed", now)
    if began.get("observedGeneration") != meta.generation(crd):
        message = (
            "The migration has succeeded but the stored versions have not been updated due to a generation mismatch"
        )
        return _definition_patch(crd, "False", "MigrationSucceeded", message, now)
    message = "The migration has succeeded and the stored versions have been updated"
    patch = _definition_patch(crd, "False", "MigrationSucceeded", message, now)
    patch["status"]["storedVersions"] = [one["name"] for one in crd["spec"]["versions"] if one.get("storage")]
    return patch


def _definition_patch(crd: Definition, status: str, reason: str, message: str, now: str) -> Definition:
    new: k8s.CustomResourceDefinitionCondition = {
        "type": _MIGRATING,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": now,
        "observedGeneration": meta.generation(crd),
    }
    conditions = objects.replace_condition(crd["status"].get("conditions") or [], new)
    return {"metadata": {"resourceVersion": meta.resource_version(crd)}, "status": {"conditions": conditions}}
