"""Pure: indexes that narrow a search by labels, so that its cost does not grow with the size of the namespace.

Both return candidates, which the caller must still match against the whole selector.
"""

from collections.abc import Callable, Iterable, Mapping

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.client.store import IndexFunction, Store

LABELS = "labels"  # the name of the index `by_labels`
SELECTOR = "selector"  # the name of an index from `by_selector`


def by_labels(obj: k8s.KubeObject) -> Iterable[str]:
    """Return a value for the object's namespace, and one for each of its labels."""
    namespace = meta.namespace(obj)
    return [namespace, *_values(namespace, meta.labels(obj))]


def by_selector(required_of: Callable[[Kind], Mapping[str, str] | None]) -> IndexFunction[Kind]:
    """Return an index of objects that select others. `required_of` returns the labels that those must have."""

    def values(obj: Kind) -> Iterable[str]:
        namespace = meta.namespace(obj)
        return [min(_values(namespace, required_of(obj) or {}), default=namespace)]

    return values


def maybe_selected(store: Store[Kind], namespace: str, required: Mapping[str, str] | None) -> list[Kind]:
    """Return the objects of a namespace that have the rarest of the required labels."""
    rarest = min(_values(namespace, required or {}), key=lambda value: store.count(LABELS, value), default=namespace)
    return store.by_index(LABELS, rarest)


def maybe_selecting(store: Store[Kind], labelled: k8s.KubeObject) -> list[Kind]:
    """Return the objects whose selectors may match this one."""
    found = []
    for value in by_labels(labelled):
        found += store.by_index(SELECTOR, value)
    return found


def _values(namespace: str, labels: Mapping[str, str]) -> list[str]:
    return [f"{namespace}/{name}={value}" for name, value in labels.items()]
