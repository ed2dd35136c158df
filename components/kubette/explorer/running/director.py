"""Follows the scenario through a trial. It has the fault injected at the right step, and each state judged."""

import dataclasses
import threading
from collections.abc import Callable

from kubette.apimachinery.status import ApiError
from kubette.explorer.decisions import recovery, results, trial
from kubette.explorer.decisions.recording import Moment, Request
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running import injections
from kubette.explorer.running.observer import Observer
from kubette.explorer.running.oracle import Oracle
from kubette.explorer.running.orders import Order
from kubette.tools.chaos import names
from kubette.tools.chaos.api import Chaos

SCENARIO = "The scenario"


@dataclasses.dataclass
class Progress:
    """How far the scenario has come. Its own thread sets this."""

    over: threading.Event = dataclasses.field(default_factory=threading.Event)
    failure: str = ""
    ended_at: float = 0.0


class Director:
    """Directs one trial. `before_deletion` is called while a deletion is held, because it may remove the logs."""

    def __init__(
        self,
        order: Order,
        settings: Settings,
        chaos: Chaos,
        observer: Observer,
        scenario: Progress,
        before_deletion: Callable[[], None],
    ) -> None:
        self.inconclusive: list[Difference] = []  # They may only come from the scenario's timeouts.
        self._order = order
        self._settings = settings
        self._observer = observer
        self._run = observer.recording
        self._scenario = scenario
        self._before_deletion = before_deletion
        self._injection = injections.KINDS[trial.kind_of(order.trial)](
            order, settings, chaos, observer, self._is_waiting
        )
        self._has_reached_step = False
        self._was_only_slow = False

    @property
    def hit_at(self) -> float:
        """Return when the fault has hit, or 0."""
        return self._injection.hit_at

    @property
    def verdict(self) -> str:
        """Return the verdict for the case that the fault has hit and nothing differs."""
        return results.TOO_SLOW if self._was_only_slow else self._injection.verdict

    def prepare(self) -> None:
        self._injection.before_scenario()

    def heal(self) -> None:
        self._injection.heal()

    def direct(self) -> list[Difference]:
        """Return the differences of the first state that is wrong. The scenario may then still be running."""
        if not self._order.trial.at:
            self._injection.after_step()
        while self._maybe_wait_for_scenario():
            if self._run.held is None:
                return self._conclude()
            differences = self._at_held_step(self._run.held)
            if differences is not None:
                return differences
        self._injection.after_scenario(has_failed=True)
        return self._judge(None, [Difference(SCENARIO, "", "does not finish", is_final=True)])

    def _is_waiting(self) -> bool:
        return self._run.held is not None or self._scenario.over.is_set()

    def _maybe_wait_for_scenario(self) -> bool:
        """Return false if the scenario is stuck. Its own timeouts may be very long, or it may have none."""
        stuck_s = self._order.usual_s + self._injection.return_s
        self._injection.until(lambda: self._is_waiting() or self._observer.quiet_s() >= stuck_s, 4 * stuck_s)
        self._observer.until(lambda: True)  # The last steps may have come after the last look.
        return self._is_waiting()

    def _at_held_step(self, step: Request) -> list[Difference] | None:
        """Return None when the scenario goes on, and otherwise the trial's differences."""
        is_trials_step = len(self._run.steps) + 1 == self._order.trial.at and not self._has_reached_step
        if differences := self._compare_before(step):
            return differences
        if is_trials_step:
            self._has_reached_step = True
            self._injection.before_step()
            if isinstance(self._injection, injections.SkippedState):
                return self._send_remaining_steps(self._injection)
            if self.hit_at and (differences := self._compare_before(step)):
                return differences
        if step.is_deletion:
            self._before_deletion()
        if self._run.held is step:  # Its client may have given up, and sent another.
            self._observer.let_pass()
        if is_trials_step:
            self._injection.after_step()
        return None

    def _compare_before(self, step: Request) -> list[Difference]:
        moment = self._run.moment_before(step)
        if moment is None:
            return []
        reference = self._order.reference.moments.get(moment)
        if reference and len(self._run.steps) >= min(len(run.steps) for run in reference.runs):
            self._injection.before_comparison()
            was_waiting = self.hit_at and self._observer.quiet_s() >= self._injection.short_quiet_s
            writes = len(self._run.writes())
            differences = self._judge(moment, [])
            # If the scenario fails, it has given up and begun to clean up before the operator tried again.
            self._was_only_slow |= bool(was_waiting and len(self._run.writes()) > writes)
            return differences if self.hit_at or not self._order.has_fault else []
        # The scenario has left its usual way. It may have given up, and now cleans up before it fails.
        self._was_only_slow = self._was_only_slow or self._resumes_later()
        return []

    def _send_remaining_steps(self, injection: injections.SkippedState) -> list[Difference]:
        while step := injection.next_step():
            if not injection.is_hiding() and (differences := self._compare_before(step)):
                return differences
            if step.is_deletion:
                self._before_deletion()
            try:
                injection.send(step)
            except ApiError:
                injection.heal()
                injection.hit_at = 0.0
                return []
        self._was_only_slow = False
        return self._judge(None, [])

    def _conclude(self) -> list[Difference]:
        failure = self._scenario.failure
        if failure and (self._was_only_slow or self._run.has_given_up or self._resumes_later()):
            self._was_only_slow = True
            return []
        self._was_only_slow = False
        self._injection.after_scenario(bool(failure))
        failures = [Difference(SCENARIO, "", f"fails: {failure}", is_final=True)] if failure else []
        differences = self._judge(None, failures)
        if differences and self.hit_at and not self._is_conclusive(differences):
            self.inconclusive = differences
            self._was_only_slow = True
            return []
        return differences

    def _is_conclusive(self, differences: list[Difference]) -> bool:
        has_begun_again = recovery.has_test_begun_again(self._run, self._order.reference)
        if self._has_operator_ended():
            return not has_begun_again and self._would_last(differences)
        return not has_begun_again or bool(self._scenario.failure)

    def _has_operator_ended(self) -> bool:
        """Return whether the operator ran inside the scenario, and is gone with it."""
        client = self._order.trial.fault.client
        is_watching = any(watcher == client for watcher, _ in self._observer.watches)
        return not names.can_be_stopped(client) and self._scenario.over.is_set() and not is_watching

    def _would_last(self, differences: list[Difference]) -> bool:
        """Return whether the differences would have stayed if the operator had had more time."""
        run = self._run
        order = self._order
        ended_at = self._scenario.ended_at
        has_deleted = any(each.is_final and each.subject != SCENARIO for each in differences)
        if has_deleted or recovery.has_created_too_much(run, order.reference):
            return True
        if recovery.idle_s(run, self.hit_at, ended_at) >= self._settings.patience:
            return True
        if trial.kind_of(order.trial) is trial.FailedRequest:
            return recovery.has_gone_on(run, order.reference, self.hit_at, ended_at)
        caught_up_at = recovery.caught_up_at(run, order.trial, self.hit_at, self._injection.healed_at)
        needed_s = self._settings.settle if self._scenario.failure else self._injection.short_quiet_s
        return caught_up_at is not None and recovery.idle_s(run, caught_up_at, ended_at) >= needed_s

    def _resumes_later(self) -> bool:
        """Return whether the scenario has merely given up before the operator's next attempt."""
        observer = self._observer
        short_quiet_s = self._injection.short_quiet_s
        if not self.hit_at or observer.quiet_s() < short_quiet_s or self._has_operator_ended():
            return False  # The scenario was not waiting, or nobody is left to try again.
        writes = len(self._run.writes())
        return self._injection.until(
            lambda: len(self._run.writes()) > writes and observer.quiet_s() < short_quiet_s,
            self._settings.patience - observer.quiet_s(),
        )

    def _judge(self, moment: Moment | None, failures: list[Difference]) -> list[Difference]:
        oracle = Oracle(self._order, self._settings, self._observer, self._injection, moment)
        return oracle.judge(failures, self._has_operator_ended)
