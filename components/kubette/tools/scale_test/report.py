"""The report of a scale test as text."""

from typing import Any

from kubette.stdx.tables import table


def text(result: dict[str, Any]) -> str:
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
    for one in result["levels"]:
        verdict = "MISSED" if one["missed"] else "not seen" if one["seconds"] is None else "met"
        levels.append((one["title"], _time(one["seconds"]), f"{one['limit']:g}s", verdict, one["of"]))
    failures = [f'Step "{one["name"]}" failed: {one["error"]}' for one in result["steps"] if one["error"]]
    return "\n" + "\n\n".join([table(steps), table(levels), *failures])


def _time(seconds: float | None) -> str:
    return "-" if seconds is None else f"{seconds:.2f}s"
