"""Pure: the doctor's rules and results. A condition is a kind of problem, and a finding is one case of it.

Each condition is about a part of the cluster (`parts.py`). `examine` leaves a case out for two reasons only: a
prerequisite of its part is broken or has never run, or it is a symptom whose cause was found. Neither depends on the
wording of a case, and no rule needs to know another.
"""

import functools
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from enum import Enum, auto
from operator import attrgetter
from types import ModuleType
from typing import Any

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.stdx.printable import printable
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts, Need, NotListedError, Outcome, names

ERROR = "error"
WARNING = "warning"
NOTE = "note"  # worth knowing, but no fault: the cluster counts as healthy
_SEVERITIES = (ERROR, WARNING, NOTE)
COMPUTER = ""  # in place of a machine's name
MACHINES = attrgetter("machines")
POWERED = attrgetter("powered")
CONTROL_PLANES = attrgetter("control_planes")
_Judge = Callable[..., Iterable["Seen"]]
_Subjects = Resource[Any] | Callable[[Facts], Iterable[object]]


class Role(Enum):
    """What a case says about its part."""

    FLAW = auto()  # Something is wrong, but the part may still work.
    SYMPTOM = auto()  # The part is broken. A flaw or an outage that explains this takes its place.
    OUTAGE = auto()  # The part is broken, and this is why. As a note, it says that the part was never set up.


class Part:
    """Something that works or is broken. Its methods make conditions of the functions that find their cases.

    Each machine has its own, unless it `is_shared`. Only a part that `is_live` can fail without any edit.
    """

    def __init__(self, *needs: "Part", is_shared: bool = False, is_live: bool = True) -> None:
        self.needs = needs
        self.is_shared = is_shared
        self.is_live = is_live
        self.symptom = functools.partial(self._rule, ERROR, Role.SYMPTOM)
        self.outage = functools.partial(self._rule, ERROR, Role.OUTAGE)
        self.error = functools.partial(self._rule, ERROR, Role.FLAW)
        self.warning = functools.partial(self._rule, WARNING, Role.FLAW)
        self.note = functools.partial(self._rule, NOTE, Role.FLAW)

    def _rule(
        self, severity: str, role: Role, name: str, title: str, over: _Subjects = lambda _: [()]
    ) -> Callable[[_Judge], "Condition"]:
        """Return a decorator. Its function judges one subject at a time: an object, or what `over` yields."""

        def make(judge: _Judge) -> Condition:
            @functools.wraps(judge)
            def find(facts: Facts) -> Iterable[Seen]:
                for subject in facts.all(over) if isinstance(over, Resource) else over(facts):
                    yield from judge(facts, *subject) if isinstance(subject, tuple) else judge(facts, subject)

            return Condition(name, severity, title, find, self, role)

        return make


@dataclass(frozen=True, slots=True)
class Remedy:
    """Commands that cure a fault. They are typed into one shell, and each needs the success of those before it."""

    id: str
    machine: str  # where root types them, or `COMPUTER` for the user's own shell
    lines: tuple[str, ...]
    caution: str = ""
    restarts: tuple[Part, ...] = ()  # These read their files again, and so meet any mistake in them.

    def __str__(self) -> str:
        return " && ".join(self.lines)


@dataclass(frozen=True, slots=True)
class Seen:
    """One case of a condition: its place, its symptom (in upstream's words, if any), its cause and its remedy.

    Where the evidence supports no advice, there is no remedy.
    """

    where: str
    what: str
    why: str = ""  # A note is printed without it, so its `what` has the reason too.
    remedy: Remedy | str = ""  # Text may name only commands that change nothing.
    is_note: bool = False  # This case is no fault, whatever its condition's severity.
    is_error: bool = False  # This case already does harm, although its condition only warns.
    names_cause: bool | None = None  # By default, every case does but a symptom.
    part: Part | None = None  # in place of its condition's
    role: Role | None = None
    on: tuple[str, ...] = ()  # the machines or the object whose part it is, if `where` does not tell
    needs: tuple[Part, ...] = ()  # the prerequisites of this case, beyond those of its part
    explains: tuple[Part, ...] = ()  # the other parts for which it plays the same role
    # Selects the cases that this one may have caused. They stay as evidence, but its remedy replaces theirs.
    suspects: Callable[["Case"], bool] | None = None


@dataclass(frozen=True, slots=True)
class Condition:
    """One row of the doctor's table. `id` is stable: scripts and tests name it."""

    id: str
    severity: str
    title: str
    find: Callable[[Facts], Iterable[Seen]]
    part: Part
    role: Role

    def __call__(self, facts: Facts) -> Iterable[Seen]:
        return self.find(facts)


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
        fields = asdict(replace(self, cure=None))
        if cure := self.cure:
            commands = [{"machine": cure.machine, "line": line} for line in cure.lines]
            fields["cure"] = {"id": cure.id, "commands": commands, "caution": cure.caution}
        return {key: value for key, value in fields.items() if value is not None}


_Place = tuple[Part, str]  # a part, and the machine or the object that has it


