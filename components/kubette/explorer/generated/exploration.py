"""The exploration of one sample: it is judged first, and then the checks and the fault trials share the workers."""

import collections
import contextlib
import dataclasses
import functools
import math
import random
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.cluster.errors import CommandError
from kubette.cluster.provision import hollow_nodes
from kubette.explorer.decisions import concealment, results
from kubette.explorer.decisions.results import Report, Result
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.generated import (
    evidence,
    faults,
    keeping,
    preparation,
    proposals,
    regression,
    signs,
    statuses,
    turns,
    walk,
)
from kubette.explorer.generated.agenda import Agenda
from kubette.explorer.generated.examination import Examiner
from kubette.explorer.generated.fault_queue import LIFE, RECREATION, FaultQueue, OverdueError, Prepared
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import Ledger, Suspicion
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.readiness import Trouble
from kubette.explorer.generated.sample import Sample, Setup, is_secret
from kubette.explorer.generated.scenario import SAMPLE, Scenario, ScenarioTrial, Version, parse
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.turns import Work
from kubette.explorer.generated.walk import SampleWorker
from kubette.explorer.running import known_secrets
from kubette.explorer.running.forks import Source, temporary_fork
from kubette.explorer.running.memory import Memory, salt
from kubette.explorer.running.output import ProgressBar
from kubette.explorer.running.pool import Pool, default_count
from kubette.explorer.running.run import Run
from kubette.explorer.running.search import FaultSearch
from kubette.explorer.running.spawning import NO_WEBHOOKS, Webhooks
from kubette.library.cluster import Cluster
from kubette.stdx import go_yaml
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import prefixed

NOT_RUN_MAX = 500
_WORKERS_PER_CORE = 3  # Up to half of them only wait for the patience to end, while they confirm a suspicion.
_SAVE_EVERY_S = 60.0  # A search that is killed loses no more than this.
_REFUSAL_CODES = (400, 403, 422)

_Job = Callable[[], object]


class _Enough(Exception):
    """Ends the work of all workers, because the user wants no more findings."""


class Task(NamedTuple):
    """What the user has asked for, beyond the settings. The tests of the findings go into the `directory`."""

    source: Source
    sample: Sample
    spawn: Sequence[str]
    directory: Path
    replay: Sequence[ScenarioTrial] = ()
    has_named_faults: bool = False
    webhooks: Webhooks = NO_WEBHOOKS
    sample_file: str = ""


