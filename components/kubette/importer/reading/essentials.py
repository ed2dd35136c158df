"""Pure: the fields without which an object would crash a controller, the scheduler or a kubelet.

Objects from a real cluster are not validated in full, because a cluster keeps objects that break newer rules. Every
release has demanded what is listed here.
"""

import functools
import ipaddress
import re
from collections.abc import Iterator
from typing import Any

from kubette.apimachinery import names, selectors
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in


def _below(outer: str, *paths: str) -> tuple[str, ...]:
    return tuple(f"{outer}.{path}" for path in paths)


_REQUIRED_TERMS = "requiredDuringSchedulingIgnoredDuringExecution"
_POD = (
    "containers",
    "containers[].name",
    "initContainers[].name",
    "volumes[].name",
    f"affinity?.nodeAffinity?.{_REQUIRED_TERMS}?.nodeSelectorTerms",
    f"affinity?.podAffinity?.{_REQUIRED_TERMS}[].topologyKey",
    f"affinity?.podAntiAffinity?.{_REQUIRED_TERMS}[].topologyKey",
    "topologySpreadConstraints[].topologyKey",
    "topologySpreadConstraints[].maxSkew",
)
_WORKLOAD = ("spec.selector", *_below("spec.template.spec", *_POD))
_BINDING = ("roleRef.kind", "roleRef.name", "subjects[].kind", "subjects[].name")
_WEBHOOKS = ("webhooks[].name", "webhooks[].clientConfig")
# `[]` stands for each item of a list that may itself be absent, and `?` for any other field that may be absent.
_REQUIRED = {
    "apiservices.apiregistration.k8s.io": ("spec.version",),
    "certificatesigningrequests.certificates.k8s.io": ("spec.request", "spec.signerName"),
    "clusterrolebindings.rbac.authorization.k8s.io": _BINDING,
    "clusterroles.rbac.authorization.k8s.io": ("rules[].verbs",),
    "controllerrevisions.apps": ("data",),
    "cronjobs.batch": ("spec.schedule", *_below("spec.jobTemplate.spec.template.spec", *_POD)),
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
    "endpoints": ("subsets[].addresses[].ip",),
    "endpointslices.discovery.k8s.io": ("addressType", "endpoints[].addresses"),
    "flowschemas.flowcontrol.apiserver.k8s.io": ("spec.priorityLevelConfiguration.name",),
    "horizontalpodautoscalers.autoscaling": (
        "spec.scaleTargetRef.kind",
        "spec.scaleTargetRef.name",
        "spec.maxReplicas",
    ),
    "ipaddresses.networking.k8s.io": ("spec.parentRef.name", "spec.parentRef.resource"),
    "jobs.batch": _WORKLOAD,
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
    "nodes": ("spec.taints[].key", "spec.taints[].effect"),
    "persistentvolumeclaims": ("spec.accessModes", "spec.resources.requests.storage"),
    "persistentvolumes": ("spec.accessModes", "spec.capacity.storage", "spec.nodeAffinity?.required.nodeSelectorTerms"),
    "pods": _below("spec", *_POD),
    "podtemplates": _below("template.spec", *_POD),
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": ("spec.type",),
    "replicasets.apps": _WORKLOAD,
    "replicationcontrollers": _WORKLOAD,
    "rolebindings.rbac.authorization.k8s.io": _BINDING,
    "roles.rbac.authorization.k8s.io": ("rules[].verbs",),
    "servicecidrs.networking.k8s.io": ("spec.cidrs",),
    "services": ("spec.ports[].port",),
    "statefulsets.apps": (*_WORKLOAD, "spec.volumeClaimTemplates[].metadata.name"),
    "storageclasses.storage.k8s.io": ("provisioner",),
    "validatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
    "volumeattachments.storage.k8s.io": ("spec.attacher", "spec.nodeName", "spec.source"),
}
_OWNERS = tuple(f"metadata.ownerReferences[].{name}" for name in ("apiVersion", "kind", "name", "uid"))
_CONTROLLERS_OF_PODS = ("daemonsets.apps", "deployments.apps", "jobs.batch", "replicasets.apps", "statefulsets.apps")
_WITH_SELECTORS = (*_CONTROLLERS_OF_PODS, "cronjobs.batch", "persistentvolumes", "poddisruptionbudgets.policy", "pods")
_OPERATORS = ("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt")
# The fields of a spec that lead to a selector.
_TOWARDS_SELECTORS = ("affinity", "jobTemplate", "nodeAffinity", "selector", "template", "topologySpreadConstraints")


def problem(resource: str, obj: Object) -> str:
    """Return the first thing that is wrong with a defaulted object whose fields have the right types, if any."""
    return next(_problems(resource, obj), "")


def _problems(resource: str, obj: Object) -> Iterator[str]:
    for path in ("metadata.name", *_OWNERS, *_REQUIRED.get(resource, ())):
        if _is_missing(obj, _steps(path)):
            yield f"{path.replace('?', '')} is missing"
    for field in ("name", "namespace"):
        for complaint in names.path_segment(obj["metadata"].get(field, "")):
            yield f"metadata.{field} {complaint}"
    if resource in _CONTROLLERS_OF_PODS:
        yield from _selector_problems(obj["spec"])
    if resource in _WITH_SELECTORS and _has_unknown_operator(obj.get("spec")):
        yield "a selector has an unknown operator"
    if resource == "services":
        yield from _address_problems(obj["spec"])
    if resource == "customresourcedefinitions.apiextensions.k8s.io":
        spec = obj["spec"]
        if obj["metadata"]["name"] != f"{spec['names']['plural']}.{spec['group']}":
            yield "metadata.name is not spec.names.plural and spec.group"
        if sum(bool(version.get("storage")) for version in spec["versions"]) != 1:
            yield "spec.versions must have exactly one storage version"


@functools.cache
def _steps(path: str) -> tuple[tuple[str, str], ...]:
    """Split a path into its fields, each with its mark."""
    return tuple(re.findall(r"(\w+)(\[\]|\?)?", path))


def _is_missing(value: Any, steps: tuple[tuple[str, str], ...]) -> bool:
    for position, (name, mark) in enumerate(steps, 1):
        value = value.get(name) if value else None
        if mark and value is None:
            return False
        if mark == "[]":
            return any(_is_missing(item, steps[position:]) for item in value)
    return not value


def _has_unknown_operator(spec: Object | None) -> bool:
    waiting = [spec[name] for name in _TOWARDS_SELECTORS if name in spec] if spec else []
    while waiting:
        value = waiting.pop()
        if isinstance(value, list):
            waiting += value
        elif isinstance(value, dict):
            for name, inner in value.items():
                if name in ("matchExpressions", "matchFields") and isinstance(inner, list):
                    if any(not isinstance(one, dict) or one.get("operator") not in _OPERATORS for one in inner):
                        return True
                elif name != "metadata":
                    waiting.append(inner)
    return False


def _address_problems(spec: Object) -> Iterator[str]:
    for address in {spec.get("clusterIP", "None"), *spec.get("clusterIPs", ())} - {"None"}:
        try:
            ipaddress.ip_address(address)
        except ValueError:
            yield "spec.clusterIP is not an IP address"


def _selector_problems(spec: Object) -> Iterator[str]:
    """A controller whose selector misses its own pods would create pods without end."""
    try:
        selector = selectors.from_label_selector(spec["selector"])
    except ValueError:
        yield "spec.selector is invalid"
        return
    if not selector.matches(get_in(spec, "template", "metadata", "labels")):
        yield "spec.selector does not match the labels of spec.template"
