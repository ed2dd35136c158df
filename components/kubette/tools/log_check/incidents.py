"""Pure: finds the log lines that indicate trouble.

A *fault* is kubette's own: no input and no outage excuses it. An error line or a restart may follow from either.
Only the start of a line and its structure count, because a line may quote the output of a user's Python program.
"""

import enum
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

TRACEBACK_LINES_MAX = 60
# Nobody sends these to stop a program. The kernel or the program itself raises them.
CRASH_SIGNALS = {4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV", 13: "SIGPIPE", 31: "SIGSYS"}

_TRACEBACK = re.compile(r"( *\+ Exception Group )?Traceback \(most recent call last\):")
_END_OF_TRACEBACK = re.compile(r"(?: *\| )?([A-Za-z_].*)")
_WARNING = re.compile(r"\S+:\d+: \w*Warning: ")
_OF_INTERPRETER = (
    "Exception ignored ",
    "Exception in callback ",
    "Fatal Python error: ",
    "Future exception was never retrieved",
    "Task exception was never retrieved",
    "future: <Future finished exception=",  # It names the exception, which may have no traceback.
    "Task was destroyed but it is pending",
    "Unclosed client session",
    "Unclosed connect",
)
_PANIC_OF_DNS = "[ERROR] Recovered from panic"
_QUOTED = r'"((?:[^"\\]|\\.)*)"'
_KLOG = re.compile(rf"([IWE])\d{{4}} [\d:.]+ +\d+ \w+\.py\] {_QUOTED}(.*)")
_PAIR = re.compile(rf" (\w+)=(?:{_QUOTED}|(\S*))")
_KILLED = re.compile(r"\S+: Main process exited, code=(?:killed|dumped), status=(\d+)")
_GATEWAY_ENDED = re.compile(r'W.*\] "Gateway ended and was started again" status=(-?\d+)')


class Kind(enum.StrEnum):
    CRASH = "crashed"
    TRACEBACK = "logged a traceback"
    WARNING = "logged a warning of Python"
    INTERNAL_ERROR = "logged an internal error"
    ERROR = "logged an error"
    FAILED_PROBE = "failed its probe"
    OUT_OF_MEMORY = "ran out of memory"


class Line(NamedTuple):
    """One line of a program's log. `place` is a machine's name or "the host", and `time` is the Unix time there."""

    program: str
    place: str
    time: float
    text: str


@dataclass(frozen=True, slots=True)
class Incident:
    """One sign of trouble. `text` is one line. `details` are the lines of a traceback."""

    kind: Kind
    program: str
    place: str
    time: float
    text: str
    details: tuple[str, ...] = ()

    @property
    def is_fault(self) -> bool:
        return self.kind not in (Kind.ERROR, Kind.FAILED_PROBE, Kind.OUT_OF_MEMORY)

    def __str__(self) -> str:
        return f"{self.program} on {self.place} {self.kind}: {self.text}"


def is_named_like_component(pod: str, container: str) -> bool:
    """Return whether `pod` (NAMESPACE/NAME) is in kube-system and named after its container, as a component's is."""
    return pod.startswith(f"kube-system/{container}-")


def find(lines: Iterable[Line]) -> Iterator[Incident]:
    """Yield the incidents in a log. The lines of several programs may be mixed, as they are in a journal."""
    tracebacks: dict[str, Incident] = {}
    for line in lines:
        if line.program in tracebacks:
            tracebacks[line.program] = _continued(tracebacks[line.program], line.text)
            if _END_OF_TRACEBACK.fullmatch(line.text):
                yield tracebacks.pop(line.program)
        elif _TRACEBACK.match(line.text):
            tracebacks[line.program] = Incident(Kind.TRACEBACK, *line, details=(line.text,))
        elif incident := _of_line(line):
            yield incident
    yield from tracebacks.values()


def _continued(traceback: Incident, text: str) -> Incident:
    end = _END_OF_TRACEBACK.fullmatch(text)
    details = (*traceback.details, text)[-TRACEBACK_LINES_MAX:]
    return replace(traceback, text=end[1] if end else traceback.text, details=details)


def _of_line(line: Line) -> Incident | None:
    if ended := _GATEWAY_ENDED.match(line.text):
        return _of_gateways_end(line._replace(program="gateway"), int(ended[1]))
    if killed := _KILLED.match(line.text):
        return _of_signal(line, int(killed[1]))
    if line.text.startswith(_OF_INTERPRETER) or _WARNING.match(line.text):
        return Incident(Kind.WARNING, *line)
    if line.text.startswith(_PANIC_OF_DNS):
        return Incident(Kind.INTERNAL_ERROR, *line)
    if klog := _KLOG.fullmatch(line.text):
        pairs = {key: quoted or bare for key, quoted, bare in _PAIR.findall(klog[3])}
        if end := _of_containers_end(line, klog[2], pairs):
            return end
        return _of_entry(line, f'"{klog[2]}"{klog[3]}', is_error=klog[1] == "E", is_internal="exception" in pairs)
    if line.text.startswith("{") and ".py" in line.text:
        return _of_json(line)
    return None


def _of_containers_end(line: Line, message: str, pairs: Mapping[str, object]) -> Incident | None:
    """Find an incident in the kubelet's log of a failed probe or the runtime's of an exit. Signals show no sender."""
    container = str(pairs.get("containerName") or pairs.get("name"))
    if not is_named_like_component(str(pairs.get("pod")), container):
        return None
    line = line._replace(program=container)
    if message == "Message for Container of pod":
        return Incident(Kind.FAILED_PROBE, *line._replace(text=str(pairs.get("containerMessage"))))
    code = str(pairs.get("exitCode"))
    if message != "Container exited" or not code.isdecimal():
        return None
    if pairs.get("reason") == "OOMKilled":
        return Incident(Kind.OUT_OF_MEMORY, *line._replace(text="the kernel killed it"))
    return _of_signal(line, int(code) - 128)


def _of_gateways_end(line: Line, status: int) -> Incident | None:
    """Classify the gateway's exit. It has no configuration to refuse, so any exit code but 0 is a fault."""
    if status <= 0:
        return _of_signal(line, -status)
    return Incident(Kind.CRASH, *line._replace(text=f"exit code {status}"))


def _of_signal(line: Line, number: int) -> Incident | None:
    if number not in CRASH_SIGNALS:
        return None
    return Incident(Kind.CRASH, *line._replace(text=f"it died of {CRASH_SIGNALS[number]}"))


def _of_json(line: Line) -> Incident | None:
    """Find an incident in a JSON log line. etcd logs a level, and the other programs omit `v` for an error."""
    try:
        entry = json.loads(line.text)
    except ValueError:
        return None
    if ".py" not in str(entry.get("caller")):
        return None
    if end := _of_containers_end(line, str(entry.get("msg")), entry):
        return end
    is_error = entry["level"] in ("error", "fatal") if "level" in entry else "v" not in entry
    cause = entry.get("err") or entry.get("error")
    text = f'"{entry.get("msg")}"' + (f' err="{cause}"' if cause else "")
    return _of_entry(line, text, is_error, is_internal="exception" in entry)


def _of_entry(line: Line, text: str, is_error: bool, is_internal: bool) -> Incident | None:
    if not (is_error or is_internal):
        return None
    return Incident(Kind.INTERNAL_ERROR if is_internal else Kind.ERROR, *line._replace(text=text))