class Exploration:
    """Explores one sample. The `report` grows with each result, so it is useful after an interruption."""

    _pool: Pool[SampleWorker]  # It exists once the first cluster has booted.

    def __init__(self, task: Task, settings: Settings, report: Report, bar: ProgressBar) -> None:
        self._task = task
        self._settings = settings
        self._report = report
        self._bar = bar
        self._ledger = Ledger(settings, report, self._announce, is_replay=bool(task.replay))
        self._memory = Memory(task.source.name, task.sample, task.spawn, task.webhooks)
        self._agenda = Agenda((), random.Random())
        self._agenda_lock = threading.Lock()
        self._is_vetting = False
        self._unchecked = [RECREATION]
        self._earlier_findings: list[ScenarioTrial] = []
        self._has_advanced = False  # Even a search without any time left tries one new thing.
        self._busy: dict[SampleWorker, Work] = {}
        self._faults = FaultQueue(self._ledger, settings, report, self._prepare_faults)
        self._setup = Setup([], [])
        self._began_at = SYSTEM_CLOCK.monotonic()
        self._saved_s = 0.0

    def explore(self) -> None:
        """Run the whole exploration, and fill in the report. Raises ClusterError if the sample cannot be explored."""
        report = self._report
        report.seed = self._settings.seed
        try:
            with self._open_worker() as first, Pool(first, self._open_worker) as self._pool:
                self._learn(first)
                if self._task.replay:
                    self._replay()
                else:
                    self._search()
            report.notes += [f"A further fork of the cluster has failed: {each}." for each in self._pool.failures[:1]]
        finally:
            report.seconds = self._elapsed_s()
            self._bar.close()
        if not report.results:
            raise CommandError(" ".join(["nothing was tested.", *report.notes]))
        if all(result.verdict in results.VOID for result in report.results):
            raise CommandError(f"nothing was compared. {report.results[0].story}")

    def _elapsed_s(self) -> float:
        return SYSTEM_CLOCK.monotonic() - self._began_at

    def _show(self, activity: str) -> None:
        self._bar.show(self._report, self._elapsed_s(), activity)

    def _is_over(self) -> bool:
        return self._elapsed_s() >= self._settings.budget or self._ledger.has_enough()

    def _examiner(self, worker: SampleWorker) -> Examiner:
        return Examiner(worker, self._ledger, self._settings, self._is_over, self._give_up)

    @contextlib.contextmanager
    def _open_worker(self) -> Iterator[SampleWorker]:
        with temporary_fork(self._task.source) as fork:
            yield self._prepare(fork)

    def _prepare(self, fork: Cluster) -> SampleWorker:
        worker = preparation.prepare(fork, self._task.sample, self._task.spawn, self._settings, self._task.webhooks)
        sample = self._ledger.expectation(SAMPLE)
        if sample is not None:  # This is a further fork. Its first run shows which fields differ between clusters.
            stop = self._create_first(worker)
            if stop.crash and not sample.stops[0].crash:
                raise CommandError(f"the operator {stop.crash}")
            self._ledger.learn(SAMPLE, stop, worker.subject.label)
        return worker

    def _learn(self, worker: SampleWorker) -> None:
        settings = self._settings
        # This comes before the first run, or it could include what the operator makes of the sample.
        self._setup = preparation.setup(worker.cluster, self._task.sample)
        self._report.prerequisites = preparation.prerequisites(worker.cluster, self._task.sample)
        count = settings.jobs or (1 if self._task.replay else default_count(_WORKERS_PER_CORE))
        ports = []
        for number in range(1, settings.runs + 1):
            self._show(f"creating the sample, run {number} of {settings.runs}")
            self._ledger.learn(SAMPLE, self._create_first(worker), worker.subject.label)
            ports.append(worker.ports())
            fixed = set.intersection(*ports)
            if fixed and count > 1 and number > 1:  # Only a second start tells a fixed port from a random one.
                count = 1
                self._say_port_is_fixed(min(fixed))
            if number > 1 and number + count > settings.runs:
                break  # Each further worker begins with a run of its own.
        self._pool.widen(count)

    def _say_port_is_fixed(self, port: int) -> None:
        note = f"The trials run one at a time, because the operator listens on port {port}."
        self._report.notes.append(note)
        self._bar.say(f"{note} The search gets further if you turn that off, or let the operator choose a free port.")

    def _create_first(self, worker: SampleWorker) -> Stop:
        """Create the sample, and find out who the operator is."""
        examiner = self._examiner(worker)
        try:
            if self._ledger.expectation(SAMPLE):
                stop, files = examiner.observe(SAMPLE)
            else:
                stop, files = examiner.assess_sample(self._warn)
                self._warn(self._ledger.trouble)
        except ApiError as error:
            raise CommandError(f"cannot create the sample: {error}") from None
        worker.operators = sorted({write.client for write in stop.recording.writes()})
        if worker.operators:
            return stop
        if stop.crash:
            cause = f"it {stop.crash}"
        elif failure := stop.last_failure():
            cause = failure
        elif self._task.spawn:
            cause = f"its log ends with: {signs.last_error(files[walk.LOG])}"
        else:
            cause = "start it in a pod, or with --spawn"
        if worker is self._pool.first:
            self._report.files = files
        who = " or ".join(self._settings.client) or "the operator"
        raise CommandError(f"{who} does not react to the sample: {known_secrets.mask().hide(cause)}")

    def _warn(self, trouble: Trouble | None) -> None:
        """Say at once that the sample is not healthy, and take that back if it was only slow."""
        if trouble and not self._report.warnings:
            self._bar.say(prefixed("Warning: ", str(trouble)))
        elif not trouble and self._report.warnings:
            self._bar.say("The sample has become healthy after all.")
        self._report.warnings = [str(trouble)] if trouble else []

    def _replay(self) -> None:
        waiting = [each.scenario for each in self._task.replay if not each.disturbance]
        self._report.planned = len(self._task.replay)

        self._pool.serve(lambda _: functools.partial(self._replay_scenario, waiting.pop(0)) if waiting else None)
        unusual = (results.REFUSED, results.NOT_COMPARED)
        self._report.notes += [each.story for each in self._report.results if each.verdict in unusual]
        for each in self._task.replay:
            if each.disturbance and not self._ledger.has_enough():
                self._faults.replay(self._pool.first, each.scenario, each.disturbance)

    def _replay_scenario(self, scenario: Scenario, worker: SampleWorker) -> None:
        """Replay a scenario. If that would close an earlier finding, go on with the finding's variants."""
        earlier = self._report.earlier_finding(ScenarioTrial(scenario=scenario))
        self._replay_one(scenario, worker)
        if earlier is None or not self._report.has_settled(earlier.trial):
            return
        for line in self._report.unsettled_variants(earlier):
            self._ledger.expect(1)
            self._replay_one(self._parse_earlier(line).scenario, worker)
            if not self._report.has_settled(line):
                return  # The finding stays, and the other variants would probably only show the same again.

    def _replay_one(self, scenario: Scenario, worker: SampleWorker) -> None:
        listed = self._report.earlier.symptoms_of(self._report.scenario, str(scenario))
        self._show(str(scenario))
        self._ledger.begin_work()
        try:
            self._examiner(worker).replay(scenario, listed)
        except (ApiError, ValueError) as error:
            is_refused = isinstance(error, ApiError) and error.code in _REFUSAL_CODES
            if not is_refused or not listed:
                raise CommandError(f'cannot replay "{scenario}": {error}') from None
            # A stricter CRD or webhook is a repair too.
            self._ledger.add_judgement(scenario, Judgement(Outcome.DECLINED, str(error)))

    def _parse_earlier(self, line: str) -> ScenarioTrial:
        try:
            return parse(line)
        except ValueError as error:
            raise CommandError(f"cannot read an earlier finding in {self._task.directory}: {error}") from None

    def _search(self) -> None:
        self._plan()
        try:
            with contextlib.suppress(_Enough):
                self._pool.serve(self._next_task)
        finally:
            self._save_progress()  # Closing the ledger gives up its suspicions, which the next search can confirm.
            self._ledger.close()
            remaining = [*self._agenda.waiting, *self._agenda.unvetted][:NOT_RUN_MAX]
            self._report.not_run += [each.scenario.story(self._pool.first.subject.label) for each in remaining]
            self._faults.close()

    def _plan(self) -> None:
        ledger = self._ledger
        if self._settings.resume:
            if remembered := self._memory.progress():
                ledger.go_on_from(*remembered)
            else:
                self._bar.say("There is no search with this sample and this operator to resume, so a new one begins.")
        subject = self._pool.first.subject
        changes = proposals.derive(subject.schema, subject.manifest)
        remaining = ledger.plan(changes, proposals.omissions(subject.schema, subject.manifest))
        self._agenda = Agenda(remaining, random.Random(self._settings.seed))
        if any(ledger.has_tried(ScenarioTrial(scenario=each)) for each in (Scenario((SAMPLE,)), LIFE, RECREATION)):
            self._unchecked = []
        earlier = map(self._parse_earlier, self._report.earlier.of_scenario(self._report.scenario))
        self._earlier_findings = [each for each in earlier if not ledger.has_tried(each)]
        ledger.expect(len(self._unchecked) + len(self._earlier_findings))

    def _save_progress(self) -> None:
        self._saved_s = self._elapsed_s()
        self._memory.keep_progress([self._ledger.progress()])

    def _next_task(self, worker: SampleWorker) -> Callable[[SampleWorker], None] | None:
        self._busy.pop(worker, None)
        if self._elapsed_s() - self._saved_s >= _SAVE_EVERY_S:
            self._save_progress()
        for work in self._preferences():
            if job := self._take(work, worker):
                self._busy[worker] = work
                return functools.partial(self._perform, job)
            if work is Work.SCREENING and self._is_vetting:  # There will be more to screen in a moment.
                break
        return None

    def _preferences(self) -> list[Work]:
        """Return the kinds of work to do next, in order of preference.

        However small the budget is, the search tests something, and does not pass with an open suspicion.
        """
        has_named_faults = self._task.has_named_faults
        if self._is_over():
            overdue = []
            if not self._report.findings:
                overdue += [Work.EARLIER_FINDING, Work.CONFIRMATION]
            if not self._has_advanced and not self._faults.has_tried:
                overdue += Work
            if self._owes_fault_trial():
                overdue += [Work.EACH_WRITE, Work.OTHER_FAULTS]
            return overdue
        spent = self._elapsed_s() / self._settings.budget
        usual = turns.preferences(spent, collections.Counter(self._busy.values()), len(self._pool), has_named_faults)
        urgent = [Work.CONFIRMATION] if self._settings.max_findings else []
        return [Work.EARLIER_FINDING, *urgent, *usual]

    def _owes_fault_trial(self) -> bool:
        """Return whether the search is to try a fault even if its budget has ended."""
        return not self._faults.has_tried and (self._task.has_named_faults or not self._has_advanced)

    def _take(self, work: Work, worker: SampleWorker) -> _Job | None:
        if work is Work.EARLIER_FINDING:
            if not self._earlier_findings:
                return None
            return functools.partial(self._try_again, worker, self._earlier_findings.pop(0))
        if work is not Work.SCREENING and Work.EARLIER_FINDING in self._busy.values():
            return None  # Another scenario with the same bug would give it a second number.
        if work is Work.SCREENING:
            return self._take_screening(self._examiner(worker), lambda change: not self._ledger.is_passed_on(change))
        if work is Work.PASSED_ON:
            return self._take_screening(self._examiner(worker), self._ledger.is_passed_on)
        if work is Work.CONFIRMATION:
            suspicion = self._ledger.take_suspicion()
            self._has_advanced |= suspicion is not None
            return functools.partial(self._confirm, worker, suspicion) if suspicion else None
        return self._faults.take(worker, is_first_round=work is Work.EACH_WRITE, is_overdue=self._is_over())

    def _perform(self, job: _Job, _: SampleWorker) -> None:
        self._ledger.begin_work()
        try:
            job()
        except ApiError as error:  # The API has accepted this request before, so a webhook has probably failed.
            raise CommandError(f"cannot explore: {error}") from None
        if self._ledger.has_enough():
            raise _Enough

    def _take_screening(self, examiner: Examiner, is_due: Callable[[Proposal], bool]) -> _Job | None:
        with self._agenda_lock:
            if self._unchecked:
                self._has_advanced = True
                self._show(str(self._unchecked[-1]))
                return functools.partial(examiner.screen_deletion, self._unchecked.pop())
            if not self._is_vetting and (unvetted := self._agenda.take_unvetted(is_due)):
                self._is_vetting = True
                return functools.partial(self._vet, examiner, unvetted)
            if change := self._agenda.take_waiting(is_due):
                self._has_advanced = True
                self._show(str(change.edit))
                return functools.partial(examiner.screen_change, change)
        return None

    def _vet(self, examiner: Examiner, unvetted: Sequence[Proposal]) -> None:
        self._show(f"asking the API about {len(unvetted)} changes")
        vetted = examiner.vet(unvetted)
        with self._agenda_lock:
            self._agenda.waiting += vetted
            self._is_vetting = False

    def _confirm(self, worker: SampleWorker, suspicion: Suspicion) -> None:
        self._show(f"confirming {suspicion.candidates()[0]}")
        self._examiner(worker).confirm(suspicion)
        self._ledger.release(suspicion)

    def _try_again(self, worker: SampleWorker, finding: ScenarioTrial) -> None:
        """Repeat a finding of an earlier call, which stays in the report's directory until its trial passes."""
        try:
            if finding.disturbance:
                self._faults.replay(worker, finding.scenario, finding.disturbance)
            else:
                self._replay_scenario(finding.scenario, worker)
        except CommandError as error:
            if not worker.cancelled.is_set():
                self._report.notes.append(f"An earlier finding could not be tried again: {error}.")

    def _give_up(self, version: Version) -> None:
        with self._agenda_lock:
            dropped = self._agenda.drop_beyond(version)
        self._ledger.leave_out_beyond(version, dropped)

    def _announce(self, result: Result, shown_by: Suspicion | None) -> None:
        if shown_by:
            evidence.attach(result, shown_by, self._pool.first.subject)
            case = regression.Case(shown_by.scenario, shown_by.symptoms, first_creation=shown_by.first_creation)
            self._keep_test(result, case)
        elif result.verdict == results.FOUND and self._task.spawn:  # pytest explores only the clusters of its fixtures.
            assert isinstance(result.trial, ScenarioTrial), result.trial
            self._keep_test(result, regression.Case(result.trial.scenario, (), result.trial.disturbance))
        if result.verdict == results.FOUND:
            self._bar.say(self._report.announcement(result))

    def _keep_test(self, result: Result, case: regression.Case) -> None:
        task = self._task
        worker = self._pool.first
        mask = known_secrets.mask()
        has_secrets = any(map(is_secret, self._setup.objects))
        objects = concealment.concealed([each for each in self._setup.objects if not is_secret(each)], mask)
        setting = regression.Setting(
            cluster_name=task.source.name,
            hollow_nodes=task.source.config.hollow_nodes,
            definitions_file=self._keep_objects("crds.yaml", self._setup.definitions),
            objects_file=self._keep_objects("setup.yaml", objects) if objects else None,
            spawn=task.spawn,
            webhooks=task.webhooks.paths,
            webhook_port=task.webhooks.port,
            cluster_network=self._settings.cluster_network,
            salt=salt(),
            secrets_file=task.sample_file if has_secrets else None,
            mask=mask,
            operators=worker.operators,
            settle_s=math.ceil(self._ledger.quiet_s()),
            patience_s=self._settings.patience,
            hollow_file=self._keep_hollow_config(worker),
        )
        text = regression.as_test(case, worker.subject, setting)
        result.test_file = str(keeping.keep(task.directory / regression.file_name(case), text))

    def _keep_hollow_config(self, worker: SampleWorker) -> str | None:
        """Save the hollow nodes' configuration for a test, because their pods' stages decide what the operator sees."""
        cluster_dir = worker.cluster.cluster_dir
        text = hollow_nodes.read(cluster_dir, cluster_dir.load(), "").file.decode(errors="replace")
        return keeping.keep(self._task.directory / "hollow-nodes.yaml", text).name if text else None

    def _keep_objects(self, name: str, objects: list[Object]) -> str:
        return keeping.keep(self._task.directory / name, "---\n".join(map(go_yaml.dump, objects))).name

    def _prepare_faults(self, worker: SampleWorker, scenario: Scenario, settings: Settings) -> Prepared:
        """Make the undisturbed runs of a scenario. Raises CommandError, or OverdueError between two runs."""

        def check_time() -> None:
            if self._is_over() and not settings.replay and not self._owes_fault_trial():
                raise OverdueError

        def perform_in_time(site: SampleWorker, run: Run) -> None:
            check_time()
            performer.perform(site, run)

        self._bar.say(f"Trying faults in: {scenario}")
        expectations = {}
        for version in (step for step in scenario.steps if step is not None):
            check_time()
            try:
                known = self._ledger.expectation(version)
                expectations[version] = known or self._examiner(worker).create(version, is_quick=True)
            except (ApiError, ValueError) as error:
                raise CommandError(f'cannot perform "{scenario}": {error}') from None
        performer = faults.Performer(scenario, expectations, settings.patience, self._ledger.quiet_s())
        part = Report(str(scenario), str)
        memory = Memory(self._task.source.name, self._task.sample, self._task.spawn, self._task.webhooks, scenario)
        may_vary = functools.partial(statuses.may_vary, scenario)
        search = FaultSearch(
            self._pool, dataclasses.replace(settings, resume=False), part, self._bar, memory, self._show, may_vary
        )
        try:
            search.begin(worker.performing(perform_in_time))
        finally:
            self._report.files = self._report.files or part.files
        return Prepared(search, performer)
