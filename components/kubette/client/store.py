"""Pure: an indexed set of objects by key, the cache behind every informer (client-go's Indexer and Lister).

A key is `namespace/name`, or `name` for a cluster-scoped object. Objects handed out are the cached ones: read-only by
contract.
"""

import builtins
from collections.abc import Callable, Iterable
from typing import Generic

from kubette.apimachinery import k8s
from kubette.apimachinery.meta import key as key_of
from kubette.apimachinery.objects import Kind
from kubette.stdx.mappings import get_in

IndexFunction = Callable[[Kind], Iterable[str]]


def by_namespace(obj: k8s.KubeObject) -> Iterable[str]:
    """Return the object's namespace as the value of an index."""
    return (obj["metadata"].get("namespace", ""),)


def by_controller_uid(obj: k8s.KubeObject) -> Iterable[str]:
    """Return the uid of the controlling owner."""
    return [r["uid"] for r in obj["metadata"].get("ownerReferences") or () if r.get("controller")]


def by_node(obj: k8s.Pod) -> Iterable[str]:
    """Return the node a pod is bound to."""
    name = get_in(obj, "spec", "nodeName")
    return (name,) if name else ()


class Store(Generic[Kind]):
    """Objects by key, and keys by the values of each index. Index functions must depend on the object alone."""

    __slots__ = ("_index_functions", "_indexes", "_objects")

    def __init__(self, indexers: dict[str, IndexFunction[Kind]] | None = None) -> None:
        self._objects: dict[str, Kind] = {}
        self._index_functions = dict(indexers or {})
        self._indexes: dict[str, dict[str, dict[str, None]]] = {name: {} for name in self._index_functions}

    def __len__(self) -> int:
        return len(self._objects)

    def __contains__(self, key: str) -> bool:
        return key in self._objects

    def get(self, key: str) -> Kind | None:
        return self._objects.get(key)

    def keys(self) -> tuple[str, ...]:
        return tuple(self._objects)

    def list(self) -> builtins.list[Kind]:
        return [*self._objects.values()]

    def by_index(self, index: str, value: str) -> builtins.list[Kind]:
        """Return the objects whose index function yields `value`, in the order they came."""
        return [self._objects[key] for key in self._indexes[index].get(value, ())]

    def count(self, index: str, value: str) -> int:
        return len(self._indexes[index].get(value, ()))

    def add_index(self, name: str, function: IndexFunction[Kind]) -> None:
        """Add an index, and index the existing objects. Adding the same name again has no effect."""
        if name in self._index_functions:
            return
        self._index_functions[name] = function
        self._indexes[name] = {}
        for key, obj in self._objects.items():
            for value in function(obj):
                self._indexes[name].setdefault(value, {})[key] = None

    def put(self, obj: Kind) -> Kind | None:
        """Insert or replace an object, and return the previous one."""
        key = key_of(obj)
        old = self._objects.get(key)
        self._objects[key] = obj
        for name, function in self._index_functions.items():
            before = list(function(old)) if old is not None else []
            after = list(function(obj))
            if before != after:
                self._unindex(name, key, before)
                for value in after:
                    self._indexes[name].setdefault(value, {})[key] = None
        return old

    def remove(self, key: str) -> Kind | None:
        """Remove an object, and return it."""
        old = self._objects.pop(key, None)
        if old is not None:
            for name, function in self._index_functions.items():
                self._unindex(name, key, function(old))
        return old

    def _unindex(self, name: str, key: str, values: Iterable[str]) -> None:
        index = self._indexes[name]
        for value in values:
            keys = index.get(value)
            if keys is not None:
                keys.pop(key, None)
                if not keys:
                    del index[value]
