"""Gives a machine its own directories and files at each boot, but each of them only once.

A record on the machine's disk lists what it has been given. So an existing machine gets the files that a new release
adds, and whatever its user has changed or deleted stays so.
"""

import contextlib
import json
import os
import shutil
import stat
import uuid
from collections.abc import Mapping
from pathlib import Path

from kubette.api import releases
from kubette.component_base import version
from kubette.component_base.installation import accepted_settings
from kubette.component_base.node import machine_size
from kubette.machines import spec
from kubette.machines.disk import containerd_files, etc_files, real_node, server_files
from kubette.machines.packages import host_packages, new_machine, real_apt, repository
from kubette.oci import layers
from kubette.stdx import files

RECORD = "var/lib/kubette/seeded.json"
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
    "usr": 0o755,
    "var/cache": 0o755,
    "var/lib": 0o755,
    IMAGE_STORE: 0o755,
    str(accepted_settings.DIRECTORY.relative_to("/")): 0o755,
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
# The entries of the host's /etc that programs need and that hold no secrets.
COPIED_FROM_ETC = (
    "alternatives",
    "bash.bashrc",
    "bindresvport.blacklist",
    "ca-certificates",
    "ca-certificates.conf",
    "crypto-policies",
    "debconf.conf",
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

# A machine cannot work without these, so they come back.
_INDISPENSABLE = ("etc/machine-id", "etc/hosts", "var/lib/kubette/releases/default")


class _Disk:
    """Writes to the disk of a machine that is off, and skips the paths that it was `given` before."""

    def __init__(self, root: Path, given: set[str]) -> None:
        self._root = root
        self._parents: dict[str, Path] = {}
        self.given = given

    def path(self, name: str) -> Path:
        """Create a file's directory, and return its path. The machine's links must not lead to the host's files."""
        parent, _, last = name.rpartition("/")
        if parent not in self._parents:
            self._parents[parent] = Path(layers.inside(str(self._root), parent))
            self._parents[parent].mkdir(parents=True, exist_ok=True)
        return self._parents[parent] / last

    def claim(self, name: str) -> Path | None:
        """Return where to create something, or None if the machine has it or once had it."""
        if name in self.given:
            return None
        self.given.add(name)
        try:
            path = self.path(name)
        except (FileExistsError, NotADirectoryError):  # The user has put a file in the place of a directory.
            return None
        return None if os.path.lexists(path) else path

    def add_files(self, wanted: Mapping[str, tuple[str, int]]) -> None:
        for name, (text, mode) in wanted.items():
            if path := self.claim(name):
                files.write_atomic(path, text, mode)


def seed(root: Path, machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Give a machine its files. The record is written last, so the next boot completes an interrupted call."""
    recorded = _read_record(root)
    was_booted = Path(layers.inside(str(root), machine_size.FILE)).exists()
    disk = _Disk(root, recorded.difference(_INDISPENSABLE))
    for name, target in links(machine, cluster).items():
        if path := disk.claim(name):
            path.symlink_to(target)
    for name in COPIED_FROM_ETC:
        if os.path.lexists(f"/etc/{name}") and (path := disk.claim(f"etc/{name}")):
            _copy_entry(f"/etc/{name}", str(path))
    _add_directories(disk, cluster, is_new=not was_booted)  # An existing directory would not have been copied.
    disk.add_files(basic_files(root, machine, cluster) | server_files.files())
    # The file overrides KUBELET_EXTRA_ARGS of a drop-in, so on an existing machine it could take the user's flags away.
    if not was_booted and cluster.style == "kubeadm" and machine.role != "etcd":
        disk.add_files(server_files.KUBELET_PACKAGE_FILES)
    if not was_booted:  # An existing etcd must keep its release, because it cannot start on the data of a newer one.
        disk.add_files(_etcd_release(machine, cluster))
    if cluster.is_bare:
        disk.add_files(server_files.BARE_FILES)
    _add_cni_plugins(disk, cluster)
    if not recorded:
        open_up_usr(root)
    if not cluster.has_containerd:
        disk.add_files(containerd_files.embedded_files(cluster))
    host_packages.merge_into(root)
    if real_apt.is_on_host():
        disk.add_files(real_apt.configuration())
        real_apt.complete_files(root, _architecture())
    if disk.given != recorded:
        files.write_atomic(disk.path(RECORD), json.dumps(sorted(disk.given)))
    files.write_atomic(disk.path(machine_size.FILE), machine_size.Size(machine.cpus, machine.memory_bytes).to_text())


def _etcd_release(machine: spec.Machine, cluster: spec.Cluster) -> dict[str, tuple[str, int]]:
    """Return the file that chooses etcd's release, on a machine where kubette runs etcd as a unit."""
    has_unit = machine.role == "etcd" or (machine.role == "control-plane" and cluster.style == "systemd")
    if not has_unit or not cluster.abilities.is_installed_by_kubette:
        return {}
    release = releases.parse(machine.release or cluster.kubernetes_version)
    return {version.ETCD_RELEASE_FILE[1:]: (releases.companions(release.minor, release.patch).etcd + "\n", 0o644)}


def _add_cni_plugins(disk: _Disk, cluster: spec.Cluster) -> None:
    if cluster.has_containerd or not (cluster.has_default_cni or cluster.is_bare):
        if target := disk.claim("opt/cni/bin"):
            real_node.copy_plugins(target, is_complete=not cluster.has_default_cni)
    elif not cluster.by_hand and (target := disk.claim("opt/cni/bin")):
        real_node.link_plugins(target)


def open_up_usr(root: Path) -> None:
    """Make /usr readable for all.

    The host may have created it with a strict umask, and the overlay shows those modes.
    """
    for name in ("usr", "usr/local", "usr/local/bin"):
        if (root / name).is_symlink() or not (root / name).is_dir():
            return
        (root / name).chmod(0o755)


def _read_record(root: Path) -> set[str]:
    try:
        return set(map(str, json.loads(Path(layers.inside(str(root), RECORD)).read_bytes())))
    except (OSError, ValueError, TypeError):
        return set()


def _add_directories(disk: _Disk, cluster: spec.Cluster, is_new: bool) -> None:
    for name, mode in (OWN_DIRECTORIES | dict.fromkeys(FRESH_DIRECTORIES, 0o755)).items():
        directory = disk.path(name)
        if is_new or not os.path.lexists(directory):
            directory.mkdir(exist_ok=True)
            directory.chmod(mode)
    for name in (*server_files.DIRECTORIES, *(server_files.DIRECTORIES_FOR_GUIDES if cluster.by_hand else ())):
        if path := disk.claim(name):
            path.mkdir()


def links(machine: spec.Machine, cluster: spec.Cluster) -> dict[str, str]:
    found = {"var/run": "/run", "var/lock": "/run/lock", "etc/mtab": "../proc/self/mounts"}
    if cluster.is_bare:
        return found | server_files.BARE_LINKS
    # Debian's packages enable their service when they are installed.
    for unit in ENABLED_UNITS if machine.role != "etcd" and cluster.abilities.machines_are_nodes else ():
        found[f"etc/systemd/system/multi-user.target.wants/{unit}"] = f"/usr/lib/systemd/system/{unit}"
    return found


def basic_files(root: Path, machine: spec.Machine, cluster: spec.Cluster) -> dict[str, tuple[str, int]]:
    """Return the files that machines of every format have got. A new file belongs in `server_files`."""
    found = etc_files.files(machine, cluster, uuid.uuid4().hex)
    found |= new_machine.files(machine.release or cluster.kubernetes_version, _architecture(), cluster.by_hand)
    if cluster.has_containerd:
        found |= containerd_files.files(cluster, real_node.snapshotter(root))
    return found


def _architecture() -> str:
    return repository.debian_architecture(os.uname().machine)


def _copy_entry(source: str, target: str) -> None:
    """Copy a file or tree of the host's /etc, without what is private.

    Most of the hundreds of entries are links, whose times and attributes are not worth copying.
    """
    with contextlib.suppress(OSError):  # An unreadable file is left out, and the rest is there.
        mode = os.lstat(source).st_mode
        if stat.S_ISLNK(mode):
            os.symlink(os.readlink(source), target)
        elif stat.S_ISDIR(mode):
            names = os.listdir(source)
            os.mkdir(target)
            for name in names:
                # The hooks in update.d serve packages whose configuration a machine lacks.
                if name not in ("private", "update.d") and not name.endswith((".key", ".rpmsave")):
                    _copy_entry(f"{source}/{name}", f"{target}/{name}")
            shutil.copystat(source, target)
        else:
            shutil.copy2(source, target)
