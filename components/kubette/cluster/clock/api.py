"""A cluster's clock from Python: `ClusterClock(layout.of("kubette")).step(300)`. It may be set whether the cluster runs or not."""

import contextlib
import math
from collections.abc import Iterator

from kubette.cluster.clock import rotations
from kubette.cluster.clock.spans import YEAR_S
from kubette.cluster.errors import CommandError
from kubette.machines import clocks, layout
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting

LEAD_S_MAX = 100 * YEAR_S  # etcd and CRI count nanoseconds in 63 bits, which end in 2262
SKEW_S_MAX = 30 * YEAR_S  # and begin in 1970
SPEED_MAX = 1000.0


class ClusterClock:
    """Every method raises CommandError for what cannot be done, and SpecError for a cluster that is not there."""

    def __init__(self, place: layout.Layout) -> None:
        self._place = place
        self.machines = [machine.name for machine in place.load().machines]

    def now(self, machine: str = "") -> float:
        """The Unix time of the cluster, or as one machine has it."""
        return self.setting(machine).wall_at(SYSTEM_CLOCK.host_wall())

    def offset(self, machine: str = "") -> float:
        """By how many seconds that is ahead of the host's."""
        setting = self.setting(machine)
        return setting.lead_s + setting.skew_s

    def setting(self, machine: str = "") -> Setting:
        """Lead, speed, skew and drift at this moment."""
        if machine:
            self._check(machine)
        return clocks.read(self._place, machine).at(SYSTEM_CLOCK.host_wall())

    def check_step(self, seconds: float) -> None:
        if not seconds > 0:
            raise CommandError("cannot step the clock: a cluster's time only goes forward")
        if self.offset() + seconds > LEAD_S_MAX:
            raise CommandError(f"cannot step the clock: it may be at most {LEAD_S_MAX / YEAR_S:.0f} years ahead of the host's")

    def step(self, seconds: float) -> list[str]:
        """Let time pass at once. A long step halts where kubelets renew their certificates; answers the machines whose kubelet did not."""
        self.check_step(seconds)
        failed: list[str] = []
        while due := rotations.next_due(self._place, self.now() + seconds, self.now(), but=failed):
            stride_s = min(max(0.0, max(each.at for each in due) - self.now()), seconds)
            self._advance(stride_s)
            seconds -= stride_s
            failed += rotations.wait_done(due)
        self._advance(seconds)
        return failed

    def set_speed(self, speed: float) -> None:
        """Let `speed` seconds pass in each of the host's."""
        if not 1 <= speed <= SPEED_MAX:
            raise CommandError(f"cannot set the speed {speed:g}: it must be from 1 to {SPEED_MAX:.0f}")
        with self._changing():
            clocks.set_speed(self._place, speed)

    def skew(self, machine: str, seconds: float = 0.0, drift: float = 0.0) -> None:
        """Make one machine's time of day wrong by `seconds` against the cluster's, and by `drift` more each second; with neither it is right again.

        As with a real clock that is set, nothing that measures a duration notices it.
        """
        self._check(machine)
        if not abs(seconds) <= SKEW_S_MAX:
            raise CommandError(f"cannot skew the clock of {machine}: it may be wrong by at most {SKEW_S_MAX / YEAR_S:.0f} years")
        if not (math.isfinite(drift) and -1 <= drift <= SPEED_MAX):
            raise CommandError(f"cannot skew the clock of {machine}: the drift must be from -1 to {SPEED_MAX:.0f} seconds a second")
        with self._changing():
            clocks.set_skew(self._place, machine, seconds, drift)

    def _advance(self, seconds: float) -> None:
        with self._changing():
            setting = self.setting()
            clocks.set_cluster(self._place, setting._replace(lead_s=setting.lead_s + seconds))

    def _check(self, machine: str) -> None:
        if machine not in self.machines:
            raise CommandError(f'machine "{machine}" not found')

    @contextlib.contextmanager
    def _changing(self) -> Iterator[None]:
        try:
            with clocks.locked(self._place):
                yield
        except OSError as error:
            raise CommandError(f"cannot set the clock: {error}") from error
