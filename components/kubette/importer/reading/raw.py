"""Pure: an object that has been found in an input, but not yet checked. It stays encoded, which saves memory."""

from typing import NamedTuple

import orjson

from kubette.apimachinery.objects import Object


class Dumped(NamedTuple):
    """An object from a file of YAML or JSON. A field that is missing or not a string is empty."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str
    value: bytes  # JSON. The item of a typed list has no kind and no apiVersion here.


class Stored(NamedTuple):
    """A value from etcd."""

    key: bytes  # with the prefix /registry
    original_key: bytes  # aesgcm authenticates the key with the cluster's own prefix.
    value: bytes


Raw = Dumped | Stored


def dumped(obj: object) -> Dumped:
    """Encode any JSON value. Raises orjson.JSONEncodeError if it is nested too deeply."""
    fields = obj if isinstance(obj, dict) else {}
    metadata = fields.get("metadata")
    if not isinstance(metadata, dict):
        metadata = {}
    return Dumped(
        text_of(fields, "apiVersion"),
        text_of(fields, "kind"),
        text_of(metadata, "namespace"),
        text_of(metadata, "name"),
        text_of(metadata, "uid"),
        trimmed(orjson.dumps(obj)),
    )


def text_of(fields: Object, name: str) -> str:
    """Return a field of an unchecked object if it is a string, and otherwise an empty string."""
    value = fields.get(name)
    return value if isinstance(value, str) else ""


def trimmed(encoded: bytes) -> bytes:
    """Copy a result of orjson that will be kept. It lies in a buffer that may be several times as large."""
    return bytes(memoryview(encoded))
