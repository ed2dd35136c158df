"""The caches for the parts that pods share never give one pod the result of another."""

from pathlib import Path

import pytest

from harness.kube_api import api_in_process
from kubette.api.pod_spec import pod_validation
from kubette.apimachinery import protobuf, protobuf_encoding, repeated_parts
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


def test_a_cache_pauses_only_while_no_part_repeats() -> None:
    shown = repeated_parts.cached(repr, pauses=True)
    first = shown("common")
    for number in range(100):
        assert shown(number) == str(number)
        assert shown("common") is first
    for number in range(100, 120):
        assert shown(number) == str(number)
    assert shown("common") is not first
    assert any(shown("common") is first for _ in range(1000))


async def test_the_spec_of_replicas_is_validated_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    validated = []
    validate = pod_validation.pod_spec
    monkeypatch.setattr(pod_validation, "pod_spec", lambda *given: validated.append(given) or validate(*given))
    async with api_in_process.serving(tmp_path) as api:
        for name in "abc":
            assert (await api("POST", PODS, pod(name, 80))).status == 201
    assert len(validated) == 1


async def test_a_pod_that_only_resembles_a_valid_one_is_checked_itself(tmp_path: Path) -> None:
    def with_volume(name: str, volume: Object, mounted: str) -> Object:
        made = pod(name, 80)
        made["spec"] |= {"automountServiceAccountToken": False, "volumes": [volume]}
        made["spec"]["containers"][0]["volumeMounts"] = [{"name": mounted, "mountPath": "/a"}]
        return made

    def with_claim(volume_name: str) -> Object:
        made = with_volume("e", {"name": "old", "persistentVolumeClaim": {"claimName": f"e-{token}"}}, "old")
        made["spec"]["volumes"].append({**ephemeral, "name": volume_name})
        return made

    def annotated(name: str, key: str) -> Object:
        return pod(name, 80) | {"metadata": {"name": name, "annotations": {key: "many"}}}

    token = "kube-api-access-bbbbb"
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    ephemeral = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    async with api_in_process.serving(tmp_path) as api:
        for valid in (with_volume("a", {"name": token}, token), with_volume("b", ephemeral, "data"), pod("c", 80)):
            assert (await api("POST", PODS, valid)).status == 201
        assert (await api("POST", PODS, with_claim("kube-api-access-ccccc"))).status == 201
        for invalid, error in (
            (with_claim(token), "must not reference a PVC that gets created for an ephemeral volume"),
            (with_volume("d", {"name": "kube-api-access-ccccc"}, token), "volumeMounts[0].name: Not found"),
            (with_volume("d", {"name": "kube-api-access-BBBBB"}, "kube-api-access-BBBBB"), "RFC 1123 label"),
            (with_volume("d" * 250, ephemeral, "data"), "PVC name"),
            (annotated("d", "controller.kubernetes.io/pod-deletion-cost"), "must be a 32bit integer"),
        ):
            assert error in (await api("POST", PODS, invalid)).body["message"]
        for name in "fg":
            made = await api("POST", PODS, annotated(name, "scheduler.alpha.kubernetes.io/critical-pod"))
            assert "non-functional in v1.16+" in made.warnings[0]


async def test_replicas_in_protobuf_are_decoded_once_and_share_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    decoded = []
    decode = Decoder._message
    monkeypatch.setattr(Decoder, "_message", lambda *given: decoded.append(given[1]) or decode(*given))
    async with api_in_process.serving(tmp_path) as api:
        volumes = set()
        for name, port in (("a", 80), ("b", 80), ("c", 80), ("d", 81)):
            body = protobuf_encoding.encode(pod(name, port))
            spec = (await api("POST", PODS, body, content_type=protobuf.MEDIA_TYPE)).body["spec"]
            assert spec["containers"][0]["ports"] == [{"containerPort": port, "protocol": "TCP"}]
            volumes.add(spec["volumes"][0]["name"])
    assert len(volumes) == 4  # Admission has changed each spec in place.
    assert decoded.count("core/v1.PodSpec") == 2
