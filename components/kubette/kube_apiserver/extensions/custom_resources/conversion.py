"""Converts between the versions of a custom resource.

Its store and its watch cache hold objects as they were written, each in the storage version of its day. They are
pruned, defaulted and converted when they are read, once for each version and revision. So a webhook that is down fails
the requests that need it, and nothing else.
"""

import asyncio
import uuid
from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.status import ApiError
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.decoding import Decoder
from kubette.kube_apiserver.custom_schemas.managed_versions import ManagedVersions
from kubette.kube_apiserver.extensions.custom_resources import reviews
from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient, WebhookError
from kubette.kube_apiserver.storage.record import Record
from kubette.stdx import derived

BATCH_BYTES = 512 * 1024  # The size of one review's objects. Many servers accept no body above a megabyte.


class Converter:
    """Converts objects for one generation of a definition. `decoders` is keyed by apiVersion."""

    def __init__(
        self, crd: k8s.CustomResourceDefinition, decoders: Mapping[str, Decoder], webhooks: WebhookClient
    ) -> None:
        # It marks the records that this converter has made. A generation would not do, because a rollback reuses it.
        self.mark = object()
        self.decoders = decoders
        self._client = webhooks
        self.webhook: k8s.WebhookConversion | None = crd["spec"].get("conversion", {}).get("webhook")
        # Without the webhook, another apiVersion would be a lie, and its schema would prune the object's fields.
        self.keeps_versions = self.webhook is not None and not webhooks.can_convert
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        """Convert every object again, because the webhook may respond differently now."""
        self.mark = object()

    async def loaded(self, objects: list[Object], api_version: str) -> list[Object]:
        """Prune and default objects from etcd in place, by the version that they were stored in. Then convert them."""
        for obj in objects:
            decoder = self.decoders.get(obj.get("apiVersion", ""))
            if decoder is None:
                raise ApiError(
                    500, "", f"request to convert CR from an invalid group/version: {obj.get('apiVersion', '')}"
                )
            decoder.prune(obj)
            decoder.default(obj)
        return await self.converted(objects, api_version)

    async def converted(self, objects: list[Object], api_version: str) -> list[Object]:
        """Convert objects to `api_version`, without modifying the arguments. Raises ApiError."""
        others = [obj for obj in objects if obj["apiVersion"] != api_version]
        if not others or self.keeps_versions:
            return objects
        if api_version not in self.decoders:
            raise ApiError(500, "", f"request to convert CR to an invalid group/version: {api_version}")
        if self.webhook is None:
            made = [copy(obj) | {"apiVersion": api_version} for obj in others]
        else:
            made = await self._ask(self.webhook, others, api_version)
        for obj in made:
            self.decoders[api_version].prune(obj)
        in_order = iter(made)
        return [obj if obj["apiVersion"] == api_version else next(in_order) for obj in objects]

    async def _ask(self, webhook: k8s.WebhookConversion, objects: list[Object], api_version: str) -> list[Object]:
        review = reviews.request(webhook["conversionReviewVersions"], str(uuid.uuid4()), objects, api_version)
        try:
            return reviews.converted(review, await self._client.post(webhook["clientConfig"], review))
        except WebhookError as error:
            why = f"failed: {error}"
        except reviews.BadAnswer as error:
            why = str(error)
        raise ApiError(500, "", f"conversion webhook for {reviews.type_of(objects[0])} {why}")


class VersionCodec:
    """The `catalogue.definition.Codec` of one version of a custom resource."""

    def __init__(
        self, converter: Converter, api_version: str, storage_version: str, schemas: Mapping[str, Schema]
    ) -> None:
        self._converter = converter
        self._api_version = api_version
        self._storage_version = storage_version
        self._under_way: dict[Record, asyncio.Event] = {}
        self.keeps_versions = converter.keeps_versions
        self.versions = ManagedVersions(api_version, schemas, has_webhook=converter.webhook is not None)

    def conform_applied(self, obj: Object) -> None:
        self._converter.decoders[self._api_version].conform(obj, keeps_nulls=True)

    async def convert(self, obj: Object, api_version: str) -> Object:
        return (await self._converter.converted([obj], api_version))[0]

    async def from_storage(self, obj: Object) -> Object:
        return (await self._converter.loaded([obj], self._api_version))[0]

    async def to_storage(self, obj: Object) -> Object:
        return await self.convert(obj, self._storage_version)

    async def read(self, records: Sequence[Record]) -> list[Record]:
        out: list[Record] = []
        while len(out) < len(records):
            stored = records[len(out)]
            if (kept := self._kept(stored)) is not None:
                out.append(kept)
            elif stored in self._under_way:
                await self._under_way[stored].wait()  # a hundred watchers of one change ask the webhook once
            else:
                await self._make(self._batch(records[len(out) :]))
        return out

    def _kept(self, stored: Record) -> Record | None:
        kept = stored.versions.get(self._api_version) if stored.versions else None
        return kept[1] if kept is not None and kept[0] is self._converter.mark else None

    def _batch(self, records: Sequence[Record]) -> list[Record]:
        batch: list[Record] = []
        size = 0
        for stored in records:
            if self._kept(stored) is None and stored not in self._under_way:
                size += len(stored.data)
                if batch and size > BATCH_BYTES:
                    break
                batch.append(stored)
        return batch

    async def _make(self, batch: list[Record]) -> None:
        done = asyncio.Event()
        self._under_way |= dict.fromkeys(batch, done)
        try:
            objects = await self._converter.loaded([stored.object() for stored in batch], self._api_version)
            for stored, obj in zip(batch, objects, strict=True):
                served = Record(stored.key, stored.revision, keywords.canonical(obj))
                stored.versions = {**(stored.versions or {}), self._api_version: (self._converter.mark, served)}
        finally:
            for stored in batch:
                self._under_way.pop(stored, None)
            done.set()
