"""An etcd snapshot gives its live objects, decrypted where a key fits, and a damaged one is refused."""

import functools
import gzip
import hashlib
import json
import operator
import struct
from pathlib import Path

import pytest

from harness.samples import cluster_files as files
from harness.samples.cluster_files import (
    CIPHERS,
    as_json,
    encrypted,
    encryption_configuration,
    names,
    pod,
    read,
    real,
    refusal,
    secret,
    snapshot,
)
from kubette.apimachinery import protobuf_encoding
from kubette.importer.reading import database, inputs
from kubette.importer.reading.contents import Cause, Defect, LeftOut
from kubette.stdx import fnv

POD = ("/registry/pods/shop/a", pod("a"))
SNAPSHOT = snapshot([POD])


def test_only_the_live_objects_are_read(tmp_path: Path) -> None:
    newer = pod("a", image="web:2")
    newer["metadata"]["managedFields"] = [{"manager": "m", "fieldsV1": {"f:spec": {}}}]
    writes = [
        POD,
        ("/registry/pods/shop/gone", pod("gone")),
        ("/registry/pods/shop/gone", None),
        ("/registry/pods/shop/a", newer),
        ("/registry/minions/n", as_json(files.node("n"))),
        ("/registry/masterleases/10.0.0.1", b"x"),
        ("/registry/ranges/serviceips", b"x"),
        ("/registry/health", b"x"),
        ("compact_rev_key", b"5"),
    ]
    contents = read(tmp_path, snapshot(writes))
    assert names(contents) == ["a", "n"]
    found = contents.entries[b"/registry/pods/shop/a"].object()
    assert found["spec"]["containers"][0]["image"] == "web:2"
    assert found["metadata"]["managedFields"] == newer["metadata"]["managedFields"]
    assert (contents.is_whole, contents.notes, contents.left_out) == (True, [], [])
    assert contents.sources[0].description == "an etcd snapshot"


@pytest.mark.parametrize("prefix", ["/kubernetes.io", "/clusters/one"])
def test_another_prefix_becomes_the_usual_one(tmp_path: Path, prefix: str) -> None:
    writes = [
        (f"{prefix}/namespaces/default", real("v1", "Namespace", "default")),
        encrypted("aesgcm", f"{prefix}/secrets/shop/s", protobuf_encoding.encode(secret("s"))),
        ("/openshift.io/routes/shop/r", b"x"),
    ]
    contents = read(tmp_path, snapshot(writes), encryption_configuration("aesgcm"))
    assert list(contents.entries) == [b"/registry/namespaces/default", b"/registry/secrets/shop/s"]
    assert contents.notes == [f"Skipped 1 key outside {prefix} in {tmp_path}/input0."]


def test_a_custom_resource_stays_as_it_is_stored(tmp_path: Path) -> None:
    cache = real("example.com/v1alpha1", "Cache", "c", "shop", spec={"count": 3, "none": None, "zero": 0})
    del cache["metadata"]["resourceVersion"]
    writes = [
        ("/registry/example.com/caches/shop/c", as_json(cache)),
        ("/registry/example.com/queues/shop/q", b"{}"),
        ("/registry/apiextensions.k8s.io/customresourcedefinitions/caches.example.com", as_json(files.definition())),
    ]
    contents = read(tmp_path, snapshot(writes))
    assert contents.entries[b"/registry/example.com/caches/shop/c"].object() == cache
    missing = "its CustomResourceDefinition is missing"
    assert contents.left_out == [LeftOut(Cause.UNKNOWN_KIND, "queues.example.com", "shop/q", missing)]


def test_a_value_in_a_former_version_is_converted(tmp_path: Path) -> None:
    budget = real("policy/v1", "PodDisruptionBudget", "b", "shop", spec={"minAvailable": 1, "selector": {}})
    value = protobuf_encoding.envelope("policy/v1beta1", "PodDisruptionBudget", protobuf_encoding.message(budget))
    (entry,) = read(tmp_path, snapshot([("/registry/poddisruptionbudgets/shop/b", value)])).entries.values()
    assert (entry.object()["apiVersion"], entry.object()["spec"]) == ("policy/v1", {"minAvailable": 1})


