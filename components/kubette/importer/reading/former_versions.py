"""Pure: converts objects from API versions that are no longer served.

They are in the dumps of old clusters. They are also in the snapshots of upgraded ones, because etcd keeps an object in
its old version until it is next written. Upstream's API server still converts those (pkg/apis/*/*/conversion.go).
"""

from collections.abc import Callable

from kubette.apimachinery import protobuf
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds.apiextensions import v1beta1
from kubette.stdx.mappings import get_in

# These versions have the fields of their successors, except for what `_CHANGES` and `messages` say.
_FORMER = {
    "admissionregistration.k8s.io/v1": ("v1alpha1", "v1beta1"),
    "apiregistration.k8s.io/v1": ("v1beta1",),
    "apps/v1": ("v1beta1", "v1beta2"),
    "autoscaling/v2": ("v2beta2",),
    "batch/v1": ("v1beta1",),
    "certificates.k8s.io/v1": ("v1alpha1", "v1beta1"),
    "coordination.k8s.io/v1": ("v1beta1",),
    "discovery.k8s.io/v1": ("v1beta1",),
    "events.k8s.io/v1": ("v1beta1",),
    "flowcontrol.apiserver.k8s.io/v1": ("v1beta1", "v1beta2", "v1beta3"),
    "networking.k8s.io/v1": ("v1alpha1", "v1beta1"),
    "node.k8s.io/v1": ("v1beta1",),
    "policy/v1": ("v1beta1",),
    "rbac.authorization.k8s.io/v1": ("v1beta1",),
    "resource.k8s.io/v1": ("v1beta1", "v1beta2"),
    "scheduling.k8s.io/v1": ("v1alpha1", "v1beta1"),
    "storage.k8s.io/v1": ("v1alpha1", "v1beta1"),
    "storagemigration.k8s.io/v1": ("v1beta1",),
}
_EXTENSIONS = "extensions/v1beta1"  # Its kinds have moved to two other groups.
_OF_NETWORKING = ("Ingress", "NetworkPolicy")
_ZONE = "topology.kubernetes.io/zone"
_HOSTNAME = "kubernetes.io/hostname"


def successor(api_version: str, kind: str) -> str:
    """Return the version that has replaced a former one. Any other is returned as it is."""
    if api_version == _EXTENSIONS:
        return "networking.k8s.io/v1" if kind in _OF_NETWORKING else "apps/v1"
    group, _, version = api_version.rpartition("/")
    for present in (f"{group}/v1", f"{group}/v2"):
        if version in _FORMER.get(present, ()):
            return present
    return api_version


def messages() -> dict[str, protobuf.Fields]:
    """Return the Protobuf messages, in which a former version that we lack has the fields of its successor."""
    table = dict(protobuf.messages())
    for present, versions in _FORMER.items():
        for version in versions:
            _inherit(table, f"{present.rpartition('/')[0]}/{version}", present)
    for other in ("apps/v1", "networking.k8s.io/v1beta1"):
        _inherit(table, _EXTENSIONS, other)
    table["extensions/v1beta1.DaemonSetSpec"][5] = ("templateGeneration", "i", "", "z")
    endpoint = table["discovery/v1beta1.Endpoint"]
    endpoint[5] = ("topology", *endpoint[5][1:])
    endpoint[7] = endpoint.pop(8)
    _renumber_devices(table)
    return table


def _inherit(table: dict[str, protobuf.Fields], former: str, present: str) -> None:
    old = protobuf.message_of(former, "")
    new = protobuf.message_of(present, "")
    for name in [name for name in table if name.startswith(new)]:
        fields = {}
        for number, (json_name, code, reference, flags) in table[name].items():
            fields[number] = (json_name, code, reference.replace(new, old), flags)
        table.setdefault(name.replace(new, old), fields)


