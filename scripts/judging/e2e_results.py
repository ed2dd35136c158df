"""Read Ginkgo's reports of the end-to-end suite, and compare them with the list of expected failures."""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

import yaml

MESSAGE_LENGTH_MAX = 300
_SIG = re.compile(r"\[(sig-[\w-]+)\]")
_SETUP = "setup"


class SuiteError(Exception):
    """The suite cannot be run, or its results cannot be read. The message names the cause."""


class Outcome(Enum):
    """The values are the headings of the table."""

    PASSED = "passed"
    FAILED = "failed"
    EXPECTED_FAILURE = "expected to fail"
    UNEXPECTED_PASS = "listed but passed"
    SKIPPED = "skipped"


@dataclass(frozen=True)
class Result:
    name: str
    state: str  # Ginkgo's word, such as passed, failed, skipped, timedout or interrupted.
    message: str = ""

    @property
    def sig(self) -> str:
        found = _SIG.search(self.name)
        return found[1] if found else _SETUP

    def outcome(self, expected: Mapping[str, str]) -> Outcome:
        is_listed = self.name in expected
        if self.state == "skipped":
            return Outcome.SKIPPED
        if self.state == "passed":
            return Outcome.UNEXPECTED_PASS if is_listed else Outcome.PASSED
        if is_listed and self.state != "interrupted":
            return Outcome.EXPECTED_FAILURE
        return Outcome.FAILED


def read_expected_failures(text: str) -> dict[str, str]:
    """Return the reason for each listed test, by the test's name."""
    try:
        groups = yaml.safe_load(text) or []
    except yaml.YAMLError as error:
        raise SuiteError(f"cannot read the expected failures: {error}") from None
    reasons = {}
    for group in groups:
        if not isinstance(group, dict) or not group.get("reason") or not isinstance(group.get("tests"), list):
            raise SuiteError(
                f"cannot read the expected failures: this entry needs a reason and a list of tests: {group}"
            )
        reasons |= dict.fromkeys(group["tests"], group["reason"])
    return reasons


def read_report(report: list[dict[str, Any]]) -> list[Result]:
    """Return the tests that the selection included, and any step of the suite's own setup that failed."""
    results = []
    for spec in report[0].get("SpecReports") or []:
        state = spec["State"]
        message = spec.get("Failure", {}).get("Message", "")
        if spec["LeafNodeType"] != "It":
            if state not in ("passed", "skipped", "interrupted"):
                results.append(Result(spec["LeafNodeType"], state, message))
        elif spec.get("NumAttempts"):  # A test that the selection left out was never attempted.
            results.append(Result(_name(spec), state, message))
    return results


def _name(spec: dict[str, Any]) -> str:
    texts = [*(spec.get("ContainerHierarchyTexts") or []), spec["LeafNodeText"]]
    return " ".join(" ".join(texts).split())


def has_any_run(results: Sequence[Result]) -> bool:
    return any(result.state != "skipped" for result in results)


def is_as_expected(results: Sequence[Result], expected: Mapping[str, str]) -> bool:
    outcomes = {result.outcome(expected) for result in results}
    return has_any_run(results) and not outcomes & {Outcome.FAILED, Outcome.UNEXPECTED_PASS}


def summary(results: Sequence[Result], expected: Mapping[str, str]) -> str:
    """List each surprise, and then count the outcomes by SIG."""
    lines = []
    counts: dict[str, Counter[Outcome]] = defaultdict(Counter)
    for result in sorted(results, key=lambda one: one.name):
        outcome = result.outcome(expected)
        counts[result.sig][outcome] += 1
        if outcome is Outcome.FAILED:
            message = " ".join(result.message.split())
            lines.append(f"FAILED {result.name}\n    {message[:MESSAGE_LENGTH_MAX]}")
        elif outcome is Outcome.UNEXPECTED_PASS:
            lines.append(f"PASSED, but listed as an expected failure: {result.name}\n    {expected[result.name]}")
    lines.append(f"{'SIG':24}" + "".join(f"  {outcome.value}" for outcome in Outcome))
    lines += [_row(sig, counts[sig]) for sig in sorted(counts)]
    lines.append(_row("total", sum(counts.values(), Counter())))
    if not has_any_run(results):
        lines.append("FAILED: every selected test has skipped itself, so nothing was checked.")
    return "\n".join(lines)


def _row(label: str, counts: Counter[Outcome]) -> str:
    cells = [f"  {counts[outcome]:{len(outcome.value)}}" for outcome in Outcome]
    return f"{label:24}" + "".join(cells)
