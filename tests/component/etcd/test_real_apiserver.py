"""Upstream's API server and ours over one etcd: each reads what the other stores, and both speak Protobuf alike."""

import contextlib
import http.client
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import pytest
import yaml

from harness.kube_api import apiserver
from harness.kube_api.apiserver import Server
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import judges
from kubette.api import default_roles
from kubette.api.kinds import KindTable
from kubette.apimachinery import protobuf, protobuf_encoding
from kubette.apimachinery.objects import Object

pytestmark = [pytest.mark.slow, pytest.mark.needs("kube-apiserver", "kubectl", "openssl")]

PROTOBUF = protobuf.MEDIA_TYPE
METADATA = f"{PROTOBUF};g=meta.k8s.io;v=v1;as=PartialObjectMetadata"
MAPS = "/api/v1/namespaces/default/configmaps"
KIND_OF = {(kind.api_version, kind.kind): kind for kind in KindTable(34).kinds}
SMALLEST = [
    one
    for one in yaml.safe_load((Path(__file__).parents[2] / "unit/kube_apiserver/smallest_objects.yaml").read_text())
    if (one["apiVersion"], one["kind"]) in KIND_OF
]


@dataclass
class Pair:
    real: Server
    ours: Server
    roles: list[Object]  # as the real one made them


def kubectl_of(server: Server) -> Kubectl:
    return Kubectl(judges.find("kubectl") or "kubectl", server.kubeconfig)


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    directory = tmp_path_factory.mktemp("pair")
    flags = ["--endpoint-reconciler-type=none", "--disable-admission-plugins=ServiceAccount,ResourceQuota"]
    with apiserver.running(directory / "real", flags, etcd_program=apiserver.OURS, program=apiserver.real()) as real:
        roles = kubectl_of(real).json("get", "clusterroles,roles,clusterrolebindings,rolebindings", "--all-namespaces")[
            "items"
        ]
        with apiserver.running(directory / "ours", flags, real.etcd, program=apiserver.ours_of_its_release()) as ours:
            yield Pair(real, ours, roles)


@contextlib.contextmanager
def asking(
    server: Server, path: str, accept: str, body: Object | bytes | None = None, method: str = ""
) -> Iterator[http.client.HTTPResponse]:
    headers = {
        "Authorization": f"Bearer {server.token}",
        "Accept": accept,
        "Content-Type": PROTOBUF if isinstance(body, bytes) else "application/json",
    }
    connection = http.client.HTTPSConnection(
        server.url.removeprefix("https://"), context=apiserver.unverified_tls(), timeout=60
    )
    with contextlib.closing(connection):
        connection.request(
            method or ("POST" if body else "GET"), path, json.dumps(body) if isinstance(body, dict) else body, headers
        )
        yield connection.getresponse()


def ask(
    server: Server, path: str, accept: str = "application/json", body: Object | bytes | None = None, method: str = ""
) -> Object:
    """The answer, which must be of the first media type that is accepted."""
    with asking(server, path, accept, body, method) as answer:
        content = answer.read()
        assert accept.startswith(answer.headers["Content-Type"].partition(";")[0]), content
    return meaning(protobuf.Decoder.load().decode(content) if accept.startswith(PROTOBUF) else json.loads(content))


def meaning(value: Any) -> Any:
    """Without the nulls and empty values, which upstream writes for some fields that are not set."""
    if isinstance(value, list):
        return [meaning(item) for item in value]
    if isinstance(value, dict):
        return {key: meant for key, item in value.items() if (meant := item if key == "fieldsV1" else meaning(item))}
    return value


def event_of(raw: bytes) -> tuple[bytes, Object]:
    event: Any = dict(protobuf.fields_of(raw))
    embedded: Any = dict(protobuf.fields_of(event[2]))
    return event[1], meaning(protobuf.Decoder.load().decode(embedded[1]))


