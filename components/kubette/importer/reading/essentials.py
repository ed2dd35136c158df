"""Pure: the fields without which an object would crash a controller, the scheduler or a kubelet.

Objects from a real cluster are not validated in full, because a cluster keeps objects that break newer rules. Every
release has demanded what is listed here.
"""

from collections.abc import Iterator

from kubette.apimachinery import names, selectors
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_dotted


def _pod(spec: str) -> tuple[str, ...]:
    within = ("containers", "containers[].name", "initContainers[].name", "volumes[].name")
    return tuple(f"{spec}.{path}" for path in within)


_WORKLOAD = ("spec.selector", *_pod("spec.template.spec"))
_BINDING = ("roleRef.kind", "roleRef.name", "subjects[].kind", "subjects[].name")
_WEBHOOKS = ("webhooks[].name", "webhooks[].clientConfig")
# `[]` stands for each item of a list that may itself be absent.
_REQUIRED = {
    "apiservices.apiregistration.k8s.io": ("spec.version",),
    "clusterrolebindings.rbac.authorization.k8s.io": _BINDING,
    "cronjobs.batch": ("spec.schedule", *_pod("spec.jobTemplate.spec.template.spec")),
    "csinodes.storage.k8s.io": ("spec.drivers[].name",),
    "customresourcedefinitions.apiextensions.k8s.io": (
        "spec.group",
        "spec.scope",
        "spec.names.kind",
        "spec.names.plural",
        "spec.versions",
        "spec.versions[].name",
    ),
    "daemonsets.apps": _WORKLOAD,
    "deployments.apps": _WORKLOAD,
    "endpointslices.discovery.k8s.io": ("addressType",),
    "flowschemas.flowcontrol.apiserver.k8s.io": ("spec.priorityLevelConfiguration.name",),
    "horizontalpodautoscalers.autoscaling": (
        "spec.scaleTargetRef.kind",
        "spec.scaleTargetRef.name",
        "spec.maxReplicas",
    ),
    "ipaddresses.networking.k8s.io": ("spec.parentRef",),
    "jobs.batch": _WORKLOAD,
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
    "nodes": ("spec.taints[].key", "spec.taints[].effect"),
    "persistentvolumeclaims": ("spec.accessModes", "spec.resources.requests.storage"),
    "persistentvolumes": ("spec.accessModes", "spec.capacity.storage"),
    "pods": _pod("spec"),
    "podtemplates": _pod("template.spec"),
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": ("spec.type",),
    "replicasets.apps": _WORKLOAD,
    "replicationcontrollers": _WORKLOAD,
    "rolebindings.rbac.authorization.k8s.io": _BINDING,
    "servicecidrs.networking.k8s.io": ("spec.cidrs",),
    "services": ("spec.ports[].port",),
    "statefulsets.apps": (*_WORKLOAD, "spec.volumeClaimTemplates[].metadata.name"),
    "storageclasses.storage.k8s.io": ("provisioner",),
    "validatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
    "volumeattachments.storage.k8s.io": ("spec.attacher", "spec.nodeName", "spec.source"),
}
_OWNERS = tuple(f"metadata.ownerReferences[].{name}" for name in ("apiVersion", "kind", "name", "uid"))
_CONTROLLERS_OF_PODS = ("daemonsets.apps", "deployments.apps", "jobs.batch", "replicasets.apps", "statefulsets.apps")


def problem(resource: str, obj: Object) -> str:
    """Return the first thing that is wrong with a defaulted object whose fields have the right types, if any."""
    return next(_problems(resource, obj), "")


def _problems(resource: str, obj: Object) -> Iterator[str]:
    for path in ("metadata.name", *_OWNERS, *_REQUIRED.get(resource, ())):
        if _is_missing(obj, path):
            yield f"{path} is missing"
    for field in ("name", "namespace"):
        for complaint in names.path_segment(obj["metadata"].get(field, "")):
            yield f"metadata.{field} {complaint}"
    if resource in _CONTROLLERS_OF_PODS:
        yield from _selector_problems(obj["spec"])
    if resource == "customresourcedefinitions.apiextensions.k8s.io":
        spec = obj["spec"]
        if obj["metadata"]["name"] != f"{spec['names']['plural']}.{spec['group']}":
            yield "metadata.name is not spec.names.plural and spec.group"
        if sum(bool(version.get("storage")) for version in spec["versions"]) != 1:
            yield "spec.versions must have exactly one storage version"


def _is_missing(obj: Object, path: str) -> bool:
    outer, is_list, inner = path.partition("[].")
    value = get_dotted(obj, outer)
    if is_list:
        return any(not get_dotted(item, inner) for item in value or ())
    return not value


def _selector_problems(spec: Object) -> Iterator[str]:
    """A controller whose selector misses its own pods would create pods without end."""
    try:
        selector = selectors.from_label_selector(spec["selector"])
    except ValueError:
        yield "spec.selector is invalid"
        return
    if not selector.matches(get_dotted(spec, "template.metadata.labels") or {}):
        yield "spec.selector does not match the labels of spec.template"
