"""The calls to one driver's Node service. Every failure is a PluginError that names the driver."""

from collections.abc import Mapping
from pathlib import Path

from google.protobuf.message import Message

from kubette.component_base.monitoring.metrics import Histogram, Registry
from kubette.kubelet.csi import csi_pb2
from kubette.kubelet.csi.node_info import DriverInfo
from kubette.kubelet.csi.volume import Identity, Volume
from kubette.kubelet.plugins import rpc
from kubette.kubelet.plugins.handler import PluginError
from kubette.kubelet.volumes.measures import OPERATION_BUCKETS
from kubette.kubelet.volumes.stats import Usage
from kubette.stdx.clock import SYSTEM_CLOCK

TIMEOUT_S = 120.0  # upstream's csiTimeout
COUNT_MAX = 2**31 - 1

_RPC = csi_pb2.NodeServiceCapability.RPC
_MODE = csi_pb2.VolumeCapability.AccessMode
_ACCESS_MODES = {
    "ReadWriteOnce": _MODE.SINGLE_NODE_WRITER,
    "ReadWriteOncePod": _MODE.SINGLE_NODE_WRITER,
    "ReadOnlyMany": _MODE.MULTI_NODE_READER_ONLY,
    "ReadWriteMany": _MODE.MULTI_NODE_MULTI_WRITER,
}
_FINER_ACCESS_MODES = {
    **_ACCESS_MODES,
    "ReadWriteOnce": _MODE.SINGLE_NODE_MULTI_WRITER,
    "ReadWriteOncePod": _MODE.SINGLE_NODE_SINGLE_WRITER,
}
_UNCERTAIN_CODES = ("Canceled", "DeadlineExceeded", "Unavailable", "ResourceExhausted", "Aborted")


def is_final(error: PluginError) -> bool:
    """Return whether the call has certainly ended. After any other failure the driver may still carry it out."""
    return error.code not in _UNCERTAIN_CODES


def durations_in(registry: Registry) -> Histogram:
    """Register the metric of the calls to all drivers."""
    return registry.histogram(
        "csi_operations_seconds",
        "[ALPHA] Seconds that a CSI driver took to respond to a call.",
        ("driver_name", "grpc_status_code", "method_name", "migrated"),
        OPERATION_BUCKETS,
    )


