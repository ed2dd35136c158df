"""The flags of `kubette explore` decide how long an operator may take to repair a difference."""

import pytest

from harness.samples.written_runs import OPERATOR, Run, reference
from kubette.cli import explore
from kubette.explorer.decisions import trial
from kubette.explorer.running.injections import Injection
from kubette.explorer.running.oracle import Oracle
from kubette.explorer.running.orders import Order

MISSING = "Secret default/admin is missing"


def begun():
    return Run().step("create", "Shop", "shop")


def finished():
    return begun().operator("create", "Secret", "admin")


class SlowOperator:
    """An observer in simulated time. It sees an operator that creates its Secret after `repair_s` of silence."""

    def __init__(self, repair_s):
        self._run = begun()
        self._repair_s = repair_s
        self._changed_at = 0
        self.recording = self._run.recording
        self.now = 0

    def until(self, condition, timeout_s):
        while self.now < timeout_s:
            self.now += 1
            if self.now == self._repair_s:
                self._run.operator("create", "Secret", "admin")
                self._changed_at = self.now
            if condition():
                return True
        return False

    def quiet_s(self):
        return self.now - self._changed_at

    def absent(self):
        return []


@pytest.fixture
def judge(tmp_path, monkeypatch):
    """Runs the command with one trial in place of its search, and returns that trial's differences."""
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(explore.lifecycle, "interrupt_on_signals", lambda: None)

    def run(flags, observer):
        found = []

        def one_trial(source, command, spawn, settings, *_):
            order = Order(trial.parse(f"fail {OPERATOR} 500 --verb=create --resource=secrets"), reference(finished))
            injection = Injection(order, settings, None, observer, lambda: True)
            injection.hit_at = 1.0
            found.extend(Oracle(order, settings, observer, injection).judge([]))

        monkeypatch.setattr(explore.script, "explore", one_trial)
        explore.run(explore.flags().parse([*flags.split(), "--", "true"]))
        return [str(difference) for difference in found]

    return run


@pytest.mark.parametrize(
    ("flags", "patience_s"),
    [("", 70), ("--patience=10s", 10), ("--patience=5m", 300), ("--patience=10s --settle=20s", 20)],
)
def test_a_difference_is_a_finding_only_if_it_outlasts_the_patience(judge, flags, patience_s):
    assert judge(flags, SlowOperator(repair_s=patience_s)) == []
    too_slow = SlowOperator(repair_s=patience_s + 1)
    assert judge(flags, too_slow) == [MISSING]
    assert too_slow.now == patience_s


def test_an_accepted_difference_is_not_waited_for(judge):
    operator = SlowOperator(repair_s=1000)
    assert judge("--accept=Secret* --settle=3s", operator) == []
    assert operator.now <= 3
