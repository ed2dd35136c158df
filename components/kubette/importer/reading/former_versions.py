"""Pure: converts objects from API versions that are no longer served.

They are in the dumps of old clusters. They are also in the snapshots of upgraded ones, because etcd keeps an object in
its old version until it is next written.
"""

from kubette.apimachinery import protobuf
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds.apiextensions import v1beta1
from kubette.stdx.mappings import get_in

# These versions have the fields of their successors, except for what `modernized` changes.
_SUCCESSORS = {
    "admissionregistration.k8s.io/v1beta1": "admissionregistration.k8s.io/v1",
    "autoscaling/v2beta2": "autoscaling/v2",
    "batch/v1beta1": "batch/v1",
    "certificates.k8s.io/v1beta1": "certificates.k8s.io/v1",
    "coordination.k8s.io/v1beta1": "coordination.k8s.io/v1",
    "events.k8s.io/v1beta1": "events.k8s.io/v1",
    "flowcontrol.apiserver.k8s.io/v1beta1": "flowcontrol.apiserver.k8s.io/v1",
    "flowcontrol.apiserver.k8s.io/v1beta2": "flowcontrol.apiserver.k8s.io/v1",
    "flowcontrol.apiserver.k8s.io/v1beta3": "flowcontrol.apiserver.k8s.io/v1",
    "node.k8s.io/v1beta1": "node.k8s.io/v1",
    "policy/v1beta1": "policy/v1",
    "rbac.authorization.k8s.io/v1beta1": "rbac.authorization.k8s.io/v1",
    "resource.k8s.io/v1beta2": "resource.k8s.io/v1",
    "scheduling.k8s.io/v1beta1": "scheduling.k8s.io/v1",
    "storage.k8s.io/v1beta1": "storage.k8s.io/v1",
}
_BETA_ADDRESS_KINDS = ("IPAddress", "ServiceCIDR")  # The other kinds of networking.k8s.io/v1beta1 had other fields.


def messages() -> dict[str, protobuf.Fields]:
    """Return the Protobuf messages, in which a former version that we lack has the fields of its successor."""
    table = dict(protobuf.messages())
    for former, successor in _SUCCESSORS.items():
        package = protobuf.message_of(successor, "")
        for name, fields in protobuf.messages().items():
            if name.startswith(package):
                table.setdefault(protobuf.message_of(former, name.removeprefix(package)), fields)
    return table


def modernized(obj: Object, api_version: str) -> Object:
    """Convert an object, which may change the argument. One in any other version is returned as it is."""
    if api_version == v1beta1.API_VERSION:
        return v1beta1.to_v1(obj)
    obj["apiVersion"] = _SUCCESSORS.get(api_version, api_version)
    if api_version == "networking.k8s.io/v1beta1" and obj["kind"] in _BETA_ADDRESS_KINDS:
        obj["apiVersion"] = "networking.k8s.io/v1"
    elif api_version == "policy/v1beta1":
        spec = obj.get("spec") or {}
        if not any((spec.get("selector") or {}).values()):
            spec.pop("selector", None)  # An empty selector matched no pod. In v1 it would match all.
    elif api_version.startswith("flowcontrol.apiserver.k8s.io/v1beta"):
        limited = get_in(obj, "spec", "limited") or {}
        if "assuredConcurrencyShares" in limited:  # v1beta3 renamed it.
            limited["nominalConcurrencyShares"] = limited.pop("assuredConcurrencyShares")
    return obj
