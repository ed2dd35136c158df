"""Pure: a history records the clients' calls and results, the watch events, and observations of the cluster.

Its file has one JSON object on each line. Times are seconds since the recording began. The verdict depends only on the
history, so it can be saved and judged again anywhere.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

FORMAT = 1
ETCD = "etcd"
API = "api"
WRITES = ("put", "cas", "delete")
LISTS = ("list", "peek")


class HistoryError(ValueError):
    """The text is not a valid history. The message says where the problem is."""


class Begin(NamedTuple):
    """The first line. `started` is the Unix time."""

    format: int
    cluster: str = ""
    started: float = 0.0


class Call(NamedTuple):
    """An operation on a register (see `linearizability.Operation`), or a read of all keys.

    Such a read is a `list`, or a `peek`, which may be stale. `revision` is the store's revision when the call took
    effect, or 0 if the store did not report it.
    """

    store: str
    client: str
    kind: str
    call: float
    ret: float | None = None
    key: str = ""
    argument: Any = None
    result: Any = None
    revision: int = 0

    @property
    def may_have_changed(self) -> bool:
        return self.kind in WRITES and (self.ret is None or self.kind == "put" or self.result not in (0, False))

    @property
    def value(self) -> str | None:
        """Return the value that a write stores."""
        value: str | None = self.argument[1] if self.kind == "cas" else self.argument
        return value


class Opened(NamedTuple):
    """A watch starts or resumes on a server, and asks for the changes from revision `start` on."""

    store: str
    watch: str
    time: float
    server: str
    start: int


class Shown(NamedTuple):
    """One message of a watch. A message without events is a bookmark.

    An event is (revision, key, value, revision of creation, previous value).
    """

    store: str
    watch: str
    time: float
    revision: int
    events: Sequence[Sequence[Any]]


class Overdue(NamedTuple):
    """A watch had not delivered a write long after its server had returned that write to a reader."""

    store: str
    watch: str
    time: float
    revision: int


class Look(NamedTuple):
    """One inspection of the cluster for one promise.

    Each item of `wrong` is a list of lines, of which the first is a summary. `unseen` says what could not be inspected,
    and why.
    """

    promise: str
    time: float
    seen: str = ""
    wrong: Sequence[Sequence[str]] = ()
    unseen: Sequence[str] = ()


class Fault(NamedTuple):
    """Records an action of `kubette chaos` during the check."""

    time: float
    what: str


class End(NamedTuple):
    """The last line.

    A history without it lacks the calls that were in flight, so their effects would be unexplained.
    """

    time: float


Line = Begin | Call | Opened | Shown | Overdue | Look | Fault | End
_TYPES: dict[str, Any] = {
    kind.__name__.lower(): kind for kind in (Begin, Call, Opened, Shown, Overdue, Look, Fault, End)
}


@dataclass(slots=True)
class History:
    begin: Begin
    calls: list[Call] = field(default_factory=list)
    watched: list[Opened | Shown | Overdue] = field(default_factory=list)
    looks: list[Look] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    duration_s: float = 0.0


def keys_of(register: str) -> tuple[str, ...]:
    """Return a register's keys. A name that ends in a slash has two, so that half a transaction would show."""
    return (register + "a", register + "b") if register.endswith("/") else (register,)


def register_of(key: str) -> str:
    return key[:-1] if key[-2:] in ("/a", "/b") else key


def encode(line: Line) -> str:
    return json.dumps({"type": type(line).__name__.lower(), **line._asdict()}, separators=(",", ":")) + "\n"


def parse(texts: Iterable[str]) -> History:
    """Read a history from the lines of its file. Raises HistoryError."""
    history = None
    has_ended = False
    watches: set[tuple[str, str]] = set()
    for number, text in enumerate(texts, 1):
        if not text.strip():
            continue
        try:
            line = _decode(text)
            if has_ended or isinstance(line, Begin) != (history is None):
                raise HistoryError(
                    'a history has one line of the type "begin", its first, and one of the type "end", its last'
                )
            if isinstance(line, Begin) and line.format != FORMAT:
                raise HistoryError(f"format {line.format} is not known to this release, which reads format {FORMAT}")
            if isinstance(line, Shown | Overdue) and (line.store, line.watch) not in watches:
                raise HistoryError(f'watch "{line.watch}" was not opened')
        except HistoryError as error:
            raise HistoryError(f"line {number}: {error}") from None
        if isinstance(line, Begin):
            history = History(line)
            continue
        assert history is not None
        if isinstance(line, Call):
            history.calls.append(line)
        elif isinstance(line, Look):
            history.looks.append(line)
        elif isinstance(line, Fault):
            history.faults.append(line)
        elif isinstance(line, End):
            history.duration_s = line.time
            has_ended = True
        else:
            watches.add((line.store, line.watch))
            history.watched.append(line)
    if history is None or not has_ended:
        raise HistoryError(
            "it is empty" if history is None else 'it has no line of the type "end": the recording was cut off'
        )
    return history