class NodeClient:
    """Calls one driver's Node service.

    The capabilities are those of the last call to `read_capabilities`. `durations` comes from `durations_in`.
    """

    def __init__(self, name: str, endpoint: str, durations: Histogram) -> None:
        self._durations = durations
        self.name = name
        self.endpoint = endpoint
        self._capabilities: frozenset[int] = frozenset()

    @property
    def stages(self) -> bool:
        return _RPC.STAGE_UNSTAGE_VOLUME in self._capabilities

    @property
    def expands(self) -> bool:
        return _RPC.EXPAND_VOLUME in self._capabilities

    @property
    def measures(self) -> bool:
        return _RPC.GET_VOLUME_STATS in self._capabilities

    @property
    def applies_fs_group(self) -> bool:
        return _RPC.VOLUME_MOUNT_GROUP in self._capabilities

    async def _call(self, request: Message, response_type: type[rpc.Response]) -> rpc.Response:
        method = type(request).__name__.removesuffix("Request")
        path = f"/csi.v1.Node/{method}"
        began = SYSTEM_CLOCK.monotonic()
        try:
            response = await rpc.call(self.endpoint, path, request, response_type, TIMEOUT_S)
        except PluginError as error:
            self._observe(path, error.code, began)
            raise PluginError(f"{error} ({method} of CSI driver {self.name})", error.code) from error
        self._observe(path, "OK", began)
        return response

    def _observe(self, path: str, code: str, began: float) -> None:
        self._durations.observe(SYSTEM_CLOCK.monotonic() - began, self.name, code, path, "false")

    async def read_capabilities(self) -> None:
        response = await self._call(csi_pb2.NodeGetCapabilitiesRequest(), csi_pb2.NodeGetCapabilitiesResponse)
        self._capabilities = frozenset(capability.rpc.type for capability in response.capabilities)

    async def info(self) -> DriverInfo:
        response = await self._call(csi_pb2.NodeGetInfoRequest(), csi_pb2.NodeGetInfoResponse)
        if not response.node_id:
            raise PluginError(f"CSI driver {self.name} returned an empty node ID")
        volumes_max = min(response.max_volumes_per_node, COUNT_MAX)
        return DriverInfo(response.node_id, volumes_max, dict(response.accessible_topology.segments))

    def _capability(self, volume: Volume) -> csi_pb2.VolumeCapability:
        modes = _FINER_ACCESS_MODES if _RPC.SINGLE_NODE_MULTI_WRITER in self._capabilities else _ACCESS_MODES
        mode = _MODE(mode=modes.get(volume.access_modes[0], _MODE.UNKNOWN))
        if volume.identity.is_block:
            return csi_pb2.VolumeCapability(access_mode=mode, block=csi_pb2.VolumeCapability.BlockVolume())
        mount = csi_pb2.VolumeCapability.MountVolume(
            fs_type=volume.source.get("fsType"), mount_flags=volume.mount_options
        )
        if self.applies_fs_group and volume.fs_group is not None:
            mount.volume_mount_group = str(volume.fs_group)
        return csi_pb2.VolumeCapability(access_mode=mode, mount=mount)

    async def stage(
        self, volume: Volume, path: Path, publish_context: Mapping[str, str], secrets: Mapping[str, str]
    ) -> None:
        request = csi_pb2.NodeStageVolumeRequest(
            volume_id=volume.identity.handle,
            publish_context=publish_context,
            staging_target_path=str(path),
            volume_capability=self._capability(volume),
            secrets=secrets,
            volume_context=volume.source.get("volumeAttributes"),
        )
        await self._call(request, csi_pb2.NodeStageVolumeResponse)

    async def unstage(self, volume: Identity, path: Path) -> None:
        request = csi_pb2.NodeUnstageVolumeRequest(volume_id=volume.handle, staging_target_path=str(path))
        await self._call(request, csi_pb2.NodeUnstageVolumeResponse)

    async def publish(
        self,
        volume: Volume,
        target: Path,
        staged_at: Path | None,
        *,
        publish_context: Mapping[str, str],
        volume_context: Mapping[str, str],
        secrets: Mapping[str, str],
    ) -> None:
        request = csi_pb2.NodePublishVolumeRequest(
            volume_id=volume.identity.handle,
            publish_context=publish_context,
            staging_target_path=str(staged_at or ""),
            target_path=str(target),
            volume_capability=self._capability(volume),
            readonly=volume.is_read_only,
            secrets=secrets,
            volume_context=volume_context,
        )
        await self._call(request, csi_pb2.NodePublishVolumeResponse)

    async def unpublish(self, volume: Identity, target: Path) -> None:
        request = csi_pb2.NodeUnpublishVolumeRequest(volume_id=volume.handle, target_path=str(target))
        await self._call(request, csi_pb2.NodeUnpublishVolumeResponse)

    async def expand(
        self, volume: Volume, target: Path, staged_at: Path | None, size_bytes: int, secrets: Mapping[str, str]
    ) -> None:
        request = csi_pb2.NodeExpandVolumeRequest(
            volume_id=volume.identity.handle,
            volume_path=str(target),
            capacity_range=csi_pb2.CapacityRange(required_bytes=size_bytes),
            staging_target_path=str(staged_at or ""),
            volume_capability=self._capability(volume),
            secrets=secrets,
        )
        await self._call(request, csi_pb2.NodeExpandVolumeResponse)

    async def usage(self, volume: Identity, target: Path) -> Usage:
        request = csi_pb2.NodeGetVolumeStatsRequest(volume_id=volume.handle, volume_path=str(target))
        response = await self._call(request, csi_pb2.NodeGetVolumeStatsResponse)
        if not response.usage:
            raise PluginError(f"CSI driver {self.name} returned no usage")
        by_unit = {usage.unit: usage for usage in response.usage}
        space = by_unit.get(csi_pb2.VolumeUsage.BYTES, csi_pb2.VolumeUsage())
        inodes = by_unit.get(csi_pb2.VolumeUsage.INODES, csi_pb2.VolumeUsage())
        return Usage(space.used, inodes.used, space.total, space.available, inodes.total, inodes.available)
