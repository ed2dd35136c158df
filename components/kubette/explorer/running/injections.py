"""What each kind of trial does to the cluster, and when. The director calls these as the scenario goes on."""

import base64
import dataclasses
import json
from collections.abc import Callable

from kubette.explorer.decisions import planning, results, trial
from kubette.explorer.decisions.recording import Request
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running.observer import Observer, wait_for_rest
from kubette.explorer.running.orders import Order
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos.api import Chaos, ChaosError, Fault
from kubette.tools.chaos.clients import calls

SHORT_QUIET_S = 1.0  # A run that has reached the expected state needs only this much quiet.
RETURN_S_MIN = 30.0  # A client gets at least this long to restart, however low the patience is set.


class Injection:
    """A fault that is armed once and stays until the end. A failed request needs no more than that.

    `hit_at` is 0 as long as the fault has not hit. `verdict` is that of a trial that has hit and shows no difference.
    `is_waiting` says whether the scenario has ended or is held.
    """

    def __init__(
        self, order: Order, settings: Settings, chaos: Chaos, observer: Observer, is_waiting: Callable[[], bool]
    ) -> None:
        self.hit_at = 0.0
        self.healed_at = 0.0
        self.verdict = results.PASSED
        self.short_quiet_s = min(SHORT_QUIET_S, settings.settle)
        self.return_s = max(RETURN_S_MIN, settings.patience)
        self._order = order
        self._trial = order.trial
        self._client = order.trial.fault.client
        self._settings = settings
        self._chaos = chaos
        self._observer = observer
        self._is_waiting = is_waiting
        self._fault: Fault | None = None

    def before_scenario(self) -> None:
        if not self._trial.at:
            self._inject()

    def before_step(self) -> None:
        """Act while the proxy holds the trial's step."""
        self._inject()

    def after_step(self) -> None:
        """Act when the trial's step has gone on, or at the start if the trial has no step."""

    def before_comparison(self) -> None:
        """End whatever would keep a correct operator from reaching the right state."""

    def after_scenario(self, has_failed: bool) -> None:
        self.before_comparison()

    def heal(self) -> None:
        if self._fault is not None:
            self._look_for_hit()
            self._fault.heal()
            self._fault = None
            self.healed_at = SYSTEM_CLOCK.host_wall()
            self._observer.stir()

    def until(self, condition: Callable[[], object], timeout_s: float) -> bool:
        """Wait as the observer does, and attend to the fault meanwhile."""

        def look() -> object:
            self._attend()
            return condition()

        return self._observer.until(look, timeout_s)

    def _attend(self) -> None:
        self._look_for_hit()

    def _inject(self, *arguments: str) -> None:
        if self._order.has_fault:
            self._fault = self._chaos.inject([*self._trial.words, *arguments])

    def _look_for_hit(self) -> None:
        if self._fault is None or self.hit_at:
            return
        try:
            self._fault.wait(0)
        except ChaosError:
            return
        self.hit_at = self._fault.time
        self._observer.stir()
        self._on_hit()

    def _on_hit(self) -> None:
        pass

    def _wait_quiet(self, quiet_s: float, timeout_s: float) -> None:
        self.until(lambda: self._observer.quiet_s() >= quiet_s and not self._observer.absent(), timeout_s)

    def _is_watching(self) -> bool:
        resource = self._trial.fault.resource
        return not resource or (self._client, resource) in self._observer.watches

    def _wait_for_watch(self) -> None:
        """Wait until the client watches again. It backs off before it lists again, and is quiet meanwhile."""
        self.until(self._is_watching, self._settings.settle)
        self._observer.stir()


class Crash(Injection):
    def _on_hit(self) -> None:
        self._observer.note_restart(self._client, self.hit_at)


class ShortPause(Injection):
    def before_comparison(self) -> None:
        if self.hit_at and self._fault is not None:
            end = self.hit_at + self._trial.fault.for_s
            self.until(lambda: self._observer.recording.ended_at >= end, self._trial.fault.for_s)
            self.heal()


class Takeover(Injection):
    """The scenario goes on with the new leader. The old one wakes up only when the state is to be compared.

    The Lease is left to expire by itself, because an operator may rightly rely on its duration.
    """

    def _attend(self) -> None:
        super()._attend()
        if self._is_frozen() and self._observer.recording.ended_at > self.hit_at + self.return_s:
            if not self._has_successor():
                self.verdict = results.NO_TAKEOVER
                self.heal()

    def before_comparison(self) -> None:
        self.until(lambda: not self._is_frozen() or self._has_successor(), 2 * self.return_s)
        if self._is_frozen():
            wait_for_rest(self._observer, self._settings)
            self.heal()
            self._wait_quiet(self._settings.settle, 3 * self._settings.settle)

    def _is_frozen(self) -> bool:
        return bool(self.hit_at) and self._fault is not None

    def _has_successor(self) -> bool:
        run = self._observer.recording
        writes = [write for write in run.writes(self._client) if write.at <= self.hit_at]
        renewals = [each for each in run.requests if each.is_election and each.has_written]
        leaders = [each.sender for each in writes or renewals if each.at <= self.hit_at]
        return any(each.at > self.hit_at and each.sender not in leaders[-1:] for each in renewals)


class Lag(Injection):
    def after_scenario(self, has_failed: bool) -> None:
        self.heal()


