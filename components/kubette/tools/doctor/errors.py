"""Pure: picks the errors that still repeat from any program's log, with one entry for each text.

No program says that an error is over. So an error counts as over when its next line is overdue, by its own rhythm.
"""

import itertools
import json
import re
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubette.api import caveats
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.tools import redaction
from kubette.tools.doctor import log_causes, pod_states, reading
from kubette.tools.doctor.commands import subject
from kubette.tools.doctor.facts import Facts, Need
from kubette.tools.doctor.finding import Finding, faults

LAST_WORDS = ", with the last words: "
_PAUSE_S_MAX = 150.0  # After a longer pause, the same text begins a new series.
_OVERDUE_S = 3.0
_EVENT_AGE_S_MAX = 600.0
# Every pod and every node has these events.
_ROUTINE = re.compile(r"Scheduled|Pull\w+|Created|Start\w+|Killing|Successful\w+|Node(Has|Alloc|Ready).*|Registered.*")
# Rules judge these by the present state, which an event outlasts.
_JUDGED = re.compile(r"BackOff|Failed(Create\w*|Mount|Scheduling)?|\w+NotReady|ProvisioningFailed|Unhealthy")
# Programs complain about each other while they start, so a cluster that works is held to these limits too.
_SPAN_S_MIN = 10.0
_SETTLING_S = 20.0
_HEADER = re.compile(r'^[IWEF]\d{4} [\d:.]+ +\d+ \S+\] |^time="[^"]*" level=\w+ ')
_ERROR = re.compile(
    r"^[WEF]\d{4} |^I\d{4} .*( err=|handshake error)|\blevel=(warning|error|fatal)\b"
    r'|^\{.*"(level":"(warn|error|fatal|panic)"|err":)|(?i:\[(warning|error|fatal|crit|alert|emerg)\]|^(error|fatal|panic)\b)'
)
# A server logs the first for every check of its port. etcd warns of the others when a request is slow, but succeeds.
HARMLESS = re.compile(
    r'(TLS handshake error|rejected connection).*(EOF|connection reset)|"(request stats|apply request took too long)"'
    r'(?!.*"error")'
)
# These only say that a program has exited. The exit has its own entry, with the last words.
_AFTERMATH = re.compile(
    r"with CrashLoopBackOff|Back-off restarting|\.service: Failed with result|^Failed to start \S+\.service"
)
_QUOTED = r'"(?:[^"\\]|\\.)*"'
_CAUSE = re.compile(rf"\b(?:err|error)=({_QUOTED})")
_DIAL = re.compile(r"dial tcp \S+ [a-z/: ]+")
_FILE = re.compile(r"\b(?:open|stat) /\S+")
_VARYING = re.compile(r'\\"[^"]*"|"[^"]*"|(?<![\w./:-])[\w./:-]*\d[\w./:-]*')
# These follow from another program's failure, and say little about its cause.
_ECHO = re.compile(r"connection refused|connection reset|deadline exceeded|timed out|[Tt]imeout|no route to host|EOF")


class Line(NamedTuple):
    """A line of a log, or an event. `source` is a program or an object, and `is_error` is the journal's verdict."""

    source: str
    machine: str
    age_s: float
    text: str
    is_error: bool = False


@dataclass(frozen=True, slots=True)
class Entry:
    """An error that repeats, or the exit of a program. `text` is the newest wording."""

    sources: tuple[str, ...]
    machines: tuple[str, ...]
    text: str
    count: int
    first_age_s: float
    last_age_s: float
    is_exit: bool = False
    is_workload: bool = False


def is_error(line: Line) -> bool:
    return (line.is_error or bool(_ERROR.search(line.text))) and not HARMLESS.search(line.text)


def repeating(lines: Iterable[Line]) -> list[Entry]:
    """Return the errors that have been logged more than once, and are not overdue."""
    entries = []
    for alike in _by_text(filter(is_error, lines)):
        series = alike[:1]
        for earlier in alike[1:]:
            if earlier.age_s - series[-1].age_s > _PAUSE_S_MAX:
                break
            series.append(earlier)
        moments = sorted({round(line.age_s) for line in series})  # Many lines at once are one attempt.
        if len(moments) > 2 and series[0].age_s <= 2 * _rhythm_s(moments) + _OVERDUE_S:  # A back-off doubles.
            entries.append(_entry(series))
    return entries


def _rhythm_s(ages_s: Sequence[int]) -> float:
    """Return the pause between an error's latest lines. One long gap lies between two incidents, and is no rhythm."""
    pauses = [later - sooner for sooner, later in itertools.pairwise(ages_s[:6])]
    return max(statistics.median(pauses), min(pauses[0], 2 * pauses[1]))


def exits(lines: Iterable[Line], is_workload: bool = False) -> list[Entry]:
    """Return an entry for each kind of exit that these lines describe."""
    return [_entry(alike, True, is_workload) for alike in _by_text(lines)]


