"""Pure: the longer texts that a learner reads, in the terminal or on the web page."""

import dataclasses
import re
import textwrap
from collections.abc import Mapping, Sequence

from kubette.stdx.printable import multiline, printable
from kubette.stdx.tables import table
from kubette.tools.lab import exam
from kubette.tools.lab.exercise import Exercise

_NAMES_MAX = 12
_COLUMNS_MAX = 100
_EXPLANATION_COLUMNS = 76  # The result of an exam indents it by four.
_FENCED = re.compile(r"(```.*?(?:```|\Z)|~~~.*?~~~|<pre\b.*?</pre>)", re.DOTALL)
_WORD = re.compile(r"(?:`[^`]*`|\S)+")  # Code in backticks counts as one word, because it may be a command.
# A line of prose goes on in the next one, unless that begins a list item, a heading, a table or an indented block.
_SOFT_BREAK = re.compile(r"^([^\s#|].*)\n(?![\s#|>]|[-*+] |---|\d+[.)] |\Z)", re.MULTILINE)


@dataclasses.dataclass(frozen=True, slots=True)
class Domain:
    topic: str
    weight: int
    score: int


@dataclasses.dataclass(frozen=True, slots=True)
class Graded:
    name: str
    title: str
    score: str
    missing: list[str]
    solution: str
    explanation: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class Result:
    verdict: str
    domains: list[Domain]
    tasks: list[Graded]


def unwrapped(text: str) -> str:
    """Put each paragraph on one line, and leave blocks of code as they are."""
    parts = _FENCED.split(text)
    parts[::2] = [_SOFT_BREAK.sub(r"\1 ", prose) for prose in parts[::2]]
    return "".join(parts)


def wrapped(text: str, columns: int) -> str:
    """Fit the prose to a terminal. With 0 columns, the text keeps its lines."""
    if not columns:
        return text
    width = min(columns, _COLUMNS_MAX)
    parts = _FENCED.split(unwrapped(text))
    for index in range(0, len(parts), 2):
        parts[index] = "\n".join(_filled(line, width) for line in parts[index].split("\n"))
    return "".join(parts)


def _filled(line: str, width: int) -> str:
    """Break one line of prose. An indented line may be a command, which could not be pasted with a break in it."""
    if len(line) <= width or line.startswith((" ", "\t", "|")):
        return line
    rows: list[str] = []
    for word in _WORD.findall(line):
        if rows and len(rows[-1]) + 1 + len(word) <= width:
            rows[-1] += f" {word}"
        else:
            rows.append(word)
    return "\n".join(rows)


def undoing(cluster: str, what: str, objects: Sequence[str] | None, files: Sequence[str]) -> str:
    lines = [f'Undoing the changes to cluster "{cluster}" since {what} began.']
    if objects is None:
        lines.append("  objects: all changes, which cannot be listed now")
    for noun, names in (("objects", objects), ("files", files)):
        if names:
            more = f", and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else ""
            lines.append(f"  {noun}: {', '.join(names[:_NAMES_MAX])}{more}")
    return printable(*lines)


def with_names(advice: str, cluster: str, machine: str) -> str:
    """Fill in the real names, because the advice is meant to be pasted."""
    return advice.replace("$CLUSTER", cluster).replace("$MACHINE", machine)


def left_out(names_by_reason: Mapping[str, Sequence[str]]) -> str:
    lines = ["note: the exam leaves out these exercises. Add what they need before your next exam, not during one."]
    for reason, names in names_by_reason.items():
        lines.append(multiline(textwrap.indent(f"{', '.join(names)}: {reason}", "  ")))
    return printable(*lines)


def clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes // 60}:{minutes % 60:02}:{rest:02}"


def solution(exercise: Exercise, style: str) -> str:
    parts = [wrapped(exercise.explanation, _EXPLANATION_COLUMNS) + "\n"] if exercise.explanation else []
    for step in exercise.steps("solve", style):
        parts.append(f"# On {step.at or 'the control plane'}:\n{step.shell}")
    return "\n".join(parts) or "Its author has given no solution."


def graded(exercise: Exercise, style: str, score: str, missing: list[str]) -> Graded:
    """Return a task's part of the result. Its explanation is apart from its commands, so a page can set it as prose."""
    explanation = ""
    if exercise.steps("solve", style):  # Otherwise the explanation is all the solution that there is.
        explanation = unwrapped(exercise.explanation)
        exercise = dataclasses.replace(exercise, explanation="")
    return Graded(exercise.name, exercise.title, score, missing, solution(exercise, style), explanation)


def verdict(percent: int) -> str:
    outcome = "passed" if percent >= exam.PASS_PERCENT else "not passed"
    return f"You have {outcome}, with a score of {percent}%. The pass mark is {exam.PASS_PERCENT}%."


def of_result(result: Result) -> str:
    """Return the report of an exam. The score comes last, where a terminal still shows it."""
    lines = []
    for number, task in enumerate(result.tasks, 1):
        lines.append(f"Task {number}, {task.title} ({task.name}): {task.score}")
        lines += still_missing(task.missing)
        if task.explanation:
            lines += ["  Explanation:", _indented(wrapped(task.explanation, _EXPLANATION_COLUMNS))]
        if task.solution:
            lines += ["  Solution:", _indented(task.solution)]
        lines.append("")
    rows = [(domain.topic, f"{domain.weight}%", f"{domain.score}%") for domain in result.domains]
    return printable(*lines, table([("DOMAIN", "WEIGHT", "SCORE"), *rows]), "", result.verdict)


def still_missing(messages: Sequence[str]) -> list[str]:
    """Return the list of the checks that have failed. What a check has printed follows on indented lines."""
    return [multiline(f"  - {text}") for text in messages]


def _indented(text: str) -> str:
    return multiline(textwrap.indent(text, "    "))
