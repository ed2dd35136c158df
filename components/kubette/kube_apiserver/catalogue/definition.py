"""Describes a served resource in one value, whether it is built in or comes from a CustomResourceDefinition."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

import orjson

from kubette.api import conversions
from kubette.api.kinds import Kind
from kubette.apimachinery import validation, zero_values
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.kube_apiserver.catalogue.openapi import Published
from kubette.kube_apiserver.custom_schemas.managed_versions import ManagedVersions
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.kube_apiserver.storage import record
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.storage.store import Store


class Codec(Protocol):
    """Converts between one version of a custom resource and a store that holds objects of any version.

    Its methods may call a webhook, and so may raise ApiError.
    """

    versions: ManagedVersions
    keeps_versions: bool  # In a copy, each object stays in the version in which it was written.

    def conform_applied(self, obj: Object) -> None:
        """Bring an applied object into the shape of its schema. Raises DecodeError."""
        ...

    async def read(self, records: Sequence[Record]) -> list[Record]: ...

    async def convert(self, obj: Object, api_version: str) -> Object: ...

    async def from_storage(self, obj: Object) -> Object: ...

    async def to_storage(self, obj: Object) -> Object: ...


@dataclass(frozen=True, slots=True, eq=False)
class Definition:
    """One served group-version of one resource. Some kinds, such as reviews, have no store.

    `stored` is the version in which strategy and admission see objects. A built-in kind is stored in etcd in that
    version. A custom one is validated in the version of the request, so `stored` is `kind`, and `codec` converts to and
    from the store.
    """

    kind: Kind
    stored: Kind
    schema: Schema | None
    strategy: Strategy
    store: Store | None
    minor: int = 0
    deprecation: str = ""  # the warning that every request gets
    codec: Codec | None = None
    published: Published | None = None  # OpenAPI schemas, for a kind that the release's definitions lack
    is_served: bool = True  # False if --runtime-config hides it from clients; the server itself still uses it
    versions: tuple[str, ...] = ()  # the group-versions that the release has of a built-in kind's group

    async def read(self, records: list[Record]) -> list[Record]:
        """Convert records of the store to the version `stored`."""
        return records if self.codec is None else await self.codec.read(records)

    async def read_one(self, found: Record) -> Record:
        return found if self.codec is None else (await self.codec.read([found]))[0]

    async def convert(self, obj: Object, to: Kind) -> Object:
        """Convert an object to another version of this resource, without modifying the argument."""
        return conversions.convert(obj, to.gv) if self.codec is None else await self.codec.convert(obj, to.api_version)

    @property
    def is_stored_version(self) -> bool:
        return self.kind.version == self.stored.version and self.kind.group == self.stored.group

    def to_served(self, obj: Object) -> Object:
        return obj if self.is_stored_version else conversions.convert(obj, self.kind.gv)

    def to_stored(self, obj: Object) -> Object:
        return obj if self.is_stored_version else conversions.convert(obj, self.stored.gv)

    def _layout(self) -> zero_values.Layout:
        if self.kind.is_custom or self.schema is None:
            return zero_values.Layout()
        return zero_values.layout_of(self.schema, self.minor)

    def with_zero_values(self, obj: Object) -> Object:
        """Return an object of this group-version with the unset fields that upstream writes.

        The argument is left alone.
        """
        if self.kind.is_custom:
            return obj
        filled: Object = validation.copy(obj)
        self._layout().fill(filled)
        return filled

    def encoded(self, found: Record) -> bytes:
        """Return the record as JSON in this group-version.

        The bytes are made once, and shared by all lists and watchers.
        """
        if self.kind.is_custom and self.is_stored_version:
            return found.data
        return found.view(self.kind.api_version, self._encode)

    def _encode(self, found: Record) -> bytes:
        obj = self.to_served(found.object())
        changed = self._layout().fill(obj)
        if self.is_stored_version:
            return orjson.dumps(obj) if changed else found.data
        revision = obj["metadata"].get("resourceVersion", "0")
        return record.with_revision(
            record.head_of(self.kind.api_version, self.kind.kind), record.encode(obj), int(revision)
        )
