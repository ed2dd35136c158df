"""Disks that lose unsynced data in a power cut. Each machine's tracer does the work (`machines/tracing/unsynced/`)."""

import posixpath
from collections.abc import Callable
from pathlib import Path

from kubette.machines import errors
from kubette.machines.disk import lost_writes, power_cut_reports
from kubette.stdx import system_errors
from kubette.tools.chaos import names
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site
from kubette.tools.chaos.tracer_link import TracerLink


class LoseUnsynced(Fault):
    """Is armed until one of its machines loses power, and calls `on_hit` then. It ends when all have been off."""

    def __init__(self, site: Site, request: Request, on_hit: Callable[[], None]) -> None:
        super().__init__(site, request)
        self._on_hit = on_hit
        self._tracers: dict[str, TracerLink] = {}
        self._reports: dict[str, Path] = {}  # of the machines on which the fault has begun

    def aim(self) -> None:
        self.machines = names.machines(self.site.cluster, self.request.machines)
        self._tracers = {machine: TracerLink(self.site, machine) for machine in self.machines}

    def hit(self) -> str:
        folder = posixpath.normpath(self.request.path or "/")
        for machine, tracer in self._tracers.items():
            try:
                tracer.begin(lost_writes.MODE, folder)
                paths = lost_writes.paths(self.site.cluster_dir, machine)
                self._reports[machine] = power_cut_reports.path_of(paths, tracer.init.pid)
                power_cut_reports.expect(self._reports[machine])
            except OSError as error:
                raise names.ChaosError(f"{machine}: {system_errors.cause(error)}") from error
        self.mark_time()
        return f"it waits for a power cut of {', '.join(self.machines)}, which will lose unsynced changes in {folder}"

    def undo(self) -> str:
        for machine, tracer in self._tracers.items():
            tracer.end()
            if machine in self._reports and tracer.init.state:
                power_cut_reports.withdraw(self._reports[machine])
        return self._prove() or "no power cut has lost anything"

    def ended(self) -> str:
        off = [tracer for tracer in self._tracers.values() if tracer.is_machine_off()]
        if len(off) == len(self._tracers):
            return self._prove() or "nothing was lost, because the machines were shut down or their tracers died"
        if off and not self.proof and not self._is_any_stopping():
            self._prove()
        return ""

    def lapse(self) -> str:
        for tracer in self._tracers.values():
            if tracer.init.state and (reason := tracer.lapse("a power cut would lose nothing")):
                return reason
        return ""

    def _is_any_stopping(self) -> bool:
        """Machines that are cut at the same moment finish one after the other, and the proof must name them all."""
        try:
            machines = self.site.machines()
        except (errors.ControlError, OSError):  # The whole cluster is going down.
            return True
        return any(now["state"] == "stopping" for name, now in machines.items() if name in self._tracers)

    def _prove(self) -> str:
        """Return what the machines have lost so far, and report the hit if it is news."""
        init_pids = {machine: tracer.init.pid for machine, tracer in self._tracers.items() if not tracer.init.state}
        reports = power_cut_reports.read(self.site.cluster_dir, init_pids)
        if all(report.has_lapsed for report in reports):
            return ""
        proof = power_cut_reports.proof(reports)
        if not self.proof:
            self.mark_time()
            self.power_cuts = {report.machine: init_pids[report.machine] for report in reports}
            self.proof = proof
            self._on_hit()
        return proof
