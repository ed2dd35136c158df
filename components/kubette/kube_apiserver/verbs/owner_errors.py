"""Finds the errors of a new object's stored owner. `kinds/shared/ratcheting.py` says why they are tolerated."""

from kubette.apimachinery import meta
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.core import Call

# The kinds that have a template, with their groups and resources. A pod has the templates of its ephemeral volumes.
_OWNERS = {
    "CronJob": ("batch", "cronjobs"),
    "DaemonSet": ("apps", "daemonsets"),
    "Deployment": ("apps", "deployments"),
    "Job": ("batch", "jobs"),
    "Pod": ("", "pods"),
    "ReplicaSet": ("apps", "replicasets"),
    "ReplicationController": ("", "replicationcontrollers"),
    "StatefulSet": ("apps", "statefulsets"),
}


async def find(call: Call, obj: Object) -> Errors:
    reference = meta.controller_of(obj)
    if reference is None or reference.get("kind") not in _OWNERS:
        return []
    group, resource = _OWNERS[reference["kind"]]
    definition = call.core.resources.by_group(group, resource)
    owner = await call.core.lister.get(group, resource, meta.namespace(obj), reference.get("name", ""))
    if definition is None or owner is None or meta.uid(owner) != reference.get("uid"):
        return []
    return definition.strategy.validate_spec(owner) + definition.strategy.validate_ratcheted(owner)
