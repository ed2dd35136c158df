"""Puts a machine's file tree together at each boot.

The machine's root is its own directory on the host (`seeding`), so whatever is written survives a reboot. Over it come
the host's system directories (`system_directories`), and a fresh /run, /tmp, /proc, /sys and /dev. Of the host's homes,
a machine sees only the directories of Python and of kubette itself.
"""

import contextlib
import os
import shutil
import stat
import uuid
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.installation import interpreter, replacement, shipped_files
from kubette.kernel import syscalls
from kubette.kernel.syscalls import MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY
from kubette.machines import attachments, layout, spec
from kubette.machines.disk import system_directories
from kubette.machines.disk.seeding import IMAGE_STORE
from kubette.machines.guard import loop_devices
from kubette.machines.isolation import namespaces
from kubette.machines.kernel_log import server as kernel_log
from kubette.machines.packages import host_packages
from kubette.oci import layers, store_protocol
from kubette.stdx import boot_id, clock, files, host_paths, host_settings, kmsg, system_errors

_ALWAYS_WANTED = {
    "kubette-fstab.service": "sysinit.target",
    "systemd-modules-load.service": "sysinit.target",
    "systemd-sysctl.service": "sysinit.target",
    "systemd-tmpfiles-setup.service": "sysinit.target",
    "sudo.socket": "sockets.target",
}
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
OPTIONAL_DEVICES = ("fuse", "net/tun")  # for programs that can use them
TMPFS_SIZE = "25%"  # This share of memory keeps a machine's /tmp or /run from taking all of it.


def write_units(target: Path) -> None:
    """Copy our unit files with fixed modes. In a user namespace, originals of root's would belong to nobody."""
    for source in [shipped_files.UNITS, *sorted(shipped_files.UNITS.rglob("*"))]:
        copy = target / source.relative_to(shipped_files.UNITS)
        if source.is_dir():
            copy.mkdir(parents=True, exist_ok=True)
            copy.chmod(0o755)
        else:
            shutil.copyfile(source, copy)
            copy.chmod(0o644)
    for unit, wanted_by in _ALWAYS_WANTED.items():
        (target / f"{wanted_by}.wants").mkdir(exist_ok=True)
        (target / f"{wanted_by}.wants" / unit).symlink_to(f"../{unit}")


def assemble(
    root: Path,
    cluster_dir: layout.Layout,
    sockets: dict[str, Path],
    own_clock: Path,
    mounts: Sequence[attachments.Mount] = (),
) -> None:
    """Mount the machine's tree and make it the root.

    PID 1 must call this, because a new /proc shows the PID namespace of the process that mounts it.
    """
    namespaces.make_mounts_private()  # Otherwise the mounts below could appear on the host too.
    namespaces.bind(root, root)  # pivot_root takes only a mount point.
    os.chdir(root)
    # This comes before the other mounts, because Python or the state may be under the host's /tmp.
    _fresh_directories(root)
    system_directories.assemble(root, cluster_dir.programs)
    with open(root / system_directories.NOTICE, "a") as notice:  # The prompts of all clusters look alike.
        notice.write(f'This machine belongs to the cluster "{cluster_dir.root.name}".\n')
    host_packages.show_file_lists(root, cluster_dir.programs)
    for tree in interpreter.trees():
        target = root / tree.relative_to("/")
        target.mkdir(parents=True, exist_ok=True)
        namespaces.bind(tree, target, read_only=True)
        if tree.is_relative_to("/root"):
            # Containers that run as another user have to pass through to the interpreter.
            (root / "root").chmod(0o711)
    _devices(root, cluster_dir)
    _bind_sockets(root, sockets)
    (root / clock.FOLDER.lstrip("/")).mkdir()
    namespaces.bind(own_clock, root / clock.FOLDER.lstrip("/"), read_only=True)
    namespaces.bind(cluster_dir.image_store, root / IMAGE_STORE, read_only=True)
    _bind_private_images(root, cluster_dir.private_images)
    _bind_replacements(root, cluster_dir.replacements(root.name))
    # An outer mount comes first, or it would hide the inner one.
    for mount in sorted((_shared_volumes(root, cluster_dir, mounts), *mounts), key=lambda mount: mount.machine_path):
        _mount_from_host(root, mount)
    namespaces.pivot_root(root)
    if namespaces.is_hosts_root():  # No user namespace protects the host's settings.
        host_settings.protect_on_machine()
    boot_id.show_in_proc("", allows_nesting=not namespaces.is_hosts_root())
    # As under systemd, mounts on the machine reach its containers (mountPropagation).
    with contextlib.suppress(OSError):
        namespaces.mount("none", "/", flags=syscalls.MS_REC | syscalls.MS_SHARED)


