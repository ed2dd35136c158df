"""Cuts the power right after a command has succeeded. What the command has done must still be there."""

import contextlib
import hashlib
import re
import signal

import psutil

from harness.faults import interruptions
from harness.faults.interruptions import Desk, Example, Trial
from harness.faults.power_cuts import ext4
from harness.processes.eventually import eventually
from kubette.cluster import status

_LATER = "kubectl create configmap later"
_IN_PLACE = Example("rollback", ("checkpoint", _LATER))
# These commands change a cluster too, although they are no long operations, or other paths through one.
EXAMPLES = interruptions.EXAMPLES | {
    "backup-to-cluster": Example("backup"),
    "rollback-in-place": _IN_PLACE,
    "checkpoint-delete": Example("checkpoint --delete old", ("checkpoint old",)),
    "swap-back": Example("swap kube-scheduler --back", ("swap kube-scheduler {program}",)),
    "clock": Example("clock +1h"),
    "lab": Example("lab start image-typo"),
}
# These need a cluster without faults, or end the fault with its machines. A cut of the host covers their disks too.
_WITHOUT_FAULT = ("create", "import", "stop", "checkpoint", "rollback", "rollback-in-place", "lab")
WITH_RUNNING_MACHINES = [kind for kind, each in EXAMPLES.items() if not each.is_stopped and kind not in _WITHOUT_FAULT]
# A machine's disk is judged by booting it. The rest are logs, and what holds only until the cluster stops.
_PASSING = re.compile(r"home/[^/]+/((machines|logs|programs|guard)/.*|lock|checkpoints/[^/]+/baseline\.json)")


class DeskOnExt4(Desk):
    """The user's directory is an ext4 with its default options, whose power can be cut."""

    def _mount(self):
        self.ext4 = ext4.Disk(self.disk, "2G", options="")

    def _unmount(self):
        self.ext4.close()

    def files(self):
        """Return a checksum of each file that is the user's or that kubette keeps on the host."""
        found = {}
        for path in self.disk.rglob("*"):
            name = str(path.relative_to(self.disk))
            with contextlib.suppress(FileNotFoundError):  # It was a temporary file.
                if not _PASSING.fullmatch(name) and path.is_file() and not path.is_symlink():
                    found[name] = hashlib.sha256(path.read_bytes()).hexdigest()
        return found

    def supervisors(self):
        running = [root.name for root in self.cluster.home.glob("[!.]*") if self.cluster_dir(root.name).is_running()]
        return [psutil.Process(status.read(self.cluster_dir(name))["pid"]) for name in running]


class PowerTrial(Trial):
    def _state(self):
        return super()._state() | {"checkpoints": sorted(path.name for path in self._subject.checkpoints.glob("[!.]*"))}

    def _arrange(self):
        super()._arrange()
        if self._example is _IN_PLACE:  # The cluster has restarted since the checkpoint, so one rollback must boot.
            self._desk("rollback")
            self._desk(_LATER)

    def cut_machines(self):
        desk = self._desk
        self._arrange()
        machines = ",".join(machine.name for machine in desk.cluster_dir().load().machines)
        desk(f"chaos disk {machines} lose-unsynced")
        desk(self._example.command)
        left = ",".join(machine.name for machine in desk.cluster_dir().load().machines)
        assert " lost " in desk(f"chaos kill {left}")
        desk("chaos heal")
        self._last = self._state()
        assert self._last == self._after, f"{self._last} is not {self._after}"

    def cut_host(self):
        desk = self._desk
        self._arrange()
        desk.ext4.sync()
        output = desk(self._example.command)
        assert self._example is not _IN_PLACE or "Starting machines" not in output
        supervisors = desk.supervisors()
        processes = [*supervisors, *(child for each in supervisors for child in each.children(recursive=True))]
        files = desk.files()
        # The processes stop first, because they would log the errors of the dead disk, and repair things.
        _signal(processes, signal.SIGSTOP)
        desk.ext4.cut_power()
        _signal(processes, signal.SIGKILL)
        eventually(lambda: not any(map(interruptions._is_alive, processes)))
        desk.ext4.recover_from_copy()
        recovered = desk.files()
        changed = sorted(name for name in files | recovered if files.get(name) != recovered.get(name))
        assert not changed, changed
        self._last = self._state()
        assert self._last == self._after, f"{self._last} is not {self._after}"


def _signal(processes, which):
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.send_signal(which)
