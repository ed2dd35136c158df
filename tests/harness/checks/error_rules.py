"""Pure: decides which incidents in a cluster's logs are surprises, given the periods in which it was disturbed."""

import collections
import re
from collections.abc import Iterable, Sequence

from harness.checks import disturbances, ordinary_errors
from harness.checks.disturbances import Level, Margins, Period
from harness.checks.ordinary_errors import Cause
from kubette.tools.log_check.incidents import Incident

# Before: a program closes its port when it gets SIGTERM, but its end is logged up to a grace period of 30 s later.
# After: a client finds a dead connection within 45 s, and an informer's back-off lasts up to a minute.
OUTAGE_MARGINS = Margins(before_s=35.0, after_s=120.0)
# An API server loads the RBAC rules within seconds of its start. The margin is short, because many clusters live only
# for a minute. A refusal cannot come before its disturbance, but the two are logged by different programs.
REFUSAL_MARGINS = Margins(before_s=5.0, after_s=30.0)
# An error repeats if it is logged this often within the window, and lasts this long. A burst of retries while a cache
# catches up is shorter. A controller's back-off passes both limits after 41 s.
REPEATS_MIN = 5
REPEATS_SPAN_S_MIN = 30.0
REPEATS_WINDOW_S = 180.0

_EXCUSES = {
    Cause.TIMEOUT: (Level.SLOWNESS, OUTAGE_MARGINS),
    Cause.RACE: (Level.OUTAGE, OUTAGE_MARGINS),
    Cause.OUTAGE: (Level.OUTAGE, OUTAGE_MARGINS),
    Cause.REFUSAL: (Level.NEW_RIGHTS, REFUSAL_MARGINS),
}
_PYTHONS_WORDS = re.compile(
    r"\[Errno |\[SSL|_ssl\.c:|\b[A-Z]\w+(Error|Exception)(\(|\"$)|object has no attribute|object is not |NoneType"
    r"|Event loop is closed|Cannot connect to host|Connect call failed|<\w+Transport |bad file descriptor"
)


def cause_of(incident: Incident) -> Cause:
    if incident.is_fault or _PYTHONS_WORDS.search(incident.text):
        return Cause.UNKNOWN
    return ordinary_errors.cause_of(incident.text)


def is_due(incident: Incident, now: float) -> bool:
    """Return whether it is too late for the evidence that would excuse the incident."""
    cause = cause_of(incident)
    return cause not in _EXCUSES or incident.time + _EXCUSES[cause][1].before_s < now


class Judge:
    """Judges the incidents of one cluster. It remembers the lone errors that it let pass, in case they repeat."""

    def __init__(self) -> None:
        self._times: dict[str, list[float]] = collections.defaultdict(list)

    def surprises(self, incidents: Iterable[Incident], periods: Sequence[Period]) -> list[Incident]:
        in_order = sorted(incidents, key=lambda each: each.time)
        return [incident for incident in in_order if self._is_surprise(incident, periods)]

    def _is_surprise(self, incident: Incident, periods: Sequence[Period]) -> bool:
        cause = cause_of(incident)
        if cause not in _EXCUSES:
            return cause is Cause.UNKNOWN
        if disturbances.is_near(incident.time, periods, *_EXCUSES[cause]):
            return False
        if cause in (Cause.OUTAGE, Cause.REFUSAL):
            return True
        return self._count_and_see_if_it_repeats(incident)

    def _count_and_see_if_it_repeats(self, incident: Incident) -> bool:
        # Ports, delays and revisions differ between two attempts. The object's name does not.
        key = re.sub(r"\b[\d.]+m?s?\b", "", str(incident))
        times = [time for time in self._times[key] if incident.time - time <= REPEATS_WINDOW_S]
        times.append(incident.time)
        self._times[key] = times
        return len(times) >= REPEATS_MIN and max(times) - min(times) >= REPEATS_SPAN_S_MIN
