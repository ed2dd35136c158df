"""Pure: finds objects of any kind whose deletion does not finish. Pods have a condition of their own."""

from collections.abc import Iterator

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.stdx import shell_quoting
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.commands import listed, ref
from kubette.tools.doctor.conditions import storage
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Role, Seen
from kubette.tools.doctor.parts import WORKLOAD

STUCK_S = 15.0  # A controller removes its finalizer within a second or two, unless it waits for something.
NAMESPACE_STUCK_S = 60.0  # Its pods have a grace period of 30 s by default.
_WAITING_FINALIZERS = ("foregroundDeletion", "-protection", "customresourcecleanup.apiextensions.k8s.io")


def _waited_s(facts: Facts, obj: Object) -> float:
    return facts.now - reading.moment(meta.deletion_timestamp(obj)) if meta.is_being_deleted(obj) else 0.0


def _with_finalizers(facts: Facts) -> Iterator[tuple[str, Object]]:
    for resource, objects in facts.being_deleted.items():
        yield from ((resource, obj) for obj in objects if meta.finalizers(obj))


@WORKLOAD.warning("namespace-stuck", "a namespace is stuck in Terminating")
def namespace_stuck(facts: Facts) -> Iterator[Seen]:
    for namespace in facts.listed("namespaces"):
        if _waited_s(facts, namespace) <= NAMESPACE_STUCK_S:
            continue
        name = meta.name(namespace)
        told = get_in(namespace, "status", "conditions") or ()  # Each one that is true names an obstacle.
        messages = [str(each.get("message")) for each in told if each.get("status") == "True"]
        inside = [(resource, obj) for resource, obj in _with_finalizers(facts) if meta.namespace(obj) == name]
        contents = [f"{ref(resource, obj)} ({', '.join(meta.finalizers(obj))})" for resource, obj in inside]
        remedy = shell_quoting.command("kubectl get namespace", name, flags=["-o", "yaml"])
        own = [*(get_in(namespace, "spec", "finalizers") or ()), *meta.finalizers(namespace)]
        why = f"finalizers hold {listed(contents)}" if contents else f"it still has the finalizers {', '.join(own)}"
        if not contents and meta.is_condition_true(namespace, "NamespaceDeletionDiscoveryFailure"):
            why = "the controller waits for an API that does not respond, because that may still have objects in it"
            remedy = "kubectl get apiservices"
        what = ": ".join(("Terminating", *messages[-1:]))
        yield Seen(f"namespace/{name}", what, why, remedy)


def _users(facts: Facts, resource: str, obj: Object) -> list[str]:
    """Return what keeps a claim or a volume. A pod that has finished still counts."""
    if resource == "persistentvolumeclaims":
        pods = [pod for pod in storage.users(facts, obj) if pod["spec"].get("nodeName")]
        return [f"pod/{meta.name(pod)} ({get_in(pod, 'status', 'phase')})" for pod in pods]
    claims = facts.listed("persistentvolumeclaims") if resource == "persistentvolumes" else ()
    return [str(ref("pvc", claim)) for claim in claims if claim["spec"].get("volumeName") == meta.name(obj)]


@WORKLOAD.warning("object-stuck", "finalizers keep an object from being deleted")
def object_stuck(facts: Facts) -> Iterator[Seen]:
    # Claims and the owners of a foreground deletion rightly wait for pods that have a grace period.
    is_pod_leaving = any(_waited_s(facts, pod) < 0 for pod in facts.being_deleted.get("pods", ()))
    for resource, obj in _with_finalizers(facts):
        finalizers = set(meta.finalizers(obj))
        if resource in ("pods", "namespaces") or _waited_s(facts, obj) <= STUCK_S:
            continue
        is_protected = all(name.endswith(_WAITING_FINALIZERS) for name in finalizers)
        if is_protected and is_pod_leaving:
            continue
        name = ref(resource, obj)
        remedy = f"start the controller that owns the finalizer, so that it cleans up: {name.describe()}"
        if is_protected:
            remedy = f"it goes when nothing uses it any more: {name.describe()}"
        owner = f"namespace/{meta.namespace(obj)}"  # Its finding names this object.
        why = f"finalizers hold it: {', '.join(sorted(finalizers))}"
        if users := _users(facts, resource, obj):
            why += f"; it is still used by {listed(users)}"
        yield Seen(str(name), "Terminating", why, remedy, names_cause=True, role=Role.SYMPTOM, on=(owner,))
