"""Pure: one stored object at one revision, encoded once.

What lies in etcd has no `resourceVersion`: the revision is only known once etcd has written it. Every value this server
writes begins with the same bytes, `{"kind":K,"apiVersion":V,"metadata":{`, so reading is splicing the revision in
behind them; no JSON is parsed. The bytes are shared by all lists and watchers; `object()` parses a fresh dict that its
caller may change.
"""

from typing import Any

import orjson

from kubette.api import conversions
from kubette.api.kinds import KINDS
from kubette.apimachinery import codec, protobuf, status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.kinds import lookup
from kubette.kube_apiserver.kinds.apiextensions import v1beta1


class Unreadable(ApiError):
    """A value in etcd is not an object, or cannot be decrypted."""

    def __init__(self, why: str) -> None:
        shown = status.internal(why)
        super().__init__(shown.code, shown.reason, shown.message, shown.details, definite=False)


def head_of(api_version: str, kind: str) -> bytes:
    """Return the bytes with which every stored value of a kind begins."""
    return b'{"kind":%b,"apiVersion":%b,"metadata":{' % (orjson.dumps(kind), orjson.dumps(api_version))


def encode(obj: Object) -> bytes:
    """Encode an object for etcd, with kind, apiVersion and metadata first, and without resourceVersion."""
    ordered = {"kind": obj["kind"], "apiVersion": obj["apiVersion"], "metadata": None, **obj}
    metadata = ordered["metadata"] = dict(obj["metadata"])
    metadata.pop("resourceVersion", None)
    return orjson.dumps(ordered)


def with_revision(head: bytes, value: bytes, revision: int) -> bytes:
    """Convert a value from etcd to the bytes that the API serves, with its resourceVersion. Raises Unreadable."""
    if value.startswith(head):
        rest = value[len(head) :]
        comma = b"" if rest.startswith(b"}") else b","
        return b'%b"resourceVersion":"%d"%b%b' % (head, revision, comma, rest)
    # Another program wrote this value (upstream's API server, or etcdctl), so take the slow path.
    obj = decode(value)
    if value.startswith(protobuf.MAGIC):
        obj = _as_upstream_reads(obj, head)
    elif (obj.get("apiVersion"), obj.get("kind")) == (v1beta1.API_VERSION, "CustomResourceDefinition"):
        obj = v1beta1.to_v1(obj)
    obj.setdefault("metadata", {})["resourceVersion"] = str(revision)
    return orjson.dumps(obj)


def _as_upstream_reads(obj: Object, head: bytes) -> Object:
    """Convert and default an object that upstream stored. Upstream stores some kinds in an older version than it
    serves, and fills in some defaults, such as a new claim's phase, only on reading.
    """
    kind = next((one for one in KINDS if one.kind == obj["kind"] and head_of(one.api_version, one.kind) == head), None)
    if kind is None:
        raise Unreadable(f"converting ({obj['apiVersion']}, Kind={obj['kind']}): unknown conversion")
    obj = conversions.convert({"kind": kind.kind, "apiVersion": kind.api_version, "metadata": {}, **obj}, kind.gv)
    lookup.strategy_for(kind).default(obj)
    return obj


def decode(value: bytes) -> Object:
    """Decode a JSON or Protobuf value from etcd. Raises Unreadable."""
    if value.startswith(b"k8s:enc:"):
        raise Unreadable("identity transformer tried to read encrypted data")
    try:
        obj = protobuf.Decoder.load().decode(value) if value.startswith(protobuf.MAGIC) else codec.decode_json(value)
    except protobuf.ProtobufError as error:
        raise Unreadable(str(error)) from error
    except codec.CodecError as error:
        raise Unreadable(f"couldn't get version/kind; json parse error: {error}") from error
    if not isinstance(obj, dict):
        raise Unreadable(
            "couldn't get version/kind; json parse error: json: cannot unmarshal into Go value of type struct"
        )
    return obj


class Record:
    """One object, as it is stored at one revision. `key` is relative to the resource's prefix."""

    __slots__ = ("_fields", "_labels", "_shared", "_views", "data", "key", "revision", "versions")

    def __init__(self, key: str, revision: int, data: bytes) -> None:
        self.key = key
        self.revision = revision
        self.data = data
        self._shared: Object | None = None
        self._labels: dict[str, str] | None = None
        self._fields: dict[str, str] | None = None
        self._views: dict[Any, bytes] | None = None
        # A custom resource's converted records by apiVersion, each with the mark of its converter.
        self.versions: dict[str, tuple[object, Record]] | None = None

    @property
    def namespace(self) -> str:
        return self.key.rpartition("/")[0]

    @property
    def name(self) -> str:
        return self.key.rpartition("/")[2]

    def object(self) -> Object:
        """Return a fresh copy of the object."""
        obj: Object = orjson.loads(self.data)
        return obj

    def shared(self) -> Object:
        """Return the object, parsed once and cached. Readers inside the server share it and must not change it."""
        if self._shared is None:
            self._shared = self.object()
        return self._shared

    def labels(self) -> dict[str, str]:
        """Return the labels, which the caller must not change."""
        if self._labels is None:
            self._labels = self.object()["metadata"].get("labels") or {}
        return self._labels

    def fields(self, read: Any) -> dict[str, str]:
        """Return the fields that selectors match. The resource's own `read` extracts them once."""
        if self._fields is None:
            obj = self.object()
            self._labels = obj["metadata"].get("labels") or {}
            self._fields = read(obj)
        return self._fields or {}

    def view(self, key: Any, render: Any) -> bytes:
        """Other encodings of the same revision (a converted version, a Table row), made once and kept with it."""
        if self._views is None:
            self._views = {}
        found = self._views.get(key)
        if found is None:
            found = render(self)
            if found is not self.data:
                # orjson leaves its result in a buffer of 4 KB or more, up to ten times the size. A copy fits exactly.
                found = bytes(memoryview(found))
            self._views[key] = found
        return found

    def forget_shared(self) -> None:
        self._shared = None

    def forget_views(self) -> None:
        self._views = None

    def at_revision(self, revision: int) -> "Record":
        """Return the same record with a later resourceVersion, as a DELETED event shows it."""
        old = b'"resourceVersion":"%d"' % self.revision
        new = b'"resourceVersion":"%d"' % revision
        # The first occurrence is the object's own: nothing but kind, apiVersion and metadata's brace stands before it.
        return Record(self.key, revision, self.data.replace(old, new, 1))
