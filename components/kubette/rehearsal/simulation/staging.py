"""Chooses the objects and the controllers of a simulation. What cannot affect a pod would only cost time."""

from collections.abc import Iterator

from kubette.api.copies import record
from kubette.api.copies.record import Original
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.importer import conduct, guesses
from kubette.importer.survey import Survey
from kubette.kube_apiserver.storage import record as stored
from kubette.stdx.mappings import get_in

STOP_S_MAX = 600.0  # A pod uses its whole grace period, up to this.
_LEFT_OUT = {"endpoints", "events", "ipaddresses.networking.k8s.io"}
_SLICES = "endpointslices.discovery.k8s.io"
_CONTROLLERS = (
    *("daemonset", "deployment", "job", "replicaset", "replicationcontroller", "statefulset"),
    *("disruption", "endpointslice", "namespace", "node-lifecycle", "taint-eviction"),
    *("persistentvolume-attach-detach", "persistentvolume-binder", "persistentvolumeclaim-protection"),
    *("ephemeral-volume", "resourceclaim", "serviceaccount"),
)
_START_S_MIN = 1.0  # No real pod is ready before kubectl has sent all its evictions.


def values(survey: Survey) -> dict[bytes, bytes]:
    """Return what etcd holds at the start."""
    called = set(_services_of_webhooks(survey))
    found = {}
    for key, entry in survey.contents.entries.items():
        if entry.resource in _LEFT_OUT:
            continue
        obj = entry.object()
        obj["metadata"].pop("managedFields", None)
        if entry.resource == _SLICES and (entry.namespace, _service_of(obj)) not in called:
            continue
        if entry.resource == "services" and (entry.namespace, entry.name) not in called:
            obj["spec"]["type"] = "ExternalName"  # It needs no endpoints, but the scheduler spreads by its selector.
        if entry.resource == "persistentvolumes":
            obj["spec"]["persistentVolumeReclaimPolicy"] = "Retain"  # The controller would delete a hostPath here.
        found[key] = bytes(memoryview(stored.encode(obj)))  # The encoder's own buffer is larger than its text.
    return found


def _services_of_webhooks(survey: Survey) -> Iterator[tuple[str, str]]:
    for resource in guesses.WEBHOOKS:
        for configuration in survey.objects(resource):
            for hook in configuration.get("webhooks") or ():
                if service := get_in(hook, "clientConfig", "service"):
                    yield service["namespace"], service["name"]


def _service_of(endpoint_slice: Object) -> str:
    return meta.labels(endpoint_slice).get("kubernetes.io/service-name", "")


def controllers(survey: Survey) -> list[str]:
    """Return the names of the controllers. Two of them watch every resource, so they run only if they have work."""
    names = list(_CONTROLLERS)
    if survey.entries("resourcequotas"):
        names.append("resourcequota")
    claims = ("persistentvolumeclaims", "resourceclaims.resource.k8s.io")
    owners = [meta.controller_of(one) or {} for resource in claims for one in survey.objects(resource)]
    if any(owner.get("kind") == "Pod" for owner in owners):
        names.append("garbage-collector")
    return [f"{name}-controller" for name in names]


def slow_down(original: Original, survey: Survey) -> None:
    """Let each new pod start as slowly as the slowest of its siblings, so that a duration is one to plan with."""
    for each in original["models"].values():
        each["startsIn"] = max(each.get("startsIn", 0.0), _START_S_MIN)
    for uid, (namespace, owner) in survey.owners.items():
        model = original["models"].get(record.owner_key(namespace, owner["kind"], owner["name"]))
        for pod in survey.pods_of(uid):
            if model and meta.is_condition_true(pod, "Ready") and not conduct.has_flapped(pod):
                model["startsIn"] = max(model["startsIn"], conduct.start_s(pod) - conduct.probe_delay_s(pod))
