"""Explores one test. Each run is a pass through the test's setup, call and teardown, which pytest does not report.

The verdict then takes the place of the test's fixtures and function in one last pass.
"""

import contextlib
import dataclasses
import functools
import hashlib
import os
import re
import warnings
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import cast

import pytest
from _pytest.runner import runtestprotocol  # Plugins that repeat tests all use it, since pytest has no public one.

from kubette.cluster.errors import ClusterError
from kubette.explorer.decisions import options, settings
from kubette.explorer.decisions.results import Report
from kubette.explorer.decisions.trial import Trial
from kubette.explorer.running import output
from kubette.explorer.running.baseline import Baseline
from kubette.explorer.running.learning import NoOperatorError
from kubette.explorer.running.memory import Memory
from kubette.explorer.running.pool import Pool
from kubette.explorer.running.run import OUTPUT, Run
from kubette.explorer.running.search import FaultSearch
from kubette.explorer.running.workers import LocalWorker, Worker
from kubette.stdx import shell_quoting
from kubette.stdx.printable import multiline, paragraphs, prefixed, printable
from kubette.testing import explorer_workers
from kubette.testing.cluster import Cluster
from kubette.testing.clusters import EXPLORER, HAS_VERDICT, Clusters

FAILURE_CHARACTERS_MAX = 300