def add_kernel_log(fuse_fd: int | None) -> None:
    """Give the assembled machine its /dev/kmsg, or else tell its users that it has none."""
    path = Path(kmsg.PATH)
    path.touch()
    if fuse_fd is not None:
        with contextlib.suppress(OSError):
            kernel_log.mount(fuse_fd, path)
            return
    # Upstream's kubelet must be able to open the path, and a write must not create a file that looks like a log.
    namespaces.bind("/dev/null", path)
    with open(Path("/", system_directories.NOTICE), "a") as notice:
        notice.write(f"{kmsg.MISSING}\n")


def _bind_private_images(root: Path, source: Path) -> None:
    source.mkdir(mode=0o700, exist_ok=True)
    target = root / store_protocol.PRIVATE_STORE.lstrip("/")
    target.mkdir()
    namespaces.bind(source, target, read_only=True)


def _bind_replacements(root: Path, source: Path) -> None:
    """Mount the directory of replacement programs. Every machine has it, so that `kubette swap` can fill it later."""
    source.mkdir(parents=True, exist_ok=True)
    source.chmod(0o755)  # A component may run as another user than root.
    target = root / replacement.DIRECTORY.relative_to("/")
    target.mkdir()
    namespaces.bind(source, target, read_only=True)


def _shared_volumes(root: Path, cluster_dir: layout.Layout, mounts: Sequence[attachments.Mount]) -> attachments.Mount:
    """Return the mount of the shared volumes. Their usual path becomes a link to it, unless the user has taken that."""
    cluster_dir.shared_volumes.mkdir(exist_ok=True)
    cluster_dir.shared_volumes.chmod(0o755)
    if any(Path(spec.SHARED_VOLUMES).is_relative_to(mount.machine_path) for mount in mounts):
        return cluster_dir.shared_mount
    link = root / spec.SHARED_VOLUMES.lstrip("/")
    point = f"{host_paths.UNLISTED_MOUNTS}/{link.name}"
    target = os.path.relpath(point, os.path.dirname(spec.SHARED_VOLUMES))
    if link.parent.is_symlink():  # It could lead to a directory of the host.
        return cluster_dir.shared_mount
    if not link.is_symlink():
        with contextlib.suppress(OSError):  # It may be missing, or have files of the user's.
            link.rmdir()
        with contextlib.suppress(OSError):
            link.symlink_to(target)
    if not link.is_symlink() or os.readlink(link) != target:
        return cluster_dir.shared_mount
    return attachments.Mount(str(cluster_dir.shared_volumes), point)


def _mount_from_host(root: Path, mount: attachments.Mount) -> None:
    try:
        # A link on the machine must lead to a path of the machine, not of the host.
        target = Path(layers.inside(str(root), mount.machine_path))
        if stat.S_ISDIR(os.stat(mount.host_path).st_mode):
            target.mkdir(parents=True, exist_ok=True)
        elif not target.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            target.touch()
        namespaces.bind(mount.host_path, target, read_only=mount.read_only)
    except OSError as error:
        cause = system_errors.cause(error)
        raise OSError(f"cannot mount {mount.host_path} at {mount.machine_path}: {cause}") from None


