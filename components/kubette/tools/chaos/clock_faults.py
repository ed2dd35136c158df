"""Faults that step a machine's wall clock or make it drift.

Monotonic clocks are not affected, just as when a real clock is set.
"""

import secrets
from pathlib import Path

from kubette.cluster.clock import api
from kubette.cluster.upstream import clock_refusal
from kubette.component_base.cli.flags import format_duration
from kubette.machines.disk import clock_errors, clocks
from kubette.stdx import clock, clock_setting
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import host_time, names
from kubette.tools.chaos.fault import Fault

OWNERS_SHOWN = 5


class WrongClock(Fault):
    """Adds to the error that a clock already has. Healing removes only the added part."""

    def aim(self) -> None:
        clock_refusal.check(self.site.cluster, "make a clock wrong")
        self.machines = names.machines(self.site.cluster, self.request.machines) or tuple(self.site.running())
        self._init_pids = {name: self.site.init_pid(name) for name in self.machines}
        for machine in self.machines:
            now = clocks.read(self.site.cluster_dir, machine).at(SYSTEM_CLOCK.host_wall())
            api.check_skew(machine, now.skew_s + self.request.step_s, now.drift + self.request.drift)
        self.memo["key"] = secrets.token_hex(8)

    def hit(self) -> str:
        self.mark_time()
        proofs = []
        for machine, pid in self._init_pids.items():
            before = _seen_by(pid)
            clock_errors.add(self.site.cluster_dir, machine, self.memo["key"], self.request.step_s, self.request.drift)
            after = _seen_by(pid)
            if after == before:
                raise names.ChaosError(f"{machine} does not see the cluster's clock; it will after a reboot")
            proofs.append(f"the clock of {machine} {_error_in_words(after)}")
        # The search also gives the Go programs their new time.
        behind = host_time.search(self.site.cluster_dir, self.machines)
        if not behind:
            return ", ".join(proofs)
        listed = [host_time.line(owner, reasons) for owner, reasons in behind.items()]
        if len(listed) > OWNERS_SHOWN:
            listed[OWNERS_SHOWN:] = [f"and {len(listed) - OWNERS_SHOWN} more, which kubette clock lists"]
        return f"{', '.join(proofs)}. These programs do not see that: {'; '.join(listed)}"

    def lapse(self) -> str:
        for machine in self.machines:
            if machine not in self.site.machines():
                return f"{machine} has been removed"
            if self.memo["key"] not in clock_errors.read(self.site.cluster_dir, machine):
                return f"the clock of {machine} has been set since"
        return ""

    def undo(self) -> str:
        changed = []
        for machine in self.machines:
            if clock_errors.maybe_remove(self.site.cluster_dir, machine, self.memo.get("key", "")):
                clocks.tell_followers(self.site.cluster_dir, name=machine)
                changed.append(machine)
        if not changed:
            return f"the clock of {', '.join(self.machines)} has been set since, and is left as it is"
        errors = {machine: clocks.read(self.site.cluster_dir, machine) for machine in changed}
        return ", ".join(f"the clock of {machine} {_error_in_words(error)}" for machine, error in errors.items())


def _error_in_words(setting: clock_setting.Setting) -> str:
    skew_s = round(setting.skew_s, 3)
    if skew_s:
        words = f"is {format_duration(abs(skew_s))} {'behind' if skew_s < 0 else 'ahead of'} the cluster's time"
    else:
        words = "shows the cluster's time"
    if setting.drift:
        words += f" and {'gains' if setting.drift > 0 else 'loses'} {abs(setting.drift):.4g}s each second"
    return words


def _seen_by(init_pid: int) -> clock_setting.Setting:
    try:
        return clock_setting.parse(Path(f"/proc/{init_pid}/root{clock.FOLDER}", clock.SETTING).read_text())
    except FileNotFoundError:
        return clock_setting.UNSET
