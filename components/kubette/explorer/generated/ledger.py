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
from kubette.explorer.generated import causes, checks, coverage, reactions, structures
from kubette.explorer.generated.checks import Expectation, Symptom
from kubette.explorer.generated.coverage import Record
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.proposals import Omission, Proposal
from kubette.explorer.generated.readiness import Trouble, reports_success
from kubette.explorer.generated.scenario import (
    SAMPLE,
    SECOND,
    Path,
    Scenario,
    ScenarioTrial,
    Version,
    path_text,
    step_text,
)
from kubette.explorer.generated.stops import Stop
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import printable

STARTUP_MARGIN = 1.5
EXPECTATIONS_MAX = 256  # Each holds the state of a whole cluster.
# Until a state is suspect, a step ends after this much quiet, or after the operator's longest pause if that is more.
QUICK_QUIET_S = 1.5
_TRIAL_VERDICTS = {Outcome.PASSED: results.PASSED, Outcome.DECLINED: results.REFUSED}


class Suspicion(NamedTuple):
    """The last step of the scenario has ended in the `stop`. `files` has the logs of that run.

    The object with the label `first_creation` shows that the operator has seen the first version.
    `compared` is that of the last step's judgement.
    """

    scenario: Scenario
    symptoms: list[Symptom]
    stop: Stop
    files: dict[str, str]
    first_creation: str | None = None
    proposals: Sequence[Proposal] = ()
    compared: Scenario | None = None

    @property
    def marks(self) -> frozenset[str]:
        return frozenset[str]().union(*(each.marks for each in self.symptoms))

    @property
    def signatures(self) -> frozenset[str]:
        """Return those of the symptoms. A status only follows from the rest, so it is left out."""
        return frozenset(each.signature for each in self.symptoms if not each.difference.path.startswith(".status."))

    def candidates(self) -> list[Scenario]:
        """Return the scenarios that may show the symptoms again, from the simplest to the original."""
        last = self.scenario.steps[-1]
        found = self.scenario.shortenings()
        # The screening's waits are short, so a slow operator may have crashed on the step before the last.
        if self.stop.crash and self.stop.previous and self.stop.previous.step:
            found.insert(0, Scenario((self.stop.previous.step,)))
        if last not in (None, SECOND) and self.symptoms[0].difference.subject == checks.OPERATOR:
            found.insert(0, Scenario((last,)))
        return list(dict.fromkeys(found))


class Progress(NamedTuple):
    """All that a later search needs to go on from here. The fields are those of the ledger and its report."""

    results: list[Result]
    records: list[Record]
    suspicions: list[Suspicion]
    reactions: dict[Scenario, reactions.Reaction]
    effective: dict[Version, int]
    updated: frozenset[str]
    exhausted: set[Scenario]
    sightings: Sequence[structures.Sighting] = ()


