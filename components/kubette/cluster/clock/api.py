"""Reads and sets a cluster's clock, whether the cluster is running or not."""

import contextlib
import math
from collections.abc import Iterator

from kubette.cluster.clock import rotations, spans
from kubette.cluster.clock.spans import YEAR_S
from kubette.cluster.errors import CommandError
from kubette.cluster.upstream import clock_refusal
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.machines.spec import DEFAULT_NAME
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting

LEAD_S_MAX = 100 * YEAR_S  # etcd and CRI count nanoseconds in 63 bits, which end in 2262
SKEW_S_MAX = 30 * YEAR_S  # Their timestamps begin in 1970.
SPEED_MAX = 1000.0


class Clock:
    """The clock of one cluster. Use `Cluster.clock`, or `Clock("NAME")` with the cluster's name.

    It works whether the cluster is running or not, and only moves forward. An invalid value raises `ClusterError`.
    A duration is a number of seconds or a string such as `"5m"` or `"7d"`. A machine may be named `cp1` or `w1`.
    """

    def __init__(self, cluster_dir: layout.Layout | str = DEFAULT_NAME) -> None:
        if isinstance(cluster_dir, str):
            spec.check_name(cluster_dir)
            cluster_dir = layout.of(cluster_dir)
        self._cluster_dir = cluster_dir
        self.machines = [machine.name for machine in cluster_dir.load().machines]

    def now(self, machine: str = "") -> float:
        """Return the cluster's Unix time, or that of one machine."""
        return self.setting(machine).wall_at(SYSTEM_CLOCK.host_wall())

    def offset(self, machine: str = "") -> float:
        """Return how many seconds the cluster, or one machine, is ahead of the host."""
        setting = self.setting(machine)
        return setting.lead_s + setting.skew_s

    def setting(self, machine: str = "") -> Setting:
        """Return the current lead, speed, skew and drift of the cluster, or of one machine."""
        if machine:
            machine = self._full_name(machine)
        return clocks.read(self._cluster_dir, machine).at(SYSTEM_CLOCK.host_wall())

    def check_step(self, seconds: float | str) -> None:
        """Raise `ClusterError` if `step` would refuse this duration."""
        seconds = _seconds(seconds)
        clock_refusal.check(self._cluster_dir.load(), "step the clock")
        if not seconds > 0:
            raise CommandError("cannot step the clock: a cluster's time only goes forward")
        if self.offset() + seconds > LEAD_S_MAX:
            raise CommandError(
                f"cannot step the clock: it may be at most {LEAD_S_MAX / YEAR_S:.0f} years ahead of the host's"
            )

    def step(self, seconds: float | str) -> list[str]:
        """Advance the clock by this duration at once.

        A long step pauses wherever kubelets need to renew their certificates. The result lists the machines whose
        kubelet failed to do so.
        """
        seconds = _seconds(seconds)
        self.check_step(seconds)
        failed: list[str] = []
        while due := rotations.next_due(self._cluster_dir, self.now() + seconds, self.now(), but=failed):
            stride_s = min(max(0.0, max(each.at for each in due) - self.now()), seconds)
            self._advance(stride_s)
            seconds -= stride_s
            failed += rotations.wait_done(due)
        self._advance(seconds)
        return failed

    def set_speed(self, speed: float) -> None:
        """Let `speed` seconds pass in each real second, from 1 to 1000."""
        if not 1 <= speed <= SPEED_MAX:
            raise CommandError(f"cannot set the speed {speed:g}: it must be from 1 to {SPEED_MAX:.0f}")
        if speed != 1:
            clock_refusal.check(self._cluster_dir.load(), "speed up the clock")
        with self._changing():
            clocks.set_speed(self._cluster_dir, speed)
        clocks.tell_followers(self._cluster_dir)

    def skew(self, machine: str, seconds: float | str = 0.0, drift: float = 0.0) -> None:
        """Make one machine's time of day wrong by `seconds`, and by `drift` more each second.

        With neither, its time is right again. As on a real machine, measured durations are not affected.
        """
        machine = self._full_name(machine)
        seconds = _seconds(seconds)
        if seconds or drift:
            clock_refusal.check(self._cluster_dir.load(), f"skew the clock of {machine}")
        check_skew(machine, seconds, drift)
        with self._changing():
            clocks.set_skew(self._cluster_dir, machine, seconds, drift)
            # The new skew replaces that of any fault, so healing must take nothing away from it.
            (clocks.folder(self._cluster_dir, machine) / clocks.FAULTS).unlink(missing_ok=True)
        clocks.tell_followers(self._cluster_dir, name=machine)

    def _advance(self, seconds: float) -> None:
        with self._changing():
            setting = self.setting()
            clocks.set_cluster(self._cluster_dir, setting._replace(lead_s=setting.lead_s + seconds))
        clocks.tell_followers(self._cluster_dir, step_s=seconds)

    def _full_name(self, machine: str) -> str:
        if machine in self.machines:
            return machine
        cluster = self._cluster_dir.load()  # The machine may have been added since.
        name = cluster.full_name(machine)
        if all(each.name != name for each in cluster.machines):
            raise CommandError(f'machine "{machine}" not found')
        return name

    @contextlib.contextmanager
    def _changing(self) -> Iterator[None]:
        self._cluster_dir.check_build()
        try:
            with clocks.locked(self._cluster_dir):
                yield
        except OSError as error:
            raise CommandError(f"cannot set the clock: {error}") from error


def check_skew(machine: str, seconds: float, drift: float) -> None:
    """Raise CommandError if no clock can be that wrong."""
    if not abs(seconds) <= SKEW_S_MAX:
        raise CommandError(
            f"cannot skew the clock of {machine}: it may be wrong by at most {SKEW_S_MAX / YEAR_S:.0f} years"
        )
    if not (math.isfinite(drift) and -1 <= drift <= SPEED_MAX):
        raise CommandError(
            f"cannot skew the clock of {machine}: the drift must be from -1 to {SPEED_MAX:.0f} seconds a second"
        )


def _seconds(duration: float | str) -> float:
    try:
        return spans.parse(duration) if isinstance(duration, str) else duration
    except ValueError as error:
        raise CommandError(str(error)) from None