TEMPLATE = {"metadata": {"labels": {"app": "a"}}, "spec": pod("a")["spec"]}
BACKEND = {"serviceName": "web", "servicePort": 80}
OLD_PATH = {"backend": {"serviceName": "web", "servicePort": "http"}}
NEW_PATH = {"backend": {"service": {"name": "web", "port": {"name": "http"}}}, "pathType": "ImplementationSpecific"}
ANY_APP = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
ON_NODE = {"addresses": ["10.0.0.1"], "nodeName": "n"}
FORMER = {
    "daemonsets": (
        real("extensions/v1beta1", "DaemonSet", "a", "shop", spec={"template": TEMPLATE, "templateGeneration": 4}),
        ("spec", "selector"),
        {"matchLabels": {"app": "a"}},
    ),
    "ingress": (
        real("networking.k8s.io/v1beta1", "Ingress", "a", "shop", spec={"backend": BACKEND}),
        ("spec", "defaultBackend"),
        {"service": {"name": "web", "port": {"number": 80}}},
    ),
    "endpointslices": (
        real(
            *("discovery.k8s.io/v1beta1", "EndpointSlice", "a", "shop"),
            addressType="IPv4",
            endpoints=[{"addresses": ["10.0.0.1"], "topology": {"topology.kubernetes.io/zone": "z"}}],
        ),
        ("endpoints",),
        [{"addresses": ["10.0.0.1"], "zone": "z"}],
    ),
    "ingress with rules": (
        real("extensions/v1beta1", "Ingress", "a", "shop", spec={"rules": [{}, {"http": {"paths": [OLD_PATH]}}]}),
        ("spec",),
        {"rules": [{}, {"http": {"paths": [NEW_PATH]}}]},
    ),
    "daemonsets with a generation": (
        real("extensions/v1beta1", "DaemonSet", "a", "shop", spec={"template": TEMPLATE, "templateGeneration": 4}),
        ("metadata", "annotations"),
        {"deprecated.daemonset.template.generation": "4"},
    ),
    "deployments with a selector": (
        real("apps/v1beta2", "Deployment", "a", "shop", spec={"template": TEMPLATE, "selector": ANY_APP}),
        ("spec", "selector"),
        ANY_APP,
    ),
    "poddisruptionbudgets": (
        real("policy/v1beta1", "PodDisruptionBudget", "a", "shop", spec={"selector": ANY_APP}),
        ("spec", "selector"),
        ANY_APP,
    ),
    "endpointslices with a node": (
        real(
            *("discovery.k8s.io/v1beta1", "EndpointSlice", "a", "shop"),
            addressType="IPv4",
            endpoints=[{**ON_NODE, "topology": {"kubernetes.io/hostname": name}} for name in "nm"],
        ),
        ("endpoints",),
        [ON_NODE, {**ON_NODE, "deprecatedTopology": {"kubernetes.io/hostname": "m"}}],
    ),
    "resourceclaims": (
        real(
            *("resource.k8s.io/v1beta1", "ResourceClaim", "a", "shop"),
            spec={"devices": {"requests": [{"name": "gpu", "deviceClassName": "gpus"}]}},
        ),
        ("spec", "devices", "requests"),
        [{"name": "gpu", "exactly": {"deviceClassName": "gpus", "allocationMode": "ExactCount", "count": 1}}],
    ),
    "resourceslices": (
        real(
            *("resource.k8s.io/v1beta1", "ResourceSlice", "a"),
            spec={"driver": "d", "devices": [{"name": "gpu", "basic": {"attributes": {"x": {"int": 1}}}}]},
        ),
        ("spec", "devices"),
        [{"name": "gpu", "attributes": {"x": {"int": 1}}}],
    ),
}


@pytest.mark.parametrize("prefix", FORMER)
def test_a_version_whose_fields_have_changed_since_is_converted(tmp_path: Path, prefix: str) -> None:
    obj, path, expected = FORMER[prefix]
    key = f"/registry/{prefix.split()[0]}/{'shop/' if 'namespace' in obj['metadata'] else ''}a"
    for content in (snapshot([(key, as_json(obj))]), as_json(obj)):
        (entry,) = read(tmp_path, content).entries.values()
        assert entry.object()["apiVersion"].endswith("/v1")
        assert functools.reduce(operator.getitem, path, entry.object()) == expected


