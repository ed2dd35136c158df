"""How a search spends its runs and what it concludes from them, with workers that make up their outcomes."""

import contextlib
import functools
import threading
import types

import pytest

from harness.samples.written_runs import Run, toggled
from kubette.cluster.errors import ClusterError
from kubette.explorer.decisions import results, settings
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.decisions.trial import SkippedState
from kubette.explorer.generated import faults
from kubette.explorer.generated.exploration import Exploration, Task
from kubette.explorer.running import known_secrets, output
from kubette.explorer.running.memory import Memory
from kubette.explorer.running.output import ProgressBar
from kubette.explorer.running.pool import Pool
from kubette.explorer.running.search import FaultSearch
from kubette.explorer.running.workers import LocalWorker

WAIT_S = 10.0
MISSING = Difference("Secret default/replication", "", "was deleted, but it should have lived", is_final=True)
OTHER = MISSING._replace(subject="Secret default/admin")


@pytest.fixture(autouse=True)
def own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


class Scenario:
    """`during` is called in each run, and may change how it ends."""

    def __init__(self, make=toggled, during=lambda run: None):
        self.undisturbed = 0
        self.tried = []
        self.open_workers = 0
        self.report = results.Report("test", str)
        self._make = make
        self._during = during

    def perform(self, run):
        run.cluster = object()
        run.recording = self._make().recording
        if run.order:
            run.hit_at = 1.0
            self.tried.append(str(run.order.trial))
        else:
            self.undisturbed += 1
        self._during(run)

    @contextlib.contextmanager
    def open_worker(self):
        self.open_workers += 1
        try:
            yield LocalWorker(self.perform)
        finally:
            self.open_workers -= 1

    def explore(self, **given):
        bar = ProgressBar(lambda _: None, is_terminal=False)
        wanted = settings.read({"jobs": 1, **given})
        FaultSearch(
            Pool(LocalWorker(self.perform), self.open_worker), wanted, self.report, bar, Memory("test")
        ).explore()
        return self


def lines(report):
    return [str(result.trial) for result in report.results]


def test_trials_run_at_once_and_are_reported_in_the_order_of_the_plan():
    meeting = threading.Barrier(3, timeout=WAIT_S)
    has_met = threading.Event()

    def meet(run):
        if run.order and not has_met.is_set():
            meeting.wait()
            has_met.set()

    together = Scenario(during=meet).explore(jobs=3)
    assert lines(together.report) == lines(Scenario().explore().report)
    assert together.open_workers == 0


def test_the_first_finding_is_that_of_the_first_trial_even_if_another_worker_is_quicker():
    first = Scenario().explore(faults="kill").tried[0]
    has_overtaken = threading.Event()

    def break_all(run):
        if run.order:
            run.differences = [MISSING]
            if str(run.order.trial) == first:
                assert has_overtaken.wait(WAIT_S)
            elif len(scenario.tried) > 3:
                has_overtaken.set()

    scenario = Scenario(during=break_all)
    report = scenario.explore(jobs=2, faults="kill", max_findings=1).report
    assert lines(report) == [first]
    assert len(report.not_run) == report.planned - 1


def test_a_scenario_that_fails_beside_itself_runs_alone_and_says_why():
    def collide(run):
        if threading.current_thread() is not threading.main_thread():
            run.scenario.failure = "the port is taken"

    scenario = Scenario(during=collide).explore(jobs=3)
    assert "one at a time, because several at once have failed: the port is taken" in scenario.report.notes[0]
    assert {result.verdict for result in scenario.report.results} == {results.PASSED}


def test_an_error_in_one_worker_ends_the_search_with_its_cause_and_its_logs():
    has_broken = threading.Event()

    def break_second_worker(run):
        if run.order and threading.current_thread() is threading.main_thread():
            assert has_broken.wait(WAIT_S)
        elif run.order:
            run.error = ClusterError("the disk is full")
            run.files["program-1.log"] = "last words"
            has_broken.set()

    scenario = Scenario(during=break_second_worker)
    with pytest.raises(ClusterError, match="the disk is full"):
        scenario.explore(jobs=2)
    assert scenario.report.files == {"program-1.log": "last words"}
    assert scenario.open_workers == 0


