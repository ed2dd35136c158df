"""A machine's file tree: made once (`seed`), put together at each boot (`assemble`).

The machine's root is its own directory on the host, so that whatever is written survives a reboot; over it come
read-only views of the host's system directories, our programs laid over /usr/bin, and fresh /run, /tmp, /proc, /sys and
/dev. Of the host's /etc only what programs need to run is copied, of its homes nothing is seen but the directories of
Python and of kubette itself.
"""

import contextlib
import os
import shutil
import stat
import uuid
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.installation import interpreter, replacement, shipped_files
from kubette.component_base.node import machine_size
from kubette.kernel import syscalls
from kubette.kernel.syscalls import MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY
from kubette.machines import layout, spec
from kubette.machines.disk import containerd_files, etc_files, real_node, system_directories
from kubette.machines.isolation import namespaces
from kubette.machines.packages import new_machine
from kubette.oci import layers
from kubette.stdx import boot_id, clock, files, host_paths

SYSTEM_DIRECTORIES = host_paths.SYSTEM_DIRECTORIES  # A released name, which nothing here uses any more.
IMAGE_STORE = "var/lib/kubette/images"
OWN_DIRECTORIES = {
    "etc": 0o755,
    "var": 0o755,
    "opt": 0o755,
    "root": 0o700,
    "home": 0o755,
    "mnt": 0o755,
    "media": 0o755,
    "srv": 0o755,
    "usr/local/bin": 0o755,
    "var/cache": 0o755,
    "var/lib": 0o755,
    IMAGE_STORE: 0o755,
    "var/log": 0o755,
    "var/log/journal": 0o755,
    "var/mail": 0o755,
    "var/spool": 0o755,
    "var/tmp": 0o1777,
    "etc/kubernetes": 0o755,
    "etc/profile.d": 0o755,
    "etc/default": 0o755,
    "etc/systemd/system": 0o755,
    "etc/systemd/system/multi-user.target.wants": 0o755,
}
ENABLED_UNITS = ("containerd.service", "kubelet.service")
FRESH_DIRECTORIES = ("run", "tmp", "proc", "sys", "dev")
# What programs look for in /etc and what is no secret.
COPIED_FROM_ETC = (
    "alternatives",
    "bash.bashrc",
    "bindresvport.blacklist",
    "ca-certificates",
    "ca-certificates.conf",
    "crypto-policies",
    "debian_version",
    "ethertypes",
    "gai.conf",
    "host.conf",
    "inputrc",
    "iproute2",
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "locale.alias",
    "locale.conf",
    "localtime",
    "lsb-release",
    "magic",
    "mime.types",
    "nanorc",
    "netconfig",
    "networks",
    "os-release",
    "pki/tls",
    "pki/ca-trust",
    "protocols",
    "rpc",
    "services",
    "ssl/certs",
    "ssl/openssl.cnf",
    "terminfo",
    "timezone",
    "vim",
    "vimrc",
    "wgetrc",
    "xattr.conf",
    "bash_completion",
    "bash_completion.d",
    "static",  # On NixOS, the other files are links into this directory.
)

DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
OPTIONAL_DEVICES = ("fuse", "net/tun")  # for programs that can use them
LOOP_DEVICES = 64
DISK_GROUP = 6
TMPFS_SIZE = "25%"  # of memory: a machine's /tmp or /run cannot take it all

# The Linux capabilities that reach the host's hardware and clock, whose drivers and whose modules no machine has a use
# for.
CAPABILITIES_DROPPED = {
    "CAP_SYS_MODULE": 16,
    "CAP_SYS_RAWIO": 17,
    "CAP_SYS_TIME": 25,
    "CAP_MKNOD": 27,
    "CAP_WAKE_ALARM": 35,
    "CAP_BLOCK_SUSPEND": 36,
}


