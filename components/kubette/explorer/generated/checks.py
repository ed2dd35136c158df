"""Pure: judges the state after a step, by comparing it with what creating the same version directly has given.

The method is Acto's differential oracle. `excuses` knows the differences that are no bugs.
"""

import functools
import re
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kubette.explorer.decisions.recording import Recording, Request
from kubette.explorer.decisions.reference import LEFT_OVER, Difference, Group, Reference
from kubette.explorer.generated import causes, excuses, health, signs, stops, values
from kubette.explorer.generated.excuses import Excused, Excuses
from kubette.explorer.generated.scenario import SECOND, SECOND_SUFFIX
from kubette.explorer.generated.stops import Stop

OPERATOR = "The operator"
STILL_CHANGING_S = 0.3  # An object that has changed this shortly before a stop has no state to compare.
OUTAGE = "stops serving"  # the cause of the symptom that a second resource is ignored
HOLDING_DATA = ("statefulsets", "persistentvolumeclaims")


class Symptom(NamedTuple):
    """Symptoms with the same `cause` probably come from the same lines of the operator.

    `expected` is a field's value as JSON, or None if it should be unset. `size` is how many such objects there
    should be. An operator that never comes to rest keeps writing the `resource`. If the API refuses a write of that
    resource, `refusals` says how often it has done so.
    """

    difference: Difference
    cause: str
    expected: str | None = None
    size: int = 0
    resource: str = ""
    other_marks: frozenset[str] = frozenset()
    refusals: int = 0

    @property
    def marks(self) -> set[str]:
        """Return what another symptom may share with this one if it has the same cause."""
        return {self.cause, *self.other_marks}

    @property
    def signature(self) -> str:
        """Return what two symptoms share if they are the same mistake in the same object."""
        return f"{causes.general(self.difference.subject)}: {self.cause}"

    def resembles(self, other: "Symptom") -> bool:
        """Return whether a repetition that shows this symptom has shown the other one again."""
        return self.difference == other.difference or bool(self.marks & other.marks)

    def with_marks(self, marks: Collection[str]) -> "Symptom":
        return self._replace(other_marks=self.other_marks.union(marks))

    def marked_by(self, stop: Stop, opposite: Stop) -> "Symptom":
        """Return the symptom of a stop with the marks that the change in the opposite direction adds."""
        if stop.failing:
            return self  # The operator has tried, so the API's refusal is the cause.
        return self.with_marks(causes.of_inaction(self.difference, self.expected, stop, opposite))


class Comparison(NamedTuple):
    symptoms: list[Symptom]
    excused: list[Excused]


def snapshot(run: Recording) -> Recording:
    """Copy the present state. Pods and ReplicaSets only follow from their workloads, so they are left out."""
    objects = {key: each for key, each in run.objects.copy().items() if not each.is_replaceable}
    return Recording(requests=[*run.requests], changes=[*run.changes], objects=objects, ended_at=run.ended_at)


def misbehaviour(stop: Stop) -> list[Symptom]:
    """Return what is wrong whatever the state should be."""
    found = []
    if stop.crash:
        found.append(Symptom(Difference(OPERATOR, "", stop.crash, is_final=True), causes.of_crash(stop.crash)))
    resources = {str(each): each.base for each in stop.recording.writes()} if stop.loops else {}
    for write in stop.loops:
        problem = f'never comes to rest: it repeats "{write}" more than once a second'
        cause = f"repeats {values.MADE_UP.sub('', write)}"
        found.append(Symptom(Difference(OPERATOR, "", problem), cause, resource=resources.get(write, "")))
    return found


def has_served_second(stop: Stop, subject: str) -> bool:
    """Return whether the step has created a second resource, and the operator has written anything for that one."""
    if stop.step != SECOND:
        return False
    name = stops.name(subject) + SECOND_SUFFIX
    revisions = {each.revision for each in stop.requests if each.has_written}
    for change in stop.changes:
        is_named = name in change.label or any(name in f"{path} {value}" for path, value in change.fields)
        if change.revision in revisions and (is_named or change.action == "created"):
            return True
    return False


def outage(stop: Stop, subject: str, usual: Stop | None) -> list[Symptom]:
    """Return a symptom if the operator ignores a second resource. `usual` is the same step beside the sample.

    The symptom's `resource` is the label of an object that the operator should have created, if one is known.
    """
    if has_served_second(stop, subject) or stop.crash:
        return []
    problem = f"stops serving other resources: it does nothing for {subject}{SECOND_SUFFIX}"
    awaited = usual.first_creation() if usual else None
    return [Symptom(Difference(OPERATOR, "", problem), OUTAGE, resource=awaited or "")]


