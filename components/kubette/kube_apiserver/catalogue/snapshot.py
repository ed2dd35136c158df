"""The catalogue at one moment.

It never changes; routing, discovery and OpenAPI are derived from it. Lookups are dict reads.
"""

from collections.abc import Iterator, Sequence

from kubette.api.kinds import KindTable
from kubette.apimachinery.schema import Schemas
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.catalogue.discovery import Discovery
from kubette.kube_apiserver.catalogue.openapi import OpenAPI
from kubette.kube_apiserver.catalogue.remote import RemoteAPI
from kubette.kube_apiserver.storage.store import Store


class Snapshot:
    """Every served resource, by group, version and name. `schemas` are those of the release."""

    def __init__(
        self,
        minor: int,
        schemas: Schemas,
        address: str,
        definitions: Sequence[Definition],
        remote: Sequence[RemoteAPI] = (),
    ) -> None:
        self.schemas = schemas
        self.table = KindTable(minor, (one.kind for one in definitions if one.is_served))
        self.discovery = Discovery(self.table, address, remote)
        published = {one.kind.gvk: one.published for one in definitions if one.published is not None}
        self.openapi = OpenAPI(self.table, f"v1.{minor}", published, remote)
        self._definitions = {(one.kind.group, one.kind.version, one.kind.resource): one for one in definitions}
        self._built_in = {key[:2] for key, one in self._definitions.items() if not one.kind.is_custom}
        self._remote = {(one.group, one.version): one for one in remote}
        self._by_group: dict[tuple[str, str], Definition] = {}
        for one in definitions:
            kind = one.kind
            if (kind.group, kind.resource) not in self._by_group or kind.gv == kind.stored_gv:
                self._by_group[kind.group, kind.resource] = one

    def find(self, group: str, version: str, resource: str) -> Definition | None:
        """Return the definition of a resource, or None if it is not served to clients."""
        found = self._definitions.get((group, version, resource))
        return found if found is not None and found.is_served else None

    def by_group(self, group: str, resource: str) -> Definition | None:
        """Return the definition of a resource in its storage version, for the server's own use."""
        return self._by_group.get((group, resource))

    def remote(self, group: str, version: str) -> RemoteAPI | None:
        return self._remote.get((group, version))

    def is_built_in(self, group: str, version: str) -> bool:
        return (group, version) in self._built_in

    def __iter__(self) -> Iterator[Definition]:
        return iter(self._definitions.values())

    def __contains__(self, definition: Definition) -> bool:
        """Return whether this snapshot still has the definition's resource, with the same codec."""
        found = self._definitions.get(definition.kind.gvr)
        return found is not None and found.codec is definition.codec

    def stores(self) -> Iterator[Store]:
        return iter(dict.fromkeys(one.store for one in self if one.store is not None))
