"""Sets up and tears down the volumes of pods (volumemanager), and returns their paths.

Setting up is idempotent: it runs at every sync, which is also how a changed ConfigMap or a renewed token reaches the
pod.
"""

import asyncio
import contextlib
import functools
import itertools
import os
import stat
from collections.abc import Awaitable, Callable
from pathlib import Path

from kubette.api.volumes import ephemeral_claim
from kubette.apimachinery import k8s, quantity
from kubette.client.transport import TransportError
from kubette.component_base import error_text, logs
from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.kubelet.volumes import (
    atomic_writer,
    empty_dir,
    expansion,
    host_path,
    mounts,
    nested,
    ownership,
    payloads,
    persistent,
    stats,
    usage,
)
from kubette.kubelet.volumes.certificates import CertificateManager
from kubette.kubelet.volumes.claims import ClaimReader
from kubette.kubelet.volumes.csi_volumes import AttachLimitError, CsiMounter, CsiVolumes
from kubette.kubelet.volumes.expansion import Expander, GrowError
from kubette.kubelet.volumes.local import LocalVolumes
from kubette.kubelet.volumes.measures import PLUGINS, VolumeMeasures
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed
from kubette.kubelet.volumes.stats import Usage, VolumeStats
from kubette.kubelet.volumes.tokens import TokenManager
from kubette.stdx import derived, id_maps, tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

# The directory of each kind that has files of its own.
PLUGIN = {kind: PLUGINS[kind].replace("/", "~") for kind in ("emptyDir", *persistent.READ_ONLY)}
STATS_PERIOD_S = 60.0  # upstream's volumeStatsAggPeriod
IN_MEMORY = ("secret", "projected", "downwardAPI")


