"""A machine whose time of day is wrong: stepped, or drifting.

What measures durations does not notice, as with a real clock that is set.
"""

from pathlib import Path

from kubette.cluster.clock.api import Clock
from kubette.cluster.upstream import clock_refusal
from kubette.component_base.cli.flags import format_duration
from kubette.stdx import clock, clock_setting
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names
from kubette.tools.chaos.fault import Fault

RIGHT_WITHIN_S = 0.01  # what is left of a drift that was taken back


class WrongClock(Fault):
    """Adds to the error that a clock already has. Healing removes only the added part."""

    def aim(self) -> None:
        clock_refusal.check(self.site.cluster, "make a clock wrong")
        self.machines = names.machines(self.site.cluster, self.request.machines) or tuple(self.site.running())
        self._init_pids = {name: self.site.init_pid(name) for name in self.machines}
        self.memo["since"] = {}

    def _add(self, machine: str, step_s: float, drift: float) -> None:
        clocks = Clock(self.site.cluster_dir)
        now = clocks.setting(machine)
        skew_s = round(now.skew_s + step_s, 6)
        clocks.skew(machine, 0.0 if drift and abs(skew_s) < RIGHT_WITHIN_S else skew_s, round(now.drift + drift, 9))

    def hit(self) -> str:
        self.mark_time()
        proofs = []
        for machine, pid in self._init_pids.items():
            before = _seen_by(pid)
            self._add(machine, self.request.step_s, self.request.drift)
            self.memo["since"][machine] = SYSTEM_CLOCK.host_wall()
            after = _seen_by(pid)
            if (after.skew_s, after.drift) == (before.skew_s, before.drift):
                raise names.ChaosError(f"{machine} does not see the cluster's clock; it will after a reboot")
            drifts = f" and drifts by {after.drift:+.4g} s a second" if after.drift else ""
            wrong = f"{format_duration(round(abs(after.skew_s), 3))} {'behind' if after.skew_s < 0 else 'ahead of'}"
            proofs.append(f"{machine} is {wrong} the cluster's time{drifts}")
        return ", ".join(proofs)

    def undo(self) -> str:
        for machine, since in self.memo["since"].items():
            self._add(
                machine,
                -self.request.step_s - self.request.drift * (SYSTEM_CLOCK.host_wall() - since),
                -self.request.drift,
            )
        return f"the clock of {', '.join(self.machines)} did not change"


def _seen_by(init_pid: int) -> clock_setting.Setting:
    try:
        return clock_setting.parse(Path(f"/proc/{init_pid}/root{clock.FOLDER}", clock.SETTING).read_text())
    except FileNotFoundError:
        return clock_setting.UNSET