class Exploration:
    """The exploration of one test. It is registered as a pytest plugin while it runs."""

    def __init__(self, item: pytest.Item, marker: pytest.Mark | None) -> None:
        self._item = item
        self._config = item.config
        self._marker = marker
        self._given = options.given(lambda name: self._config.getoption(f"kubette_{name}"))
        self._report = Report(
            item.nodeid, self._replay_command, accept_flag="--kubette-accept", client_flag="--kubette-client"
        )
        self._run: Run | None = None
        self._baselines: dict[Cluster, Baseline] = {}
        self._failed: pytest.TestReport | None = None  # of an undisturbed run

    def explore(self) -> None:
        """Replace the test's function by the verdict, unless the test is to run as usual."""
        problem = ""
        try:
            self._search(self._settings())
        except ClusterError as error:
            if self._failed is not None and self._failed.skipped:
                return
            if isinstance(error, NoOperatorError) and self._marker is None and "replay" not in self._given:
                warnings.warn(
                    pytest.PytestWarning(f"{self._item.nodeid} was not explored: {printable(str(error))}"), stacklevel=1
                )
                return
            problem = prefixed("kubette: ", str(error))
        self._item.stash[HAS_VERDICT] = True
        vars(self._item).update(setup=lambda: None, runtest=lambda: self._conclude(problem))

    def serve(self, lane: str) -> None:
        """Perform the runs of another pytest process, if this is the test that it explores."""
        if explorer_workers.is_for(lane, self._item):
            with self._exploring():
                explorer_workers.serve(lane, LocalWorker(self._perform))

    def _conclude(self, problem: str) -> None:
        parts = [problem]
        if self._failed is not None:
            parts.append(multiline(self._failed.longreprtext))
            for title, text in self._failed.sections:
                self._item.add_report_section("call", title, text)
        if self._report.planned:
            parts.append(self._report.text())
            self._item.user_properties.append(("kubette_explore", self._report.summary()))
        parts.append(printable(*output.places(self._report, self._directory())))
        if problem or self._report.finding_count:
            pytest.fail(paragraphs(*filter(None, parts)), pytrace=False)

    def _settings(self) -> settings.Settings:
        if self._marker and self._marker.args:
            raise ClusterError("the marker kubette_explore takes only keywords")
        marked = dict(self._marker.kwargs) if self._marker else {}
        defaults = {"max_findings": self._config.getoption("maxfail") or 0}
        try:
            accepted = settings.read(marked).accept + settings.read(self._given).accept
            return settings.read({**defaults, **marked, **self._given, "accept": accepted})
        except ValueError as error:
            raise ClusterError(str(error)) from None

    def _search(self, wanted: settings.Settings) -> None:
        output.prepare(self._directory())
        self._report.earlier = output.read_findings(self._directory())
        self._report.is_replay = bool(wanted.replay)
        self._report.is_resumed = wanted.resume
        bar = self._bar()
        if not wanted.jobs and explorer_workers.must_run_alone(self._config):
            wanted = dataclasses.replace(wanted, jobs=1)
        pool = Pool[Worker](LocalWorker(self._perform), functools.partial(explorer_workers.opened, self._item))
        memory = Memory(self._item.path, self._item.nodeid, self._config.getoption("kubette_upstream"))
        with self._exploring():
            try:
                FaultSearch(pool, wanted, self._report, bar, memory).explore()
            finally:
                if self._report.planned:
                    bar.say(printable(*self._report.about_earlier(), *self._report.notes, self._report.summary()))
                output.write(self._report, self._directory())

    @contextlib.contextmanager
    def _exploring(self) -> Iterator[None]:
        if cancel_timer := getattr(self._config.hook, "pytest_timeout_cancel_timer", None):
            cancel_timer(item=self._item)  # The limit of pytest-timeout is meant for a single run.
        self._config.pluginmanager.register(self)
        self._item.stash[EXPLORER] = self
        try:
            yield
        except KeyboardInterrupt:
            self._baselines.clear()  # Their clusters are about to be removed.
            raise
        finally:
            del self._item.stash[EXPLORER]
            self._config.pluginmanager.unregister(self)
            for baseline in self._baselines.values():
                baseline.close()

    def _bar(self) -> output.ProgressBar:
        terminal = self._config.pluginmanager.get_plugin("terminalreporter")
        if not isinstance(terminal, pytest.TerminalReporter):
            return output.ProgressBar(lambda _: None, is_terminal=False)
        terminal.write(f"\nExploring {self._item.nodeid}\n")
        return output.ProgressBar(lambda text: terminal.write(text, flush=True), bool(terminal.isatty))

    def _directory(self) -> Path:
        base = Path(self._config.getoption("kubette_report_dir")).expanduser()
        digest = hashlib.sha256(self._item.nodeid.encode()).hexdigest()[:6]
        name = re.sub(r"\W+", "-", self._item.name, flags=re.ASCII)[:100].strip("-")
        return self._config.invocation_params.dir / base / f"{name}-{digest}"

    def _replay_command(self, trial: Trial) -> str:
        file = os.path.relpath(self._item.path, self._config.invocation_params.dir)
        words = ["pytest", f"{file}::{self._item.nodeid.partition('::')[2]}"]
        if upstream := self._config.getoption("kubette_upstream"):
            words.append(f"--kubette-upstream={upstream}")
        if (directory := self._config.getoption("kubette_report_dir")) != options.REPORT_DIR:
            words.append(f"--kubette-report-dir={directory}")
        return f"{shell_quoting.join(words)} {options.replaying('--kubette-', self._given, str(trial))}"

    def _perform(self, run: Run) -> None:
        self._run = run
        run.interruption = pytest.fail.Exception  # pytest cannot clean up a fixture after another BaseException.
        # With its parent as the next item, only the test's own fixtures are torn down.
        runtestprotocol(self._item, log=False, nextitem=cast(pytest.Item, self._item.parent))
        self._item._report_sections.clear()  # noqa: SLF001

    @property
    def is_trial(self) -> bool:
        return self._run is not None and self._run.order is not None

    def adopt(self, cluster: Cluster, is_shared: bool) -> None:
        """Begin the run in the test's cluster. One that outlives the test is rolled back first."""
        assert self._run is not None, "only a run asks for clusters"
        if self._run.cluster is cluster:
            return
        if self._run.cluster is not None:
            self._run.error = ClusterError("the test uses more than one cluster")
            raise self._run.error
        if not is_shared:
            self._run.attach(cluster)
            return
        if cluster not in self._baselines:
            self._baselines[cluster] = Baseline(
                cluster, [each for each in cluster.started if each.process.poll() is None]
            )
        self._baselines[cluster].enter(self._run)

    def _adopt_shared(self) -> None:
        for plugin in self._config.pluginmanager.get_plugins():
            if isinstance(plugin, Clusters) and self._run and not self._run.error:
                try:
                    plugin.offer_shared()
                except ClusterError as error:  # Raised from a fixture's hook, it would break that fixture for good.
                    self._run.error = error

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> Generator[None, object, object]:
        if request.scope == "function":  # Wider fixtures come first, so they have done their work.
            self._adopt_shared()
        return (yield)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self) -> None:
        self._adopt_shared()
        if self._run and self._run.error:
            raise self._run.error

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        assert self._run is not None, "only a run makes reports"
        if call.excinfo and call.excinfo.errisinstance(KeyboardInterrupt):  # With --pdb, pytest catches it.
            raise KeyboardInterrupt
        failure = call.excinfo.exconly().partition("\n")[0][:FAILURE_CHARACTERS_MAX] if call.excinfo else ""
        if call.when == "call" or (call.when == "setup" and failure):
            self._run.finish(failure)
        report = yield
        if call.when == "call" or failure:
            sections = [f"{title}\n{text}" for title, text in report.sections]
            self._run.files.setdefault(OUTPUT, "\n\n".join(filter(None, [report.longreprtext, *sections])))
        if self.is_trial:
            call.excinfo = None  # The debugger is not to open for it.
        elif failure and not self._failed and not self._run.error and self._run.is_decisive:
            self._failed = report
            self._run.scenario.failure = failure
        return report
