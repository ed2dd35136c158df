"""Pure: what the logs of one cluster have shown so far, on the host's clock.

The logs carry the times of the machines, whose clocks a test may step, speed up or skew. The margins of the rules are
real time, so each line is moved to the host's clock when it is added.
"""

import dataclasses
import math
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from harness.checks import disturbances, error_rules
from harness.checks.disturbances import Level, Period, Sign
from kubette.stdx.clock_setting import UNSET, Setting
from kubette.tools.log_check.incidents import Incident, Kind, Line

PROBING_S_MAX = 300.0  # A startup probe gives up after four minutes.


class Reading(NamedTuple):
    """The new `lines` and their `incidents`, the whole chaos journal, and the clock of each place at the host's `now`.

    `has_foreign_programs` says that some components are not ours, so that the lines do not show their restarts.
    """

    now: float
    lines: Sequence[Line] = ()
    incidents: Sequence[Incident] = ()
    journal: Sequence[Mapping[str, Any]] = ()
    clocks: Mapping[str, Setting] = {}
    has_foreign_programs: bool = False


class History:
    def __init__(self) -> None:
        self._last = Reading(-math.inf)
        self._signs: set[Sign] = set()
        self._blind_periods: list[Period] = []
        self._waiting: list[Incident] = []
        self._judge = error_rules.Judge()
        self._last_error_times: dict[str, float] = {}  # By program, on the cluster's clock.

    def add(self, reading: Reading, faults_only: bool = False) -> None:
        if reading.has_foreign_programs or self._has_clock_moved(reading):
            self._blind_periods.append(Period(self._last.now, reading.now, Level.NEW_RIGHTS))
        self._signs.update(map(disturbances.sign_of_fault, reading.journal))
        for line in reading.lines:
            if sign := disturbances.sign_in(line):
                self._signs.add(sign._replace(time=self._host_time(reading, line.place, line.time)))
        for incident in sorted(reading.incidents, key=lambda each: each.time):
            if incident.kind is Kind.ERROR:
                self._last_error_times[incident.program] = incident.time
            if incident.is_fault or not (faults_only or self._is_provoked_restart(reading, incident)):
                time = self._host_time(reading, incident.place, incident.time)
                self._waiting.append(dataclasses.replace(incident, time=time))
        self._last = Reading(reading.now, clocks=reading.clocks)

    def take_surprises(self, is_over: bool = False) -> list[Incident]:
        """Judge the incidents. The newest errors wait for evidence of a restart, unless the cluster `is_over`."""
        now = math.inf if is_over else self._last.now
        due = [incident for incident in self._waiting if error_rules.is_due(incident, now)]
        self._waiting = [incident for incident in self._waiting if not error_rules.is_due(incident, now)]
        return self._judge.surprises(due, self.periods())

    def periods(self) -> list[Period]:
        return [*disturbances.compute_periods(self._signs), *self._blind_periods]

    def _has_clock_moved(self, reading: Reading) -> bool:
        """Tokens, leases and certificates expire when a clock jumps or runs fast."""
        return any(
            clock != self._last.clocks.get(place, UNSET) or clock.speed != 1 or clock.drift != 0
            for place, clock in reading.clocks.items()
        )

    def _host_time(self, reading: Reading, place: str, time: float) -> float:
        clock = reading.clocks.get(place, UNSET)
        host_time = time - (clock.wall_at(reading.now) - reading.now)
        if not self._has_clock_moved(reading):
            return host_time
        # The line may be from before the change. All that is sure is that it was written since the last reading.
        return min(max(host_time, self._last.now), reading.now)

    def _is_provoked_restart(self, reading: Reading, incident: Incident) -> bool:
        """A component that hangs says nothing. One that lacks a peer logs errors, which are judged by themselves."""
        if incident.kind is not Kind.FAILED_PROBE:
            return False
        # A member without a quorum logs no errors, but its clients do.
        witness = "kube-apiserver" if incident.program == "etcd" else incident.program
        silence_s = incident.time - self._last_error_times.get(witness, 0.0)
        return silence_s < PROBING_S_MAX or bool(reading.journal)
