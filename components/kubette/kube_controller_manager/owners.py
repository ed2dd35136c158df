"""Finds the controllers that a change of a child concerns (upstream's resolveControllerRef and GetPodJobs)."""

from collections.abc import Callable, Iterable

from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.objects import Kind
from kubette.client.informer import Handler, Informer
from kubette.client.store import by_controller_uid, by_namespace
from kubette.kube_controller_manager.expectations import Expectations
from kubette.stdx.mappings import get_in

NAMESPACE = "namespace"
OWNER = "controller, or namespace of an orphan"


def by_owner(child: k8s.KubeObject) -> Iterable[str]:
    """Index a child by its controller's uid, and an orphan by its namespace."""
    return by_controller_uid(child) or by_namespace(child)


def candidates(children: Informer[Kind], owner: k8s.KubeObject) -> list[Kind]:
    """Return the owner's children and the orphans of its namespace. The informer needs the OWNER index."""
    namespace = meta.namespace(owner)
    controlled = children.store.by_index(OWNER, meta.uid(owner))
    orphans = children.store.by_index(OWNER, namespace)
    return [child for child in [*controlled, *orphans] if meta.namespace(child) == namespace]


def controller_of(owners: Informer[Kind], child: k8s.KubeObject) -> Kind | None:
    """Return the child's controller if it is in this cache. An object that only has the same name is not."""
    ref = meta.controller_of(child)
    if ref is None:
        return None
    owner = owners.get(f"{meta.namespace(child)}/{ref['name']}")
    if owner is None or meta.uid(owner) != ref.get("uid"):
        return None
    return owner


def concerned(owners: Informer[Kind], child: k8s.KubeObject) -> list[Kind]:
    """Return the child's controller, or all that could adopt an orphan. The informer needs the NAMESPACE index."""
    if meta.controller_of(child) is not None:
        owner = controller_of(owners, child)
        return [] if owner is None else [owner]
    found = []
    for owner in owners.store.by_index(NAMESPACE, meta.namespace(child)):
        selector = selectors.from_label_selector(get_in(owner, "spec", "selector"))
        if selector.matches(meta.labels(child)):
            found.append(owner)
    return found


def child_handler(changed: Callable[[Kind], None]) -> Handler[Kind]:
    """Report every change of a child. After a change of its controller, its old state is reported too."""

    def updated(old: Kind, new: Kind) -> None:
        if meta.controller_of(old) != meta.controller_of(new):
            changed(old)
        changed(new)

    return Handler(changed, updated, changed)


def expecting_handler(
    owners: Informer[Kind], expectations: Expectations, changed: Callable[[k8s.Pod], None]
) -> Handler[k8s.Pod]:
    """Report the changes of pods, and settle the creations and deletions that their controllers expect."""

    def added(pod: k8s.Pod) -> None:
        if (owner := controller_of(owners, pod)) is not None:
            expectations.creation_observed(meta.key(owner))
        changed(pod)

    def updated(old: k8s.Pod, new: k8s.Pod) -> None:
        if meta.controller_of(old) != meta.controller_of(new):
            changed(old)
        if meta.is_being_deleted(new):
            deleted(new)  # A pod on a lost node may never be gone.
        else:
            changed(new)

    def deleted(pod: k8s.Pod) -> None:
        if (owner := controller_of(owners, pod)) is not None:
            expectations.deletion_observed(meta.key(owner), meta.key(pod))
            changed(pod)

    return Handler(added, updated, deleted)
