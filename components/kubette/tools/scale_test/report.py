"""Pure: the report of a scale test as text."""

from typing import TypedDict

from kubette.stdx.printable import paragraphs, printable
from kubette.stdx.tables import table
from kubette.tools.scale_test.service_levels import CallLatency, Level


class StepResult(TypedDict):
    name: str
    at: float
    seconds: float
    ready: int
    started: int
    startupP50: float | None
    startupP99: float | None
    error: str


class Report(TypedDict):
    passed: bool
    nodes: int
    steps: list[StepResult]
    levels: list[Level]
    calls: list[CallLatency]
    pods: list[dict[str, float]]
    answers: list[dict[str, float]]


def text(result: Report) -> str:
    steps = [("STEP", "TIME", "READY", "STARTED", "PODS/S", "STARTUP P50", "P99")]
    for one in result["steps"]:
        rate = f"{one['started'] / one['seconds']:.0f}"
        steps.append(
            (
                one["name"],
                _time(one["seconds"]),
                str(one["ready"]),
                str(one["started"]),
                rate,
                _time(one["startupP50"]),
                _time(one["startupP99"]),
            )
        )
    levels = [("SERVICE LEVEL", "MEASURED", "LIMIT", "RESULT", "OF")]
    for level in result["levels"]:
        verdict = "MISSED" if level["missed"] else "not seen" if level["seconds"] is None else "met"
        levels.append((level["title"], _time(level["seconds"]), f"{level['limit']:g}s", verdict, level["of"]))
    failures = [f'Step "{one["name"]}" failed: {one["error"]}' for one in result["steps"] if one["error"]]
    return printable("", paragraphs(table(steps), table(levels), *failures))


def _time(seconds: float | None) -> str:
    return "-" if seconds is None else f"{seconds:.2f}s"
