"""Brings one object into the form in which the API server of a release stores it, or says why that is impossible."""

import random
import re
import uuid
from typing import cast

import orjson

from kubette.api import conversions, qos, releases
from kubette.api.kinds import KINDS, Kind, KindTable
from kubette.apimachinery import k8s, names, protobuf, timestamps, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema, Schemas
from kubette.component_base.feature_gates import FeatureGates
from kubette.importer.reading import essentials, former_versions, raw
from kubette.importer.reading.contents import KMS_KEY, Cause, Entry, LeftOut, Prepared
from kubette.importer.reading.raw import Dumped, Raw, Stored
from kubette.kube_apiserver.kinds import lookup
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.kube_apiserver.storage import record
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import printable

DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
_DEFINITION_KEYS = b"/registry/apiextensions.k8s.io/customresourcedefinitions/"
_DETAIL_CHARACTERS_MAX = 200
# These groups compute their objects for each request.
_VIRTUAL_GROUPS = ("metrics.k8s.io", "custom.metrics.k8s.io", "external.metrics.k8s.io")


class _Refused(Exception):
    """The object must be left out."""

    def __init__(self, cause: Cause, detail: str) -> None:
        super().__init__(detail)
        self.cause = cause


def is_definition(one: Raw) -> bool:
    if isinstance(one, Stored):
        return one.key.startswith(_DEFINITION_KEYS)
    return one.kind == "CustomResourceDefinition"