class Ledger:
    """Collects the results, and what was learnt about the operator.

    `announce` is called with each result and, for a new finding or a variant of one, with what has shown it.
    `effective` has the versions that have passed, with the number of objects that each adds or removes.
    `reactions` has the writes that follow each change that has passed. `trouble` says why the sample is not healthy.
    The `exhausted` scenarios have had all their faults. `second_creation` has added a second resource to the sample.
    """

    def __init__(
        self, settings: Settings, report: Report, announce: Callable[[Result, Suspicion | None], None], is_replay: bool
    ) -> None:
        self.exhausted: set[Scenario] = set()
        self.second_creation: Stop | None = None
        self._planned: list[Proposal | Omission] = []
        self._records: list[Record] = []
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
        self._began_at: dict[int, float] = {}  # when each thread has begun the work for its next result
        self._sightings: list[structures.Sighting] = []
        self._whole: list[Path] = []  # the structures that these show to be passed on whole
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
            # On a busy computer, a run may end before the operator is done. It would make every state look right.
            finished = [each for each in runs if reports_success(each, subject)]
            learnt = Expectation(finished or runs, subject, sample.variations if sample else ())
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

    def note_sighting(self, sighting: structures.Sighting) -> None:
        with self._lock:
            self._sightings.append(sighting)
            self._find_whole_structures()

    def _find_whole_structures(self) -> None:
        fields = {each.edit.path for each in self._planned if isinstance(each, Proposal)}
        disproved = self._disproved_marks()
        sightings = [each._replace(marks=each.marks - disproved) for each in self._sightings]
        self._whole = structures.passed_on_whole(sightings, fields)

    def is_passed_on(self, change: Proposal) -> bool:
        """Return whether a change is inside a structure that the operator has been seen to pass on whole."""
        return any(structures.contains(each, change.edit.path) for each in self._whole)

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
            return self._unexplained(symptoms, self._report.findings)

    def is_suspected(self, symptoms: Sequence[Symptom]) -> bool:
        """Return whether the findings and the suspicions explain all these symptoms."""
        with self._lock:
            return not self._unexplained(symptoms, [*self._report.findings, *self._confirming, *self._waiting])

    def _unexplained(self, symptoms: Sequence[Symptom], others: Iterable[Suspicion | Result]) -> list[Symptom]:
        marks = set[str]().union(*(each.marks for each in others))
        marks -= self._disproved_marks()
        explained = [each.difference for each in symptoms if each.marks & marks]
        remaining = [each for each in symptoms if each.difference not in explained]
        if explained:  # A status follows from the rest.
            return [each for each in remaining if not each.difference.path.startswith(".status.")]
        return remaining

    def _disproved_marks(self) -> set[str]:
        """Return the marks that call an object never updated, although a later run has shown an update."""
        return set(map(causes.never_updated, self._updated))

    def suspect(self, suspicion: Suspicion) -> None:
        with self._lock:
            self._waiting.append(suspicion)

    def take_suspicion(self) -> Suspicion | None:
        """Return a suspicion to confirm and then to `release`.

        One that another explains stays on the list, because the other may fail or turn out to have another cause.
        """
        with self._lock:
            busy = [each.proposals for each in self._confirming if each.proposals]
            for index, suspicion in enumerate(self._waiting):
                if suspicion.proposals in busy:  # The change in the opposite direction may turn out to explain it.
                    continue
                if self._unexplained(suspicion.symptoms, [*self._report.findings, *self._confirming]):
                    self._confirming.append(self._waiting.pop(index))
                    return suspicion
        return None

    def release(self, suspicion: Suspicion) -> None:
        with self._lock:
            self._confirming = [each for each in self._confirming if each is not suspicion]

    def plan(self, changes: Sequence[Proposal], omissions: Sequence[Omission]) -> list[Proposal]:
        """Take in all changes of the search, and return those that a resumed search has not tried already."""
        self._planned = [*changes, *omissions]
        self._find_whole_structures()
        tried = {record.change.name for record in self._records}
        for suspicion in self._waiting:
            tried.update(each.name for each in suspicion.proposals)
        remaining = [each for each in changes if each.name not in tried]
        self.expect(len(remaining))
        return remaining

    def add_screening(self, change: Proposal, judgements: Sequence[Judgement], suspicions: Sequence[Suspicion]) -> None:
        """Take in all steps of one change at once, so that an interrupted search keeps all of them or none."""
        with self._lock:
            self._records += [Record(change, each) for each in judgements]
            self._waiting += suspicions
            if not suspicions:
                self.add_judgement(change.scenario, judgements[-1])

    def judgements_of(self, change: Proposal) -> list[Judgement]:
        """Return how the steps of a change have ended, under whichever name it was screened."""
        scenario = change.scenario
        with self._lock:
            alike = (each for each in self._records if each.change.edit == change.edit)
            return [each.judgement for each in alike if each.change.scenario == scenario]

    def add_judgement(self, scenario: Scenario, judgement: Judgement, changes: Sequence[Proposal] = ()) -> None:
        """Put a scenario that is not suspect into the report, and record it for the changes that it is about."""
        with self._lock:
            self._records += [Record(each, judgement) for each in changes]
            verdict = _TRIAL_VERDICTS.get(judgement.outcome, results.NOT_COMPARED)
            self.add(self.result(scenario, verdict, str(judgement)))

    def omit(self, change: Proposal, judgement: Judgement) -> None:
        """Record why a change gets no trial."""
        with self._lock:
            self._records.append(Record(change, judgement))
            self.expect(-1)

    def conclude(self, suspicion: Suspicion, verdict: str) -> None:
        """Put a suspicion into the report, unless it has to wait because there are enough findings."""
        with self._lock:
            if verdict == results.UNCONFIRMED:
                self.add(self._result_of(suspicion, verdict))
            elif known := self._finding_that_explains(suspicion):
                self._add_repetition(suspicion, known)
            elif verdict != results.FOUND:
                self._add_open(suspicion, verdict)
            elif self.has_enough():
                self._waiting.append(suspicion)
            else:
                self._add_finding(suspicion)

    def _finding_that_explains(self, suspicion: Suspicion) -> Result | None:
        trial = ScenarioTrial(scenario=suspicion.scenario)
        findings = self._report.findings
        if same := next((each for each in findings if each.trial == trial), None):
            return same
        if self.is_replay or self._report.earlier_finding(trial) or self.unknown(suspicion.symptoms):
            return None
        return min(findings, key=lambda finding: len(self._unexplained(suspicion.symptoms, [finding])))

    def _add_open(self, suspicion: Suspicion, verdict: str) -> None:
        if not any(each.is_open and each.change in suspicion.proposals for each in self._records):
            remark = "The search ended before this was confirmed."
            self._record(suspicion, detail=f"{suspicion.symptoms[0].difference}. {remark}")
            self.add(self._result_of(suspicion, verdict, remark))

    def _add_finding(self, suspicion: Suspicion) -> None:
        finding = self._result_of(suspicion, results.FOUND)
        earlier = self._report.earlier_finding(finding.trial)
        finding.marks = suspicion.marks.union(earlier.marks if earlier else ())
        finding.signatures = suspicion.signatures
        self._record(suspicion, finding=str(finding.trial))
        self.add(finding, suspicion)

    def _add_repetition(self, suspicion: Suspicion, finding: Result) -> None:
        line = str(finding.trial)
        # A change and its undoing often show the same.
        is_listed = any(each.finding == line and each.change in suspicion.proposals for each in self._records)
        self._record(suspicion, finding=line)
        if line == str(suspicion.scenario):
            finding.marks |= suspicion.marks
        elif not is_listed:
            finding.also_seen = [*finding.also_seen, f"{suspicion.scenario}: {suspicion.symptoms[0].difference}"]
            repetition = self._result_of(suspicion, results.AGAIN)
            # That both have one cause is a guess, so a repair must also be checked against any new symptom.
            is_variant = not suspicion.signatures <= finding.signatures
            if is_variant:
                finding.signatures |= suspicion.signatures
                finding.variants = [*finding.variants, repetition]
            self.add(repetition, suspicion if is_variant else None)

    def _record(self, suspicion: Suspicion, detail: str = "", finding: str = "") -> None:
        judgement = Judgement(Outcome.SUSPECT, detail, compared=suspicion.compared)
        self._records += [Record(each, judgement, finding) for each in suspicion.proposals]

    def _result_of(self, suspicion: Suspicion, verdict: str, remark: str = "") -> Result:
        result = self.result(suspicion.scenario, verdict, remark or suspicion.stop.last_failure())
        result.differences = [each.difference for each in suspicion.symptoms]
        result.files = suspicion.files
        return result

    def dismiss(self, suspicion: Suspicion, repetition: Judgement) -> None:
        """Put a suspicion into the report whose symptoms have not shown in its repetition."""
        judgement = repetition._replace(detail="A difference did not show again with more patience")
        with self._lock:
            self._records += [Record(each, judgement) for each in suspicion.proposals]
            self.conclude(suspicion, results.UNCONFIRMED)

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
            if result.verdict == results.FOUND and self.has_enough():
                return
            self._report.results.append(result)
            self._report.planned = max(self._report.planned, len(self._report.results))
            self._announce(result, shown_by)

    def progress(self) -> Progress:
        with self._lock:
            return Progress(
                results=[*self._report.results],
                records=[*self._records],
                suspicions=[*self._confirming, *self._waiting],
                reactions=self.reactions.copy(),
                effective=self.effective.copy(),
                updated=self._updated,
                exhausted=self.exhausted.copy(),
                sightings=[*self._sightings],
            )

    def go_on_from(self, progress: Progress) -> None:
        """Take over an earlier search. The changes of a finding that has gone since then are tried again."""
        valid = self._report.still_valid(progress.results)
        self._report.results += valid
        lines = {str(each.trial) for each in self._report.findings}
        outdated = {each.change for each in progress.records if each.finding and each.finding not in lines}
        self._records = [each for each in progress.records if each.change not in outdated]
        self._waiting = [each for each in progress.suspicions if outdated.isdisjoint(each.proposals)]
        self.reactions = progress.reactions
        self.effective = progress.effective
        self._sightings = [*progress.sightings]
        self._updated |= progress.updated
        self.exhausted = progress.exhausted if len(valid) == len(progress.results) else set()
        self.expect(len(valid))

    def has_tried(self, trial: Trial) -> bool:
        with self._lock:
            is_suspected = any(ScenarioTrial(scenario=each.scenario) == trial for each in self._waiting)
            return is_suspected or any(each.trial == trial for each in self._report.results)

    def expect(self, count: int) -> None:
        """Add to the number of planned trials."""
        with self._lock:
            self._report.planned += count

    def leave_out_beyond(self, version: Version, proposals: Sequence[Proposal]) -> None:
        """Note that some changes begin at a version which the operator cannot use."""
        for proposal in proposals:
            self.omit(proposal, Judgement(Outcome.SKIPPED, f"the operator cannot begin with {step_text(version)}"))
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
                "These are suspect, but not confirmed. "
                f"Go on with --resume, or try them with --replay: {coverage.some(doubts)}."
            )
        numbers = {str(finding.trial): number for number, finding in report.numbered().items()}
        report.fields = coverage.compute_fields(self._planned, self._records, numbers)
        report.notes += [*self.notes(), printable(*coverage.summary(report.fields))]

    def notes(self) -> list[str]:
        notes = []
        for number, finding in self._report.numbered().items():
            paths = [path_text(each.change.edit.path) for each in self._records if each.finding == str(finding.trial)]
            if len(set(paths)) > 1:
                notes.append(f"Finding {number} was seen with these fields: {coverage.some(paths)}.")
        if self._whole:
            listed = coverage.some([path_text(each) for each in self._whole])
            notes.append(f"The operator seems to pass these on whole, so most of their fields come last: {listed}.")
        if self._unusable:
            listed = coverage.some(self._unusable)
            notes.append(f"To test more, give the sample values that work in place of these: {listed}.")
        return notes

    def has_findings(self) -> bool:
        return bool(self._report.new_findings)

    def has_enough(self) -> bool:
        return 0 < self._settings.max_findings <= len(self._report.new_findings)


def _without_heartbeats(stop: Stop) -> Recording:
    """Return the recording without heartbeats. A timer that only renews a timestamp is not worth waiting for."""
    run = stop.recording
    trivial = {change.revision for change in run.changes if change.is_trivial}
    return Recording(requests=[each for each in run.writes() if each.revision not in trivial], changes=run.changes)