@pytest.mark.parametrize("writer", ["real", "ours"])
def test_what_one_stores_of_every_kind_both_show_alike(pair: Pair, writer: str) -> None:
    for smallest in SMALLEST:
        kind = KIND_OF[smallest["apiVersion"], smallest["kind"]]
        obj = {
            **smallest,
            "metadata": {
                "name": f"{writer}-{kind.api_version}".replace("/", "-").replace(".", "-"),
                **smallest.get("metadata", {}),
            },
        }
        every = (
            f"/{'apis' if kind.group else 'api'}/{kind.api_version}/{'namespaces/default/' if kind.namespaced else ''}"
            f"{kind.resource}"
        )
        one = f"{every}/{obj['metadata']['name']}"
        # A name that the kind dictates may still be taken by the other writer's object.
        eventually(
            lambda: ask(getattr(pair, writer), every, PROTOBUF, protobuf_encoding.encode(obj)),
            lambda made: made["kind"] == kind.kind,
            20,
        )

        def compare() -> bool:
            shown = ask(pair.real, one)
            assert ask(pair.ours, one) == shown
            assert ask(pair.ours, one, PROTOBUF) == shown
            assert ask(pair.ours, every, PROTOBUF)["items"] == ask(pair.real, every, PROTOBUF)["items"]
            return True

        eventually(compare, timeout_s=20, what=one)  # the servers themselves give some kinds a status
        assert ask(pair.ours, one, PROTOBUF, method="DELETE").get("status") != "Failure"


@pytest.mark.parametrize(
    ("path", "accept"),
    [
        (f"{MAPS}/none", PROTOBUF),
        ("/apis/apps", PROTOBUF),
        ("/api/v1/namespaces/default", METADATA),
        ("/api/v1/namespaces/default", f"{PROTOBUF};g=meta.k8s.io;v=v1;as=Table,{PROTOBUF}"),
        ("/apis/scheduling.k8s.io/v1/priorityclasses", f"{METADATA}List"),
        ("/apis/scheduling.k8s.io/v1/priorityclasses", f"{METADATA}List".replace("v=v1", "v=v1beta1")),
    ],
)
def test_failures_discovery_and_metadata_are_the_same_protobuf(pair: Pair, path: str, accept: str) -> None:
    eventually(
        lambda: (ask(pair.ours, path, accept), ask(pair.real, path, accept)), lambda both: both[0] == both[1], 20
    )


@pytest.mark.parametrize(("name", "accept"), [("whole", PROTOBUF), ("metadata", METADATA)])
async def test_watches_send_the_same_frames(pair: Pair, name: str, accept: str) -> None:
    ask(pair.ours, MAPS)  # its history begins here
    before = ask(pair.real, MAPS, body={"metadata": {"name": name}})["metadata"]["resourceVersion"]
    ask(pair.real, f"{MAPS}/{name}", body={"metadata": {"name": name}, "data": {"a": "b"}}, method="PUT")
    ask(pair.real, f"{MAPS}/{name}", method="DELETE")
    path = f"{MAPS}?watch=true&fieldSelector=metadata.name={name}&resourceVersion={before}"
    seen = []
    for server in (pair.real, pair.ours):
        with asking(server, path, accept) as stream:
            assert stream.headers["Content-Type"] == f"{PROTOBUF};stream=watch"
            seen.append([event_of(stream.read(int.from_bytes(stream.read(4)))) for _ in range(2)])
        async with aiohttp.ClientSession(
            headers={"Authorization": f"Bearer {server.token}", "Accept": accept}
        ) as session:
            async with session.ws_connect(server.url + path, ssl=False, origin=server.url) as socket:
                seen.append([event_of(await socket.receive_bytes()) for _ in range(2)])
    assert [what for what, _ in seen[0]] == [b"MODIFIED", b"DELETED"]
    assert seen == seen[:1] * 4


def test_a_watch_from_too_long_ago_is_told_so_in_protobuf(pair: Pair) -> None:
    with asking(pair.ours, f"{MAPS}?watch=true&resourceVersion=1", PROTOBUF) as stream:
        what, failure = event_of(stream.read()[4:])
    assert (what, failure["code"], failure["reason"]) == (b"ERROR", 410, "Expired")


