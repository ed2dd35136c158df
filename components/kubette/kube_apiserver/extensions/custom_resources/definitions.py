"""Builds a catalogue definition for each version of a CustomResourceDefinition. All versions share one store."""

import hashlib
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import orjson

from kubette.api.kinds import Kind, Subresource
from kubette.apimachinery import gvk, k8s, meta
from kubette.apimachinery.schema import Schema
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.catalogue.openapi import Published
from kubette.kube_apiserver.custom_schemas import keywords, merging
from kubette.kube_apiserver.custom_schemas.decoding import Decoder
from kubette.kube_apiserver.extensions.custom_resources import published
from kubette.kube_apiserver.extensions.custom_resources.conversion import Converter, VersionCodec
from kubette.kube_apiserver.extensions.custom_resources.strategy import CustomStrategy
from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient
from kubette.kube_apiserver.kinds.apiextensions import conditions
from kubette.kube_apiserver.storage.store import Store

# in the order of upstream's discovery
_VERBS = ("delete", "deletecollection", "get", "list", "patch", "create", "update", "watch")
_SUBRESOURCES = (Subresource("status"), Subresource("scale", group="autoscaling", version="v1", kind="Scale"))
_FREE = {"type": "object", keywords.PRESERVE: True}


class Versions(NamedTuple):
    """The catalogue's definitions for one CustomResourceDefinition.

    `storage` need not be served; objects are deleted through it all the same.
    """

    stamp: str
    served: tuple[Definition, ...]
    storage: Definition

    def terminating(self) -> "Versions":
        """Return these versions with creation forbidden. Watches continue, and see the last object go."""
        served = (
            one if one.kind.is_terminating else replace(one, kind=replace(one.kind, is_terminating=True))
            for one in self.served
        )
        return self._replace(served=tuple(served))


def stamp_of(crd: k8s.CustomResourceDefinition) -> str:
    """Return a value that changes whenever the definitions do."""
    return f"{meta.uid(crd)} {meta.generation(crd)} {sorted(conditions.accepted_names(crd).items())}"


def storage_prefix(crd: k8s.CustomResourceDefinition) -> str:
    return f"/registry/{crd['spec']['group']}/{crd['spec']['names']['plural']}"


def build(
    crd: k8s.CustomResourceDefinition,
    minor: int,
    object_meta: Schema,
    store_of: Callable[[Kind], Store],
    webhooks: WebhookClient,
) -> Versions:
    """Build the versions of a valid definition whose names are accepted."""
    spec = crd["spec"]
    stamp = stamp_of(crd)
    # Clients cache a document under its hash for ever, and a rollback gives a generation out again.
    published_stamp = f"{stamp} {hashlib.sha256(orjson.dumps(crd['spec'])).hexdigest()}"
    storage = next(version for version in spec["versions"] if version.get("storage"))
    stored = _kind(crd, storage, storage["name"])
    store = store_of(stored)
    prunes = not spec.get("preserveUnknownFields")
    decoders = {
        f"{spec['group']}/{one['name']}": Decoder(keywords.of_version(one) or _FREE, object_meta, prunes)
        for one in spec["versions"]
    }
    converter = Converter(crd, decoders, webhooks)
    merged: dict[str, Schema] = {}
    for one in spec["versions"]:
        api_version = f"{spec['group']}/{one['name']}"
        merged[api_version] = merging.resource_schema((prunes and keywords.of_version(one)) or _FREE, object_meta)
        merged[api_version].conform = decoders[api_version].conform

    def define(version: k8s.CustomResourceDefinitionVersion) -> Definition:
        kind = _kind(crd, version, storage["name"])
        schema = keywords.of_version(version) or _FREE
        strategy = CustomStrategy(kind, version, schema, minor)
        structure = schema if prunes else _FREE
        codec = VersionCodec(converter, kind.api_version, stored.api_version, merged)
        shown = Published(
            published_stamp, partial(published.schemas, kind, structure, strategy.selectable, minor=minor)
        )
        deprecation = _deprecation(kind, version, spec["versions"])
        return Definition(kind, kind, merged[kind.api_version], strategy, store, minor, deprecation, codec, shown)

    served = {version["name"]: define(version) for version in spec["versions"] if version.get("served")}
    return Versions(stamp, tuple(served.values()), served.get(storage["name"]) or define(storage))


def _kind(
    crd: k8s.CustomResourceDefinition, version: k8s.CustomResourceDefinitionVersion, storage_version: str
) -> Kind:
    spec = crd["spec"]
    names = conditions.accepted_names(crd)
    return Kind(
        group=spec["group"],
        version=version["name"],
        kind=names.get("kind") or spec["names"]["kind"],
        resource=spec["names"]["plural"],
        singular=names.get("singular", ""),
        namespaced=spec["scope"] == "Namespaced",
        storage_prefix=storage_prefix(crd),
        short_names=tuple(names.get("shortNames", ())),
        categories=tuple(names.get("categories", ())),
        verbs=_VERBS,
        subresources=tuple(one for one in _SUBRESOURCES if one.name in version.get("subresources", ())),
        stored_group=spec["group"],
        stored_version=storage_version,
        is_custom=True,
        custom_list_kind=names.get("listKind", ""),
    )


def _deprecation(
    kind: Kind, version: k8s.CustomResourceDefinitionVersion, versions: list[k8s.CustomResourceDefinitionVersion]
) -> str:
    if not version.get("deprecated"):
        return ""
    best = max(
        [kind.version, *(one["name"] for one in versions if one.get("served") and not one.get("deprecated"))],
        key=gvk.version_priority,
    )
    advice = f"; use {kind.group}/{best} {kind.kind}" if best != kind.version else ""
    return version.get("deprecationWarning") or f"{kind.api_version} {kind.kind} is deprecated{advice}"
