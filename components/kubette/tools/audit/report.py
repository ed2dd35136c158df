"""Pure: how the results of an audit are shown."""

import collections
from collections.abc import Iterator, Sequence
from dataclasses import asdict

from kubette.stdx.printable import printable
from kubette.tools.audit import benchmark
from kubette.tools.audit.check import Result, Shortfall, Status


def has_passed(results: Sequence[Result], unexamined: Sequence[str]) -> bool:
    return not unexamined and all(result.status is not Status.FAIL for result in results)


def _totals(results: Sequence[Result]) -> dict[str, int]:
    counted = collections.Counter(result.status for result in results)
    return {status.value: counted[status] for status in Status}


def text(cluster: str, results: Sequence[Result], unexamined: Sequence[str]) -> str:
    """Render one line for each check, with its shortfalls below it."""
    lines = []
    for number, title in benchmark.SECTIONS.items():
        if section := [result for result in results if result.number.startswith(f"{number}.")]:
            lines += [f"{number} {title}", *(line for result in section for line in _lines(result)), ""]
    lines += [f"Not examined: {what}" for what in unexamined]
    totals = ", ".join(f"{count} {status}" for status, count in _totals(results).items())
    verdict = "passes" if has_passed(results, unexamined) else "does not pass"
    lines.append(f'Cluster "{cluster}" {verdict} ({benchmark.NAME}): {totals}.')
    return printable(*lines)


def _lines(result: Result) -> Iterator[str]:
    yield f"[{result.status}] {result.number} {result.title}" + (
        " (nothing here to judge)" if result.status is Status.INFO else ""
    )
    alike: dict[Shortfall, list[str]] = {}  # A shortfall that occurs in many places is printed once.
    for one in result.shortfalls:
        alike.setdefault(Shortfall("", one.seen, one.remedy, one.excuse), []).append(one.where)
    for one, places in alike.items():
        yield f"    seen: {', '.join(places)}: {one.seen}"
        if one.excuse:
            yield f"    why:  {one.excuse}"
        yield f"    do:   {one.remedy}"


def document(cluster: str, results: Sequence[Result], unexamined: Sequence[str]) -> dict[str, object]:
    return {
        "cluster": cluster,
        "benchmark": benchmark.NAME,
        "passed": has_passed(results, unexamined),
        "totals": _totals(results),
        "unexamined": list(unexamined),
        "checks": [asdict(result) for result in results],
    }
