"""Whose snapshot it is: the decision, the marks in etcd's values, and the refusal."""

import base64
import json
import shlex
from dataclasses import replace
from datetime import datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kubette.apimachinery import protobuf_encoding
from kubette.tools.doctor import pki
from kubette.tools.snapshots import marks, origin
from kubette.tools.snapshots.origin import Marks, Origin

NONE: frozenset[str] = frozenset()
OURS = Marks("ours", frozenset({"ca", "front-proxy"}), frozenset({"controlplane"}), frozenset({"id"}))
PRODUCTION = Marks("theirs", frozenset({"their ca"}), frozenset({"server1", "server2"}))
NEIGHBOUR = replace(PRODUCTION, nodes=OURS.nodes, machine_ids=frozenset({"their id"}))
ENCRYPTED = Marks("digest", nodes=OURS.nodes)
DOWN = replace(OURS, uid="")
ROTATED = replace(OURS, authorities=frozenset({"new"}))
FORK = replace(OURS, machine_ids=frozenset({"new id", "id"}))
COPY = Marks("theirs", frozenset({"the copy's ca"}))

CASES = {
    "own": (OURS, OURS, Origin.OWN),
    "own, etcd down": (OURS, DOWN, Origin.OWN),
    "own, etcd emptied": (OURS, replace(OURS, uid="new"), Origin.OWN),
    "own, CAs rotated and etcd down": (OURS, replace(ROTATED, uid=""), Origin.OWN),
    "own, in a fork with etcd down": (OURS, replace(FORK, uid=""), Origin.OWN),
    "own without nodes, CAs rotated": (Marks("ours", OURS.authorities), ROTATED, Origin.OWN),
    "own, encrypted": (ENCRYPTED, replace(OURS, uid="digest"), Origin.OWN),
    "production": (PRODUCTION, OURS, Origin.FOREIGN),
    "production, etcd down": (PRODUCTION, DOWN, Origin.FOREIGN),
    "production, already restored by hand": (PRODUCTION, replace(OURS, uid="theirs"), Origin.FOREIGN),
    "production, encrypted": (replace(PRODUCTION, authorities=NONE), OURS, Origin.FOREIGN),
    "same node names": (NEIGHBOUR, OURS, Origin.FOREIGN),
    "same node names, etcd down": (NEIGHBOUR, DOWN, Origin.FOREIGN),
    "same node names, already restored by hand": (NEIGHBOUR, replace(OURS, uid="theirs"), Origin.UNKNOWN),
    "no nodes and another CA": (replace(PRODUCTION, nodes=NONE), OURS, Origin.FOREIGN),
    "no nodes and another CA, etcd down": (replace(PRODUCTION, nodes=NONE), DOWN, Origin.UNKNOWN),
    "our CA on other servers": (replace(PRODUCTION, authorities=OURS.authorities), OURS, Origin.UNKNOWN),
    "the servers that took over our export": (
        replace(OURS, nodes=PRODUCTION.nodes, machine_ids=NONE),
        OURS,
        Origin.UNKNOWN,
    ),
    "our fork": (replace(OURS, machine_ids=frozenset({"new id"})), OURS, Origin.UNKNOWN),
    "a copy's own": (replace(NEIGHBOUR, authorities=COPY.authorities), COPY, Origin.OWN),
    "a copy's original": (NEIGHBOUR, COPY, Origin.FOREIGN),
    "a copy's, in an ordinary cluster": (replace(NEIGHBOUR, authorities=COPY.authorities), OURS, Origin.FOREIGN),
    "encrypted, etcd down": (ENCRYPTED, DOWN, Origin.UNKNOWN),
    "no Kubernetes, etcd down": (Marks(), DOWN, Origin.UNKNOWN),
}


@pytest.mark.parametrize(("snapshot", "cluster", "expected"), CASES.values(), ids=CASES)
def test_the_evidence_decides_whose_snapshot_it_is(snapshot: Marks, cluster: Marks, expected: Origin) -> None:
    assert origin.decide(snapshot, cluster) is expected


def response(key: str, value: bytes) -> str:
    pair = {"key": base64.b64encode(f"/registry/{key}".encode()).decode(), "value": base64.b64encode(value).decode()}
    return json.dumps({"kvs": [pair]})


def new_certificate() -> str:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=kubernetes")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2020, 1, 1), datetime(2030, 1, 1))
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize("encode", [protobuf_encoding.encode, lambda obj: json.dumps(obj).encode()])
def test_marks_are_read_from_protobuf_and_from_json(encode) -> None:
    old = new_certificate()
    new = new_certificate()
    objects = {
        "namespaces/kube-system": {"kind": "Namespace", "metadata": {"uid": "u"}},
        "configmaps/kube-system/kube-root-ca.crt": {"kind": "ConfigMap", "data": {"ca.crt": old + new}},
        "minions/a": {"kind": "Node", "status": {"nodeInfo": {"machineID": "id"}}},
    }
    responses = [response(key, encode({"apiVersion": "v1", **obj})) for key, obj in objects.items()]
    found = marks.of_etcd([*responses, "{}"], ["/registry/minions/a", "/registry/pods/minions/b"])
    authorities = frozenset(pki.certificate_keys(old) + pki.certificate_keys(new))
    assert len(authorities) == 2
    assert found == Marks("u", authorities, frozenset({"a"}), frozenset({"id"}))


@pytest.mark.parametrize("value", [b"k8s:enc:aescbc:v1:key1:\xff\x00", b"k8s\0\xff", b'{"metadata": 1, "data": []}'])
def test_an_unreadable_namespace_is_known_by_its_bytes(value: bytes) -> None:
    def read(stored: bytes) -> Marks:
        keys = ("namespaces/kube-system", "configmaps/kube-system/kube-root-ca.crt", "minions/a")
        return marks.of_etcd([response(key, stored) for key in keys])

    assert read(value) == Marks(read(value).uid)
    assert read(value).uid != read(value + b" ").uid


def test_the_refusal_names_a_few_nodes_and_quotes_the_file() -> None:
    file = "/tmp/it's $HOME.db"
    nodes = frozenset({"a\x1b[2J", *(f"server{index}" for index in range(500))})
    lines = origin.refusal(Origin.FOREIGN, file, Marks(nodes=nodes)).split("\n")
    assert lines[0].startswith(f"cannot restore {file}: it is a snapshot of another cluster.")
    assert "server0" in lines[0]
    assert lines[0].isprintable()
    assert len(lines[0]) < 200
    assert shlex.split(lines[-2]) == ["kubette", "up", "--name", "copy", "--from", file]


def test_a_doubt_is_worded_as_a_doubt() -> None:
    assert origin.refusal(Origin.UNKNOWN, "/a.db", Marks()).startswith("cannot restore /a.db: kubette cannot tell")
