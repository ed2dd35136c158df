"""Pure: finds work that a controller should have done by now, and leases that nobody has renewed."""

from collections.abc import Iterator
from dataclasses import dataclass

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.stdx import go_booleans
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading, settings
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts

LEADERS = ("kube-controller-manager", "kube-scheduler")
PATIENCE_S = 10.0  # A controller needs milliseconds, but it may be busy or just elected.
RENEWAL_S_MAX = 6.0  # A leader renews its lease every two seconds.
SIGNER = "certificatesigningrequest-signing"
# Each built-in signer has a flag of its own, which can stand in for --cluster-signing-cert-file.
SIGNER_FLAGS = {
    "kubernetes.io/kube-apiserver-client": "cluster-signing-kube-apiserver-client-cert-file",
    "kubernetes.io/kube-apiserver-client-kubelet": "cluster-signing-kubelet-client-cert-file",
    "kubernetes.io/kubelet-serving": "cluster-signing-kubelet-serving-cert-file",
}
_OBSERVING: dict[str, Resource] = {
    "deployment": resources.DEPLOYMENTS,
    "replicaset": resources.REPLICASETS,
    "daemonset": resources.DAEMONSETS,
    "statefulset": resources.STATEFULSETS,
    "replicationcontroller": resources.REPLICATIONCONTROLLERS,
    "disruption": resources.PODDISRUPTIONBUDGETS,
}


@dataclass(frozen=True, slots=True)
class Lag:
    """One piece of undone work. `sources` are the lists that would show that it has been done."""

    controller: str
    what: str
    sources: tuple[Resource, ...]


def renewal(facts: Facts, leader: str) -> str | None:
    """Return when a leader last renewed its lease, or None if nobody holds it."""
    lease = facts.find(resources.LEASES, f"kube-system/{leader}")
    return get_in(lease, "spec", "renewTime") if get_in(lease, "spec", "holderIdentity") else None


def is_leading(facts: Facts, leader: str) -> bool:
    return abs(facts.now - reading.moment(renewal(facts, leader))) <= RENEWAL_S_MAX


def elected(facts: Facts) -> list[str]:
    """Return the components that elect a leader with the lease of their own name."""
    return [name for name in LEADERS if _has_usual_lease(facts, name)]


def _has_usual_lease(facts: Facts, name: str) -> bool:
    for machine in facts.control_planes:
        flags = machine.flags(name)
        election = settings.in_file(machine, flags.get("config", "")).get("leaderElection")
        elects = go_booleans.of_flag(flags.get("leader-elect", settings.field(election, "leaderElect")), default=True)
        lease = flags.get("leader-elect-resource-name") or settings.field(election, "resourceName")
        namespace = flags.get("leader-elect-resource-namespace") or settings.field(election, "resourceNamespace")
        if not elects or lease not in (None, name) or namespace not in (None, "kube-system"):
            return False
    return True


def lags(facts: Facts) -> list[Lag]:
    return [*_unobserved(facts), *_without_status(facts), *_without_endpoints(facts)]


def _settled(facts: Facts, resource: Resource) -> Iterator[Object]:
    """Yield the objects whose spec nobody has written for a while."""
    for obj in facts.listed(resource.resource):
        entries = get_in(obj, "metadata", "managedFields") or ()
        times = [entry.get("time") for entry in entries if entry.get("subresource") != "status"]
        changed = max(map(reading.moment, (meta.creation_timestamp(obj), *times)))
        if facts.now - changed > PATIENCE_S and not meta.is_being_deleted(obj):
            yield obj


def _unobserved(facts: Facts) -> Iterator[Lag]:
    for controller, resource in _OBSERVING.items():
        for obj in _settled(facts, resource):
            observed = get_in(obj, "status", "observedGeneration") or 0
            if observed < meta.generation(obj):
                name = ref(resource.kind.lower(), obj)
                what = f"{name} has generation {meta.generation(obj)}, but observedGeneration {observed}"
                yield Lag(controller, what, (resource,))


def _without_status(facts: Facts) -> Iterator[Lag]:
    for job in _settled(facts, resources.JOBS):
        is_ours = job["spec"].get("managedBy", "kubernetes.io/job-controller") == "kubernetes.io/job-controller"
        if is_ours and not job["spec"].get("suspend") and not job.get("status"):
            yield Lag("job", f"{ref('job', job)} has not started", (resources.JOBS,))
    for request in _settled(facts, resources.CERTIFICATESIGNINGREQUESTS):
        is_due = meta.is_condition_true(request, "Approved") and not meta.is_condition_true(request, "Failed")
        is_ours = request["spec"].get("signerName") in SIGNER_FLAGS
        if is_due and is_ours and not get_in(request, "status", "certificate"):
            what = f"csr/{meta.name(request)} is approved, but has no certificate"
            yield Lag(SIGNER, what, (resources.CERTIFICATESIGNINGREQUESTS,))


def _without_endpoints(facts: Facts) -> Iterator[Lag]:
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    pods = {meta.uid(pod) for pod in facts.all(resources.PODS)}
    sources = (resources.SERVICES, resources.ENDPOINTSLICES)
    for service in _settled(facts, resources.SERVICES) if facts.knows("endpointslices") else ():
        if not service["spec"].get("selector") or service["spec"].get("type") == "ExternalName":
            continue
        name = ref("service", service)
        if meta.key(service) not in slices:
            yield Lag("endpointslice", f"{name} has no EndpointSlice", sources)
        for endpoint in reading.ready_endpoints(slices.get(meta.key(service), ())) if facts.knows("pods") else ():
            target = endpoint.get("targetRef") or {}
            if target.get("kind") == "Pod" and target.get("uid") and target["uid"] not in pods:
                what = f"{name} still leads to the deleted pod {target.get('name')}"
                yield Lag("endpointslice", what, (*sources, resources.PODS))
