"""What the examinations have shown so far. Several threads share one ledger."""

import itertools
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import NamedTuple

from kubette.explorer.decisions import results
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.decisions.results import Report, Result
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.decisions.trial import Trial
from kubette.explorer.generated import causes, checks, coverage, reactions, stops
from kubette.explorer.generated.checks import Expectation, Symptom
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.readiness import Trouble
from kubette.explorer.generated.scenario import SAMPLE, Scenario, ScenarioTrial, Version, path_text, step_text
from kubette.explorer.generated.stops import Stop
from kubette.stdx.clock import SYSTEM_CLOCK

STARTUP_MARGIN = 1.5
EXPECTATIONS_MAX = 64  # Each holds the state of a whole cluster.
# Until a state is suspect, a step ends after this much quiet, or after the operator's longest pause if that is more.
QUICK_QUIET_S = 1.5


class Suspicion(NamedTuple):
    """The last step of the scenario has ended in the `stop`. `files` has the logs of that run.

    The object with the label `first_creation` shows that the operator has seen the first version.
    """

    scenario: Scenario
    symptoms: list[Symptom]
    stop: Stop
    files: dict[str, str]
    first_creation: str | None = None
    proposals: Sequence[Proposal] = ()

    def candidates(self) -> list[Scenario]:
        """Return the scenarios that may show the symptoms again, from the simplest to the original."""
        steps = list(self.scenario.steps)
        for proposal in self.proposals:  # The other edits were there for the other changes of its batch.
            own = {*proposal.before, *proposal.after}
            steps = [step and tuple(filter(own.__contains__, step)) for step in steps]
        found = [*Scenario(tuple(steps)).shortenings(), self.scenario]
        if steps[-1] is not None and self.symptoms[0].difference.subject == checks.OPERATOR:
            found.insert(0, Scenario((steps[-1],)))
        return list(dict.fromkeys(found))