def test_custom_resources_of_the_real_one_are_served_and_only_their_metadata_is_protobuf(pair: Pair) -> None:
    sizes = {
        "type": "object",
        "additionalProperties": {"type": "array", "items": {"type": "number", "maximum": 2.5, "enum": [1, 2]}},
    }
    schema = {
        "openAPIV3Schema": {
            "type": "object",
            "properties": {"sizes": sizes, "color": {"type": "string", "default": "red"}},
        }
    }
    version = {"name": "v1", "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
    spec = {
        "group": "wire.example",
        "scope": "Cluster",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [version],
    }
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.wire.example"},
        "spec": spec,
    }
    definitions, widgets = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "/apis/wire.example/v1/widgets"
    made = ask(pair.real, definitions, body=protobuf_encoding.encode(definition))
    assert made["spec"]["versions"][0]["schema"] == schema
    widget = {"apiVersion": "wire.example/v1", "kind": "Widget", "metadata": {"name": "a"}, "sizes": {"a": [1]}}
    stored = eventually(lambda: ask(pair.real, widgets, body=widget), lambda answer: answer["kind"] == "Widget")
    eventually(lambda: ask(pair.ours, f"{widgets}/a"), lambda shown: shown == stored)
    assert ask(pair.ours, f"{definitions}/widgets.wire.example", PROTOBUF)["spec"] == made["spec"]
    for accept in (METADATA, PROTOBUF):
        assert ask(pair.ours, f"{widgets}/a", accept) == ask(pair.real, f"{widgets}/a", accept)
    with asking(pair.ours, widgets, f"{PROTOBUF},application/json") as answer:
        assert json.load(answer)["kind"] == "WidgetList"


def test_a_node_port_that_one_gave_away_is_taken_for_the_other(pair: Pair) -> None:
    for first, second, port in ((pair.real, pair.ours, 30080), (pair.ours, pair.real, 30081)):
        create = ("create", "service", "nodeport", "--tcp=80", f"--node-port={port}")
        kubectl_of(first)(*create, f"first-{port}")
        assert "provided port is already allocated" in kubectl_of(second).refused(*create, f"second-{port}")


def test_the_default_roles_are_the_real_ones(pair: Pair) -> None:
    def by_name(objects: list[Object]) -> dict[tuple[str, ...], Object]:
        return {
            (one["kind"], one["metadata"].get("namespace", ""), one["metadata"]["name"]): meaning(
                {**one, "metadata": one["metadata"]["labels"]}
            )
            for one in objects
        }

    ours = by_name(default_roles.load())
    assert ours == by_name(pair.roles)


@pytest.mark.needs("kubeadm")
def test_the_real_kubeadm_writes_its_objects(pair: Pair, tmp_path: Path) -> None:
    config = tmp_path / "kubeadm.yaml"
    init = {
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": "192.0.2.10"},
        "nodeRegistration": {"criSocket": f"unix://{tmp_path}/cri"},
    }
    cluster = {
        "kind": "ClusterConfiguration",
        "kubernetesVersion": apiserver.REAL_RELEASE,
        "certificatesDir": str(tmp_path),
    }
    config.write_text(yaml.safe_dump_all({"apiVersion": "kubeadm.k8s.io/v1beta4", **one} for one in (init, cluster)))
    for phase in (["upload-config", "kubeadm"], ["bootstrap-token"], ["addon", "all"]):
        command = [
            *apiserver.real("kubeadm"),
            "init",
            "phase",
            *phase,
            f"--config={config}",
            f"--kubeconfig={pair.ours.kubeconfig}",
        ]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
    assert (
        kubectl_of(pair.ours).in_namespace("kube-system").jsonpath("{.spec.clusterIP}", "service/kube-dns")
        == "10.96.0.10"
    )
