"""Judges one report of the doctor, given what has really been done to the cluster.

Every check holds at any moment and on any computer. None of them demands that a failure has shown yet.
"""

import re
from collections.abc import Collection, Iterator
from typing import Any

Report = dict[str, Any]

# This advice changes nothing and blames nothing.
_LOOK = re.compile(
    r"(on [\w -]+: )?(kubectl (-n \S+ )?(get|describe|logs)|crictl (ps|logs)|journalctl|systemctl status) .*"
    r"|look (for its errors in|at) the log of .*|.*run kubette doctor again.*|deal with the injected fault first.*|"
)
# These are true of any cluster that is offline.
_ALWAYS_RIGHT = ("stand-in-image", "caveat")
_OF_REQUESTS = {"client-refused", "list-failed", "write-failed", "logs-unavailable", "service-unreachable"}
_SCREEN_LINES = 25


def mistakes(report: Report, right: Collection[str]) -> list[str]:
    """Return what is wrong with a report. Only the conditions in `right` may tell the user to change something."""
    return [*_wrong_advice(report, right), *_wrong_findings(report), *_wrong_evidence(report)]


def _wrong_advice(report: Report, right: Collection[str]) -> Iterator[str]:
    for finding in (*report["findings"], *report["notes"]):
        is_look = "cure" not in finding and _LOOK.fullmatch(finding["remedy"])
        if not is_look and finding["id"] not in (*right, *_ALWAYS_RIGHT):
            yield f"{finding['id']} advises: {finding['remedy']}"


def _wrong_findings(report: Report) -> Iterator[str]:
    ids = [finding["id"] for finding in report["findings"]]
    if "kubette-fault" in ids:
        yield "kubette itself has failed"
    if "apiserver-unreachable" in ids and _OF_REQUESTS.intersection(ids):
        yield "each request that the API server has failed has a finding of its own"
    if "fault-injected" in ids and ids[0] != "fault-injected":
        yield "the injected fault is not the first finding"
    if re.search(r"\b(cp|w)\d\b", str([report["findings"], report["notes"], report["sections"]])):
        yield "a machine has a second name"


def _is_fault_in_force(note: Report) -> bool:
    return "has not been healed" in note["what"] and "has not hit" not in note["why"]


def _wrong_evidence(report: Report) -> Iterator[str]:
    sections = {section["id"]: section for section in report["sections"]}
    if "cause" in sections and (report["healthy"] or report["has_cause"]):
        yield "the cause is called unknown, although there is no failure or a rule has named it"
    if "cause" in sections and any(_is_fault_in_force(note) for note in report["notes"]):
        yield "the cause is called unknown, although a fault has hit"
    has_listed = any(probe["subject"] == "configmaps" and probe["outcome"] == "worked" for probe in report["probes"])
    if not has_listed and sections.get("changes", {}).get("heading", "").startswith("Nothing that"):
        yield "nothing is said to have changed, although the objects were not listed"
    if any('code="OK"' in entry["text"] for entry in report["errors"]):
        yield "a successful request is shown as an error"
    if len(report["evidence"]) >= _SCREEN_LINES:
        yield "the evidence pushes the first finding off the screen"