@pytest.mark.parametrize("value", [b"k8s\0\x0a\x7f", b"[]", pod("other"), secret("b")], ids=range(4))
def test_a_value_that_does_not_fit_its_key_is_left_out(tmp_path: Path, value: bytes) -> None:
    contents = read(tmp_path, snapshot([POD, ("/registry/pods/shop/b", value)]))
    assert [(one.cause, one.resource, one.name) for one in contents.left_out] == [(Cause.INVALID, "pods", "shop/b")]


@pytest.mark.parametrize("provider", CIPHERS)
def test_a_value_is_decrypted_by_its_key_and_no_other(tmp_path: Path, provider: str) -> None:
    content = snapshot([POD, encrypted(provider, "/registry/secrets/shop/s", protobuf_encoding.encode(secret("s")))])
    wrong = encryption_configuration(provider, b"w" * 32)
    (entry,) = read(tmp_path, wrong, files.tar({"key": encryption_configuration(provider)}), content).of("secrets")
    assert entry.object()["data"] == secret("s")["data"]
    lacking = [LeftOut(Cause.UNDECRYPTED, "secrets", "shop/s", f"the {provider} key one")]
    assert read(tmp_path, content, wrong).left_out == lacking
    assert read(tmp_path, content).left_out == lacking


def test_garbage_with_valid_padding_counts_as_undecrypted(tmp_path: Path) -> None:
    content = snapshot([POD, encrypted("aescbc", "/registry/secrets/shop/s", b"\x93garbage")])
    assert [one.cause for one in read(tmp_path, content, encryption_configuration("aescbc")).left_out] == [
        Cause.UNDECRYPTED
    ]


def test_the_values_of_a_kms_plugin_are_left_out(tmp_path: Path) -> None:
    content = snapshot([POD, ("/registry/secrets/shop/t", b"k8s:enc:kms:v2:vault:\x01")])
    contents = read(tmp_path, content, encryption_configuration("aescbc"))
    assert contents.left_out == [LeftOut(Cause.UNDECRYPTED, "secrets", "shop/t", "the KMS plugin vault")]


def test_the_objects_of_another_api_server_are_missed(tmp_path: Path) -> None:
    contents = read(tmp_path, snapshot([POD, ("/openshift.io/routes/shop/r", pod("r"))]))
    assert [flaw.defect for flaw in contents.flaws] == [Defect.FOREIGN_OBJECTS]


def test_a_data_directory_is_read_but_cannot_be_verified(tmp_path: Path) -> None:
    member = {"member/snap/db": files.database([POD]) + bytes(8192), "member/wal/0.wal": b"\x04\0\0\0" + bytes(99)}
    contents = read(tmp_path, files.zipped(member))
    assert (names(contents), contents.is_whole) == (["a"], True)
    assert contents.sources[0].description == "an etcd database"
    assert [flaw.defect for flaw in contents.flaws] == [Defect.UNVERIFIED_DATABASE]


def streamed() -> bytes:
    """Return a database with the meta pages that etcd's `snapshot save` writes, and without the hash."""
    content = bytearray(files.database([POD]))
    for start, transaction in ((16, 9), (4096 + 16, 8)):
        struct.pack_into("<Q", content, start + 48, transaction)
        struct.pack_into("<Q", content, start + 56, fnv.hash64(content[start : start + 56]))
    return bytes(content)


