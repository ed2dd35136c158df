"""Pure: the periods in which a cluster was disturbed, from the evidence in its own logs.

A line that says that a machine or a component has gone begins a period, and one that says that it serves again ends the
period. So a period grows by itself on a busy computer, and the margins around it only have to cover the peers' retries.

What never comes back, such as a removed machine, leaves the cluster disturbed for the rest of its life.
"""

import enum
import math
import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from kubette.tools.log_check import incidents
from kubette.tools.log_check.incidents import Line


class Level(enum.IntEnum):
    """How much a disturbance explains. Each level explains all that the lower ones do."""

    SLOWNESS = 1  # Requests may time out.
    OUTAGE = 2  # A peer may be away, and a cache may be behind.
    NEW_RIGHTS = 3  # The API server may not know a client or its rights yet.


class Sign(NamedTuple):
    """At `time`, `subject` went down or came up. If it comes up without having gone down, that is a moment's period."""

    time: float
    subject: str
    is_down: bool
    level: Level


class Period(NamedTuple):
    start: float
    end: float
    level: Level


class Margins(NamedTuple):
    before_s: float
    after_s: float


# Only the restarts of these excuse a refusal. Otherwise a controller that exits for lack of a rule would excuse itself.
_HOLDERS_OF_RIGHTS = ("etcd", "kube-apiserver", "kubelet")
# What each component logs once it serves. The other components may come back without a word, or on another machine, so
# their ends and starts are only moments.
_SERVES = {
    "containerd": '"containerd successfully booted"',
    "etcd": "ready to serve client requests",
    "kube-apiserver": '"Serving securely"',
    "kubelet": '"Started kubelet"',
}
_OTHER_STARTS = ('"Attempting to acquire leader lease"', '"Successfully acquired lease"', ' Proxier"', "CoreDNS-")
_UNIT_CHANGED = re.compile(r"(Starting|Stopping|Stopped) \S+\.service|\S+\.service: (Main process exited|Deactivated)")
_CONTAINER_EXITED = re.compile(r'"Container exited" pod="([^"]*)".* name="([^"]*)"')
_MACHINE_CHANGED = re.compile(r'"(Started machine|Resumed machine|Paused machine|Machine went off)" machine="([^"]*)"')
_ETCD_IS_SLOW = re.compile(r'"msg": ?"(request stats|apply request took too long)"')
_ETCD_ELECTS = re.compile(r" became (pre-candidate|candidate|leader|follower) at term ")


def sign_in(line: Line) -> Sign | None:
    if line.program == "supervisor":
        return _of_supervisor(line)
    if exited := _CONTAINER_EXITED.search(line.text):
        pod, container = exited.groups()
        if not incidents.is_named_like_component(pod, container):
            return None
        return _of_component(line._replace(program=container), is_down=True)
    if _UNIT_CHANGED.match(line.text):
        return _of_component(line, is_down=True)
    if line.program in _SERVES and _SERVES[line.program] in line.text:
        return _of_component(line, is_down=False)
    if any(words in line.text for words in _OTHER_STARTS):
        return Sign(line.time, "a start", False, Level.OUTAGE)
    if line.program == "etcd" and _ETCD_ELECTS.search(line.text):
        return Sign(line.time, "an election", False, Level.OUTAGE)
    if line.program == "etcd" and _ETCD_IS_SLOW.search(line.text):
        return Sign(line.time, "a slow request", False, Level.SLOWNESS)
    return None


def _of_supervisor(line: Line) -> Sign | None:
    if changed := _MACHINE_CHANGED.search(line.text):
        is_down = changed[1] in ("Paused machine", "Machine went off")
        return Sign(line.time, f"machine {changed[2]}", is_down, Level.NEW_RIGHTS)
    if '"Gateway ended and was started again"' in line.text:
        return Sign(line.time, "the gateway", False, Level.OUTAGE)
    return None


def _of_component(line: Line, is_down: bool) -> Sign:
    level = Level.NEW_RIGHTS if line.program in _HOLDERS_OF_RIGHTS else Level.OUTAGE
    return Sign(line.time, f"{line.program} on {line.place}", is_down and line.program in _SERVES, level)


def sign_of_fault(record: Mapping[str, Any]) -> Sign:
    """Read a record of the chaos journal."""
    return Sign(record["time"], f"fault {record['id']}", record["event"] != "healed", Level.NEW_RIGHTS)


def compute_periods(signs: Iterable[Sign]) -> list[Period]:
    periods = []
    down: dict[str, Sign] = {}
    for sign in sorted(signs, key=lambda each: each.time):
        if sign.is_down:
            down.setdefault(sign.subject, sign)
        else:
            periods.append(Period(down.pop(sign.subject, sign).time, sign.time, sign.level))
    return periods + [Period(sign.time, math.inf, sign.level) for sign in down.values()]


def is_near(time: float, periods: Iterable[Period], level: Level, margins: Margins) -> bool:
    """Return whether `time` is within the margins of a period that has at least this level."""
    return any(
        period.level >= level and period.start - margins.before_s <= time <= period.end + margins.after_s
        for period in periods
    )