def _decode(text: str) -> Line:
    try:
        fields = json.loads(text)
    except (ValueError, RecursionError):
        fields = None
    if not isinstance(fields, dict):
        raise HistoryError("not a JSON object")
    kind = _TYPES.get(str(fields.pop("type", "")))
    if kind is None:
        raise HistoryError(f'"type" must be one of {", ".join(_TYPES)}')
    for name, value in fields.items():
        if name not in kind._fields:
            raise HistoryError(f'unknown field "{name}"')
        if not _FIELDS.get(name, _is_text)(value):
            raise HistoryError(f'"{name}" cannot be {json.dumps(value)[:60]}')
    for name in kind._fields:
        if name not in fields and name not in kind._field_defaults:
            raise HistoryError(f'"{name}" is missing')
    line: Line = kind(**fields)
    if isinstance(line, Call):
        _check_call(line)
    return line


def _check_call(call: Call) -> None:
    is_argument, is_result = _KINDS[call.kind]
    if not is_argument(call.argument):
        raise HistoryError(f"the argument of a {call.kind} cannot be {json.dumps(call.argument)[:60]}")
    if call.ret is not None and not is_result(call.result):
        raise HistoryError(f"the result of a {call.kind} cannot be {json.dumps(call.result)[:60]}")
    if call.ret is not None and call.ret < call.call:
        raise HistoryError("it returned before it was called")


_Test = Callable[[Any], bool]


def _is_text(value: object) -> bool:
    return isinstance(value, str) and not any(
        "\ud800" <= letter <= "\udfff" for letter in ("" if value.isascii() else value)
    )


def _is_value(value: object) -> bool:
    return value is None or _is_text(value)


def _is_revision(value: object) -> bool:
    return type(value) is int and 0 <= value < 1 << 63


def _is_time(value: object) -> bool:
    return (type(value) is int or type(value) is float) and abs(value) < 1e12


def _is_nothing(value: object) -> bool:
    return value is None


def _is_state(value: object) -> bool:
    return isinstance(value, dict) and all(map(_is_text, (*value, *value.values())))


def _list_of(test: _Test) -> _Test:
    return lambda value: isinstance(value, list) and all(map(test, value))


def _row_of(*tests: _Test) -> _Test:
    return lambda value: (
        isinstance(value, list)
        and len(value) == len(tests)
        and all(test(each) for test, each in zip(tests, value, strict=True))
    )


# The argument and the result of each kind of call.
_KINDS: dict[str, tuple[_Test, _Test]] = {
    "get": (_is_nothing, _is_value),
    "put": (_is_text, _is_nothing),
    "cas": (_row_of(_is_value, _is_text), lambda value: isinstance(value, bool)),
    "delete": (_is_nothing, _is_time),
    **dict.fromkeys(LISTS, (_is_nothing, _is_state)),
}
# All other fields are strings.
_FIELDS: dict[str, _Test] = {
    **dict.fromkeys(("format", "revision", "start"), _is_revision),
    **dict.fromkeys(("started", "time", "call"), _is_time),
    **dict.fromkeys(("argument", "result"), lambda _: True),
    "ret": lambda value: value is None or _is_time(value),
    "store": lambda value: value in (ETCD, API),
    "kind": lambda value: _is_text(value) and value in _KINDS,
    "events": _list_of(_row_of(_is_revision, _is_text, _is_value, _is_revision, _is_value)),
    "wrong": _list_of(lambda lines: bool(lines) and _list_of(_is_text)(lines)),
    "unseen": _list_of(_is_text),
}