BROKEN = {
    "cut": ([SNAPSHOT[:9000]], "is cut off: it has 9,000 of"),
    "cut at a page": ([SNAPSHOT[:8192]], "is cut off: it has 8,192 of"),
    "cut in the first page": ([SNAPSHOT[:32]], "is cut off after 32 bytes"),
    "cut before the hash": ([streamed()], "the SHA-256 at its end is missing"),
    "cut in the hash": ([SNAPSHOT[:-1]], "does not end with a whole SHA-256"),
    "cut and then compressed": ([gzip.compress(SNAPSHOT[:8192])], "is cut off"),
    "a wrong hash": ([SNAPSHOT[:-32] + bytes(32)], "SHA-256 does not match"),
    "a changed byte": ([SNAPSHOT.replace(b"web:1", b"web:2")], "SHA-256 does not match"),
    "a changed first page": ([SNAPSHOT[:16] + b"x" + SNAPSHOT[17:]], "SHA-256 does not match"),
    "a damaged database": ([streamed()[:8192].ljust(len(SNAPSHOT) + 4064, b"\0")], "database is damaged"),
    "saved by PowerShell": ([SNAPSHOT.decode("cp437").encode("utf-16")], "PowerShell"),
    "not of Kubernetes": ([snapshot([("/service/leader", b"x")])], "holds no Kubernetes objects"),
    "two": ([SNAPSHOT, SNAPSHOT], "input1: input0 describes the cluster too, and a copy shows only one moment"),
    "only a key": ([encryption_configuration("aescbc")], "there is only configuration"),
    "a short key": (
        [SNAPSHOT, encryption_configuration("aescbc", b"short")],
        "input1: the encryption configuration is invalid",
    ),
}


@pytest.mark.parametrize(("contents", "cause"), BROKEN.values(), ids=BROKEN)
def test_a_broken_snapshot_is_refused_with_its_cause(tmp_path: Path, contents: list[bytes], cause: str) -> None:
    assert cause in refusal(tmp_path, *contents)


def test_a_snapshot_as_etcd_streams_it_is_read(tmp_path: Path) -> None:
    assert names(read(tmp_path, streamed() + hashlib.sha256(streamed()).digest())) == ["a"]


@pytest.mark.parametrize(
    "key", ["{name: a, secret:hush}", "{name: a, secret: hush}", "{name: a, secret: hush!}", "hush"]
)
def test_an_error_never_shows_a_key(tmp_path: Path, key: str) -> None:
    head = "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n"
    text = head + f"resources:\n- resources: [secrets]\n  providers:\n  - aescbc: {{keys: [{key}]}}\n"
    assert "hush" not in refusal(tmp_path, SNAPSHOT, text.encode())


def test_what_is_written_is_private_and_reads_back_the_same(tmp_path: Path) -> None:
    contents = read(tmp_path, snapshot([POD, ("/registry/secrets/shop/s", secret("s"))]))
    path = tmp_path / "copy.db"
    path.touch(0o644)
    database.write(path, contents)
    assert path.stat().st_mode & 0o777 == 0o600
    again = inputs.read([str(path)])
    assert (again.entries, again.notes) == (contents.entries, [])


@pytest.mark.parametrize(
    ("plain", "is_read"),
    [(json.dumps(secret("s")).encode(), True), (b'{"\x93', False), (b"\x93}", False)],
    ids=range(3),
)
def test_a_decrypted_value_in_json_counts_only_if_it_is_whole(tmp_path: Path, plain: bytes, is_read: bool) -> None:
    content = snapshot([POD, encrypted("aescbc", "/registry/secrets/shop/s", plain)])
    contents = read(tmp_path, content, encryption_configuration("aescbc"))
    assert [one.cause for one in contents.left_out] == ([] if is_read else [Cause.UNDECRYPTED])


def test_a_value_that_is_left_out_is_named_by_its_resource_and_its_cause(tmp_path: Path) -> None:
    writes = [
        POD,
        ("/registry/deployments/shop/d", as_json(secret("d"))),
        ("/registry/pods/shop/b", protobuf_encoding.envelope("v9", "Pod", b"")),
        ("/registry/secrets/shop/s", b"k8s:enc:\0"),
    ]
    assert [(one.cause, one.resource) for one in read(tmp_path, snapshot(writes)).left_out] == [
        (Cause.INVALID, "deployments.apps"),
        (Cause.UNKNOWN_KIND, "pods"),
        (Cause.UNDECRYPTED, "secrets"),
    ]


def test_a_members_file_without_spare_pages_is_not_a_snapshot_that_lacks_its_hash(tmp_path: Path) -> None:
    assert names(read(tmp_path, files.tar({"snap/db": streamed()}))) == ["a"]
    content = bytearray(streamed())
    struct.pack_into("<Q", content, 16 + 48, 11)
    struct.pack_into("<Q", content, 16 + 56, fnv.hash64(content[16:72]))
    assert names(read(tmp_path, bytes(content))) == ["a"]