def seed(root: Path, machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Make the machine's own directories and files, once; what exists stays."""
    for name, mode in OWN_DIRECTORIES.items():
        path = root / name
        path.mkdir(parents=True, exist_ok=True)
        path.chmod(mode)
    for name in FRESH_DIRECTORIES:
        (root / name).mkdir(exist_ok=True)
    links = [("var/run", "/run"), ("var/lock", "/run/lock"), ("etc/mtab", "../proc/self/mounts")]
    # Debian's packages enable their service when they are installed; this is when ours are.
    links += [
        (f"etc/systemd/system/multi-user.target.wants/{unit}", f"/usr/lib/systemd/system/{unit}")
        for unit in (ENABLED_UNITS if machine.role != "etcd" else ())
    ]
    for link, target in links:
        if not os.path.lexists(root / link):
            (root / link).symlink_to(target)
    for name in COPIED_FROM_ETC:
        _copy_public(Path("/etc", name), root / "etc" / name)
    own_files = {
        **etc_files.files(machine, cluster, uuid.uuid4().hex),
        **new_machine.files(machine.release or cluster.kubernetes_version, _architecture()),
    }
    if cluster.has_containerd:
        own_files |= containerd_files.files(cluster, real_node.snapshotter(root))
        real_node.install_plugins(root, is_complete=not cluster.has_default_cni)
    else:
        own_files |= containerd_files.embedded_files(cluster)
    for name, (text, mode) in own_files.items():
        if name == "etc/hosts" or not (root / name).exists():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            files.write_atomic(root / name, text, mode)
    size_file = root / machine_size.FILE
    size_file.parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(size_file, machine_size.Size(machine.cpus, machine.memory_bytes).to_text())


def _architecture() -> str:
    """Return Debian's name for the host's architecture."""
    machine = os.uname().machine
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)


def _copy_public(source: Path, target: Path) -> None:
    """Copy a file or tree of the host's /etc, leaving out what this user may not read and what is private."""
    if os.path.lexists(target) or not os.path.lexists(source):
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    _copy_entry(str(source), str(target))


def _copy_entry(source: str, target: str) -> None:
    """Most of the hundreds of entries are links, whose times and attributes are not worth copying."""
    with contextlib.suppress(OSError):  # An unreadable file is left out, and the rest is there.
        mode = os.lstat(source).st_mode
        if stat.S_ISLNK(mode):
            os.symlink(os.readlink(source), target)
        elif stat.S_ISDIR(mode):
            names = os.listdir(source)
            os.mkdir(target)
            for name in names:
                if name != "private" and not name.endswith((".key", ".rpmsave")):
                    _copy_entry(f"{source}/{name}", f"{target}/{name}")
            shutil.copystat(source, target)
        else:
            shutil.copy2(source, target)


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


def assemble(
    root: Path, cluster_dir: layout.Layout, sockets: dict[str, Path], own_clock: Path, mounts: Sequence[spec.Mount] = ()
) -> None:
    """Mount the machine's tree and make it the root.

    PID 1 must call this, because a new /proc shows the PID namespace of the process that mounts it.
    """
    namespaces.make_mounts_private()  # Otherwise the mounts below could appear on the host too.
    namespaces.bind(root, root)  # pivot_root takes only a mount point.
    os.chdir(root)
    system_directories.assemble(root, cluster_dir.programs)
    # Before the trees: Python or the state may well live under the host's /tmp.
    _fresh_directories(root)
    system_directories.lay_units(root, cluster_dir.programs)
    for tree in interpreter.trees():
        target = root / tree.relative_to("/")
        target.mkdir(parents=True, exist_ok=True)
        namespaces.bind(tree, target, read_only=True)
        if tree.is_relative_to("/root"):
            # Containers that run as another user have to pass through to the interpreter.
            (root / "root").chmod(0o711)
    _devices(root)
    _bind_sockets(root, sockets)
    (root / clock.FOLDER.lstrip("/")).mkdir()
    namespaces.bind(own_clock, root / clock.FOLDER.lstrip("/"), read_only=True)
    namespaces.bind(cluster_dir.image_store, root / IMAGE_STORE, read_only=True)
    _bind_replacements(root, cluster_dir.replacements(root.name))
    # An outer mount comes first, or it would hide the inner one.
    for mount in sorted(mounts, key=lambda mount: mount.machine_path):
        _mount_from_host(root, mount)
    namespaces.pivot_root(root)
    _protect_host()
    # As systemd has it: mounts on the machine reach its containers (mountPropagation).
    with contextlib.suppress(OSError):
        namespaces.mount("none", "/", flags=syscalls.MS_REC | syscalls.MS_SHARED)


def _bind_replacements(root: Path, source: Path) -> None:
    """Every machine has this directory, so that `kubette swap` can fill it later."""
    source.mkdir(parents=True, exist_ok=True)
    source.chmod(0o755)  # A component may run as another user than root.
    target = root / replacement.DIRECTORY.relative_to("/")
    target.mkdir()
    namespaces.bind(source, target, read_only=True)


