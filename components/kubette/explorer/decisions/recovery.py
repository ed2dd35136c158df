"""Pure: whether an operator that has ended with its test had enough time to recover from a fault.

Any other operator gets all the patience after the test. One that runs inside the test only gets the test's own
timeouts. A wrong state then proves nothing, unless the run shows that more time would not have helped.
"""

import collections

from kubette.explorer.decisions import trial
from kubette.explorer.decisions.recording import Change, Recording, Request
from kubette.explorer.decisions.reference import Reference
from kubette.explorer.decisions.trial import Trial


def has_created_too_much(run: Recording, reference: Reference) -> bool:
    """Return whether the operator has made more objects of some kind than usual, which no delay explains."""
    return _creates_more(run.writes(), [each.writes() for each in reference.runs])


def has_test_begun_again(run: Recording, reference: Reference) -> bool:
    """Return whether the test has made more objects than usual, as it does when it repeats a spec after a timeout."""
    return _creates_more(run.steps, [each.steps for each in reference.runs])


def has_gone_on(run: Recording, reference: Reference, hit_at: float, ended_at: float) -> bool:
    """Return whether the operator has gone on with its usual work after a failed request, before the test went on.

    A write that only reports the failure is no such work, because no step of an undisturbed run ends with it.
    """
    until = _next_step_at(run, hit_at, ended_at)
    revisions = {write.revision for write in run.writes() if hit_at < write.at < until}
    usual = _results_of_steps(reference)
    for change in run.changes:
        effects = _effects(change, reference).items()
        if change.revision in revisions and effects and usual.issuperset(effects):
            return True
    return False


def caught_up_at(run: Recording, tried: Trial, hit_at: float, healed_at: float) -> float | None:
    """Return when the operator's watch was up to date again, or None if it never was."""
    if trial.kind_of(tried) not in (trial.MissedEvents, trial.SkippedState):
        return healed_at or None
    fault = tried.fault
    for request in run.requests:
        is_watch = request.verb == "watch" and fault.resource.partition(".")[0] in ("", request.resource)
        if is_watch and request.client == fault.client and request.at > hit_at:
            return max(request.at, healed_at)
    return None


def idle_s(run: Recording, since: float, ended_at: float) -> float:
    """Return for how long the operator had written nothing when the test next went on, or ended."""
    until = _next_step_at(run, since, ended_at)
    return until - max([since, *(write.at for write in run.writes() if write.at < until)])


def _next_step_at(run: Recording, since: float, ended_at: float) -> float:
    return next((step.at for step in run.steps if step.at > since), ended_at)


def _creates_more(writes: list[Request], undisturbed: list[list[Request]]) -> bool:
    usual = collections.Counter[str]()
    for each in undisturbed:
        usual |= _creations(each)
    return bool(_creations(writes) - usual)


def _creations(writes: list[Request]) -> collections.Counter[str]:
    return collections.Counter(write.resource for write in writes if write.is_creation)


def _effects(change: Change, reference: Reference) -> dict[str, str | None]:
    label = reference.pattern(change.label)
    if change.action == "updated":
        return {f"{label} {path}": value for path, value in change.fields}
    return {label: change.action}


def _results_of_steps(reference: Reference) -> set[tuple[str, str | None]]:
    """Return each place with the values that it has at the end of a step."""
    found = set()
    for run in reference.runs:
        last = {}
        for change in run.changes:
            for place, value in _effects(change, reference).items():
                last[run.step_of(change.revision), place] = value
        found |= {(place, value) for (_, place), value in last.items()}
    return found
