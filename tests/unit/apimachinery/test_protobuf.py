"""Protobuf bodies: one that kubectl 1.37 sent, every field of every kind, and everything that is not one."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubette.api import conversions, kinds, releases
from kubette.apimachinery import protobuf_encoding
from kubette.apimachinery.gvk import GroupVersion
from kubette.apimachinery.protobuf import Decoder, ProtobufError
from kubette.apimachinery.schema import Schema, Schemas

# `kubectl create configmap a --from-literal=x=y`, as it stood on the wire.
CONFIG_MAP = bytes.fromhex(
    "6b3873000a0f0a0276311209436f6e6669674d6170121b0a110a016112001a0022002a0032003800420012060a0178120179" + "1a002200"
)
DECODER = Decoder.load()


def test_what_kubectl_sends_is_the_object_it_means() -> None:
    assert DECODER.decode(CONFIG_MAP) == {
        "kind": "ConfigMap",
        "apiVersion": "v1",
        "metadata": {"name": "a"},
        "data": {"x": "y"},
    }


def _field(number: int, body: bytes) -> bytes:
    return bytes([number << 3 | 2, len(body)]) + body


def test_inlined_pointers_quantities_and_either_or_types() -> None:
    limits = _field(1, _field(1, b"cpu") + _field(2, _field(1, b"100m")))
    # httpGet inside the inlined handler, port 80
    probe = _field(1, _field(2, _field(2, bytes([0x08, 0x00, 0x10, 80]))))
    container = _field(1, b"c") + _field(8, limits) + _field(10, probe)
    volume = _field(1, b"v") + _field(2, _field(2, b""))  # emptyDir inside the inlined source
    spec = _field(1, volume) + _field(2, container) + bytes([4 << 3, 0])  # terminationGracePeriodSeconds: 0 is kept
    body = b"k8s\0" + _field(1, _field(1, b"v1") + _field(2, b"Pod")) + _field(2, _field(2, spec))
    assert DECODER.decode(body)["spec"] == {
        "volumes": [{"name": "v", "emptyDir": {}}],
        "containers": [
            {"name": "c", "resources": {"limits": {"cpu": "100m"}}, "livenessProbe": {"httpGet": {"port": 80}}}
        ],
        "terminationGracePeriodSeconds": 0,
    }


@given(st.binary(max_size=200))
def test_nonsense_is_an_error_and_nothing_worse(noise: bytes) -> None:
    for body in (noise, b"k8s\0" + noise, CONFIG_MAP + noise, CONFIG_MAP[: len(noise)] + noise):
        try:
            DECODER.decode(body, "v1", "Pod")
        except ProtobufError:
            continue


def test_an_unknown_kind_is_refused() -> None:
    with pytest.raises(ProtobufError, match="no kind"):
        DECODER.decode(b"k8s\0", "example.com/v1", "Widget")


_SAMPLES = {
    "string": "YQ==",
    "integer": -300,
    "number": 0.5,
    "boolean": True,
    "quantity": "1Gi",
    "int-or-string": "25%",
    "time": "1969-01-02T03:04:05Z",
    "micro-time": "2026-01-02T03:04:05.999999Z",
}


def _full(schema: Schema, above: tuple[str, ...] = ()) -> Any:
    """A value with something in every field."""
    if schema.type == "object" and schema.name not in above:
        # An object inside another does not say its kind.
        left_out = ("apiVersion", "kind") if "metadata" in schema.properties else ()
        return {
            name: _full(field, (*above, schema.name))
            for name, field in schema.properties.items()
            if name not in left_out
        }
    if schema.type in ("array", "map") and schema.items is not None:
        item = _full(schema.items, above)
        return [item] if schema.type == "array" else {"é": item}
    return _SAMPLES.get(schema.type, {})


OLDER = [pytest.param(minor, marks=pytest.mark.more) for minor in range(releases.OLDEST_MINOR, releases.NEWEST_MINOR)]


@pytest.mark.parametrize("minor", [*OLDER, releases.NEWEST_MINOR])
@pytest.mark.slow
def test_every_field_of_every_kind_is_written_and_read(minor: int) -> None:
    """A new release or version that fails here needs a new table: see protobuf_table."""
    schemas = Schemas.load(f"v1.{minor}")
    for kind in kinds.KINDS:
        if (schema := schemas.for_gvk(*kind.gvk)) is not None:
            obj = {**_full(schema), "apiVersion": kind.api_version, "kind": kind.kind}
            assert DECODER.decode(protobuf_encoding.encode(obj)) == obj


@pytest.mark.parametrize(
    "schema",
    [
        {
            "items": {"type": "string"},
            "additionalProperties": {"type": "integer"},
            "dependencies": {"a": {"type": "object"}},
        },
        {
            "items": [{"type": "string"}],
            "additionalProperties": False,
            "additionalItems": True,
            "dependencies": {"a": ["b"]},
        },
        {"enum": [None, "=", 1, {"a": []}], "default": False, "minimum": 0},
    ],
)
def test_json_schemas_keep_their_either_or_fields(schema: dict[str, Any]) -> None:
    obj = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "spec": {"versions": [{"schema": {"openAPIV3Schema": schema}}]},
    }
    assert DECODER.decode(protobuf_encoding.encode(obj)) == obj


@pytest.mark.parametrize("key", ["k", "é" * 30, "k" * 128])
def test_the_entries_of_a_map_may_have_any_size(key: str) -> None:
    for size in (*range(140), *range(1900, 2060), 20_000):
        obj = {"apiVersion": "v1", "kind": "ConfigMap", "data": {key: "x" * size, "next": "é"}}
        assert DECODER.decode(protobuf_encoding.encode(obj)) == obj


def test_the_data_of_a_revision_is_spelt_as_go_spells_it() -> None:
    body = protobuf_encoding.encode(
        {"apiVersion": "apps/v1", "kind": "ControllerRevision", "data": {"b": "x && y", "a": ">"}}
    )
    assert rb'{"b":"x \u0026\u0026 y","a":"\u003e"}' in body


@pytest.mark.parametrize(("seconds", "is_kept"), [("1", True), ("1.5", False), ('"1"', False)])
def test_no_annotation_becomes_a_field_that_cannot_be_written(seconds: str, is_kept: bool) -> None:
    annotations = {
        "autoscaling.alpha.kubernetes.io/behavior": '{"scaleUp":{"stabilizationWindowSeconds":' + seconds + "}}"
    }
    old = {"apiVersion": "autoscaling/v1", "kind": "HorizontalPodAutoscaler", "metadata": {"annotations": annotations}}
    stored = conversions.convert(old, GroupVersion("autoscaling", "v2"))
    assert ("behavior" in DECODER.decode(protobuf_encoding.encode(stored))["spec"]) is is_kept


def test_a_time_beyond_the_calendar_is_an_error() -> None:
    far = _field(8, b"\x08" + b"\xff" * 8 + b"\x3f")
    with pytest.raises(ProtobufError, match="year outside"):
        DECODER.decode(b"k8s\0" + _field(2, _field(1, far)), "v1", "Pod")
