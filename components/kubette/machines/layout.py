"""Defines a cluster's host directory, `$KUBETTE_HOME/<cluster>/` (default `~/.kubette`), and its `cluster.json`."""

import contextlib
import fcntl
import json
import os
from dataclasses import dataclass
from pathlib import Path

from kubette.machines import attachments, builds, confinement, observed, spec
from kubette.machines.errors import OtherBuildError
from kubette.machines.formats import record
from kubette.machines.host import ownership
from kubette.stdx import files

IMAGE_STORE = ".images"  # no cluster can have this name
LAB_PROGRESS = ".lab-progress.jsonl"


def home() -> Path:
    """Return the directory of all clusters."""
    configured = os.environ.get("KUBETTE_HOME")
    return Path(configured).absolute() if configured else Path.home() / ".kubette"


def image_store() -> Path:
    """Return the directory of the images that all clusters share."""
    return home() / IMAGE_STORE


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of one cluster."""

    root: Path

    @property
    def cluster_file(self) -> Path:
        return self.root / "cluster.json"

    @property
    def journal_file(self) -> Path:
        return self.root / "operation.json"

    @property
    def control_socket(self) -> Path:
        return self.root / "control.sock"

    @property
    def ssh_socket(self) -> Path:
        """Return the socket for ssh between the machines. Each machine can see it."""
        return self.root / "ssh.sock"

    @property
    def lab_socket(self) -> Path:
        """Return the socket that serves `kubette lab` on the machines."""
        return self.root / "lab.sock"

    @property
    def page_sockets(self) -> Path:
        """Return the directory in which each `kubette ui` has a socket."""
        return self.root / "pages"

    @property
    def lab_file(self) -> Path:
        """Return the record of the exercise that is set up. It belongs to the disks, so checkpoints include it."""
        return self.root / "lab.json"

    @property
    def image_socket(self) -> Path:
        """Return the socket at which machines ask for images."""
        return self.root / "images.sock"

    @property
    def image_store(self) -> Path:
        return self.root.parent / IMAGE_STORE

    @property
    def private_images(self) -> Path:
        """Return the store of the images that this cluster has needed a login for."""
        return self.root / "private-images"

    @property
    def lock_file(self) -> Path:
        """Return the file that the supervisor keeps locked as long as it runs."""
        return self.root / "lock"

    @property
    def supervisor_log(self) -> Path:
        return self.root / "logs" / "supervisor.log"

    @property
    def up_log(self) -> Path:
        return self.root / "logs" / "up.log"

    @property
    def caveat_log(self) -> Path:
        return self.root / "logs" / "caveats.jsonl"

    @property
    def gateway_log(self) -> Path:
        return self.root / "logs" / "gateway.log"

    @property
    def programs(self) -> Path:
        """Return our programs, as laid over the machines' /usr/bin and /usr/sbin."""
        return self.root / "programs"

    @property
    def units(self) -> Path:
        """Return the source of our units in the machines' /usr/lib/systemd/system. It is remade with the programs."""
        return self.programs / "usr/lib/systemd/system"

    @property
    def checkpoints(self) -> Path:
        return self.root / "checkpoints"

    @property
    def shared_volumes(self) -> Path:
        """Return the directory of the volumes that several machines may use."""
        return self.root / "shared-volumes"

    @property
    def forked_mounts(self) -> Path:
        """Return the directory with a fork's own copies of what its original mounts."""
        return self.root / "forked-mounts"

    @property
    def shared_mount(self) -> attachments.Mount:
        return attachments.Mount(str(self.shared_volumes), spec.SHARED_VOLUMES)

    @property
    def foreign_programs(self) -> Path:
        """Return the cluster's copies of programs that replace ours, named by their checksums."""
        return self.root / "foreign-programs"

    def replacements(self, machine: str) -> Path:
        """Return the programs that replace ours on one machine."""
        return self.root / "replacements" / machine

    @property
    def python(self) -> Path:
        """Return the virtual environment that is used if the installation's is not enough (`own_python`)."""
        return self.root / "python"

    @property
    def kubeconfig(self) -> Path:
        """Return the admin's kubeconfig for use on the host."""
        return self.root / "kubeconfig"

    def console_log(self, machine: str) -> Path:
        """Return the file that holds the console output of a machine's PID 1."""
        return self.root / "logs" / f"{machine}.console.log"

    def machine_root(self, machine: str) -> Path:
        return self.root / "machines" / machine

    def exists(self) -> bool:
        return self.cluster_file.exists()

    def load(self) -> spec.Cluster:
        """Return the cluster as it is today. Raises SpecError if `cluster.json` is missing, damaged or too new."""
        self.check_format()
        recorded = self._read_record()
        try:
            return observed.cluster(recorded, self.machine_root)
        except (ValueError, TypeError, AttributeError) as error:  # Only now are the record's values put to use.
            raise spec.SpecError(f"cannot read {self.cluster_file}: it has a wrong value: {error}") from error

    def full_name(self, machine: str) -> str:
        """Expand a machine's short name, such as `cp1`."""
        try:
            return self.load().full_name(machine)
        except (spec.SpecError, OSError):  # A running machine can be entered even if `cluster.json` is damaged.
            return machine

    def _read_record(self) -> spec.Cluster:
        try:
            return spec.from_json(record.updated(json.loads(self.cluster_file.read_text())))
        except (FileNotFoundError, NotADirectoryError):
            raise spec.SpecError(f'no cluster "{self.root.name}" found; start one with: kubette up') from None
        except ValueError as error:
            raise spec.SpecError(f"cannot read {self.cluster_file}: {error}") from error

    def save(self, cluster: spec.Cluster) -> None:
        files.write_atomic(self.cluster_file, json.dumps(cluster.to_json(), indent=2) + "\n", durable=True)

    def stored_format(self) -> int:
        """Return the directory's format. Without a readable `cluster.json` there is nothing to migrate or to refuse."""
        try:
            return record.format_of(json.loads(self.cluster_file.read_bytes()))
        except (OSError, ValueError):
            return spec.FORMAT

    def format_refusal(self) -> str:
        """Return why this kubette must leave the directory alone, or nothing."""
        stored = self.stored_format()
        if stored <= spec.FORMAT:
            return ""
        return (
            f"cannot use {self.root}: a newer kubette has stored it in format {stored}, "
            f"and this one reads formats up to {spec.FORMAT}; upgrade kubette"
        )

    def check_format(self) -> None:
        """Raise SpecError if a newer kubette has stored the directory."""
        if refusal := self.format_refusal():
            raise spec.SpecError(refusal)

    def check_build(self) -> None:
        """Raise OtherBuildError if another build of kubette runs the cluster, or SpecError if its format is newer."""
        self.check_format()
        if not self.is_running():
            return
        build = self.lock_file.read_text()
        if builds.is_own(build):
            return
        flag = "" if self.root.name == spec.DEFAULT_NAME else f" --name {self.root.name}"
        raise OtherBuildError(
            f'cluster "{self.root.name}" was started by another build of kubette ({build or "before 0.3.0"}), and '
            f"this one ({builds.own()}) can only stop it; run kubette down{flag} and kubette up{flag}"
        )

    def is_running(self) -> bool:
        """Return whether a supervisor is running. The lock is reliable even after a `kill -9`."""
        try:
            fd = os.open(self.lock_file, os.O_RDONLY | os.O_CLOEXEC)
        except (FileNotFoundError, NotADirectoryError):
            return False
        try:
            fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        finally:
            os.close(fd)
        return False


def of(name: str, directory: Path | None = None) -> Layout:
    """Return the paths of a cluster in a home. In a trial of the explorer, every name means the trial's fork."""
    return Layout(confinement.fork() or (directory or home()) / name)


def usable(directory: Path | None = None) -> list[Layout]:
    """Return those clusters in a home that this process may act on. In a trial, that is only the fork."""
    fork = confinement.fork()
    return [Layout(fork)] if fork else [each for each in clusters(directory) if not each.format_refusal()]


def clusters(directory: Path | None = None) -> list[Layout]:
    """Return the clusters in a home, by name. Drafts and the user's own directories are left out."""
    with contextlib.suppress(OSError):
        roots = sorted((directory or home()).glob("[!.]*"))
        return [Layout(root) for root in roots if os.path.exists(root / "cluster.json") and ownership.is_ours(root)]
    return []