class Preparer:
    """Prepares objects for one release. It must be told the definitions of custom resources first."""

    def __init__(self, release: releases.Release) -> None:
        self._release = release
        self._table = KindTable(release.minor)
        self._schemas = Schemas.load(release.line)
        self._context = Context(
            FeatureGates(str(release)), timestamps.format_time(SYSTEM_CLOCK.wall()), minor=release.minor
        )
        self._decoder = protobuf.Decoder(former_versions.messages())
        self._strategies: dict[str, Strategy] = {}
        # These two also know the kinds of other releases, to name their resources.
        self._by_kind = {(kind.group, kind.kind): kind for kind in KINDS}
        self._by_prefix = {kind.storage_prefix: kind for kind in KINDS if kind.stored and not kind.stored_version}
        self._custom_versions: dict[str, list[str]] = {}  # by resource

    def learn(self, definition: Object) -> None:
        """Accept the custom resources of a prepared definition from now on."""
        spec = definition["spec"]
        group = spec["group"]
        plural = spec["names"]["plural"]
        is_namespaced = spec["scope"] == "Namespaced"
        prefix = f"/registry/{group}/{plural}"
        kind = Kind(group, "", spec["names"]["kind"], plural, "", is_namespaced, prefix, is_custom=True)
        self._by_kind.setdefault((group, kind.kind), kind)
        self._by_prefix.setdefault(prefix, kind)
        self._custom_versions[kind.group_resource] = [version["name"] for version in spec["versions"]]

    def prepare_object(self, obj: Object) -> Prepared:
        """Prepare an object without changing the argument."""
        prepared = self.prepare(raw.dumped(obj))
        if isinstance(prepared, tuple) and prepared[1].resource == DEFINITIONS:
            self.learn(prepared[1].object())
        return prepared

    def prepare(self, one: Raw) -> Prepared:
        return self._stored(one) if isinstance(one, Stored) else self._dumped(one)

    def _stored(self, stored: Stored) -> Prepared:
        parts = stored.key.decode(errors="replace").split("/")
        # The resource has one part, as in /registry/pods, or two, as in /registry/example.com/caches.
        length = 4 if "." in parts[2] or "/".join(parts[:4]) in self._by_prefix else 3
        kind = self._by_prefix.get("/".join(parts[:length]))
        resource = kind.group_resource if kind else ".".join(reversed(parts[2:length]))
        try:
            if stored.value.startswith(b"k8s:enc:"):
                raise _Refused(Cause.UNDECRYPTED, _key_of(stored.value))
            if kind is None:
                raise self._unknown(is_custom=length == 4)
            key, entry = self._entry(kind, self._decoded(kind, stored.value), is_dumped=False)
            if key != stored.key:
                raise _Refused(Cause.INVALID, "its name does not match its key in etcd")
        except _Refused as refused:
            return _left_out(refused, resource, "/".join(parts[length:]))
        return key, entry

    def _decoded(self, kind: Kind, value: bytes) -> Object:
        self._check_served(kind)
        try:
            is_protobuf = value.startswith(protobuf.MAGIC)
            obj = self._decoder.decode(value) if is_protobuf else record.decode(value)
        except protobuf.ProtobufError as error:
            cause = Cause.UNKNOWN_KIND if str(error).startswith("no kind") else Cause.INVALID
            raise _Refused(cause, str(error)) from None
        except record.Unreadable:
            raise _Refused(Cause.INVALID, "its value is neither Protobuf nor a JSON object") from None
        if obj.get("kind") != kind.kind and not kind.is_custom:
            raise _Refused(Cause.INVALID, f"its value is not a {kind.kind}")
        return self._converted(kind, obj, is_typed=is_protobuf)

    def _dumped(self, dumped: Dumped) -> Prepared:
        group = former_versions.successor(dumped.api_version, dumped.kind).rpartition("/")[0]
        kind = self._by_kind.get((group, dumped.kind))
        if group in _VIRTUAL_GROUPS or (kind is not None and not kind.stored):
            return None
        namespace = dumped.namespace
        if kind is not None:
            kind = self._by_prefix[kind.storage_prefix]
            namespace = (namespace or "default") if kind.namespaced else ""
        try:
            if not dumped.kind or not dumped.api_version:
                raise _Refused(Cause.INVALID, "it has no kind or no apiVersion")
            if kind is None:
                raise self._unknown(is_custom="." in group and group not in self._table.groups())
            self._check_served(kind)
            obj = orjson.loads(dumped.value)
            if not isinstance(obj, dict):
                raise _Refused(Cause.INVALID, "it is not an object")
            obj.update(apiVersion=dumped.api_version, kind=dumped.kind)
            obj = self._converted(kind, obj, is_typed=False)
            obj["metadata"].pop("namespace", None)
            if namespace:
                obj["metadata"]["namespace"] = namespace
            return self._entry(kind, obj, is_dumped=True)
        except _Refused as refused:
            resource = kind.group_resource if kind else _guessed_resource(group, dumped.kind)
            return _left_out(refused, resource, f"{namespace}/{dumped.name}" if namespace else dumped.name)

    def _unknown(self, is_custom: bool) -> _Refused:
        if is_custom:
            return _Refused(Cause.UNKNOWN_KIND, "its CustomResourceDefinition is missing")
        return _Refused(Cause.UNKNOWN_KIND, f"{self._release.line} does not serve this kind")

    def _check_served(self, kind: Kind) -> None:
        if not kind.since <= self._release.minor < kind.until:
            raise self._unknown(is_custom=False)

    def _converted(self, kind: Kind, obj: Object, is_typed: bool) -> Object:
        """Check the types of the fields, unless Protobuf vouches for them, and convert to the storage version."""
        if obj.get("metadata") is None:
            obj["metadata"] = {}
        api_version = raw.text_of(obj, "apiVersion")
        if kind.is_custom:
            if api_version.removeprefix(kind.group + "/") not in self._custom_versions[kind.group_resource]:
                raise _Refused(Cause.UNKNOWN_KIND, f"its CustomResourceDefinition lacks the version {api_version}")
            # Only the metadata has a type. Any other field stays, whether or not the definition's schema has it.
            holder = {"metadata": obj["metadata"]}
            _conform(holder, self._schemas.for_gvk("", "v1", "ConfigMap"))
            return {**obj, "kind": kind.kind}
        try:
            obj = former_versions.modernized(obj, api_version)
        except (KeyError, TypeError, AttributeError):  # We have no schemas of former versions to check them first.
            raise _Refused(Cause.INVALID, "its spec is malformed") from None
        group, _, version = obj["apiVersion"].rpartition("/")
        served = self._table.by_kind(group, version, kind.kind)
        if served is None:
            raise _Refused(Cause.UNKNOWN_KIND, f"{self._release.line} does not serve it as {api_version}")
        if not is_typed or obj["apiVersion"] != api_version:
            _conform(obj, self._schemas.for_gvk(*served.gvk))
        return conversions.convert(obj, kind.gv)

    def _entry(self, kind: Kind, obj: Object, is_dumped: bool) -> tuple[bytes, Entry]:
        metadata = obj["metadata"]
        # Every object that an API server has ever accepted has a uid.
        is_new = is_dumped and not metadata.get("uid")
        if is_dumped:
            self._identify(metadata)
        if not kind.is_custom:
            self._default(kind, obj, is_new)
        elif is_new:
            metadata.setdefault("generation", 1)
        if problem := essentials.problem(kind.group_resource, obj):
            raise _Refused(Cause.INVALID, problem)
        namespace = metadata.get("namespace", "") if kind.namespaced else ""
        try:
            value = raw.trimmed(record.encode(obj))
        except orjson.JSONEncodeError:
            raise _Refused(Cause.INVALID, "it is nested too deeply, or has too large a number") from None
        key = kind.storage_key(namespace, metadata["name"]).encode()
        return key, Entry(kind.group_resource, namespace, metadata["name"], value)

    def _identify(self, metadata: Object) -> None:
        if not metadata.get("name") and metadata.get("generateName"):
            metadata["name"] = names.generate(metadata["generateName"], random.Random())
        if not metadata.get("uid"):
            metadata["uid"] = str(uuid.uuid4())
        metadata.setdefault("creationTimestamp", self._context.now)

    def _default(self, kind: Kind, obj: Object, is_new: bool) -> None:
        strategy = self._strategies.get(kind.storage_prefix)
        if strategy is None:
            strategy = self._strategies[kind.storage_prefix] = lookup.strategy_for(kind, minor=self._release.minor)
        strategy.default(obj)
        if is_new:
            self._create(strategy, obj)
        elif strategy.initial_status is not None and kind.has_status() and not obj.get("status"):
            obj["status"] = validation.copy(strategy.initial_status)
        if kind.group_resource == "pods" and not obj["status"].get("qosClass"):  # It cannot be added later.
            obj["status"]["qosClass"] = qos.qos_class(cast(k8s.Pod, obj), self._release.minor)

    def _create(self, strategy: Strategy, obj: Object) -> None:
        """Treat a manifest as the API server would, but keep what it says about its status and generation."""
        status = obj.pop("status", {}) if strategy.initial_status is not None else {}
        generation = obj["metadata"].get("generation")
        strategy.prepare_for_create(obj, self._context)
        if status:
            obj["status"] = {**obj.get("status", {}), **status}
        if generation:
            obj["metadata"]["generation"] = generation


