"""The operations that stop a cluster and delete it. Both work on a full disk."""

import contextlib
import dataclasses
import os
import select
from collections.abc import Sequence
from pathlib import Path

from kubette.cluster import causes, fault_journal
from kubette.cluster.access import open_pages
from kubette.cluster.errors import ClusterError, CommandError
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.kernel import descriptors
from kubette.machines import client, errors, layout, spec
from kubette.machines.disk import clock_errors, clocks
from kubette.machines.host import cluster_contents, ownership
from kubette.machines.isolation import cgroups
from kubette.machines.supervision import power
from kubette.stdx import files, polling

END_TIMEOUT_S = 10.0


@dataclasses.dataclass
class Stop(Operation):
    works_without_journal = True
    works_in_any_format = True

    timeout_s: float = power.DOWN_TIMEOUT_S

    def command(self) -> str:
        return "down"

    def steps(self) -> Steps:
        return {"power-off": self._power_off}

    def _power_off(self) -> None:
        open_pages.interrupt(self.cluster_dir, self.command(), goes_back=False)
        power_off(self.cluster_dir, self.timeout_s)

    def is_committed(self) -> bool:
        return not is_up(self.cluster_dir)

    def undo(self) -> None:
        """Nothing has changed before the commit, and nothing can halt the supervisor after it."""


@dataclasses.dataclass
class Purge(Operation):
    """Deletes a stopped cluster, and its entries in the user's `kubeconfigs`."""

    works_without_journal = True
    works_in_any_format = True

    kubeconfigs: Sequence[str] = ()
    failures: list[str] = dataclasses.field(default_factory=list, kw_only=True, metadata=TRANSIENT)

    def command(self) -> str:
        return "down --purge"

    def steps(self) -> Steps:
        return {"disks": self._delete_disks, "directory": self._delete_directory}

    def is_committed(self) -> bool:
        return not self.cluster_dir.exists()

    def undo(self) -> None:
        if self.is_committed():  # Half a cluster is of no use to anybody.
            self.run_steps()

    def run_steps(self) -> None:
        for step in self.steps().values():
            step()

    def _delete_disks(self) -> None:
        # From here on, no command takes the directory for a cluster.
        ownership.remove(self.cluster_dir.cluster_file)
        ownership.remove(self.cluster_dir.root / "machines")

    def _delete_directory(self) -> None:
        root = self.cluster_dir.root
        kept = ownership.strangers(root)
        for name in cluster_contents.DIRECTORIES:
            if root / name not in kept:
                ownership.remove(root / name)
        # By now there is space to rewrite a kubeconfig, and the cluster's own one still proves which entries are ours.
        for path in self.kubeconfigs:
            self._remove_context(Path(path))
        if kept:
            names = ", ".join(path.name for path in kept)
            self.progress.say(f"note: {root} stays, because it holds what kubette did not make: {names}")
        ownership.remove(root)
        with contextlib.suppress(OSError):  # A purge must succeed on a broken disk too.
            files.fsync_directory(root.parent)
        if not layout.clusters():
            with contextlib.suppress(OSError):  # Images stay, but an empty directory need not.
                self.cluster_dir.image_store.rmdir()

    def _remove_context(self, path: Path) -> None:
        from kubette.cluster.access import kubeconfig_file

        try:
            kubeconfig_file.remove_cluster(path, self.cluster_dir)
        except (ClusterError, OSError) as error:
            cause = causes.explain(error, path.parent)
            self.failures.append(f"cannot remove the cluster's context from {path}: {cause}")
            if self.is_resumed:  # The user has typed another command, which has not failed.
                self.progress.warn(self.failures[-1])

    def check_contexts(self) -> None:
        """Raise CommandError if the finished purge has left the cluster's context in a kubeconfig."""
        if self.failures:
            raise CommandError(f"{self.failures[0]}; the cluster is removed, so fix that and then repeat this command")


def is_up(cluster_dir: layout.Layout) -> bool:
    """Whether the supervisor takes requests. One that has been told to shut down refuses them, and goes on alone."""
    try:
        with client.Control(cluster_dir, any_build=True) as control:
            control.call("ReloadGateway")
    except (errors.ControlError, ConnectionError):
        return False
    return True


def power_off(cluster_dir: layout.Layout, timeout_s: float = power.DOWN_TIMEOUT_S) -> None:
    """Shut the machines down, wait until the supervisor has exited, and remove what a killed one has left."""
    if cluster_dir.is_running():
        _end_supervisor(cluster_dir, timeout_s)
    fault_journal.wait_for_daemon(cluster_dir)  # It undoes faults on the disks, which must not race with a purge.
    with contextlib.suppress(OSError):  # The disk may be read-only, and neither file is in anybody's way.
        ownership.remove(cluster_dir.control_socket)
        os.truncate(cluster_dir.lock_file, 0)  # A build that records nothing there may be the next to start.
    cgroups.remove_leftovers(cluster_dir.root.name)
    clocks.calm(cluster_dir)
    with contextlib.suppress(OSError, spec.SpecError):  # The next start tries again, and reports the error.
        clock_errors.remove_all(cluster_dir)


def _end_supervisor(cluster_dir: layout.Layout, timeout_s: float) -> None:
    with contextlib.ExitStack() as stack:
        try:
            control = stack.enter_context(client.Control(cluster_dir, any_build=True))
            pidfd = descriptors.pidfd_open(control.status()["pid"])
            stack.callback(os.close, pidfd)
            control.call("Shutdown", timeout=timeout_s)
        except (errors.ControlError, ProcessLookupError, ConnectionError):
            # The supervisor of an interrupted start or stop exits by itself, and has no socket for a moment.
            if polling.wait_for(lambda: not cluster_dir.is_running(), END_TIMEOUT_S):
                return
            raise
        ended, _, _ = select.select([pidfd], [], [], END_TIMEOUT_S)
    if not ended:
        raise CommandError(f'the supervisor of cluster "{cluster_dir.root.name}" did not end')