def _mount_from_host(root: Path, mount: spec.Mount) -> None:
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
        cause = (error.strerror or str(error)).lower()
        raise OSError(f"cannot mount {mount.host_path} at {mount.machine_path}: {cause}") from None


def _fresh_directories(root: Path) -> None:
    namespaces.mount("tmpfs", root / "run", "tmpfs", MS_NOSUID | MS_NODEV, f"mode=755,size={TMPFS_SIZE}")
    namespaces.mount("tmpfs", root / "tmp", "tmpfs", MS_NOSUID | MS_NODEV, f"mode=1777,size={TMPFS_SIZE}")
    files.write_atomic(root / boot_id.OF_MACHINE.lstrip("/"), f"{uuid.uuid4()}\n", 0o444)
    (root / "run/lock").mkdir(mode=0o1777)
    namespaces.mount("proc", root / "proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    try:
        namespaces.mount("sysfs", root / "sys", "sysfs", MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_RDONLY)
    except OSError:  # A user namespace gets no new sysfs where parts of the host's are covered, as in a container.
        namespaces.bind("/sys", root / "sys", read_only=True)


def _bind_sockets(root: Path, sockets: dict[str, Path]) -> None:
    """Mount the supervisor's sockets on the machine, in a directory that only root may enter."""
    for path, source in sockets.items():
        target = root / path.lstrip("/")
        target.parent.mkdir(mode=0o700, exist_ok=True)
        target.touch()
        namespaces.bind(source, target)


def _devices(root: Path) -> None:
    dev = root / "dev"
    namespaces.mount("tmpfs", dev, "tmpfs", MS_NOSUID, "mode=755,size=64k")
    for name in (*DEVICES, *OPTIONAL_DEVICES):
        if not Path("/dev", name).exists() and name in OPTIONAL_DEVICES:
            continue
        # A user namespace may not make device nodes, but it may show the host's.
        (dev / name).parent.mkdir(exist_ok=True)
        (dev / name).touch()
        namespaces.bind(f"/dev/{name}", dev / name)
    if _is_hosts_root():
        # Upstream's kubelet and node agents in privileged pods read the kernel's log.
        with contextlib.suppress(PermissionError):  # The host is a container without CAP_MKNOD.
            os.mknod(dev / "kmsg", stat.S_IFCHR | 0o644, os.makedev(1, 11))
            _loop_devices(dev)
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


def _loop_devices(dev: Path) -> None:
    """Let the machine use the host's loop devices, which are the only disks that it can have."""
    if not Path("/dev/loop-control").exists():
        return
    os.mknod(dev / "loop-control", stat.S_IFCHR | 0o600, os.makedev(10, 237))
    partitions = Path("/sys/module/loop/parameters/max_part")
    minors_each = 1 + int(partitions.read_text()) if partitions.exists() else 1
    # The kernel adds loop devices on demand, but it creates their nodes only in the host's /dev.
    for number in range(LOOP_DEVICES):
        node = dev / f"loop{number}"
        os.mknod(node, stat.S_IFBLK, os.makedev(7, number * minors_each))
        os.chown(node, 0, DISK_GROUP)
        node.chmod(0o660)


def _protect_host() -> None:
    """Make the host's sysctls read-only. Root's machines have no user namespace that would protect them."""
    if not _is_hosts_root():
        return
    for path in ("/proc/sys/net", "/proc/sys"):
        namespaces.bind(path, path)  # Only a mount of its own can have its own flags.
    _read_only_alone("/proc/sys")
    if os.path.exists("/proc/sysrq-trigger"):
        namespaces.bind("/dev/null", "/proc/sysrq-trigger")


def _is_hosts_root() -> bool:
    return Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]


def drop_capabilities(but: str = "") -> None:
    """Deny the capabilities that reach the host's hardware and clock to all programs executed from now on."""
    if _is_hosts_root():
        for name in CAPABILITIES_DROPPED.keys() - {but}:
            namespaces.drop_capability_bound(CAPABILITIES_DROPPED[name])


def _read_only_alone(path: str) -> None:
    """Make one mount read-only, but not those below it: /proc/sys/net belongs to the machine's own namespace."""
    kept = os.statvfs(path).f_flag & (MS_NOSUID | MS_NODEV | MS_NOEXEC)
    namespaces.mount("none", path, flags=syscalls.MS_REMOUNT | syscalls.MS_BIND | MS_RDONLY | kept)