@dataclass(frozen=True, slots=True)
class Case:
    """A finding with its place among the parts."""

    finding: Finding
    seen: Seen
    part: Part
    role: Role
    on: tuple[str, ...]

    @property
    def is_fault(self) -> bool:
        return self.finding.severity != NOTE

    def places(self, *parts: Part) -> set[_Place]:
        return {(part, "" if part.is_shared else name) for part in parts for name in self.on}

    def prerequisites(self) -> set[_Place]:
        return self.places(*self.part.needs, *self.seen.needs)

    def possible_causes(self) -> set[_Place]:
        return self.places(self.part) | self.prerequisites()


def examine(facts: Facts, conditions: Iterable[Condition]) -> list[Finding]:
    """Return the cases that no other one explains: errors, warnings, then notes, each in the table's order."""
    cases = _cases(facts, conditions)
    # What was never set up is no fault, and what waits for it must not count as broken.
    absent = _hit(case for case in cases if case.role is Role.OUTAGE and not case.is_fault)
    cases = [case for case in cases if absent.isdisjoint(case.prerequisites())]
    broken = _hit(case for case in cases if case.role is not Role.FLAW and case.is_fault)
    judged = [case for case in cases if broken.isdisjoint(case.prerequisites())]
    explained = _hit(case for case in judged if case.role is not Role.SYMPTOM and case.is_fault)
    shown = [case for case in judged if case.role is not Role.SYMPTOM or explained.isdisjoint(case.possible_causes())]
    shown = [_without_harmful_restart(case, shown, broken) for case in shown]
    for suspect in [case for case in shown if case.seen.suspects]:
        shown = _blame(suspect, shown)
    found = dict.fromkeys(case.finding for case in shown)
    return sorted(found, key=lambda finding: _SEVERITIES.index(finding.severity))


def _hit(cases: Iterable[Case]) -> set[_Place]:
    return {place for case in cases for place in case.places(case.part, *case.seen.explains)}


def _cases(facts: Facts, conditions: Iterable[Condition]) -> list[Case]:
    homes = _homes(facts)
    if facts.objects:
        failed = {probe.subject.partition(".")[0] for probe in facts.tried(Need.LIST, Outcome.FAILED)}
        facts = replace(facts, unlisted=failed - facts.objects.keys())
    cases = []
    for condition in conditions:
        try:
            cases += [_case(facts, homes, condition, seen) for seen in condition.find(facts)]
        except NotListedError:
            continue  # The failed list is reported.
        except Exception as error:  # One rule that trips over an odd object must not cost the user all the others.
            what = f"the rule {condition.id} has failed: {type(error).__name__}: {error}"
            seen = Seen("kubette doctor", what, "this is a bug in kubette", "please report it")
            own = Condition("kubette-fault", ERROR, "a rule has failed", condition.find, Part(is_live=False), Role.FLAW)
            cases.append(_case(facts, homes, own, seen))
    return cases


def _homes(facts: Facts) -> dict[str, str]:
    """Return the machine of each Node and each pod, by the name under which findings speak of it."""
    homes = {}
    for node in facts.all(resources.NODES):
        if machine := facts.machine_of(meta.name(node)):
            homes[str(ref("node", node))] = machine.name
    for pod in facts.all(resources.PODS):
        if machine := facts.machine_of(pod["spec"].get("nodeName", "")):
            homes[str(ref("pod", pod))] = machine.name
    return homes


def _case(facts: Facts, homes: dict[str, str], condition: Condition, seen: Seen) -> Case:
    """Make a case fit for any report. Its texts quote the cluster, so they may contain anything."""
    where, what, why, remedy = map(printable, (seen.where, seen.what, seen.why, str(seen.remedy)))
    severity = ERROR if seen.is_error else condition.severity
    severity = NOTE if seen.is_note else severity
    cure = seen.remedy if isinstance(seen.remedy, Remedy) else None
    part = seen.part or condition.part
    role = seen.role or condition.role
    names_cause = role is not Role.SYMPTOM if seen.names_cause is None else seen.names_cause
    is_symptom = not (cure or names_cause)
    finding = Finding(condition.id, severity, where, what, why, remedy, cure, condition.title, is_symptom)
    usual = names(facts.machines) if part.is_shared and facts.machines else (homes.get(seen.where, seen.where),)
    return Case(finding, seen, part, role, seen.on or usual)


def _advising(case: Case, advice: str) -> Case:
    return replace(case, finding=replace(case.finding, remedy=advice, cure=None))


def _without_harmful_restart(case: Case, cases: list[Case], broken: set[_Place]) -> Case:
    """Hold a cure back if it would restart a program that works only because it has not read its files again."""
    working = case.places(*case.finding.cure.restarts) - broken if case.finding.cure else set()
    for other in cases if working else ():
        if not other.finding.cure and not other.part.is_live and working & other.places(*other.seen.explains):
            return _advising(case, f"deal with {other.finding.id} first, because the cure for this needs a restart")
    return case


def _blame(suspect: Case, cases: list[Case]) -> list[Case]:
    """Make a case as grave as what it may have caused, and withdraw the advice of those findings."""
    caused = [case for case in cases if case.is_fault and suspect.seen.suspects and suspect.seen.suspects(case)]
    severity = min((case.finding.severity for case in (suspect, *caused)), key=_SEVERITIES.index)
    advice = "deal with the injected fault first, because this may come from it"
    changed = {case: _advising(case, advice) for case in caused}
    changed[suspect] = replace(suspect, finding=replace(suspect.finding, severity=severity))
    return [changed.get(case, case) for case in cases]


def faults(findings: Iterable[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.severity != NOTE]
