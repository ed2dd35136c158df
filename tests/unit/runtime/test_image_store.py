"""What the catalogue has can be pulled, listed and removed; what it does not have fails as upstream's pull does."""

import json
from pathlib import Path

import pytest
from aiohttp.test_utils import make_mocked_request

from kubette.cri import services
from kubette.oci import errors, store_client
from kubette.runtime.errors import CriError
from kubette.runtime.for_containerd import registry
from kubette.runtime.image import host_store, image_catalogue, image_commands, images


def _store(path: Path, *programs: str) -> images.Images:
    return images.Images(
        path / "images.json",
        image_catalogue.entries(image_commands.Host(lambda name: f"/usr/bin/{name}" if name in programs else None)),
        host_store.HostStore(path, str(path / "no-socket")),
    )


async def _pull(store: images.Images, name: str) -> images.Pulled:
    return store.find(await store.pull(name))


async def test_an_image_is_here_after_its_pull_and_after_a_restart_and_gone_after_its_removal(tmp_path: Path) -> None:
    store = _store(tmp_path)
    assert store.find("nginx") is None
    pulled = await _pull(store, "nginx")
    again = _store(tmp_path)
    for name in (
        "nginx",
        "docker.io/library/nginx:latest",
        pulled.id,
        pulled.id.removeprefix("sha256:")[:13],
        pulled.name_by_digest,
    ):
        assert again.find(name).id == pulled.id
    await again.remove(pulled.id)
    assert again.find("nginx") is None


async def test_a_kubernetes_program_learns_its_release_from_the_tag(tmp_path: Path) -> None:
    pulled = await _pull(_store(tmp_path), "registry.k8s.io/kube-apiserver:v1.31.2")
    assert pulled.entry.environment(pulled.tag)["KUBETTE_KUBERNETES_VERSION"] == "v1.31.2"
    assert (
        pulled.name_by_digest
        != (await _pull(_store(tmp_path), "registry.k8s.io/kube-apiserver:v1.31.3")).name_by_digest
    )
    etcd = await _pull(_store(tmp_path), "registry.k8s.io/etcd:3.5.15-0")
    assert etcd.entry.environment(etcd.tag)["KUBETTE_ETCD_VERSION"] == "3.5.15-0"


@pytest.mark.parametrize("name", ["nosuch", "registry.k8s.io/kube-apiserver:latest", "nginx@sha256:" + "0" * 64])
async def test_an_unknown_image_fails_in_containerds_words(tmp_path: Path, name: str) -> None:
    with pytest.raises(
        CriError, match=r'failed to pull and unpack image ".*": failed to resolve reference ".*": .*: not found'
    ) as raised:
        (await _pull(_store(tmp_path), name))
    assert raised.value.code == "NOT_FOUND"


async def test_a_stand_in_is_named_as_one_and_gives_way_to_the_real_program(tmp_path: Path) -> None:
    assert "stand-in" in (await _pull(_store(tmp_path), "nginx")).message().spec.annotations[services.PROVIDED_BY]
    real = await _pull(_store(tmp_path, "nginx"), "nginx")
    assert "the machine's nginx" in real.message().spec.annotations[services.PROVIDED_BY]
    assert "/usr/sbin/nginx" not in dict(real.entry.programs)


DIGEST = "@sha256:" + "1" * 64


@pytest.mark.parametrize("name", [f"pause{DIGEST}", f"pause:3.10{DIGEST}", "etcd:v3.6.5", f"etcd:3.6.5-0{DIGEST}"])
async def test_the_clusters_own_images_are_pulled_offline_however_they_are_pinned(tmp_path: Path, name: str) -> None:
    pulled = await _pull(_store(tmp_path), f"registry.k8s.io/{name}")
    for text in (f"registry.k8s.io/{name}", pulled.name_by_digest):
        assert _store(tmp_path).find(text).id == pulled.id


async def test_the_real_containerd_gets_etcd_by_a_tag_with_a_v() -> None:
    mirror = registry.Mirror(image_catalogue.entries(image_commands.Host()))

    async def get(kind: str, name: str) -> dict:
        asked = {"mirror": "own", "path": "etcd", "kind": kind, "name": name}
        response = await mirror.get(make_mocked_request("GET", "/?ns=registry.k8s.io", match_info=asked))
        return json.loads(response.body)

    manifest = await get("manifests", "v3.6.5")
    configuration = await get("blobs", manifest["config"]["digest"])
    assert "KUBETTE_ETCD_VERSION=v3.6.5" in configuration["config"]["Env"]


async def test_a_stand_in_replaces_an_image_only_without_a_route_and_a_timeout_is_remembered(tmp_path, monkeypatch):
    async def ask(request, socket):
        raise failure(f"waited {request['patience_s']:g} s")

    monkeypatch.setattr(store_client, "ask", ask)
    store = _store(tmp_path)
    failure = errors.NoRoute
    assert await _pull(store, "nginx")
    with pytest.raises(CriError, match="waited"):
        await store.pull("unknown")
    failure = errors.Silent
    for name, how in (("nginx", "30 s"), ("httpd", "30 s"), ("nginx", "90 s")):
        with pytest.raises(CriError, match=how):
            await store.pull(name)
    assert _store(tmp_path).find("nginx") is None


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("etcd:3.5.21-0", "etcd etcdctl sh"),
        ("etcd:3.6.4-0", "etcd etcdctl sh"),
        ("etcd:3.5.24-0", "etcd etcdctl etcdutl"),
        ("etcd:3.6.5-0", "etcd etcdctl etcdutl"),
        ("etcd:3.7.0-0", "etcd etcdctl etcdutl"),
        ("etcd:v3.5.21", "etcd etcdctl etcdutl"),
        ("etcd:3.4.38-0", "etcd etcdctl"),
        ("kube-scheduler:v1.30.0", "kube-scheduler"),
        ("coredns/coredns:v1.14.2", "coredns"),
        ("pause:3.10", "pause"),
    ],
)
async def test_a_components_image_has_the_programs_of_its_tag_also_after_a_restart(tmp_path, name, expected):
    pulled = await _pull(_store(tmp_path), f"registry.k8s.io/{name}")
    entry = _store(tmp_path).find(pulled.id).entry
    assert sorted(Path(path).name for path, _ in (*entry.programs, *entry.contents.tools)) == expected.split()
    assert entry in image_catalogue.entries(image_commands.Host())[entry.repository].variants()
