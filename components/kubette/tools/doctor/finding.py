"""Pure: the doctor's results. A condition is a kind of problem, and a finding is one case of it."""

import functools
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from operator import attrgetter
from types import ModuleType
from typing import Any

from kubette.client.resources import Resource
from kubette.stdx.printable import printable
from kubette.tools.doctor.facts import Facts, Need, NotListedError, Outcome
from kubette.tools.doctor.failures import OF_CONNECTION, Failure
from kubette.tools.doctor.links import SYMPTOMS, Link, Topic

ERROR = "error"
WARNING = "warning"
NOTE = "note"  # worth knowing, but no fault: the cluster counts as healthy
_SEVERITIES = (ERROR, WARNING, NOTE)
HOST = ""  # in place of a machine's name


@dataclass(frozen=True, slots=True)
class Command:
    """A line for root's shell on a machine, or for the user's shell on the host."""

    machine: str
    line: str


@dataclass(frozen=True, slots=True)
class Remedy:
    """Commands that cure a fault. They are typed into one shell, and each needs the success of those before it."""

    id: str
    commands: tuple[Command, ...]
    caution: str = ""

    def __str__(self) -> str:
        return " && ".join(command.line for command in self.commands)


@dataclass(frozen=True, slots=True)
class Seen:
    """One case of a condition: its place, its symptom (in upstream's words, if any), its cause and its remedy.

    A case is left out if one of its `causes` is found as a fault, or if it is among the `effects` of another case.
    Where the evidence supports no advice, there is no remedy.
    """

    where: str
    what: str
    why: str = ""  # A note is printed without it, so its `what` has the reason too.
    remedy: Remedy | str = ""  # Text may name only commands that change nothing.
    is_note: bool = False  # This case is no fault, whatever its condition's severity.
    causes: tuple[Link, ...] = ()
    effects: tuple[Link, ...] = ()
    about: tuple[Topic, ...] = ()  # what the links of other cases can select it by
    is_error: bool = False  # This case already does harm, although its condition only warns.
    names_cause: bool = False  # This case knows its cause, although its condition is a symptom.
    # The findings that this case may have caused. They stay as evidence, but this case's remedy replaces theirs.
    suspects: Link | None = None


@dataclass(frozen=True, slots=True)
class Condition:
    """One row of the doctor's table. `id` is stable: scripts and tests name it."""

    id: str
    severity: str
    title: str
    find: Callable[[Facts], Iterable[Seen]]

    def __call__(self, facts: Facts) -> Iterable[Seen]:
        return self.find(facts)


_Judge = Callable[..., Iterable[Seen]]
_Subjects = Resource[Any] | Callable[[Facts], Iterable[object]]
MACHINES = attrgetter("machines")
POWERED = attrgetter("powered")
CONTROL_PLANES = attrgetter("control_planes")


def rule(name: str, severity: str, title: str, over: _Subjects = lambda _: [()]) -> Callable[[_Judge], Condition]:
    """Make a condition of the function that finds its cases.

    With `over`, the function judges one subject at a time: an object of that resource, or what that function yields.
    """

    def make(judge: _Judge) -> Condition:
        @functools.wraps(judge)
        def find(facts: Facts) -> Iterable[Seen]:
            for subject in facts.all(over) if isinstance(over, Resource) else over(facts):
                yield from judge(facts, *subject) if isinstance(subject, tuple) else judge(facts, subject)

        return Condition(name, severity, title, find)

    return make


def rules_of(*modules: ModuleType) -> tuple[Condition, ...]:
    """Return the conditions of these modules in the order of their definitions, which is that of the findings."""
    return tuple(each for module in modules for each in vars(module).values() if isinstance(each, Condition))


@dataclass(frozen=True, slots=True)
class Finding:
    id: str
    severity: str
    where: str
    what: str
    why: str
    remedy: str
    cure: Remedy | None = None  # the remedy as data, if it consists of commands
    title: str = ""  # of its condition
    is_symptom: bool = False  # It only says what was seen.

    def to_json(self) -> dict[str, Any]:
        return {key: value for key, value in asdict(self).items() if value is not None}


def examine(facts: Facts, conditions: Iterable[Condition]) -> list[Finding]:
    """Return the cases that no other one explains: errors, warnings, then notes, each in the table's order."""
    cases = _cases(facts, conditions)
    effects = {(finding.id, link) for finding, seen in cases.items() for link in seen.effects}
    all_faults = faults(cases)
    found = []
    for finding, seen in cases.items():
        others = [other for other in all_faults if other is not finding]
        is_effect = any(source != finding.id and link.covers(finding, seen.about) for source, link in effects)
        has_cause = any(link.covers(other, cases[other].about) for link in seen.causes for other in others)
        if not is_effect and not has_cause:
            found.append(finding)
    for suspect in [finding for finding in found if cases[finding].suspects]:
        found = _blame(suspect, found, cases)
    return sorted(found, key=lambda finding: _SEVERITIES.index(finding.severity))


def _cases(facts: Facts, conditions: Iterable[Condition]) -> dict[Finding, Seen]:
    if facts.objects:
        failed = {probe.subject.partition(".")[0] for probe in facts.tried(Need.LIST, Outcome.FAILED)}
        facts = replace(facts, unlisted=failed - facts.objects.keys())
    cases = {}
    for condition in conditions:
        try:
            cases.update({_finding(condition, seen): seen for seen in condition.find(facts)})
        except NotListedError:
            continue  # The failed list is reported.
        except Exception as error:  # One rule that trips over an odd object must not cost the user all the others.
            what = f"the rule {condition.id} has failed: {type(error).__name__}: {error}"
            seen = Seen("kubette doctor", what, "this is a bug in kubette", "please report it", is_error=True)
            cases[_finding(replace(condition, id="kubette-fault", title="a rule has failed"), seen)] = seen
    return cases


def _blame(suspect: Finding, found: list[Finding], cases: dict[Finding, Seen]) -> list[Finding]:
    """Make a case as grave as what it may have caused, and withdraw the advice of those findings."""
    link = cases[suspect].suspects
    caused = [each for each in faults(found) if link and link.covers(each, ())]
    if not caused:
        return found
    remedy = "deal with the injected fault first, because this may come from it"
    changed = {each: replace(each, remedy=remedy, cure=None) for each in caused}
    changed[suspect] = replace(suspect, severity=min((each.severity for each in caused), key=_SEVERITIES.index))
    return [changed.get(each, each) for each in found]


def _finding(condition: Condition, seen: Seen) -> Finding:
    """Make a case fit for any report. Its texts quote the cluster, so they may contain anything."""
    where, what, why, remedy = map(printable, (seen.where, seen.what, seen.why, str(seen.remedy)))
    severity = ERROR if seen.is_error else condition.severity
    severity = NOTE if seen.is_note else severity
    cure = seen.remedy if isinstance(seen.remedy, Remedy) else None
    # A failed connection is an echo of something else, but an error such as "certificate has expired" is a cause.
    has_telling_error = set(Failure).intersection(seen.about) - {*OF_CONNECTION, Failure.OTHER}
    is_symptom = condition.id in SYMPTOMS and not (cure or seen.names_cause or has_telling_error)
    return Finding(condition.id, severity, where, what, why, remedy, cure, condition.title, is_symptom)


def faults(findings: Iterable[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.severity != NOTE]