def test_undisturbed_runs_are_kept_until_the_operator_behaves_differently():
    assert Scenario().explore().undisturbed == 3
    assert Scenario().explore().undisturbed == 1
    assert Scenario().explore(replay="kill program/operator --after-write=1").undisturbed == 1
    assert Scenario().explore().undisturbed == 1
    assert Scenario(lambda: toggled().operator("create", "Secret", "monitoring")).explore().undisturbed == 3


def test_a_damaged_memory_only_costs_time(tmp_path):
    Scenario().explore()
    for path in tmp_path.glob("cache/kubette/explorer/*.recordings"):
        path.write_bytes(path.read_bytes()[:100])
    assert Scenario().explore().undisturbed == 3


def test_a_resumed_search_leaves_out_what_has_passed_and_tries_a_finding_that_has_lost_its_files_again():
    def break_kills(run):
        if run.order and run.order.trial.fault.verb == "kill":
            run.differences = [MISSING]

    *passed, found = lines(Scenario(during=break_kills).explore(max_findings=1).report)
    Scenario().explore(replay=found)
    resumed = Scenario().explore(resume=True)
    assert passed
    assert resumed.tried[0] == found
    assert lines(resumed.report) == passed + resumed.tried
    assert f"{len(passed)} of them in an earlier call" in resumed.report.summary()
    assert Scenario().explore().tried[0] == passed[0]


def test_each_resumed_search_keeps_the_findings_and_reaches_a_new_trial(tmp_path):
    tried = []

    def find_once_and_then_miss(run):
        if run.order and not tried:
            run.differences = [MISSING]
        elif run.order:
            run.hit_at = 0.0

    for _ in range(4):
        scenario = Scenario(during=find_once_and_then_miss)
        scenario.report.earlier = output.read_findings(tmp_path)
        output.write(scenario.explore(resume=True, budget=1e-9, max_findings=1).report, tmp_path)
        tried += set(scenario.tried)
        assert [str(each.trial) for each in scenario.report.findings] == tried[:1]
    assert len(set(tried)) == len(tried) == 4


def test_a_secret_in_the_command_line_is_hidden_and_its_findings_are_still_recognised(tmp_path):
    def break_all(run):
        run.differences = [MISSING] if run.order else []

    command = "./scenario.sh --password=hunter-two"
    known_secrets.values().add({"stringData": {"password": "hunter-two"}})
    scenario = Scenario(during=break_all)
    scenario.report = results.Report(command, lambda trial: f"{command} {trial}")
    output.write(scenario.explore(max_findings=1).report, tmp_path / "report")
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and b"hunter-two" in path.read_bytes()]
    assert output.read_findings(tmp_path / "report", command).of_scenario(command)
    assert not output.read_findings(tmp_path / "report", "./other.sh").of_scenario("./other.sh")


def test_a_scenario_that_cannot_be_held_and_cleans_up_is_no_success():
    def cleaned_up():
        run = Run().step("create", "Shop", "shop").operator("create", "Secret", "admin")
        return run.write("scenario", "delete", "Secret", "admin")

    def give_up(run):
        if scenario.undisturbed == 1:
            run.recording.has_given_up = True
            run.scenario.failure = "context deadline exceeded"

    scenario = Scenario(cleaned_up, give_up)
    with pytest.raises(ClusterError, match="nothing was compared"):
        scenario.explore()
    assert "does not wait for a deletion" in scenario.report.notes[0]


def first_trial_shows(*runs, misses=()):
    """Explore a scenario whose first trial has these differences, run after run. Its fault `misses` in some runs."""

    def during(run):
        if run.order and str(run.order.trial) == scenario.tried[0]:
            number = len(scenario.tried)
            run.differences = runs[number - 1]
            if number in misses:
                run.hit_at = 0.0

    scenario = Scenario(during=during)
    return scenario.explore(faults="kill").report