class VolumeManager:
    """Owns the volumes of all pods. `object_of(pod, kind, name)` returns a ConfigMap or a Secret."""

    def __init__(
        self,
        root_dir: str,
        tokens: TokenManager,
        object_of: Callable[[k8s.Pod, str, str], Awaitable[k8s.ConfigMap | k8s.Secret | None]],
        claims: ClaimReader,
        node: NodeState,
        registry: Registry,
        recorder: EventRecorder,
        csi: CsiVolumes | None,
        certificates: CertificateManager | None = None,
    ) -> None:
        self._csi = csi
        self._certificates = certificates
        self._root = Path(root_dir) / "pods"
        self._tokens = tokens
        self._object_of = object_of
        self._claims = claims
        self._node = node
        self._recorder = recorder
        self._local = LocalVolumes(root_dir)
        self._expander = Expander(claims, self._recorder, self._local.grow)
        # The claims that each pod has begun to use, with the volume's directory: by pod, then by the volume's name in
        # it.
        self._in_use: dict[str, dict[str, tuple[Claimed, Path]]] = {}
        self._paths: dict[str, dict[str, Path]] = {}  # The volumes that were set up, by pod and then by name.
        self._stats = derived.Dict[str, tuple[float, list[VolumeStats]]]()
        self._measures = VolumeMeasures(registry, SYSTEM_CLOCK.monotonic, self.claim_in_use)

    async def set_up(self, pod: k8s.Pod) -> tuple[dict[str, Path], list[str]]:
        """Set up the pod's volumes. Return their paths by name, and a message for each failure.

        A volume that was set up before stays usable when refreshing it fails, for example because its ConfigMap was
        deleted. Raises AttachLimitError.
        """
        paths = self._paths.setdefault(pod_spec.uid(pod), {})
        failures: list[str] = []
        try:
            self._make_directories(pod)
        except OSError as error:
            return dict(paths), [f"error making pod data directories: {error_text.describe(error)}"]
        for volume in pod["spec"].get("volumes") or []:
            try:
                with self._measures.mounting(pod_spec.uid(pod), volume):
                    paths[volume["name"]] = await self._set_up(pod, volume)
            except AttachLimitError as error:
                unmounted = " ".join(sorted({one["name"] for one in pod["spec"]["volumes"]} - paths.keys()))
                raise AttachLimitError(
                    f"Node has reached its volume attachment limit, rejecting pod. unmounted volumes=[{unmounted}], "
                    f"unattached volumes=[{volume['name']}], failed to process volumes=[]: {error}"
                ) from error
            except VolumeError as error:
                failures.append(error.described(volume["name"]))
            except (StartError, TransportError, OSError, ValueError) as error:
                text = error.message if isinstance(error, StartError) else error_text.describe(error)
                failures.append(VolumeError(text).described(volume["name"]))
        return dict(paths), failures

    def _make_directories(self, pod: k8s.Pod) -> None:
        directory = self._root / pod_spec.uid(pod)
        for path in (directory, directory / "volumes", directory / "plugins"):
            path.mkdir(mode=0o750, parents=True, exist_ok=True)

    async def _set_up(self, pod: k8s.Pod, volume: k8s.Volume) -> Path:
        name = str(volume["name"])
        kind = next((k for k in volume if k != "name"), "emptyDir")
        if kind == "hostPath":
            return host_path.prepare(volume["hostPath"])
        if kind in ("persistentVolumeClaim", "ephemeral"):
            return await self._set_up_claim(pod, volume)
        if kind == "csi":
            return await self._csi_mounter().set_up(pod, volume, None)
        if kind not in PLUGIN:
            raise VolumeError("no volume plugin matched")
        path = self._path(pod, kind, name)
        if kind == "emptyDir":
            self._empty_dir(pod, path, volume["emptyDir"] or {})
            return path
        objects = {(k, n): await self._object_of(pod, k, n) for k, n in sorted(payloads.references(volume))}
        token_of = {source["path"]: await self._tokens.token(pod, source) for source in payloads.tokens(volume)}
        if self._certificates is not None:
            token_of |= await self._certificates.contents(pod, volume)
        payload = payloads.files(pod, volume, objects, token_of, self._node.allocatable())
        if not (path / atomic_writer.DATA).is_symlink():
            # The volume is new, or its memory was lost in a reboot of the machine.
            path.mkdir(parents=True, exist_ok=True)
            if kind in IN_MEMORY and not mounts.is_mount_point(path):
                mounts.mount_tmpfs(path, self._tmpfs_options(pod, {}))
            self._open_to_pod(pod, path)
            self._mark_ready(pod, f"wrapped_{name}")
        for mount_point in nested.mount_points(pod, name):
            (path / mount_point).mkdir(mode=0o755, parents=True, exist_ok=True)
        # A thread cannot be cancelled, and must not write on while a deleted pod's directory is removed.
        await tasks.uninterrupted(asyncio.to_thread(atomic_writer.write, path, payload, pod_spec.fs_group(pod)))
        return path

    def _path(self, pod: k8s.Pod, kind: str, name: str) -> Path:
        return self._root / pod_spec.uid(pod) / "volumes" / PLUGIN[kind] / name

    async def _set_up_claim(self, pod: k8s.Pod, volume: k8s.Volume) -> Path:
        name = str(volume["name"])
        is_ephemeral = "ephemeral" in volume
        claim = ephemeral_claim(pod, volume) if is_ephemeral else volume["persistentVolumeClaim"]["claimName"]
        in_use = self._in_use.setdefault(pod_spec.uid(pod), {})
        held = await self._claims.read(
            pod, claim, is_ephemeral=is_ephemeral, is_new=name not in in_use and not pod_spec.has_begun(pod)
        )
        try:
            path = await self._mount_claimed(pod, volume, held, is_new=name not in in_use)
        except VolumeError as error:
            error.volume = held.name
            raise
        in_use[name] = (held, path)
        return path

    async def _mount_claimed(self, pod: k8s.Pod, volume: k8s.Volume, held: Claimed, *, is_new: bool) -> Path:
        node = self._node.name
        labels = self._node.labels()
        persistent.check(pod, str(volume["name"]), held, labels, node)
        if held.is_csi:
            return await self._mount_csi(pod, volume, held, is_new=is_new)
        if not held.is_local:
            return host_path.prepare(persistent.host_path(held))
        uid = pod_spec.uid(pod)
        is_read_only = persistent.is_read_only(volume)
        if held.is_block:
            path = await asyncio.to_thread(self._local.map_device, uid, held)
            if is_new:
                text = f'MapVolume.MapPodDevice succeeded for volume "{held.name}" volumeMapPath "{path.parent}"'
                self._recorder.pod(pod, NORMAL, "SuccessfulMountVolume", text)
        else:
            path = await asyncio.to_thread(self._local.mount, uid, held, is_read_only=is_read_only)
            if is_new and not is_read_only:
                await self._give_to_pod(pod, held, path)
        await self._expand(pod, held, is_new=is_new, is_read_only=is_read_only)
        return path

    def _csi_mounter(self) -> CsiMounter:
        if self._csi is None:
            raise VolumeError("CSI volumes need an API server")
        return self._csi.mounter()

    async def _mount_csi(self, pod: k8s.Pod, volume: k8s.Volume, held: Claimed, *, is_new: bool) -> Path:
        uid = pod_spec.uid(pod)
        mounter = self._csi_mounter()
        path = await mounter.set_up(pod, volume, held)
        grow = functools.partial(mounter.grow, uid, held)
        before = self.claim_in_use(uid, volume["name"])
        if before is not None and (size := expansion.compute_catch_up_size(held, before)):
            try:
                await grow(quantity.parse(size).value)
            except GrowError as error:
                if error.is_supported:
                    raise VolumeError(str(error), "NodeExpandVolume.NodeExpandVolume failed") from error
        await self._expand(pod, held, is_new=is_new, is_read_only=persistent.is_read_only(volume), grow=grow)
        return path

    async def _give_to_pod(self, pod: k8s.Pod, held: Claimed, path: Path) -> None:
        """Apply the pod's fsGroup, unless that would take the files from another pod that uses them."""
        group = pod_spec.fs_group(pod)
        if group is None:
            return
        if not self._is_in_use(held):
            policy = pod["spec"]["securityContext"].get("fsGroupChangePolicy") or "Always"
            await asyncio.to_thread(ownership.give_tree, path, group, policy)
        elif (current := path.stat().st_gid) != id_maps.nearest(group, "gid_map"):
            text = f"The requested fsGroup is {group}, but the volume {held.name} has GID {current}."
            self._recorder.pod(pod, WARNING, "AlreadyMountedVolume", f"{text} The volume may not be shareable.")

    def _is_in_use(self, held: Claimed) -> bool:
        uses = itertools.chain.from_iterable(of_pod.values() for of_pod in self._in_use.values())
        return any(other.name == held.name for other, _ in uses)

    async def _expand(
        self,
        pod: k8s.Pod,
        held: Claimed,
        *,
        is_new: bool,
        is_read_only: bool,
        grow: Callable[[int], Awaitable[None]] | None = None,
    ) -> None:
        """Expand a volume. A failure keeps a new pod from starting, but is only an event for a pod that uses it."""
        try:
            await self._expander.expand(pod, held, is_read_only=is_read_only, grow=grow)
        except VolumeError as error:
            if is_new:
                error.stage = "MountVolume.Setup failed while expanding volume"
                raise
            error.stage = "NodeExpandVolume.NodeExpandVolume failed"
            self._recorder.pod(pod, WARNING, "VolumeResizeFailed", error.described(held.name))

    def _empty_dir(self, pod: k8s.Pod, path: Path, source: k8s.EmptyDirVolumeSource) -> None:
        in_memory = source.get("medium") == "Memory"
        if path.exists() and not (in_memory and not mounts.is_mount_point(path)):
            if in_memory and path.name not in self._paths[pod_spec.uid(pod)]:
                # No status records the size, and the pod may have been resized while no kubelet ran.
                with contextlib.suppress(OSError):
                    mounts.resize_tmpfs(path, self._tmpfs_options(pod, source))
            return
        path.mkdir(parents=True, exist_ok=True)
        if in_memory:
            if not mounts.mount_tmpfs(path, self._tmpfs_options(pod, source)):
                log.warning("May not mount a tmpfs, the volume is on disk", path=str(path))
        elif str(source.get("medium") or "").startswith("HugePages"):
            raise VolumeError("hugepages are not available on this node")
        self._open_to_pod(pod, path, source.get("mode"))
        self._mark_ready(pod, path.name)

    def resize_memory(self, pod: k8s.Pod, name: str) -> None:
        """Give a memory-backed emptyDir the size that `pod` has for it. Raises OSError if it holds more than that."""
        path = self._path(pod, "emptyDir", name)
        if mounts.is_mount_point(path):
            mounts.resize_tmpfs(path, self._tmpfs_options(pod, pod_spec.memory_volumes(pod)[name]))

    def _mark_ready(self, pod: k8s.Pod, name: str) -> None:
        """Leave the file by which upstream's kubelet knows that an emptyDir has been set up."""
        directory = self._root / pod_spec.uid(pod) / "plugins" / PLUGIN["emptyDir"] / name
        directory.mkdir(mode=0o750, parents=True, exist_ok=True)
        (directory / "ready").touch()

    def _tmpfs_options(self, pod: k8s.Pod, source: k8s.EmptyDirVolumeSource) -> str:
        allocatable = quantity.parse(self._node.allocatable().get("memory") or "0").value
        return f"size={empty_dir.memory_size(pod, source, allocatable)}"

    def _open_to_pod(self, pod: k8s.Pod, path: Path, mode: int | None = None) -> None:
        """Set the mode and group of a volume's root. A tmpfs keeps its sticky bit, unless the volume has a mode."""
        if mode is None:
            mode = 0o777 | (path.stat().st_mode & stat.S_ISVTX)
        group = pod_spec.fs_group(pod)
        ownership.give_to_group(path, group)
        os.chmod(path, mode if group is None else mode | 0o770 | stat.S_ISGID)

    async def usage(self, pod: k8s.Pod) -> dict[str, Usage]:
        """Measure the pod's own, `local` and CSI volumes, as upstream does. This walks through every file."""
        return await asyncio.to_thread(self._measure, pod)

    def _measure(self, pod: k8s.Pod) -> dict[str, Usage]:
        found = {}
        in_use = self._in_use.get(pod_spec.uid(pod)) or {}
        for volume in pod["spec"].get("volumes") or ():
            name = str(volume["name"])
            kind = next((k for k in volume if k != "name"), "emptyDir")
            with contextlib.suppress(OSError):
                if kind in PLUGIN:
                    found[name] = usage.of_folder(self._path(pod, kind, name))
                elif name in in_use and _is_measured(in_use[name][0]):
                    found[name] = usage.of_file_system(in_use[name][1])
            volume_name = in_use[name][0].name if name in in_use else name
            if reported := self._csi_usage(pod_spec.uid(pod), volume_name):
                found[name] = reported
        return found

    def _csi_usage(self, uid: str, name: str) -> Usage | None:
        return self._csi.loaded.usage(uid, name) if self._csi and self._csi.loaded else None

    def claim_in_use(self, uid: str, name: str) -> Claimed | None:
        """Return the claim behind a volume of a pod that has begun to use it."""
        held = get_in(self._in_use, uid, name)
        return held[0] if held else None

    def claims_in_use(self, uid: str | None = None) -> list[tuple[Claimed, Path]]:
        """Return the claims of one pod or of all pods, each with the path of its volume."""
        of_pods = self._in_use.values() if uid is None else [self._in_use.get(uid, {})]
        return list(itertools.chain.from_iterable(of_pod.values() for of_pod in of_pods))

    def open_to_all(self, uid: str) -> list[str]:
        """Return the pod's volumes that still have the owner and the mode that the provisioner gave them."""
        found = []
        for name, (held, path) in self._in_use.get(uid, {}).items():
            with contextlib.suppress(OSError):
                if held.is_provisioned_directory and path.stat().st_uid == 0 and path.stat().st_mode & 0o7777 == 0o777:
                    found.append(name)
        return found

    def claimed_volumes(self, uid: str) -> dict[str, str]:
        """Return the names of the pod's PersistentVolumes, by the names that its volumes have in the pod."""
        return {name: held.name for name, (held, _) in self._in_use.get(uid, {}).items()}

    async def stats(self, pod: k8s.Pod) -> list[VolumeStats]:
        """Return the pod's volumes for /stats/summary. They are cached for a minute, because measuring is slow."""
        uid = pod_spec.uid(pod)
        now = asyncio.get_running_loop().time()
        at, known = self._stats.get(uid, (0.0, None))
        if known is None or now - at >= STATS_PERIOD_S:
            wall = SYSTEM_CLOCK.wall()
            known = [
                stats.entry(name, one, self.claim_in_use(uid, name), wall)
                for name, one in sorted((await self.usage(pod)).items())
            ]
            self._stats[uid] = (now, known)
        return known

    def metrics(self) -> str:
        """Return the metrics of the claimed `local` and CSI volumes. A shared volume is measured only once."""
        found = {}
        for uid, of_pod in self._in_use.items():
            for held, path in of_pod.values():
                if reported := self._csi_usage(uid, held.name):
                    found[held.name] = (held, reported)
                elif _is_measured(held) and held.name not in found:
                    with contextlib.suppress(OSError):
                        found[held.name] = (held, usage.of_file_system(path))
        return stats.metrics(found.values())

    def _release_csi(self, uid: str, pod: k8s.Pod | None) -> asyncio.Task[None] | None:
        """Return the task that unpublishes the pod's CSI volumes, if it has any."""
        if self._csi is None or not (self._csi.loaded or self._csi_directory(uid).exists()):
            return None
        return self._csi.mounter().release(uid, pod)

    def _csi_directory(self, uid: str) -> Path:
        return self._root / uid / "volumes" / persistent.CSI_DIRECTORY

    async def tear_down_orphan(self, uid: str) -> None:
        """Like `tear_down`, but it waits for no CSI driver and raises nothing. A later call finishes the work."""
        if self._release_csi(uid, None) is not None:
            return
        try:
            await self.tear_down(uid)
            log.v(2, "Cleaned up orphaned pod volumes dir", podUID=uid)
        except OSError as error:
            log.error("Failed to remove orphaned pod dir", podUID=uid, err=error)

    async def tear_down(self, uid: str, pod: k8s.Pod | None = None) -> None:
        """Remove the files of a pod that has ended. `pod` gets the events of a CSI driver that fails.

        The termination logs stay until the pod is deleted, because a restarted kubelet reads them again.
        """
        if release := self._release_csi(uid, pod):
            await tasks.shielded(release)
        self._in_use.pop(uid, None)
        self._paths.pop(uid, None)
        self._stats.pop(uid, None)
        self._measures.gone(uid)
        keeps_logs = pod is not None and not pod_spec.is_deleted(pod)
        await asyncio.to_thread(self._remove, self._root / uid, keeps_logs)
        self._tokens.forget(uid)
        if self._certificates is not None:
            self._certificates.forget(uid)

    def _remove(self, directory: Path, keeps_logs: bool = False) -> None:
        self._local.release(directory.name)
        # What no driver has unpublished may be a volume's data. Then rmdir fails, and nothing is deleted.
        for leftover in self._csi_directory(directory.name).glob("*"):
            for record in leftover.glob("*vol_data.json"):
                record.unlink()
            leftover.rmdir()
        termination_logs = directory / "containers"
        if keeps_logs and termination_logs.exists():
            for entry in set(directory.iterdir()) - {termination_logs}:
                mounts.remove_tree(entry)
        else:
            mounts.remove_tree(directory)

    def known_uids(self) -> list[str]:
        """Return the UIDs of the running and leftover pods that have a directory on this node."""
        try:
            return sorted(os.listdir(self._root))
        except FileNotFoundError:
            return []


def _is_measured(held: Claimed) -> bool:
    return held.is_local and not held.is_block