def of_events(facts: Facts, findings: Sequence[Finding]) -> list[Entry]:
    """Return what has lately happened to the failing objects, and to the pods that the failing pods have replaced."""
    places = {finding.where for finding in faults(findings)}
    unready = [pod for pod in facts.all(resources.PODS) if pod_states.is_active(pod) and not pod_states.is_serving(pod)]
    # The pods of one owner share the beginning of their names.
    families = tuple(f"{meta.namespace(p)}/{p['metadata'].get('generateName') or meta.name(p)}" for p in unready)
    lines = []
    for event in facts.all(resources.EVENTS):
        about = subject(event)
        age_s = facts.now - reading.event_time(event)
        is_failing = str(about) in places or f"{about.namespace}/{about.name}".startswith(families)
        reason = event.get("reason", "")
        is_known = _ROUTINE.fullmatch(reason) or _JUDGED.fullmatch(reason) or caveats.LABEL in meta.labels(event)
        if is_failing and age_s < _EVENT_AGE_S_MAX and not is_known:
            lines.append(Line(str(about), "", age_s, f"{reason}: {event.get('message')}"))
    lines.sort(key=lambda line: line.age_s)
    return [_entry(alike) for alike in reading.grouped(lines, lambda line: line.text.partition(":")[0]).values()]


def is_disproved(entry: Entry, facts: Facts, probed_age_s: float) -> bool:
    """Return whether an error is a failed call of the API server that the doctor's own calls have since outlived."""
    is_call = _ECHO.search(entry.text) and any(f":{machine.api_port}" in entry.text for machine in facts.control_planes)
    return bool(is_call) and entry.last_age_s > probed_age_s and facts.works(Need.CLIENT)


def persists(entry: Entry, started_age_s: float, probed_age_s: float) -> bool:
    """Return whether an error has outlasted the latest start of a component, or the doctor's successful requests."""
    if entry.first_age_s - entry.last_age_s < _SPAN_S_MIN:
        return False
    return entry.last_age_s < max(probed_age_s, started_age_s - _SETTLING_S)


def most_telling(entries: Sequence[Entry], count_max: int) -> list[Entry]:
    """Choose from entries that are sorted by age. No program gets a second entry before the others have had one."""
    ranks = {}
    for index, entry in enumerate(entries):
        is_echo = not entry.is_exit and bool(_ECHO.search(entry.text))
        earlier = [one for one in entries[:index] if (one.sources, one.is_exit) == (entry.sources, entry.is_exit)]
        ranks[entry] = (is_echo, entry.is_workload, not entry.is_exit, len(earlier))
    chosen = sorted(entries, key=ranks.__getitem__)[:count_max]
    return [entry for entry in entries if entry in chosen]


def message(text: str) -> str:
    """Return a line without its header. One in JSON gets the form of klog's."""
    try:
        fields = json.loads(text) if text.startswith("{") else {}
    except (ValueError, RecursionError):
        fields = {}
    if "msg" not in fields:
        return _HEADER.sub("", text).removeprefix("msg=")
    shown = [name for name in fields if name not in ("level", "ts", "logger", "caller", "msg", "stacktrace")]
    return " ".join([json.dumps(fields["msg"]), *(f"{name}={json.dumps(fields[name])}" for name in shown)])


def _by_text(lines: Iterable[Line]) -> Iterable[list[Line]]:
    """Group the lines, each group with the newest first."""
    kept = [line for line in lines if not _AFTERMATH.search(line.text) or line.text.startswith("exited")]
    kept.sort(key=lambda line: line.age_s)
    return reading.grouped(kept, lambda line: _gist(message(line.text).replace(line.machine, ""))).values()


def _gist(text: str) -> str:
    """Reduce a text to its message, its files and the end of its error, without other names and numbers."""
    ending, has_last_words, words = text.partition(LAST_WORDS)
    if has_last_words:
        return ending + _gist(words.replace(LAST_WORDS, ""))
    if dial := _DIAL.search(text):
        return dial[0]  # Every request to a server that is down fails for the same reason.
    files = "".join(_FILE.findall(text))
    if structured := re.match(_QUOTED, text):
        cause = _CAUSE.search(text)
        text = structured[0][1:-1] + (" " + cause[1][1:-1].rpartition(": ")[2] if cause else "")
    return _VARYING.sub("", f"{text} {files}")


def _entry(alike: Sequence[Line], is_exit: bool = False, is_workload: bool = False) -> Entry:
    text = b"".join(redaction.redacted([message(alike[0].text).encode(errors="replace")])).decode()
    return Entry(
        tuple(sorted({line.source for line in alike})),
        tuple(sorted({line.machine for line in alike if line.machine})),
        log_causes.shortened(text.replace('\\"', '"')),
        len(alike),
        round(alike[-1].age_s, 1),
        round(alike[0].age_s, 1),
        is_exit,
        is_workload,
    )