def _renumber_devices(table: dict[str, protobuf.Fields]) -> None:
    """Describe resource.k8s.io/v1beta1, where a device has one more level, and a request has one less."""
    package = "resource/v1beta1."
    name, *others = sorted(table[f"{package}Device"].items())
    table[f"{package}BasicDevice"] = {number - 1: field for number, field in others}
    table[f"{package}Device"] = dict([name, (2, ("basic", "m", f"{package}BasicDevice", ""))])
    for message, order in (
        ("DeviceRequest", "name deviceClassName selectors allocationMode count adminAccess firstAvailable"),
        ("DeviceSubRequest", "name deviceClassName selectors allocationMode count unused"),
    ):
        known = [*table[f"{package}ExactDeviceRequest"].values(), *table[package + message].values()]
        by_name = {field[0]: field for field in known}
        numbered = enumerate([*order.split(), "tolerations", "capacity"], 1)
        table[package + message] = {number: by_name[one] for number, one in numbered if one != "unused"}


def modernized(obj: Object, api_version: str) -> Object:
    """Convert an object, which may change the argument. One in any other version is returned as it is.

    Nothing has checked the object, so this may raise KeyError, TypeError or AttributeError.
    """
    if api_version == v1beta1.API_VERSION:
        return v1beta1.to_v1(obj)
    obj["apiVersion"] = successor(api_version, obj["kind"])
    if obj["apiVersion"] != api_version and (change := _CHANGES.get(obj["kind"])):
        change(obj)
    return obj


def _budget(budget: Object) -> None:
    spec = budget.get("spec") or {}
    if not any((spec.get("selector") or {}).values()):
        spec.pop("selector", None)  # An empty selector matched no pod. In v1 it would match all.


def _priority_level(level: Object) -> None:
    limited = get_in(level, "spec", "limited") or {}
    if "assuredConcurrencyShares" in limited:  # v1beta3 renamed it.
        limited["nominalConcurrencyShares"] = limited.pop("assuredConcurrencyShares")


def _workload(workload: Object) -> None:
    spec = workload["spec"]
    spec.pop("rollbackTo", None)
    if not spec.get("selector"):
        spec["selector"] = {"matchLabels": dict(spec["template"]["metadata"]["labels"])}
    if generation := spec.pop("templateGeneration", None):
        metadata = workload["metadata"]
        added = {"deprecated.daemonset.template.generation": str(generation)}
        metadata["annotations"] = (metadata.get("annotations") or {}) | added


def _ingress(ingress: Object) -> None:
    spec = ingress.get("spec") or {}
    if backend := spec.pop("backend", None):
        spec["defaultBackend"] = _backend(backend)
    for rule in spec.get("rules") or ():
        for path in get_in(rule, "http", "paths") or ():
            path.setdefault("pathType", "ImplementationSpecific")
            path["backend"] = _backend(path["backend"])


def _backend(backend: Object) -> Object:
    name = backend.pop("serviceName", "")
    port = backend.pop("servicePort", 0)
    if name or port:
        backend["service"] = {"name": name, "port": {"name" if isinstance(port, str) else "number": port}}
    return backend


def _endpoint_slice(endpoint_slice: Object) -> None:
    for endpoint in endpoint_slice.get("endpoints") or ():
        topology = endpoint.pop("topology", None) or {}
        if _ZONE in topology:
            endpoint["zone"] = topology.pop(_ZONE)
        if _HOSTNAME in topology and topology[_HOSTNAME] == endpoint.get("nodeName"):
            del topology[_HOSTNAME]
        if topology:
            endpoint["deprecatedTopology"] = topology


def _resource_slice(resource_slice: Object) -> None:
    for device in get_in(resource_slice, "spec", "devices") or ():
        device.update(device.pop("basic", None) or {})


def _claim(holder: Object) -> None:
    """Convert a ResourceClaim, or the spec of its template."""
    for request in get_in(holder, "spec", "devices", "requests") or ():
        moved = [name for name in request if name not in ("name", "firstAvailable", "exactly")]
        exactly = {name: request.pop(name) for name in moved}
        if exactly.get("deviceClassName"):
            request["exactly"] = exactly


_CHANGES: dict[str, Callable[[Object], None]] = {
    **dict.fromkeys(("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"), _workload),
    "EndpointSlice": _endpoint_slice,
    "Ingress": _ingress,
    "PodDisruptionBudget": _budget,
    "PriorityLevelConfiguration": _priority_level,
    "ResourceClaim": _claim,
    "ResourceClaimTemplate": lambda template: _claim(template["spec"]),
    "ResourceSlice": _resource_slice,
}
