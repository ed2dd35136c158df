"""An etcd that is not kubeadm's: what is read of it, what is refused, and what is not made."""

import datetime
import socket
from pathlib import Path
from typing import Any

import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import TestServer

from kubette.kubeadm.certificates import renewal, shared_certs
from kubette.kubeadm.configuration import documents
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.kubeadm.control_plane import manifests
from kubette.kubeadm.phases import certs, control_plane, external_etcd, preflight
from kubette.kubeadm.phases.context import Context, PhaseError

FILES = {"caFile": "/etc/kubernetes/pki/etcd/ca.crt", "certFile": "/pki/client.crt", "keyFile": "/pki/client.key"}
EXTERNAL: dict[str, Any] = {"endpoints": ["https://10.0.0.9:2379", "https://10.0.0.8:2379"], **FILES}
LOCAL = Local("controlplane", "192.168.56.11", ignore_preflight_errors=frozenset({"isprivilegeduser"}))


def load(version: str = "v1beta4", **etcd: Any) -> Cluster:
    document = {
        "apiVersion": f"kubeadm.k8s.io/{version}",
        "kind": "ClusterConfiguration",
        "kubernetesVersion": "v1.37.0",
        "etcd": etcd,
    }
    return documents.load(yaml.safe_dump(document)).cluster()


@pytest.mark.parametrize("version", ["v1beta3", "v1beta4"])
def test_it_is_read_and_kept(version: str) -> None:
    cluster = load(version, external=EXTERNAL)
    assert cluster.etcd_external == EXTERNAL
    document = cluster.to_dict()
    assert document["etcd"] == {"external": EXTERNAL}
    assert Cluster.from_dict(document) == cluster


@pytest.mark.parametrize(
    ("etcd", "words"),
    [
        ({"external": EXTERNAL, "local": {"dataDir": "/x"}}, "mutually exclusive"),
        (
            {"external": EXTERNAL | {"keyFile": ""}},
            "either both or none of .Etcd.External.CertFile and .Etcd.External.KeyFile must be set",
        ),
        ({"external": EXTERNAL | {"caFile": ""}}, "requires .Etcd.External.CAFile"),
        ({"external": EXTERNAL | {"endpoints": ["http://10.0.0.9:2379"]}}, "the URL must be using the HTTPS scheme"),
        ({"external": EXTERNAL | {"endpoints": ["10.0.0.9:2379"]}}, "first path segment in URL cannot contain colon"),
        ({"external": EXTERNAL | {"certFile": "client.crt"}}, "path is not absolute"),
    ],
)
def test_what_cannot_be_is_refused(etcd: dict[str, Any], words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        load(**etcd)


def test_the_api_server_goes_there_with_its_files() -> None:
    flags = manifests.apiserver_flags(load(external=EXTERNAL), LOCAL)
    assert flags["etcd-servers"] == "https://10.0.0.9:2379,https://10.0.0.8:2379"
    assert [flags[name] for name in ("etcd-cafile", "etcd-certfile", "etcd-keyfile")] == list(FILES.values())
    plain = manifests.apiserver_flags(load(external={"endpoints": ["http://10.0.0.9:2379"]}), LOCAL)
    assert not {"etcd-cafile", "etcd-certfile", "etcd-keyfile"} & plain.keys()


@pytest.mark.slow
def test_none_of_its_certificates_is_made_and_no_member(tmp_path: Path) -> None:
    lines: list[str] = []
    cluster = Cluster(
        "v1.37.0", certificates_dir=str(tmp_path / "pki"), etcd_external=EXTERNAL, encryption_algorithm="ECDSA-P256"
    )
    context = Context(cluster, LOCAL, lines.append, dry_run_directory=tmp_path / "pki")
    certs.run(context, datetime.datetime(2026, 11, 22, tzinfo=datetime.UTC))
    assert not list((tmp_path / "pki").rglob("*etcd*"))
    assert (tmp_path / "pki" / "apiserver.crt").exists()
    assert "[certs] External etcd mode: Skipping etcd/ca certificate authority generation" in lines
    assert "[certs] External etcd mode: Skipping apiserver-etcd-client certificate generation" in lines
    control_plane.run_etcd(context)
    assert not (tmp_path / "pki" / "etcd.yaml").exists()


@pytest.mark.slow
@pytest.mark.more
def test_its_certificates_are_not_kubeadms_to_renew(tmp_path: Path) -> None:
    certs.run(
        Context(Cluster("v1.37.0", certificates_dir=str(tmp_path)), LOCAL, lambda _: None),
        datetime.datetime(2026, 11, 22, tzinfo=datetime.UTC),
    )
    place = renewal.Place(tmp_path, tmp_path)
    for with_etcd in (True, False):
        leaves, authorities = renewal.findings(place, with_etcd)
        assert any("etcd" in found.name for found in (*leaves, *authorities)) == with_etcd


def test_other_control_planes_get_its_certificates_and_not_its_authority() -> None:
    shared = shared_certs.files_of(load(external=EXTERNAL), Path("/pki"))
    assert {name: str(path) for name, path in shared.items() if "etcd" in name} == {
        "external-etcd-ca.crt": FILES["caFile"],
        "external-etcd.crt": FILES["certFile"],
        "external-etcd.key": FILES["keyFile"],
    }


async def test_no_image_of_it_is_needed_and_a_missing_certificate_is_told() -> None:
    cluster = load(external=EXTERNAL | {"caFile": "/nonexistent/ca.crt"})
    assert not [image for image in cluster.required_images() if "etcd" in image]
    said: list[str] = []
    with pytest.raises(PhaseError) as refused:
        await preflight.run(Context(cluster, LOCAL, said.append), joining=False)
    assert "[ERROR ExternalEtcdClientCertificates]: /nonexistent/ca.crt doesn't exist" in str(refused.value)
    loading = (
        "couldn't load external etcd's server certificate /nonexistent/ca.crt: open /nonexistent/ca.crt: no such "
        "file or directory"
    )
    assert f"[ERROR ExternalEtcdVersion]: {loading}" in str(refused.value)


@pytest.mark.parametrize(
    ("found", "release", "wrong"),
    [
        ("3.5.11", "v1.31.0", ""),
        (
            "3.5.9",
            "v1.31.0",
            "this version of kubeadm only supports external etcd version >= 3.5.11-0. Current version: 3.5.9",
        ),
        ("3.4.30", "v1.30.0", ""),
    ],
)
async def test_it_must_be_new_enough(found: str, release: str, wrong: str) -> None:
    async def version(_: web.Request) -> web.Response:
        return web.json_response({"etcdserver": found, "etcdcluster": "3.5.0"})

    application = web.Application()
    application.router.add_get("/version", version)
    async with TestServer(application) as server:
        cluster = Cluster(release, etcd_external={"endpoints": [str(server.make_url(""))]})
        assert [each async for each in external_etcd.problems(cluster)] == ([wrong] if wrong else [])


async def test_it_must_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(external_etcd, "_PATIENCE_S", 0.0)
    with socket.socket() as nobody:  # bound, not listening
        nobody.bind(("127.0.0.1", 0))
        port = nobody.getsockname()[1]
        cluster = Cluster("v1.37.0", etcd_external={"endpoints": [f"http://127.0.0.1:{port}"]})
        (said,) = [each async for each in external_etcd.problems(cluster)]
    assert said == f'Get "http://127.0.0.1:{port}/version": dial tcp 127.0.0.1:{port}: connect: connection refused'
