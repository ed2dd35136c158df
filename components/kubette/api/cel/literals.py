"""Pure: what is refused in an expression whose types are right: lists of mixed types, and patterns, times and templates that cannot be read."""

from collections.abc import Callable, Iterator

from kubette.api.cel.checker import Checked
from kubette.api.cel.library import interpolation, times
from kubette.api.cel.regex import compile_pattern
from kubette.api.cel.syntax import Aggregate, Bind, Call, Literal, Loop, Node, Select
from kubette.api.cel.values import EvaluationError

Issues = Iterator[tuple[int, str]]
_READERS: dict[str, Callable[[str], object]] = {"duration": times.parse_duration, "timestamp": times.parse_timestamp, "matches": compile_pattern}


def issues(checked: Checked, node: Node, may_mix: bool = False) -> Issues:
    below: list[Node | None] = []
    match node:
        case Select():
            below = [node.operand]
        case Call():
            yield from _unreadable(checked, node)
            below, may_mix = [*node.args], may_mix or node.function == "format"
        case Aggregate():
            if not node.is_object and not may_mix:
                yield from _mixed(checked, node)
            below = [part for entry in node.entries for part in (entry.key, entry.value)]
        case Loop():
            below = [node.over, node.condition, node.body]
        case Bind():
            below = [node.value, node.body]
    for one in filter(None, below):
        yield from issues(checked, one, may_mix)


def _mixed(checked: Checked, node: Aggregate) -> Issues:
    keys = [(entry.key, checked.types[entry.key]) for entry in node.entries if entry.key]
    values = []
    for entry in node.entries:
        found = checked.types[entry.value]
        values.append((entry.value, found.params[0] if entry.is_optional and found.params else found))
    for column in (keys, values):
        odd = [(part.at, f"expected type '{column[0][1]}' but found '{found}'") for part, found in column if found != column[0][1]]
        yield from odd if keys else odd[:1]


def _unreadable(checked: Checked, call: Call) -> Issues:
    match call.function, call.args:
        case "format", [Literal(value=template), Aggregate(entries=entries)]:
            yield from _template(checked, call, template, [entry.value for entry in entries])
        case function, args if function in _READERS and isinstance(text := args[call.is_member], Literal) and isinstance(text.value, str):
            try:
                _READERS[function](text.value)
            except (ValueError, EvaluationError):
                yield text.at, f"invalid {function} argument"


def _template(checked: Checked, call: Call, template: str, args: list[Node]) -> Issues:
    used = 0
    try:
        for verb, _ in interpolation.clauses(template, len(args)):
            if not interpolation.fits(verb, given := checked.types[args[used]]):
                yield args[used].at, interpolation.misfit(verb, given)
                return
            used += 1
    except EvaluationError as error:
        yield call.at, str(error)
        return
    if used < len(args):
        yield call.at, f"too many arguments supplied to string.format (expected {used}, got {len(args)})"