class BlockedWatch(Injection):
    """The watch is blocked until the operator has done all that it can do without it."""

    def after_step(self) -> None:
        if self._trial.fault.for_s:
            return  # The fault ends by itself.
        self.until(lambda: self.hit_at or self._will_not_hit(), self._order.usual_s + self._settings.patience)
        self._wait_quiet(self.short_quiet_s, self._settings.settle)
        self.heal()
        if self.hit_at:
            self._wait_for_watch()

    def _will_not_hit(self) -> bool:
        return self._is_waiting() and self._observer.quiet_s() >= self._settings.settle


class StaleCache(Injection):
    def before_scenario(self) -> None:
        pass

    def before_step(self) -> None:
        self._show_past()

    def after_scenario(self, has_failed: bool) -> None:
        if not self._trial.at and not has_failed and len(self._observer.recording.steps) >= self._trial.back_to:
            self._show_past()

    def _show_past(self) -> None:
        settle_s = self._settings.settle
        self._wait_quiet(self.short_quiet_s, settle_s)
        try:
            self._inject(str(self._observer.recording.past_of(self._trial.back_to, self._client)))
        except ChaosError:  # The scenario has stopped the client, or has lasted until a compaction.
            return
        assert self._fault is not None, self._order
        restarted_at = self._fault.time
        self._observer.note_restart(self._client, restarted_at)
        self.until(lambda: not self._observer.absent(), self.return_s)
        self._wait_quiet(settle_s, 3 * settle_s)
        self.heal()
        if not self.hit_at:  # To use only quorum reads is one way to repair such a bug.
            self.hit_at = restarted_at
            # If the past was the same as the present, another past may still mislead the client.
            if not self._has_allowed_stale_read(restarted_at):
                self.verdict = results.NOT_STALE

    def _has_allowed_stale_read(self, since: float) -> bool:
        named = [word.removeprefix("--resource=") for word in self._trial.words if word.startswith("--resource=")]
        reads = [each for each in self._observer.recording.requests if each.may_be_stale and each.at >= since]
        return any(read.client == self._client and (not named or read.resource in named) for read in reads)


class SkippedState(Injection):
    """The explorer sends the remaining steps in the scenario's place, and the scenario stays held.

    The scenario would wait for the operator's reaction to the hidden state, which even a correct one never shows.
    """

    def before_step(self) -> None:
        self.until(self._is_watching, self._order.usual_s)
        self._inject()

    def next_step(self) -> Request | None:
        """Wait until the next step is due, and return it."""
        usual = self._order.reference.runs[0]
        done = len(self._observer.recording.steps)
        if done >= len(usual.steps):
            self._wait_for_watch()
            return None
        if not self.is_hiding() and usual.writes_in(done):
            self._wait_for_watch()
            wait_for_rest(self._observer, self._settings)
        return usual.steps[done]

    def is_hiding(self) -> bool:
        """Return whether the present state is one that the operator is not to see."""
        return len(self._observer.recording.steps) < self._trial.through

    def send(self, step: Request) -> None:
        """Send a recorded step. Raises ApiError if the API refuses it."""
        run = self._observer.recording
        api = self._observer.api
        renamed = planning.renaming(self._order.reference.runs[0].steps, run.steps)
        method, target, encoded, content_type = step.raw
        target = _with_names(target, renamed)
        body = base64.b64decode(encoded)
        content = calls.decoded(body)
        if renamed and not content:  # It is YAML, or a JSON patch.
            body = _with_names(body.decode(errors="surrogateescape"), renamed).encode(errors="surrogateescape")
        elif renamed or step.is_conditional:
            if step.is_conditional:  # The recorded version and UID are those of another run.
                present = api.get(target.partition("?")[0])["metadata"]
                preconditions = content["preconditions" if method == "DELETE" else "metadata"]
                preconditions.update(uid=present["uid"], resourceVersion=present["resourceVersion"])
                if method == "PUT":  # The operator's annotations and finalizers must be this run's too.
                    preconditions.update(annotations=present.get("annotations"), finalizers=present.get("finalizers"))
            body = _with_names(json.dumps(content), renamed).encode()
            content_type = content_type if method == "PATCH" else "application/json"
        since = calls.revision_of(api.get("/api/v1/namespaces", {"limit": "1"}))
        api.write(method, target, body, content_type or "application/json")
        namespace = renamed.get(step.namespace, step.namespace)
        name = renamed.get(step.name, step.name)
        now = SYSTEM_CLOCK.host_wall()
        run.steps.append(dataclasses.replace(step, namespace=namespace, name=name, since=since, at=now))
        if len(run.steps) == self._trial.through and self._fault is not None:
            self.until(lambda: self.hit_at, self._settings.settle)
            self.heal()


def _with_names(text: str, renamed: dict[str, str]) -> str:
    for old, new in renamed.items():
        text = text.replace(old, new)
    return text


KINDS: dict[type[trial.Trial], type[Injection]] = {
    trial.Crash: Crash,
    trial.FailedRequest: Injection,
    trial.ShortPause: ShortPause,
    trial.Takeover: Takeover,
    trial.Lag: Lag,
    trial.Stall: BlockedWatch,
    trial.MissedEvents: BlockedWatch,
    trial.SkippedState: SkippedState,
    trial.StaleCache: StaleCache,
}
