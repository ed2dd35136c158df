"""Holds the catalogue's current snapshot, and replaces it on each change.

A change builds the next snapshot and puts it in place without an await between. A request keeps the definition that it
began with. So does a watch, but it ends once it has sent all it has if that definition was replaced: it would show
objects by a schema that no longer holds.
"""

from collections.abc import Iterable

from kubette.apimachinery.schema import Schemas
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.catalogue.remote import RemoteAPI
from kubette.kube_apiserver.catalogue.snapshot import Snapshot


class Catalogue:
    """Combines the served resources from three sources.

    A group-version belongs to the first that has it: built in, an APIService, CustomResourceDefinitions.
    """

    def __init__(self, minor: int, schemas: Schemas, address: str, built_in: Iterable[Definition]) -> None:
        self._address = address
        self._built_in = tuple(built_in)
        self._custom: tuple[Definition, ...] = ()
        self._remote: tuple[RemoteAPI, ...] = ()
        self.current = Snapshot(minor, schemas, address, self._built_in)

    def replace_custom(self, definitions: Iterable[Definition]) -> None:
        if (custom := tuple(definitions)) != self._custom:
            self._custom = custom
            self._swap()

    def replace_remote(self, apis: Iterable[RemoteAPI]) -> None:
        if self.current.find("apiregistration.k8s.io", "v1", "apiservices") is None:
            return  # --runtime-config has switched aggregation off.
        if (remote := tuple(apis)) != self._remote:
            self._remote = remote
            self._swap()

    def _swap(self) -> None:
        former = self.current
        taken = {(one.kind.group, one.kind.version) for one in self._built_in}
        remote = [one for one in self._remote if (one.group, one.version) not in taken]
        taken |= {(one.group, one.version) for one in remote}
        custom = [one for one in self._custom if (one.kind.group, one.kind.version) not in taken]
        self.current = Snapshot(former.table.minor, former.schemas, self._address, [*self._built_in, *custom], remote)
        self.current.openapi.inherit(former.openapi)
        for one in former:
            if one.store is not None and one not in self.current:
                one.store.cacher.wake()