class Ledger:
    """Collects the results, and what was learnt about the operator.

    `announce` is called with each result and, for a new finding, with what has shown it.
    `effective` has the versions that have passed, with the number of objects that each adds or removes.
    `reactions` has the writes that follow each change that has passed. `trouble` says why the sample is not healthy.
    """

    def __init__(
        self, settings: Settings, report: Report, announce: Callable[[Result, Suspicion | None], None], is_replay: bool
    ) -> None:
        self.coverage = coverage.Coverage()
        self.reactions: dict[Scenario, reactions.Reaction] = {}
        self.trouble: Trouble | None = None
        self._updated: frozenset[str] = frozenset()
        self.effective: dict[Version, int] = {}
        self._settings = settings
        self._report = report
        self._announce = announce
        self.is_replay = is_replay
        self._lock = threading.RLock()
        self._expectations: dict[Version, Expectation] = {}
        self._unusable: list[str] = []
        self._subject = ""
        self._waiting: list[Suspicion] = []
        self._confirming: list[Suspicion] = []
        self._found: dict[int, Suspicion] = {}  # by the number of the finding
        self._also_seen: dict[int, list[str]] = {}
        self._passed_earlier: dict[Trial, Result] = {}
        self._began_at: dict[int, float] = {}  # when each thread has begun the work for its next result
        self._startup_s = 0.0
        self._slowest: list[Recording] = []  # the run in which the operator has paused for longest

    def expectation(self, version: Version) -> Expectation | None:
        with self._lock:
            return self._expectations.get(version)

    def learn(self, version: Version, stop: Stop, subject: str) -> Expectation:
        """Add a run that has created a version directly."""
        with self._lock:
            self._subject = subject
            known = self._expectations.pop(version, None)
            sample = self._expectations.get(SAMPLE)
            runs = [*known.stops, stop] if known else [stop]
            learnt = Expectation(runs, subject, sample.variations if sample else ())
            self._expectations[version] = learnt
            if len(self._expectations) > EXPECTATIONS_MAX:
                del self._expectations[next(each for each in self._expectations if each != SAMPLE)]
            self.note_pace(stop)
            return learnt

    def note_health(self, trouble: Trouble | None, stop: Stop) -> None:
        """Take in the sample's first run. If it has become healthy after a long silence, so may every version."""
        self.trouble = trouble
        times = [change.at for change in stop.changes if not change.is_trivial]
        silence_s = max((later - earlier for earlier, later in itertools.pairwise(times)), default=0.0)
        self._startup_s = min(STARTUP_MARGIN * silence_s, self._settings.patience)

    def note_reaction(self, change: Scenario, stop: Stop) -> None:
        """Remember what the operator has done in the last step of a scenario that has passed."""
        before, after = change.steps
        with self._lock:
            self.reactions[change] = reactions.reaction(stop.requests)
            if before == SAMPLE and after and stop.previous:
                self.effective[after] = len(stop.labels ^ stop.previous.labels)

    def note_pace(self, stop: Stop) -> None:
        """Record the operator's slowest reaction, unless it has a new complaint.

        An operator that cannot use a version retries ever more slowly, which says nothing about its usual pace.
        """
        with self._lock:
            sample = self._expectations.get(SAMPLE)
            if sample and stop.vocabulary <= sample.vocabulary:
                self._slowest = [max([*self._slowest, _without_heartbeats(stop)], key=Recording.slowest_reaction_s)]

    def updated_in(self, stop: Stop) -> Collection[str]:
        """Return the labels of the objects that the operator is known to update. A replay is too short to learn it."""
        return stop.labels if self.is_replay else self._updated

    def note_updates(self, stop: Stop) -> None:
        with self._lock:
            self._updated |= stop.updated

    def quiet_s(self, is_quick: bool = False) -> float:
        settings = self._settings
        if is_quick:
            quick = Settings(settle=min(QUICK_QUIET_S, settings.settle), patience=settings.patience)
            return quick.settle_after(self._slowest)
        return max(settings.settle_after(self._slowest), self._startup_s)

    def unaccepted(self, symptoms: Sequence[Symptom]) -> list[Symptom]:
        return [each for each in symptoms if not each.difference.is_accepted(self._settings.accept)]

    def unknown(self, symptoms: Sequence[Symptom]) -> list[Symptom]:
        """Return the symptoms that no finding explains."""
        with self._lock:
            return self._unexplained(symptoms, self._found.values())

    def is_suspected(self, symptoms: Sequence[Symptom]) -> bool:
        """Return whether the findings and the suspicions explain all these symptoms."""
        with self._lock:
            return not self._unexplained(symptoms, [*self._found.values(), *self._confirming, *self._waiting])

    def _unexplained(self, symptoms: Sequence[Symptom], others: Iterable[Suspicion]) -> list[Symptom]:
        marks: set[str] = set()
        for other in others:
            marks.update(*(each.marks for each in other.symptoms))
        marks -= set(map(causes.never_updated, self._updated))  # A later run has disproved these.
        explained = [each.difference for each in symptoms if each.marks & marks]
        # Objects of one kind that are left over together have one cause, and a status follows from the rest.
        groups = {
            (stops.kind(each.subject), each.problem)
            for each in explained
            if each.subject != checks.OPERATOR and not each.path
        }
        remaining = []
        for symptom in symptoms:
            difference = symptom.difference
            is_in_group = (stops.kind(difference.subject), difference.problem) in groups
            is_consequence = bool(explained) and difference.path.startswith(".status.")
            if difference not in explained and not is_in_group and not is_consequence:
                remaining.append(symptom)
        return remaining

    def suspect(self, suspicion: Suspicion) -> None:
        with self._lock:
            self._waiting.append(suspicion)

    def take_suspicion(self) -> Suspicion | None:
        """Return a suspicion to confirm and then to `release`.

        One that another explains stays on the list, because the other may fail or turn out to have another cause.
        """
        with self._lock:
            for index, suspicion in enumerate(self._waiting):
                if self._unexplained(suspicion.symptoms, [*self._found.values(), *self._confirming]):
                    self._confirming.append(self._waiting.pop(index))
                    return suspicion
        return None

    def release(self, suspicion: Suspicion) -> None:
        with self._lock:
            self._confirming = [each for each in self._confirming if each is not suspicion]

    def conclude(self, suspicion: Suspicion, verdict: str) -> None:
        """Put a suspicion into the report."""
        with self._lock:
            if verdict != results.UNCONFIRMED and not self.is_replay and not self.unknown(suspicion.symptoms):
                verdict = results.AGAIN
            elif verdict == results.FOUND and self.has_enough():
                verdict = results.NOT_COMPARED
            is_open = verdict == results.NOT_COMPARED
            remark = "The search ended before this was confirmed." if is_open else suspicion.stop.last_failure()
            result = self.result(suspicion.scenario, verdict, remark)
            result.differences = [each.difference for each in suspicion.symptoms]
            result.files = suspicion.files
            self.add(result, suspicion)
            if verdict in (results.FOUND, results.AGAIN):
                number = self._number_of_finding(suspicion)
                self.cover(suspicion.proposals, coverage.CHECKED, f"It shows finding {number}.")
                if verdict == results.AGAIN:
                    self._also_seen.setdefault(number, []).extend(
                        path_text(each.edit.path) for each in suspicion.proposals
                    )
            elif is_open:
                self.cover(suspicion.proposals, coverage.NOT_COMPARED, f"{result.differences[0]}. {remark}")
            else:
                self.cover(suspicion.proposals, coverage.CHECKED, "A difference did not show again with more patience.")

    def _number_of_finding(self, suspicion: Suspicion) -> int:
        return min(self._found, key=lambda number: len(self._unexplained(suspicion.symptoms, [self._found[number]])))

    def begin_work(self) -> None:
        self._began_at[threading.get_ident()] = SYSTEM_CLOCK.monotonic()

    def result(self, scenario: Scenario, verdict: str, remark: str) -> Result:
        """Return a result that has taken the time since this thread's last one, or since `begin_work`."""
        now = SYSTEM_CLOCK.monotonic()
        seconds = now - self._began_at.get(threading.get_ident(), now)
        self.begin_work()
        story = f"{scenario.story(self._subject)} {remark}".strip()
        return Result(ScenarioTrial(scenario=scenario), verdict, story, seconds)

    def add(self, result: Result, shown_by: Suspicion | None = None) -> None:
        with self._lock:
            is_found = result.verdict == results.FOUND
            if is_found and self.has_enough():
                return
            self._report.results.append(result)
            self._report.planned = max(self._report.planned, len(self._report.results))
            if is_found and shown_by:
                self._found[len(self._report.findings)] = shown_by
            self._announce(result, shown_by if is_found else None)

    def passed(self) -> list[Result]:
        """Return what a resumed search may leave out. It repeats the changes from which the faults get scenarios."""
        needed: list[Scenario] = []
        while scenario := reactions.best(self.reactions, needed):
            needed.append(scenario)
        repeated = set()
        for scenario in needed:
            repeated |= {
                ScenarioTrial(scenario=Scenario(2 * steps)) for steps in itertools.permutations(scenario.steps)
            }
        known = [*self._report.results, *self._passed_earlier.values()]
        return [each for each in known if each.verdict in results.GOOD and each.trial not in repeated]

    def resume(self, passed: Iterable[Result]) -> None:
        self._passed_earlier = {result.trial: result for result in passed}

    def maybe_resume(self, trial: Trial) -> bool:
        """Put a trial into the report if it has passed in the search that is resumed."""
        with self._lock:
            if earlier := self._passed_earlier.pop(trial, None):
                self._report.results.append(earlier)
            return earlier is not None

    def expect(self, count: int) -> None:
        """Add to the number of planned trials."""
        with self._lock:
            self._report.planned += count

    def cover(self, proposals: Iterable[Proposal], verdict: str, reason: str) -> None:
        with self._lock:
            for proposal in proposals:
                self.coverage.note(proposal.edit.path, verdict, reason)

    def leave_out(self, proposals: Sequence[Proposal], verdict: str, reason: str) -> None:
        """Note that some changes get no trial."""
        self.cover(proposals, verdict, reason)
        self.expect(-len(proposals))

    def leave_out_beyond(self, version: Version, proposals: Sequence[Proposal]) -> None:
        """Note that some changes begin at a version which the operator cannot use."""
        self.leave_out(proposals, coverage.SKIPPED, f"The operator cannot begin with {step_text(version)}.")
        if proposals:
            self._unusable.append(step_text(version))

    def close(self) -> None:
        """Complete the report."""
        report = self._report
        remaining = [*self._confirming, *self._waiting]
        for suspicion in remaining:
            self.conclude(suspicion, results.NOT_COMPARED)
        if doubts := [str(each.scenario) for each in remaining if self.unknown(each.symptoms)]:
            report.notes.append(
                f"These are suspect, but not confirmed. Try them with --replay: {coverage.some(doubts)}."
            )
        report.fields = self.coverage.fields()
        report.notes += [*self.notes(), "\n".join(coverage.summary(report.fields))]

    def notes(self) -> list[str]:
        also_seen = sorted(self._also_seen.items())
        notes = [
            f"Finding {number} was also seen with: {coverage.some(paths)}." for number, paths in also_seen if paths
        ]
        if self._unusable:
            listed = coverage.some(self._unusable)
            notes.append(f"To test more, give the sample values that work in place of these: {listed}.")
        return notes

    def has_findings(self) -> bool:
        return bool(self._report.findings)

    def has_enough(self) -> bool:
        return 0 < self._settings.max_findings <= len(self._report.findings)


def _without_heartbeats(stop: Stop) -> Recording:
    """Return the recording without heartbeats. A timer that only renews a timestamp is not worth waiting for."""
    run = stop.recording
    trivial = {change.revision for change in run.changes if change.is_trivial}
    return Recording(requests=[each for each in run.writes() if each.revision not in trivial], changes=run.changes)
