"""The operation that takes a cluster back to a checkpoint: in place if it can, and otherwise on the disks."""

import contextlib
import dataclasses
import os
import signal
from collections.abc import Callable, Collection

from kubette.cluster import cluster_copy, kept_tmp, shutdown
from kubette.cluster.access import open_pages, open_shells
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.machines import layout
from kubette.machines.disk import damage, replacements
from kubette.machines.disk.outside_view import Disk
from kubette.machines.formats import migration
from kubette.machines.host import ownership
from kubette.stdx import files
from kubette.stdx.printable import printable
from kubette.tools.chaos import targets
from kubette.tools.checkpoints import in_place, machine_images, packing, storage, tmp_files
from kubette.tools.checkpoints.desk import Desk

# They connect the cluster with its host, and each `kubette up` may change them. A rollback leaves them as they are.
_OF_HOST = (
    *("api_port", "api_address", "listen_address", "ports", "mounts"),
    *("offline", "egress", "host_ports", "host_login"),
)


@dataclasses.dataclass
class Rollback(Operation):
    """The return to a checkpoint.

    `reason` says why the disks have to be replaced. The cluster is then left stopped, for the caller to boot.
    `programs` are the pids of programs on the host that belong to the checkpoint. They are killed with the machines.
    `desk` is what stays as it is. `before_boot` gets the reason, and may raise CommandError to refuse the boot.
    """

    name: str
    reason: str = ""
    programs: Collection[int] = dataclasses.field(default=(), metadata=TRANSIENT)
    desk: Desk | None = dataclasses.field(default=None, metadata=TRANSIENT)
    before_boot: Callable[[str], None] | None = dataclasses.field(default=None, metadata=TRANSIENT)

    def command(self) -> str:
        return f"rollback {self.name}"

    def steps(self) -> Steps:
        return {
            "in-place": self._try_in_place,
            "copy": self._copy,
            "power-off": self._power_off,
            "replace": self._replace,
        }

    def is_committed(self) -> bool:
        """Return whether the power-off is done. Before it the user may do work that no later command may discard."""
        return bool(self.reason) and "power-off" in self.done

    def undo(self) -> None:
        if self.is_committed():  # Some of the disks may be gone already.
            self._replace()
        elif self.reason and self.cluster_dir.is_running() and not shutdown.is_up(self.cluster_dir):
            shutdown.power_off(self.cluster_dir)  # The supervisor is shutting down, and would block a new start.
        elif "copy" in self.done and self.reason and self.cluster_dir.is_running():
            kept_tmp.discard(self.cluster_dir)  # The machines still have their /tmp.
        ownership.remove(self._draft.root)

    @property
    def _stored(self) -> storage.Stored:
        return storage.named(self.cluster_dir, self.name)

    @property
    def _draft(self) -> layout.Layout:
        return layout.Layout(storage.scratch(self.cluster_dir))

    def _try_in_place(self) -> None:
        open_pages.interrupt(self.cluster_dir, self.command(), goes_back=True)
        self.reason = self.reason or in_place.attempt(
            self.cluster_dir, self._stored.baseline, self.programs, desk=self.desk
        )

    def _copy(self) -> None:
        if not self.reason:
            return
        if self.before_boot:
            self.before_boot(self.reason)
        self.progress.say(f"The checkpoint's disks have to be booted, because {self.reason}.")
        with self.progress.phase("Copying the checkpoint's disks"):
            storage.new_scratch(self.cluster_dir)
            if self._stored.is_packed():
                packing.unpack(self._stored, self._draft)
            else:
                cluster_copy.copy(self._stored.disks, self._draft, keeps_identity=True)
            self._draft.shared_volumes.mkdir(exist_ok=True)  # Only what the draft has is replaced.
            files.sync_file_system(self._draft.root)
        self._check_etcd_is_on_the_disks()

    def _check_etcd_is_on_the_disks(self) -> None:
        """Refuse to boot disks whose etcd would open today's data, because a rollback never touches a mount."""
        mounts = self.cluster_dir.load().mounts
        for machine in self._stored.disks.load().machines:
            root = self._draft.machine_root(machine.name)
            disk = Disk(root, (*mounts, *machine.mounts))
            for directory in filter(None, disk.etcd_directories()):
                if not disk.path(directory).is_relative_to(root):
                    raise CommandError(
                        f'cannot roll back to checkpoint "{self.name}": it lacks the data of etcd, which machine '
                        f'"{machine.name}" keeps in {directory}, on a mount of this computer; use kubette restore'
                    )

    def _power_off(self) -> None:
        if not self.reason:
            return
        for pid in list(targets.with_descendants(self.programs)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)  # Its caches would hold objects from the future.
        open_shells.log_out(self.cluster_dir, self._farewell())
        desk = self.desk
        if self._stored.is_packed():
            goes_back = desk.is_tasks if desk else None
            cluster_copy.as_owner(self.cluster_dir, "roll back", lambda _: packing.keep_tmp(self._stored, goes_back))
        else:
            kept_tmp.discard(self.cluster_dir)
        shutdown.power_off(self.cluster_dir, timeout_s=0.0)
        if desk:  # This comes before the commit, so a later command needs no desk to finish the rollback.
            cluster_copy.as_owner(self.cluster_dir, "roll back", lambda _: desk.carry(self.cluster_dir, self._draft))
            files.sync_file_system(self._draft.root)

    def _farewell(self) -> str:
        reason = printable(self.reason)  # It may name an object or a file.
        if not self.desk:
            return f'The machines reboot to return to checkpoint "{self.name}", because {reason}.'
        return (
            f"The machines reboot to change the task, because {reason}.\n"
            "Your own files and your history are kept. Log in again when the machines are back."
        )

    def _replace(self) -> None:
        if not self.reason:
            return
        for name in cluster_copy.COPIED:
            if (self._draft.root / name).exists():
                ownership.remove(self.cluster_dir.root / name)
                ownership.publish(self._draft.root / name, self.cluster_dir.root / name)
        migration.update_machines(self._stored.disks, self.cluster_dir)
        for name in damage.read_all(self.cluster_dir):  # These notes describe the disks that have been replaced.
            damage.discard(self.cluster_dir, name)
        self._restore_host_files()
        ownership.remove(self._draft.root)

    def _restore_host_files(self) -> None:
        disks = self._stored.disks
        present = self.cluster_dir.load()
        cluster = dataclasses.replace(disks.load(), **{name: getattr(present, name) for name in _OF_HOST})
        replacements.share(disks, self.cluster_dir, cluster)
        self.cluster_dir.save(cluster)
        replacements.prune(self.cluster_dir, cluster)
        machine_images.restore_stored(self.cluster_dir, self._stored.description().stored_images)
        migration.copy_attempt(disks, self.cluster_dir)
        in_place.forget_discovery(self.cluster_dir)
        if cluster.by_hand:  # It is made again from the control plane's, if the checkpoint has one.
            ownership.remove(self.cluster_dir.kubeconfig)


def run_and_boot(rollback: Rollback, kubeconfig: str, *, waits: bool = True) -> None:
    """Carry out a rollback, and boot the disks if it has replaced them. The other arguments are `lifecycle.start`'s."""
    cluster_dir = rollback.cluster_dir
    with session.recovered(cluster_dir, rollback.progress) as current:
        if current.interrupted:
            raise CommandError(f'cannot roll back cluster "{cluster_dir.root.name}": {report.lines(cluster_dir)[0]}')
        stored = storage.find(cluster_dir, rollback.name)
        # A newer or damaged checkpoint is refused before anything changes.
        stored.disks.check_format()
        stored.description()
        current.run(rollback)
        if not rollback.reason:
            return
        from kubette.cluster import lifecycle  # A rollback in place does not need its imports.

        try:
            lifecycle.start(cluster_dir, {}, rollback.progress, kubeconfig=kubeconfig, waits=waits)
        finally:  # A cluster that has not become ready stays on.
            tmp_files.restore(cluster_dir, stored, rollback.progress)
