"""Finding the controller object that a change of a pod or revision concerns (resolveControllerRef, GetPodJobs and their
like).
"""

from collections.abc import Iterable

from kubette.apimachinery import meta, selectors
from kubette.apimachinery.objects import Object
from kubette.client.informer import Informer
from kubette.client.store import by_controller_uid, by_namespace
from kubette.kube_controller_manager.objects import spec

NAMESPACE = "namespace"
OWNER = "controller, or namespace of an orphan"


def by_owner(child: Object) -> Iterable[str]:
    """Index a child by its controller's uid, and an orphan by its namespace."""
    return by_controller_uid(child) or by_namespace(child)


def candidates(children: Informer, owner: Object) -> list[Object]:
    """Return the owner's children and the orphans of its namespace. The informer needs the OWNER index."""
    namespace = meta.namespace(owner)
    controlled = children.store.by_index(OWNER, meta.uid(owner))
    orphans = children.store.by_index(OWNER, namespace)
    return [child for child in [*controlled, *orphans] if meta.namespace(child) == namespace]


def controller_of(owners: Informer, child: Object) -> Object | None:
    """Return the child's controller if it is in this cache. An object that only has the same name is not."""
    ref = meta.controller_of(child)
    if ref is None:
        return None
    owner = owners.get(f"{meta.namespace(child)}/{ref['name']}")
    if owner is None or meta.uid(owner) != ref.get("uid"):
        return None
    return owner


def concerned(owners: Informer, child: Object) -> list[Object]:
    """Return the child's controller, or all that could adopt an orphan. The informer needs the NAMESPACE index."""
    if meta.controller_of(child) is not None:
        owner = controller_of(owners, child)
        return [] if owner is None else [owner]
    found = []
    for owner in owners.store.by_index(NAMESPACE, meta.namespace(child)):
        selector = selectors.from_label_selector(spec(owner).get("selector"))
        if selector.matches(meta.labels(child)):
            found.append(owner)
    return found