def _conform(obj: Object, schema: Schema | None) -> None:
    assert schema is not None, obj.get("kind")
    try:
        validation.conform(obj, schema)
    except validation.DecodeError as error:
        raise _Refused(Cause.INVALID, str(error).removeprefix("json: ")) from None
    except RecursionError:
        raise _Refused(Cause.INVALID, "it is nested too deeply") from None


def _key_of(value: bytes) -> str:
    """Name the key of a value such as `k8s:enc:aescbc:v1:key1:…`."""
    found = re.match(rb"k8s:enc:(\w+):v\d:([ -9;-~]+):", value)
    if found is None:
        return "an unknown provider"
    provider = found[1].decode()
    name = found[2].decode()
    return f"{KMS_KEY} {name}" if provider == "kms" else f"the {provider} key {name}"


def _guessed_resource(group: str, kind: str) -> str:
    """Guess the plural of a kind that nothing defines (apimachinery's UnsafeGuessKindToResource)."""
    singular = kind.lower() or "object"
    if singular.endswith("s"):
        plural = singular + "es"
    elif singular.endswith("y") and not singular.endswith(("ay", "ey")):
        plural = singular[:-1] + "ies"
    else:
        plural = singular + "s"
    return f"{plural}.{group}" if group else plural


def _left_out(refused: _Refused, resource: str, name: str) -> LeftOut:
    detail = str(refused)[:_DETAIL_CHARACTERS_MAX]
    return LeftOut(refused.cause, printable(resource), printable(name), printable(detail))
