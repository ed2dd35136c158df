"""What `kubette explore --sample` concludes from its runs, with a cluster that makes up their outcomes."""

import contextlib
import types

import pytest

from kubette.explorer.decisions import results, settings
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.generated.checks import Stop
from kubette.explorer.generated.examination import Examiner
from kubette.explorer.generated.ledger import Ledger
from kubette.explorer.generated.scenario import SAMPLE, Scenario

HEALTHY = {}
CRASH = {"crash": "panics at shop.go:88"}
LOOP = {"loops": ["update shops/books"]}


class ScriptedSite:
    """Is both the site and its walks. Each look at the cluster sees the next of the given states."""

    subject = types.SimpleNamespace(label="Shop default/books")

    def __init__(self, *states):
        self._states = iter(states)

    def walk(self):
        return contextlib.nullcontext(self)

    def take(self, step, wait):
        return Stop(step, Recording(), **next(self._states))

    def linger(self, wait):
        return self.take(SAMPLE, wait)

    def files(self):
        return {}


def verdicts(*states, scenarios=1):
    wanted = settings.read({"max_findings": 0})
    report = results.Report("test", str)
    ledger = Ledger(wanted, report, lambda *_: None, is_replay=False)
    examiner = Examiner(ScriptedSite(HEALTHY, *states), ledger, wanted, lambda: False, lambda _: None)
    examiner.create(SAMPLE)
    for _ in range(scenarios):
        examiner.check(Scenario((SAMPLE,)))
    return [result.verdict for result in report.results]


def test_a_symptom_that_repeats_is_found_once():
    assert verdicts(HEALTHY, CRASH, CRASH, CRASH, scenarios=3) == [results.PASSED, results.FOUND, results.AGAIN]


@pytest.mark.parametrize("second", [HEALTHY, {"crash": "panics at other.go:1"}])
def test_a_symptom_that_does_not_repeat_is_no_finding(second):
    assert verdicts(CRASH, second) == [results.UNCONFIRMED]


def test_a_symptom_must_outlast_the_patience():
    assert verdicts(LOOP, LOOP, HEALTHY) == [results.UNCONFIRMED]
    assert verdicts(LOOP, LOOP, LOOP) == [results.FOUND]


def test_a_scenario_gets_no_verdict_while_the_cluster_is_busy():
    assert verdicts({"is_at_rest": False}) == []