def leftovers(stop: Stop, subject: str) -> list[Symptom]:
    """Return what a deletion of the resource with the label `subject` has left of it."""
    present = {each.label: each for each in stop.recording.objects.values() if not each.is_ignored}
    if subject in present:
        problem = f"is never deleted: it keeps the finalizer {' and '.join(stop.finalizers(subject))}"
        return [Symptom(Difference(subject, "", problem), causes.general(problem))]
    name = re.compile(rf"\b{re.escape(stops.name(subject))}\b")
    living = {each.uid for each in present.values()}
    found = []
    for label, summary in sorted(present.items()):
        if label in stop.preexisting or stops.kind(label) in excuses.STORAGE or living.intersection(summary.owners):
            continue
        # An object without an owner may be shared by all resources. A Secret may be the key to the data that stays.
        marks = [label, *(value for path, value in summary.fields.items() if path.startswith(".metadata."))]
        is_its_own = stops.kind(label) != "Secret" and any(name.search(mark) for mark in marks)
        if summary.owners or is_its_own:
            found.append(
                Symptom(Difference(label, "", "is left after the deletion"), f"leaves {causes.general(label)}")
            )
    return found


class Expectation:
    """What one version looks like when it is created directly.

    `noise` has the places that vary between the runs of the sample. A single run of another version cannot show them.
    """

    def __init__(self, stops: Sequence[Stop], subject: str, noise: Collection[str] = ()) -> None:
        self.stops = stops
        self.reference = Reference([stop.recording for stop in stops], STILL_CHANGING_S)
        self._subject = subject
        self.noise = noise
        self._state = self.reference.end_state(stops[0].recording)

    @functools.cached_property
    def variations(self) -> set[str]:
        first = Reference([self.stops[0].recording], STILL_CHANGING_S)
        found: set[str] = set()
        for stop in self.stops[1:]:
            found.update(difference.place for difference in first.differences(stop.recording))
        return found

    @functools.cached_property
    def vocabulary(self) -> set[str]:
        return set[str]().union(*(stop.vocabulary for stop in self.stops))

    def missing_in(self, other: "Expectation") -> list[str]:
        """Return the objects of this version that another one lacks, apart from those with random names."""
        return [label for label in self._state if label not in other._state and "*" not in label]  # noqa: SLF001

    def extra_objects(self, stop: Stop) -> list[str]:
        """Return the objects that a stop has and these runs lack, such as a claim that was kept on purpose."""
        return [each.subject for each in self.reference.differences(stop.recording) if each.problem == LEFT_OVER]

    def has_all_objects(self, stop: Stop) -> bool:
        return stop.labels.issuperset(label for label in self._state if "*" not in label)

    def is_healthy_as(self, other: "Expectation") -> bool:
        """Return whether the resource's status says as much about its health as the other's, and nothing worse."""
        return any(map(other.is_matched_in_health, self.stops))

    def is_matched_in_health(self, stop: Stop) -> bool:
        """Return whether the resource is as healthy at a stop as in one of these runs."""
        present = health.indicators(stop.fields(self._subject))
        for own in self.stops:
            usual = health.indicators(own.fields(self._subject))
            has_lost = any(verdict and not present.get(path) for path, verdict in usual.items())
            has_new = any(verdict is False and usual.get(path) is not False for path, verdict in present.items())
            if not has_lost and not has_new and (present or not usual):
                return True
        return False

    def new_failures(self, stop: Stop) -> list[Request]:
        """Return the requests that keep failing at a stop, but not in these runs."""
        usual = set[str]().union(*(each.failing for each in self.stops))
        return [each for each in stops.lasting_failures(stop.requests) if each.base not in usual]

    def new_complaint(self, stop: Stop) -> str:
        """Return what the operator has complained of at a stop, but not in these runs."""
        # The status and the latest lines say what lasts. An early event may be about a race.
        texts = reversed([*map(signs.error_of, stop.logged), *stop.said])
        return next((signs.shortened(each) for each in texts if signs.vocabulary([each]) - self.vocabulary), "")

    def refusal(self, stop: Stop) -> str:
        """Return the words in which the operator has told the user that it does not make this change, or nothing.

        What it also says of a new resource is not about the change, and neither is what it had said before.
        """
        usual = self.vocabulary.union(*(signs.vocabulary(each.remarks) for each in self.stops))
        earlier = [*stop.previous.said, *stop.previous.remarks] if stop.previous else []
        new = [each for each in (*stop.said, *stop.remarks) if each not in earlier and signs.vocabulary([each]) - usual]
        if failing := set(stop.failing).difference(*(each.failing for each in self.stops)):
            # It has tried and failed. It could have replaced an object without data, and must pass on other errors.
            messages = [signs.shortened(each.message).rstrip("…") for each in self.new_failures(stop)]
            new = [each for each in new if _quotes(each, messages) and failing.issubset(HOLDING_DATA)]
        elif stop.has_effect_beyond(self._subject):  # A warning beside its work is no refusal, unless it says so.
            new = list(filter(signs.is_refusal, new))
        else:
            new = [each for each in new if each in stop.said or signs.is_refusal(each)]
        return signs.shortened(new[0]) if new else ""

    def symptoms(self, stop: Stop, updated: Collection[str] = ()) -> list[Symptom]:
        return self.compare(stop, updated).symptoms

    def compare(self, stop: Stop, updated: Collection[str] = ()) -> Comparison:
        """Return how a stop differs. The operator is known to update the objects with the `updated` labels."""
        differences = self._differences(stop)
        present = self.reference.end_state(stop.recording)
        judge = Excuses(stop, self._subject, self._state, present, differences, updated)
        unexcused = []
        excused = []
        for difference in differences:
            if excuse := judge.of(difference):
                excused.append(Excused(difference, excuse))
            else:
                unexcused.append(difference)
        return Comparison(self._as_symptoms(unexcused, stop, present, updated), excused)

    def without_excuses(self, stop: Stop, updated: Collection[str]) -> list[Symptom]:
        """Return a symptom for each difference, even for one that `compare` would excuse."""
        return self._as_symptoms(self._differences(stop), stop, self.reference.end_state(stop.recording), updated)

    def _differences(self, stop: Stop) -> list[Difference]:
        differences = [each for each in self.reference.differences(stop.recording) if not each.is_final]
        differences = [each for each in differences if not self._is_noise(each, stop)]
        differences.sort(key=lambda each: each.path.startswith(".status."))  # A status only follows from the rest.
        return differences

    def _as_symptoms(
        self, differences: Sequence[Difference], stop: Stop, present: Mapping[str, Group], updated: Collection[str]
    ) -> list[Symptom]:
        changed = {self.reference.pattern(label) for label in (*stop.changed, *updated)}
        found = []
        for difference in differences:
            actual = present[difference.subject].fields.get(difference.path) if difference.path else None
            found.append(self._symptom(difference, stop, difference.subject in changed, actual))
        return found

    def _is_noise(self, difference: Difference, stop: Stop) -> bool:
        """Return whether a difference is noise.

        A value that is random in the sample counts in a version that sets it.
        """
        if difference.place not in self.noise:
            return False
        expected = self.stops[0].fields(difference.subject).get(difference.path)
        return expected is None or all(edit.encoded != expected for edit in stop.step or ())

    def _symptom(self, difference: Difference, stop: Stop, is_updated: bool, actual: str | None) -> Symptom:
        label = difference.subject
        earlier = stop.previous.step if stop.previous else None
        marks = causes.of_change(difference, earlier or (), stop.step or ())
        if difference.path:
            expected = self._state[label].fields.get(difference.path)
            symptom = Symptom(difference, causes.of_field(difference, expected, is_updated, actual), expected)
            own_mark = causes.of_manner(difference, expected, actual)
            # Many operators only ever scale a workload. The ledger drops this mark once the template was updated.
            # It could not do that for a workload whose name is different in each run.
            if difference.path.startswith(stops.POD_TEMPLATE) and "*" not in label:
                marks.add(causes.never_updated(stops.template_of(label)))
        else:
            size = self._state[label].size if label in self._state else 0
            own_mark = causes.general(str(difference))
            symptom = Symptom(difference, own_mark, size=size)
        failed = self.new_failures(stop)
        if request := next((each for each in failed if stops.is_about(each, label)), None):
            return symptom._replace(cause=causes.of_failure(request))
        if failed:
            # The failure may have kept the operator from this object. So this says nothing about other trials.
            return symptom._replace(cause=f"{own_mark} while {causes.of_failure(failed[0])}")
        return symptom.with_marks({own_mark, *marks})


def _quotes(text: str, messages: Sequence[str]) -> bool:
    return any(message in text for message in messages)
