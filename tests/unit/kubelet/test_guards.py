"""What a pod or a careless file can put in a kubelet's way:
links in volumes and among logs, manifests that are none.
"""

import asyncio
import errno
import json
import os
from pathlib import Path
from typing import Any

import pytest

from kubette.component_base.feature_gates import FeatureGates
from kubette.kubelet.containers.container_inputs import sub_path_of
from kubette.kubelet.serving import log_reader, server
from kubette.kubelet.sources import pod_sources, static_pods, url_source
from kubette.runtime.launch import rootfs
from kubette.stdx import beneath
from kubette.stdx.clock import SYSTEM_CLOCK

GOOD = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: c, image: x}]}\n"


@pytest.fixture
def outside(tmp_path: Path) -> Path:
    """A directory of the node, with a file that is nobody's business."""
    (tmp_path / "outside" / "b").mkdir(parents=True)
    (tmp_path / "outside" / "secret").write_text("2026-01-01T00:00:00Z stdout F secret\n")
    (tmp_path / "inside").mkdir()
    return tmp_path / "outside"


@pytest.mark.parametrize("swapped", ["a", "a/b"])
def test_a_sub_path_that_became_a_link_before_the_start_is_not_mounted(
    tmp_path: Path, outside: Path, swapped: str
) -> None:
    source = sub_path_of(tmp_path / "inside", "a/b")
    (tmp_path / "inside" / swapped).rename(tmp_path / "inside" / "aside")
    (tmp_path / "inside" / swapped).symlink_to(outside)
    with pytest.raises(OSError, match="is a link"):
        rootfs._volumes(str(tmp_path / "root"), [{"source": source, "target": "/data"}], {})
    assert not (tmp_path / "root").exists()


def test_what_was_opened_beneath_a_folder_stays_the_same_whatever_takes_its_name(tmp_path: Path, outside: Path) -> None:
    with beneath.opened(f"{tmp_path}/inside/./a", 0o750) as pinned:
        (tmp_path / "inside/a").rename(tmp_path / "inside/aside")
        (tmp_path / "inside/a").symlink_to(outside)
        assert os.listdir(pinned) == []


@pytest.mark.parametrize(
    "name",
    ["../outside/secret", "a/../../outside/secret", "link/secret", "circle", "a\0b", "x" * 5000],
    ids=lambda name: repr(name[:24]),
)
def test_the_logs_of_a_node_end_at_their_folder(tmp_path: Path, outside: Path, name: str) -> None:
    root = (tmp_path / "inside").resolve()
    (root / "link").symlink_to(outside)
    (root / "circle").symlink_to("circle")
    assert server.file_below(root, "") == root
    assert server.file_below(root, name) is None
    assert server.file_below(root, str(outside / "secret")) is None


async def test_a_log_that_became_a_link_is_not_read(tmp_path: Path, outside: Path) -> None:
    (tmp_path / "0.log").symlink_to(outside / "secret")
    with pytest.raises(OSError, match=os.strerror(errno.ELOOP)):
        await anext(log_reader.read(str(tmp_path / "0.log"), log_reader.Options(), lambda: asyncio.sleep(0, False)))


def test_files_that_are_no_manifests_keep_no_other_from_running(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pod_sources, "MANIFEST_BYTES_MAX", 4096)
    folder = tmp_path / "manifests"
    folder.mkdir()
    (folder / "broken").write_text("a: [")
    (folder / "mistyped").write_text("apiVersion: v1\nkind: Pod\nmetadata: {name: m}\nspec: {containers: [c]}\n")
    with (folder / "huge").open("wb") as file:
        file.truncate(100 << 20)
    os.mkfifo(folder / "pipe")
    (folder / "dangling").symlink_to("nothing")
    (folder / "plain").write_text(GOOD % "plain")
    (tmp_path / "elsewhere").write_text(GOOD % "linked")
    (folder / "linked").symlink_to(tmp_path / "elsewhere")
    started: list[str] = []
    pod_sources.FileSource(
        str(folder), "n", SYSTEM_CLOCK, 20, lambda pod: started.append(pod["metadata"]["name"]), lambda _: None
    ).scan()
    assert sorted(started) == ["linked-n", "plain-n"]


def naming(container: dict[str, Any] | None = None, volume: dict[str, Any] | None = None, **spec: Any) -> str:
    whole = {
        "containers": [{"name": "c", "image": "x", **(container or {})}],
        "volumes": [{"name": "v", **(volume or {})}],
        **spec,
    }
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "naming"}, "spec": whole})


@pytest.mark.parametrize(
    ("manifest", "what"),
    [
        (naming(volume={"secret": {"secretName": "a"}}), "secrets"),
        (naming(imagePullSecrets=[{"name": "a"}]), "secrets"),
        (naming({"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "a", "key": "a"}}}]}), "secrets"),
        (
            naming(initContainers=[{"name": "i", "image": "x", "envFrom": [{"configMapRef": {"name": "a"}}]}]),
            "configmaps",
        ),
        (naming(volume={"projected": {"sources": [{"configMap": {"name": "a"}}]}}), "configmaps"),
        (naming(serviceAccountName="a"), "serviceaccounts"),
        (naming(volume={"persistentVolumeClaim": {"claimName": "a"}}), "persistentvolumeclaims"),
        (naming(resourceClaims=[{"name": "a", "resourceClaimName": "a"}]), "resourceclaims"),
    ],
    ids=lambda text: "" if "{" in text else text,
)
def test_a_static_pod_that_names_an_object_of_the_api_is_skipped(tmp_path: Path, manifest: str, what: str) -> None:
    (tmp_path / "naming").write_text(manifest)
    (tmp_path / "plain").write_text(GOOD % "plain")
    started: list[Any] = []
    pod_sources.FileSource(str(tmp_path), "n", SYSTEM_CLOCK, 20, started.append, started.remove).scan()
    with pytest.raises(static_pods.InvalidManifest) as refusal:
        url_source.UrlSource("http://web", {}, "n", SYSTEM_CLOCK, 20, started.append, started.remove).take(
            manifest.encode()
        )
    assert str(refusal.value) == f"static pods may not reference {what}"
    assert [pod["metadata"]["name"] for pod in started] == ["plain-n"]


def test_a_static_pod_may_be_told_of_itself() -> None:
    assert static_pods.from_manifest(
        json.loads(naming(volume={"projected": {"sources": [{"downwardAPI": {}}]}})), "/a", "n", "now"
    )


@pytest.mark.parametrize(
    ("release", "gates", "runs"),
    [("v1.33.0", {}, True), ("v1.34.0", {}, False), ("v1.34.0", {"PreventStaticPodAPIReferences": False}, True)],
)
def test_release_and_gate_decide_whether_a_static_pod_may_name_a_secret(
    tmp_path: Path, release: str, gates: dict[str, bool], runs: bool
) -> None:
    (tmp_path / "naming").write_text(naming(volume={"secret": {"secretName": "a"}}))
    started: list[Any] = []
    may = static_pods.may_reference(FeatureGates(release, gates))
    pod_sources.FileSource(str(tmp_path), "n", SYSTEM_CLOCK, 20, started.append, started.remove, may).scan()
    assert bool(started) == runs
