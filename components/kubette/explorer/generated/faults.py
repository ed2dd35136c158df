"""Performs a generated scenario for the fault trials, which otherwise get theirs from a test or a script."""

import concurrent.futures
from collections.abc import Mapping

from kubette.apimachinery.status import ApiError
from kubette.cluster.errors import CommandError
from kubette.explorer.decisions.activity import Activity
from kubette.explorer.generated import checks, walk
from kubette.explorer.generated.checks import Expectation
from kubette.explorer.generated.scenario import SAMPLE, Scenario, Step, Version
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.walk import SampleWorker
from kubette.explorer.running.observer import LOOK_S
from kubette.explorer.running.run import Run
from kubette.stdx.clock import SYSTEM_CLOCK

HELD_S_MAX = 3600.0  # The run's own limits come long before this one.
CHANGES_MAX = 2  # Each scenario has dozens of trials.


def choose(effective: Mapping[Version, int]) -> list[Scenario]:
    """Return a scenario for each of the versions that add or remove the most objects.

    Each undoes its change and makes it again, because a stale cache does harm only where the past differs.
    """
    best = sorted(effective, key=lambda version: -effective[version])[:CHANGES_MAX]
    return [Scenario((version, SAMPLE, version)) for version in best]


class Performer:
    """Performs a scenario. Like a test, it waits for each step's result, but only for `patience_s` of quiet.

    After the last step, it waits for no more than `settle_s`, because the trial's oracle has its own patience.
    """

    def __init__(
        self, scenario: Scenario, expectations: Mapping[Version, Expectation], patience_s: float, settle_s: float
    ) -> None:
        self._scenario = scenario
        self._expectations = expectations
        self._patience_s = patience_s
        self._settle_s = settle_s or patience_s

    def perform(self, site: SampleWorker, run: Run) -> None:
        run.interruption = None
        site.baseline.enter(run)
        # A trial may hold a step in the proxy until the run has ended, so another thread has to wait for the response.
        with concurrent.futures.ThreadPoolExecutor(1) as sender:
            failure = ""
            try:
                self._take_steps(site, run, sender)
            except (ApiError, CommandError) as error:
                failure = str(error)
            except BaseException:
                run.cancel()
                raise
            finally:
                run.finish(failure)

    def _take_steps(self, site: SampleWorker, run: Run, sender: concurrent.futures.Executor) -> None:
        stop: Stop | None = None
        for number, step in enumerate(self._scenario.steps, 1):
            previous = stop.step if stop else None
            sent = sender.submit(walk.send, site.cluster._api, site.subject, previous, step, silence_s=HELD_S_MAX)  # noqa: SLF001
            while not sent.done():
                if run.is_judged.wait(LOOK_S):
                    return
            sent.result()
            activity = Activity(run.recording, SYSTEM_CLOCK.host_wall())
            limit_s = self._settle_s if number == len(self._scenario.steps) else self._patience_s
            while (quiet_s := activity.quiet_s()) < limit_s:
                is_quiet = quiet_s >= walk.RIGHT_QUIET_S
                if is_quiet and self._is_reached(site, _look(run, step, stop)):
                    break
                if run.is_judged.wait(walk.RIGHT_QUIET_S if is_quiet else LOOK_S):
                    return
            stop = _look(run, step, stop)

    def _is_reached(self, site: SampleWorker, stop: Stop) -> bool:
        if stop.step is None:
            return site.subject.label not in stop.labels
        expectation = self._expectations[stop.step]
        return expectation.is_matched_in_health(stop) and not expectation.symptoms(stop)


def _look(run: Run, step: Step, previous: Stop | None) -> Stop:
    return Stop(step, checks.snapshot(run.recording), previous=previous)
