"""The caches for the parts that pods share never give one pod the result of another."""

from pathlib import Path

from harness.kube_api import api_in_process
from kubette.apimachinery import protobuf_encoding, repeated_parts
from kubette.apimachinery.objects import Object
from kubette.apimachinery.protobuf import Decoder

PODS = "/api/v1/namespaces/default/pods"


def pod(name: str, port: int) -> Object:
    container = {"name": "web", "image": "nginx", "ports": [{"containerPort": port}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [container]}}


async def test_similar_pods_get_their_own_managers_fields_and_errors(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path) as api:
        for name, port in (("a", 80), ("b", 80), ("c", 81)):
            made = (await api("POST", PODS, pod(name, port), query={"fieldManager": name})).body
            (entry,) = made["metadata"]["managedFields"]
            assert entry["manager"] == name
            assert f'"containerPort":{port}' in str(entry["fieldsV1"])
            assert Decoder.load().decode(protobuf_encoding.encode(made))["spec"] == made["spec"]
            refused = await api("POST", PODS, pod("d", 70000))
            assert "ports[0].containerPort: Invalid value: 70000" in refused.body["message"]


def test_equal_values_of_other_types_and_other_arguments_are_kept_apart() -> None:
    shown = repeated_parts.cached(lambda part, prefix: f"{prefix}{part!r}")
    for part in (1, True, 1.0, "1", {"a": 1, "b": 2}, {"b": 2, "a": 1}, 2**70, "x" * 5000):
        assert shown(part, "a") == f"a{part!r}"
        assert shown(part, "b") == f"b{part!r}"


def test_large_parts_are_not_kept_and_old_ones_are_forgotten() -> None:
    shown = repeated_parts.cached(repr)
    assert shown("x" * 5000) is not shown("x" * 5000)
    first = shown("small")
    assert shown("small") is first
    for number in range(1000):
        shown(number)
    assert shown("small") is not first