def _fresh_directories(root: Path) -> None:
    namespaces.mount("tmpfs", root / "run", "tmpfs", MS_NOSUID | MS_NODEV, f"mode=755,size={TMPFS_SIZE}")
    namespaces.mount("tmpfs", root / "tmp", "tmpfs", MS_NOSUID | MS_NODEV, f"mode=1777,size={TMPFS_SIZE}")
    files.write_atomic(root / boot_id.OF_MACHINE.lstrip("/"), f"{uuid.uuid4()}\n", 0o444)
    files.write_atomic(root / boot_id.OF_HOST.lstrip("/"), f"{boot_id.of_host()}\n", 0o444)
    (root / "run/lock").mkdir(mode=0o1777)
    namespaces.mount("proc", root / "proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    try:
        namespaces.mount("sysfs", root / "sys", "sysfs", MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_RDONLY)
    except OSError:  # A user namespace gets no new sysfs where parts of the host's are covered, as in a container.
        namespaces.bind("/sys", root / "sys", read_only=True)


def _bind_sockets(root: Path, sockets: dict[str, Path]) -> None:
    """Mount the supervisor's sockets on the machine, in a directory that only root may enter."""
    directory = root / host_paths.UNLISTED_MOUNTS.lstrip("/") / "sockets"
    directory.mkdir(mode=0o700, parents=True)
    directory.parent.chmod(0o755)
    for path, source in sockets.items():
        link = root / path.lstrip("/")
        point = directory / link.name
        point.touch()
        namespaces.bind(source, point)
        link.parent.mkdir(mode=0o700, exist_ok=True)
        link.symlink_to(os.path.relpath(point, link.parent))  # The host's tools follow it too.


def _devices(root: Path, cluster_dir: layout.Layout) -> None:
    dev = root / "dev"
    namespaces.mount("tmpfs", dev, "tmpfs", MS_NOSUID, "mode=755,size=64k")
    for name in (*DEVICES, *OPTIONAL_DEVICES):
        if not Path("/dev", name).exists() and name in OPTIONAL_DEVICES:
            continue
        _add_device(Path("/dev", name), dev / name)
    if namespaces.is_hosts_root():
        with contextlib.suppress(PermissionError):  # The host is a container without CAP_MKNOD.
            # Loop devices are the only disks that a machine can have.
            if Path("/dev/loop-control").exists():
                loop_devices.LoopDevices(cluster_dir, root.name).make_nodes(dev)
    (dev / "pts").mkdir()
    try:
        namespaces.mount(
            "devpts", dev / "pts", "devpts", MS_NOSUID | MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620,gid=5"
        )
    except OSError:  # group tty is not mapped in a user namespace of one id
        namespaces.mount("devpts", dev / "pts", "devpts", MS_NOSUID | MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620")
    for name, fstype, options in (("shm", "tmpfs", "mode=1777,size=25%"), ("mqueue", "mqueue", "")):
        (dev / name).mkdir()
        with contextlib.suppress(OSError):  # mqueue is a kernel option
            namespaces.mount(fstype, dev / name, fstype, MS_NOSUID | MS_NODEV | MS_NOEXEC, options)
    links = {
        "ptmx": "pts/ptmx",
        "fd": "/proc/self/fd",
        "stdin": "/proc/self/fd/0",
        "stdout": "/proc/self/fd/1",
        "stderr": "/proc/self/fd/2",
    }
    for name, target in links.items():
        (dev / name).symlink_to(target)


def _add_device(source: Path, node: Path) -> None:
    """Give the machine one of the host's devices, but no way to change the owner or the mode of the host's node."""
    node.parent.mkdir(exist_ok=True)
    status = source.stat()
    try:
        os.mknod(node, status.st_mode, status.st_rdev)
    except PermissionError:
        # A user namespace may not make device nodes, and neither may every container.
        node.touch()
        namespaces.bind(source, node, read_only=namespaces.is_hosts_root())
        return
    node.chmod(stat.S_IMODE(status.st_mode))
    namespaces.bind(node, node)  # A mount point cannot be deleted, and init could start nothing without /dev/null.