def test_a_finding_has_only_the_differences_that_repeat():
    (finding,) = first_trial_shows([MISSING, OTHER], [MISSING]).findings
    assert finding.differences == [MISSING]


@pytest.mark.parametrize(("second", "misses"), [([], ()), ([OTHER], ()), ([MISSING], (2,))])
def test_a_difference_that_the_fault_does_not_cause_again_is_no_finding(second, misses):
    report = first_trial_shows([MISSING], second, misses=misses)
    assert report.results[0].verdict == results.UNCONFIRMED
    assert not report.findings


def test_a_fault_that_did_not_hit_has_neither_passed_nor_found_anything():
    report = first_trial_shows([MISSING], [MISSING], misses=(1,))
    assert report.results[0].verdict == results.MISSED
    assert not report.findings


def test_a_search_in_which_no_fault_has_hit_is_no_success():
    def miss(run):
        run.hit_at = 0.0

    with pytest.raises(ClusterError, match="did not hit, so nothing was tested"):
        Scenario(during=miss).explore(faults="kill")


def test_a_symptom_is_reported_once_for_each_kind_of_fault():
    def break_all(run):
        if run.order:
            run.differences = [MISSING]

    first, *others = Scenario(during=break_all).explore(faults="kill", max_findings=0).report.results
    assert first.verdict == results.FOUND
    assert {result.verdict for result in others} == {results.AGAIN}


def test_a_difference_that_also_comes_without_the_fault_is_no_finding():
    def break_skipped_states(run):
        if run.order and isinstance(run.order.trial, SkippedState):
            run.differences = [MISSING]

    report = Scenario(during=break_skipped_states).explore().report
    assert {each.verdict for each in report.results if isinstance(each.trial, SkippedState)} == {results.PASSED}


@pytest.mark.parametrize(("step", "verdict"), [(1, results.FOUND), (2, results.PASSED)])
def test_a_fault_is_not_blamed_for_what_an_earlier_step_has_left(step, verdict):
    def racy(winner="first"):
        run = Run().step("create", "Shop", "shop").operator("create", "ConfigMap", "race", data={"winner": winner})
        return run.step("patch", "Shop", "shop").operator("create", "ConfigMap", "backup")

    def lose_the_race(run):
        if run.order:
            run.recording = racy("second").recording
            run.differences = run.order.reference.differences(run.recording)

    report = Scenario(racy, lose_the_race).explore(replay=[f"fail program/operator 500 --at-step={step}"]).report
    assert [result.verdict for result in report.results] == [verdict]


@pytest.mark.parametrize(("has_named_faults", "undisturbed"), [(False, 1), (True, 3)])
def test_the_undisturbed_runs_of_a_sample_end_with_the_budget_unless_a_fault_is_owed(
    tmp_path, monkeypatch, has_named_faults, undisturbed
):
    wanted = settings.read({"jobs": 1})
    task = Task(types.SimpleNamespace(name="test"), None, [], tmp_path, has_named_faults=has_named_faults)
    report = results.Report("test", str)
    exploration = Exploration(task, wanted, report, ProgressBar(lambda _: None, is_terminal=False))

    def use_up_budget(_):
        exploration._began_at -= wanted.budget

    class Worker:
        def performing(self, perform):
            return LocalWorker(functools.partial(perform, self))

    scenario = Scenario(during=use_up_budget)
    monkeypatch.setattr(faults.Performer, "perform", lambda _, __, run: scenario.perform(run))
    monkeypatch.setattr(exploration._ledger, "expectation", lambda _: object())
    exploration._pool = Pool(Worker())
    exploration._has_advanced = True
    exploration._faults.take(exploration._pool.first, is_first_round=True)()
    exploration._faults.close()
    assert scenario.undisturbed == undisturbed
    assert "The budget ended before each of the operator's writes" in report.notes[0]
