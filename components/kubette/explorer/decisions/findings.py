"""Pure: the findings that a report's directory holds from one call to the next, and their file `findings.json`.

People quote a finding by its number, and may have waited a long time for it. So a finding keeps its number and its
files until its trials have passed, and no later finding gets that number.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from kubette.stdx.printable import printable


class KeptFinding(NamedTuple):
    """One finding. `logs` is a directory below that of the report, and the `marks` describe the finding's cause.

    `variants` has the differences of the other trials that the finding stands for, by their lines.
    """

    number: int
    scenario: str
    trial: str
    story: str
    differences: Sequence[str]
    replay: str
    logs: str = ""
    marks: Sequence[str] = ()
    variants: Mapping[str, Sequence[str]] = {}

    def __str__(self) -> str:
        lines = [f"Finding {self.number}, from an earlier call: {self.story}"]
        lines += [f"  - {difference}" for difference in self.differences[:1]]
        lines.append(f"  Replay: {self.replay}")
        return printable(*lines)


class FindingIndex(NamedTuple):
    """The findings that are open, and the highest number that any finding has had."""

    findings: Sequence[KeptFinding] = ()
    last_number: int = 0

    def of_scenario(self, scenario: str) -> dict[str, KeptFinding]:
        """Return the findings of one test, command or sample, by their trials."""
        return {each.trial: each for each in self.findings if each.scenario == scenario}

    def symptoms_of(self, scenario: str, trial: str) -> list[str]:
        """Return all differences that the findings list for one trial."""
        listed: list[str] = []
        for finding in self.of_scenario(scenario).values():
            listed += finding.differences if finding.trial == trial else finding.variants.get(trial, ())
        return listed

    def as_json(self, signature: str) -> str:
        listed = [each._asdict() for each in self.findings]
        return json.dumps({"tool": signature, "last_number": self.last_number, "findings": listed}, indent=2)


def file_name(number: int) -> str:
    return f"finding-{number}.md"


def parse(content: bytes) -> FindingIndex:
    """Read `findings.json`, or the `report.json` of a release that had no such file. Raises ValueError."""
    document = json.loads(content)
    try:
        if "trials" in document:
            return _of_report(document)
        return FindingIndex(list(map(_of_entry, document["findings"])), int(document["last_number"]))
    except (KeyError, TypeError):
        raise ValueError("it does not have the form that the explorer writes") from None


def _of_entry(entry: dict[str, Any]) -> KeptFinding:
    finding = KeptFinding(**entry)
    return finding._replace(number=int(finding.number), variants=dict(finding.variants))


def _of_report(report: dict[str, Any]) -> FindingIndex:
    findings: list[KeptFinding] = []
    for trial in report["trials"]:
        if trial["verdict"] == "found":
            first_log = next(iter(trial.get("logs", ())), "")
            finding = KeptFinding(
                number=trial.get("finding") or len(findings) + 1,
                scenario=report["scenario"],
                trial=trial["trial"],
                story=trial["story"],
                differences=trial["differences"],
                replay=trial["replay"],
                logs=first_log.rpartition("/")[0],
            )
            findings.append(finding)
    return FindingIndex(findings, max((each.number for each in findings), default=0))
