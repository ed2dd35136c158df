"""The kubelet's plugin manager and volume manager, with a driver on a real socket and the in-process API server."""

import asyncio
import contextlib
import shutil
import tempfile
import threading
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import pytest

from harness import csi_driver
from harness.controllers_in_process import Cluster, running
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.events import Recorder
from kubette.component_base import version
from kubette.component_base.metrics import Registry
from kubette.kubelet.configuration import config
from kubette.kubelet.csi import client as csi_client
from kubette.kubelet.csi.support import CsiSupport
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.plugins.manager import PluginManager
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.volumes.claims import ClaimReader
from kubette.kubelet.volumes.manager import VolumeManager
from kubette.kubelet.volumes.tokens import TokenManager
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

pytestmark = pytest.mark.slow

NAME = "disks.example.com"


class Driver(csi_driver.Driver):
    """It mounts nothing. Publishing waits while `may_publish` is clear."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.calls: list[Object] = []
        self.may_publish = threading.Event()
        self.may_publish.set()
        self.expansion_error: grpc.StatusCode | None = None

    def record(self, call: Object) -> None:
        self.calls.append(call)

    def called(self, name: str) -> list[Object]:
        return [call for call in self.calls if call["call"] == name]

    def NodeStageVolume(self, request: Any, context: Any) -> None:
        pass

    def NodePublishVolume(self, request: Any, context: Any) -> None:
        self.may_publish.wait()
        if request.volume_capability.HasField("block"):
            Path(request.target_path).touch()
        else:
            Path(request.target_path).mkdir(exist_ok=True)

    def NodeExpandVolume(self, request: Any, context: Any) -> None:
        if self.expansion_error:
            context.abort(self.expansion_error, "too large")


@dataclass
class World:
    cluster: Cluster
    root: Path
    driver: Driver

    @contextlib.asynccontextmanager
    async def kubelet(self) -> AsyncIterator[VolumeManager]:
        client = self.cluster.client
        flags = [f"--root-dir={self.root}", "--hostname-override=n"]
        settings = config.load(config.flag_set(version.major_minor()).parse(flags))
        node = NodeState(settings, client)
        events = Recorder(client, "kubelet", "n")
        recorder = EventRecorder(events, "n")
        tokens = TokenManager(client, SYSTEM_CLOCK)
        async with Scope() as scope:
            csi = CsiSupport(str(self.root), client, node, tokens, recorder, scope, lambda _: None)
            registered = asyncio.Event()
            csi.drivers().on_registration(lambda _: registered.set())
            plugins = PluginManager(str(self.root), {"CSIPlugin": csi.drivers}, recorder)
            for work in (node.informer.run(), events.run(), csi.start(), plugins.run()):
                scope.start(work)
            await registered.wait()
            yield VolumeManager(str(self.root), tokens, None, ClaimReader(client), node, Registry(), recorder, csi)

    async def claim(self, **volume: Any) -> None:
        common = {"accessModes": ["ReadWriteOnce"], **volume}
        source = {"csi": {"driver": NAME, "volumeHandle": "h"}, "capacity": {"storage": "1Gi"}}
        await self.cluster.create(resources.PERSISTENTVOLUMES, named("disk", spec=common | source))
        request = {"resources": {"requests": {"storage": "1Gi"}}}
        await self.cluster.create(resources.PERSISTENTVOLUMECLAIMS, named("data", spec=common | request))
        await self.cluster.until(lambda: self.claim_status().get("phase") == "Bound")

    def claim_status(self) -> Object:
        return self.cluster.status(resources.PERSISTENTVOLUMECLAIMS, "data")


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def pod(name: str, source: Object | None = None) -> Object:
    volume = {"name": "v", **(source or {"persistentVolumeClaim": {"claimName": "data"}})}
    spec = {"nodeName": "n", "containers": [{"name": "c"}], "volumes": [volume]}
    return {"metadata": {"name": name, "namespace": "default", "uid": name}, "spec": spec}


@pytest.fixture
def root() -> Iterator[Path]:
    """Short enough for the name of a socket."""
    path = Path(tempfile.mkdtemp())
    (path / "plugins_registry").mkdir()
    yield path
    shutil.rmtree(path)


@contextlib.asynccontextmanager
async def world_of(directory: Path, root: Path) -> AsyncIterator[World]:
    driver = Driver(NAME)
    server = csi_driver.serve(driver, f"{root}/plugins_registry/disks.sock")
    try:
        async with running(directory, "persistentvolume-binder") as cluster, asyncio.timeout(120):
            await cluster.create(resources.NODES, named("n"))
            spec = {"attachRequired": False, "volumeLifecycleModes": ["Persistent", "Ephemeral"]}
            await cluster.create(resources.CSIDRIVERS, named(NAME, spec=spec))
            yield World(cluster, root, driver)
    finally:
        driver.may_publish.set()
        server.stop(None)


async def test_a_device_stays_staged_until_its_last_pod_is_gone_even_across_a_restart(
    tmp_path: Path, root: Path
) -> None:
    async with world_of(tmp_path, root) as world:
        await world.claim(volumeMode="Block")
        async with world.kubelet() as volumes:
            for name in ("a", "b"):
                device = root / "plugins/kubernetes.io/csi/volumeDevices/publish/disk" / name
                assert await volumes.set_up(pod(name)) == ({"v": device}, [])
        (stage,) = world.driver.called("NodeStageVolume")
        assert stage["volume_capability"] == {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}

        async with world.kubelet() as volumes:
            await volumes.tear_down("a")
            assert device.exists()
            assert not world.driver.called("NodeUnstageVolume")
            await volumes.tear_down("b")
            while Path(stage["staging_target_path"]).exists():  # noqa: ASYNC110  nothing announces it
                await asyncio.sleep(0.01)
            assert len(world.driver.called("NodeUnpublishVolume")) == 2
            assert len(world.driver.called("NodeUnstageVolume")) == 1
            assert volumes.known_uids() == []


async def test_a_faulty_driver_is_named_and_loses_no_data(
    tmp_path: Path, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Outdated(Driver):
        def GetInfo(self, request: Any, context: Any) -> Object:
            return {"type": "CSIPlugin", "name": "old.example.com", "supported_versions": ["0.3.0"]}

    async with world_of(tmp_path, root) as world, world.kubelet() as volumes:
        outdated = csi_driver.serve(Outdated(""), f"{root}/plugins_registry/old.sock")
        refusal = "CSI driver old.example.com supports no version 1.x"
        await world.cluster.until(lambda: refusal in "".join(world.cluster.messages("FailedPluginRegistration")))
        outdated.stop(None)
        csi_node = await world.cluster.client.get(resources.CSINODES, "", "n")
        assert [entry["name"] for entry in csi_node["spec"]["drivers"]] == [NAME]

        user = pod("a", {"csi": {"driver": NAME}})
        world.driver.may_publish.clear()
        with monkeypatch.context() as patch:
            patch.setattr(csi_client, "TIMEOUT_S", 0.1)
            _, (failure,) = await volumes.set_up(user)
        assert "DeadlineExceeded" in failure
        assert f"NodePublishVolume of CSI driver {NAME}" in failure

        # The driver claims to have unpublished the volume, but its files are still there.
        world.driver.may_publish.set()
        paths, _ = await volumes.set_up(user)
        (paths["v"] / "file").write_text("kept")
        await volumes.tear_down_orphan(meta.uid(user))
        await world.cluster.until(lambda: NAME in "".join(world.cluster.messages("FailedUnMount")))
        await volumes.tear_down_orphan(meta.uid(user))
        assert (paths["v"] / "file").read_text() == "kept"


async def test_an_expansion_that_cannot_succeed_is_marked_and_not_tried_again(tmp_path: Path, root: Path) -> None:
    async with world_of(tmp_path, root) as world, world.kubelet() as volumes:
        await world.claim()
        await volumes.set_up(pod("a"))
        world.driver.expansion_error = grpc.StatusCode.OUT_OF_RANGE
        await world.cluster.patch(resources.PERSISTENTVOLUMES, "disk", {"spec": {"capacity": {"storage": "9Gi"}}})
        pending = {"allocatedResourceStatuses": {"storage": "NodeResizePending"}}
        await world.cluster.patch(resources.PERSISTENTVOLUMECLAIMS, "data", {"status": pending}, "status")
        for _ in range(2):
            assert (await volumes.set_up(pod("a")))[1] == []
        await world.cluster.until(
            lambda: get_in(world.claim_status(), "allocatedResourceStatuses", "storage") == "NodeResizeInfeasible"
        )
        assert len(world.driver.called("NodeExpandVolume")) == 1
