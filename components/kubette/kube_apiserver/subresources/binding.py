"""`pods/binding` (and the old `bindings`): the scheduler's decision, written once."""

from dataclasses import replace

from kubette.api.changes import Backport
from kubette.apimachinery import field_errors, meta, names, object_meta, status
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.kinds.core import pod_status
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.subresources import posted
from kubette.kube_apiserver.verbs import persist, write

_KIND = GroupVersionKind("", "v1", "Binding")
_VALID_NODE_NAME_SINCE_MINOR = 37
_VALID_METADATA = Backport(("1.35.11", "1.36.7", "1.37.3"))


async def create(call: Call) -> Answer:
    """POST pods/<name>/binding."""
    binding, opts = await posted.read(call, _KIND)
    return posted.success(call, await bind(call, binding, opts.dry_run))


async def create_named_inside(call: Call) -> Answer:
    """POST bindings: the old form, where the pod is named by the Binding alone."""
    binding, opts = await posted.read(call, _KIND)
    pods = call.core.resources.by_group("", "pods")
    assert pods is not None
    of_pod = replace(call, resource=pods, info=replace(call.info, name=meta.name(binding)))
    return posted.success(call, await bind(of_pod, binding, opts.dry_run))


async def bind(call: Call, binding: Object, dry_run: bool) -> Object:
    """Give a pod its node, and return it. Raises Conflict when the pod has a node already or is being deleted."""
    attrs = write.attributes(call, Operation.create, binding, None, dry_run)
    attrs.subresource = "binding"  # This applies to the old `bindings` too.
    binding = await posted.mutated(call, attrs)
    if meta.name(binding) != call.info.name:
        raise status.bad_request("name in URL does not match name in Binding object")
    target = binding.get("target") or {}
    errors = []
    if target.get("kind", "Node") not in ("", "Node"):
        errors.append(field_errors.not_supported("target.kind", target["kind"], ("Node", "<empty>")))
    if not target.get("name"):
        errors.append(field_errors.required("target.name"))
    elif call.resource.minor >= _VALID_NODE_NAME_SINCE_MINOR:
        errors += field_errors.malformed("target.name", target["name"], names.dns1123_subdomain)
    if _VALID_METADATA.is_in(call.core.release):
        errors += object_meta.labels(meta.labels(binding), "metadata.labels")
        errors += object_meta.annotations(meta.annotations(binding), "metadata.annotations")
    if errors:
        raise status.invalid("Binding", call.info.name, errors)
    await call.core.chain.validate(attrs)
    if not call.info.name:
        raise status.bad_request("Name parameter required.")
    labels = meta.labels(binding) if call.core.features["PodTopologyLabelsAdmission"] else {}
    uid = meta.uid(binding)
    version = meta.resource_version(binding)

    async def change(pod: Object) -> Object | Remove:
        name = meta.name(pod)
        if uid and uid != meta.uid(pod):
            raise write.precondition_failed(call, name, "UID", uid, meta.uid(pod))
        if version and version != meta.resource_version(pod):
            raise write.precondition_failed(call, name, "ResourceVersion", version, meta.resource_version(pod))
        if meta.is_being_deleted(pod):
            raise status.conflict("pods/binding", name, f"pod {name} is being deleted, cannot be assigned to a host")
        spec = pod["spec"]
        if spec.get("nodeName"):
            raise status.conflict(
                "pods/binding", name, f"pod {name} is already assigned to node {_quoted(spec['nodeName'])}"
            )
        if spec.get("schedulingGates"):
            raise status.conflict("pods/binding", name, f"pod {name} has non-empty .spec.schedulingGates")
        spec["nodeName"] = target["name"]
        for key, values in (("annotations", meta.annotations(binding)), ("labels", labels)):
            if values:
                meta.metadata(pod)[key] = {**(meta.metadata(pod).get(key) or {}), **values}
        _set_scheduled(pod, call.core.now())
        if call.resource.minor >= pod_status.NO_NOMINATION_WHEN_BOUND_SINCE_MINOR:
            pod["status"].pop("nominatedNodeName", None)
        return pod

    return (await persist.update(call, change, dry_run)).object()


def _quoted(text: str) -> str:
    return f'"{text}"'


def _set_scheduled(pod: Object, now: str) -> None:
    """Set the condition PodScheduled=True. Its time changes only with its status."""
    conditions = pod.setdefault("status", {}).setdefault("conditions", [])
    for one in conditions:
        if one.get("type") == "PodScheduled":
            if one.get("status") != "True":
                one["lastTransitionTime"] = now
            one["status"] = "True"
            for field in ("reason", "message", "observedGeneration"):
                one.pop(field, None)
            return
    conditions.append({"type": "PodScheduled", "status": "True", "lastTransitionTime": now})
