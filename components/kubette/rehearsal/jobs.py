"""Reads the inputs, and runs one job on them."""

import dataclasses
from collections.abc import Callable

from kubette.api import releases
from kubette.importer import account, gaps, wholeness
from kubette.importer.reading import inputs
from kubette.importer.reading.errors import InputError
from kubette.importer.survey import Survey
from kubette.rehearsal import restore, shortcomings
from kubette.rehearsal.report import Report
from kubette.rehearsal.request import Request
from kubette.stdx.clock import SYSTEM_CLOCK


def run(request: Request, tell: Callable[[str], None]) -> Report:
    """Return the report. `tell` hears how far the job has come. Raises InputError."""
    job = request["job"]
    now = SYSTEM_CLOCK.host_wall()
    tell("reading the inputs")
    try:
        survey = Survey(inputs.read(request["inputs"], needs_objects=job != "upgrade"))
    except InputError as error:
        if job != "restore":
            raise
        return restore.of_unreadable(error)
    found = gaps.find(survey)
    lacking = wholeness.shortcomings(survey, found)
    facts = list(account.of_inputs(survey, now))
    if job == "restore":
        report = restore.rehearse(survey, request["over"], now)
    elif job == "upgrade":
        report = _upgrade(survey, request["to"], now)
    else:
        report = _night(survey, found, request, tell)
    findings = shortcomings.combined(job, survey.contents, lacking, report.findings)
    return dataclasses.replace(report, facts=[*facts, *report.facts], findings=findings)


def _upgrade(survey: Survey, wanted: str, now: float) -> Report:
    from kubette.rehearsal.upgrade import plan

    target = releases.parse(wanted) if wanted else _next_release(survey)
    upgrade = plan.rehearse(survey, target, now)
    return Report(f"The upgrade from {upgrade.start} to {target}", [], upgrade.findings, steps=upgrade.steps)


def _next_release(survey: Survey) -> releases.Release:
    if not survey.contents.found_release:
        raise InputError("cannot rehearse an upgrade: the inputs do not show the cluster's release; add its Nodes")
    minor = releases.parse(survey.contents.found_release).minor + 1
    return releases.latest(f"v1.{min(max(minor, releases.OLDEST_MINOR), releases.NEWEST_MINOR)}")


def _night(survey: Survey, found: gaps.Gaps, request: Request, tell: Callable[[str], None]) -> Report:
    from kubette.rehearsal.night import waves

    for obj in list(gaps.made_up(survey)):
        survey.contents.add(obj)
    if request["job"] == "drain":
        return waves.rehearse_drain(survey, found, request["nodes"], request["at_once"], tell)
    return waves.rehearse_outage(survey, found, request["nodes"], request["zone"], tell)
