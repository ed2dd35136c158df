"""`local` PersistentVolumes: a directory, a file system on a block device, or a raw device (volume/local).

A directory is bound into the directory of each pod that uses it, where backup tools look for it. A device is mounted
once for the node, and that mount is bound in the same way.
Those directories are the only record of who uses a device, so a restart of the kubelet loses nothing.
Every method may block, and is called in a thread.
"""

import contextlib
import threading
from collections.abc import Sequence
from pathlib import Path

from kubette.kernel import syscalls
from kubette.kubelet.volumes import file_systems, mounts
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed

PLUGIN = "kubernetes.io~local-volume"


class LocalVolumes:
    def __init__(self, root_dir: str) -> None:
        self._pods = Path(root_dir) / "pods"
        self._device_mounts = Path(root_dir) / "plugins/kubernetes.io/local-volume/mounts"
        # Two pods must not format one device, and none may unmount what another is about to bind.
        self._lock = threading.Lock()

    def map_device(self, uid: str, held: Claimed) -> Path:
        """Return the pod's link to a raw device. Raises VolumeError and OSError."""
        source = _source(held)
        link = self._pods / uid / "volumeDevices" / PLUGIN / held.name
        if not source.exists():
            raise VolumeError(f"lstat {source}: no such file or directory", "MapVolume.EvalHostSymlinks failed")
        if not source.is_block_device():
            raise VolumeError(f"{source} is not a block device", "MapVolume.MapBlockVolume failed")
        # A name below /dev/disk may lead to another device after a reboot.
        if link.resolve() != source.resolve():
            link.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
            link.unlink(missing_ok=True)
            link.symlink_to(source.resolve())
        return link

    def mount(self, uid: str, held: Claimed, *, is_read_only: bool) -> Path:
        """Return the directory that the pod's containers mount. Raises VolumeError and OSError."""
        own = self._pods / uid / "volumes" / PLUGIN / held.name
        if mounts.is_mount_point(own):
            return own
        source = _source(held)
        stage = "MountVolume.NewMounter initialization failed"
        if not source.exists():
            raise VolumeError(f'path "{source}" does not exist', stage)
        if not source.is_dir() and not source.is_block_device():
            raise VolumeError("only directory and block device are supported", stage)
        options: Sequence[str] = ()
        with self._lock:
            if source.is_dir():
                options = held.volume["spec"].get("mountOptions") or ()
            else:
                source = self._mount_device(held, is_read_only=is_read_only)
            own.mkdir(parents=True, exist_ok=True, mode=0o750)
            if mounts.is_mount_point(own):  # The thread of a cancelled sync has been faster.
                return own
            return _bind(source, own, options, is_read_only=is_read_only)

    def _mount_device(self, held: Claimed, *, is_read_only: bool) -> Path:
        target = self._device_mounts / held.name
        if mounts.is_mount_point(target):
            return target
        spec = held.volume["spec"]
        fs_type = spec["local"].get("fsType") or file_systems.DEFAULT_TYPE
        options = [*(spec.get("mountOptions") or ()), *(["ro"] if is_read_only else ())]
        target.mkdir(parents=True, exist_ok=True, mode=0o750)
        try:
            file_systems.format_and_mount(_source(held), target, fs_type, options)
        except file_systems.ToolError as error:
            with contextlib.suppress(OSError):
                target.rmdir()
            text = f"local: failed to mount device {_source(held)} at {target} (fstype: {fs_type}), error {error}"
            raise VolumeError(text, "MountVolume.MountDevice failed") from error
        return target

    def grow(self, held: Claimed) -> None:
        """Grow the volume's file system, but only if the kubelet has mounted it. Raises ToolError."""
        if not held.is_block and _source(held).is_block_device():
            with self._lock:
                file_systems.grow(_source(held), self._device_mounts / held.name)

    def release(self, uid: str) -> None:
        """Unmount the pod's file systems, and then each device that no other pod uses. Raises OSError."""
        own_mounts = self._pods / uid / "volumes" / PLUGIN
        if not own_mounts.exists():
            return
        with self._lock:
            for own in own_mounts.iterdir():
                _unmount(own)
            for shared in self._device_mounts.glob("*"):
                if not any(self._pods.glob(f"*/volumes/{PLUGIN}/{shared.name}")):
                    _unmount(shared)


def _source(held: Claimed) -> Path:
    return Path(held.volume["spec"]["local"]["path"])


def _bind(source: Path, own: Path, options: Sequence[str], *, is_read_only: bool) -> Path:
    """Return `own`, or `source` where the kubelet may not bind it. Raises VolumeError."""
    try:
        if options:
            file_systems.bind(source, own, options)
        elif not mounts.maybe_bind(str(source), own):
            own.rmdir()
            return source
        if is_read_only:
            syscalls.remount_readonly(str(own))
    except (file_systems.ToolError, OSError) as error:
        _unmount(own)  # The next sync must not take a mount without its options for finished.
        raise VolumeError(str(error)) from error
    return own


def _unmount(path: Path) -> None:
    # rmdir fails on anything that is still mounted, so it can never take the volume's data along.
    mounts.unmount(path)
    path.rmdir()
