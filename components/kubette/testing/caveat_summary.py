"""Gives each pytest report the caveats of its phase, and lists them all at the end of the run."""

from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import astuple

import pytest

from kubette.api import caveats
from kubette.machines import caveat_log, layout
from kubette.stdx.printable import printable
from kubette.testing import CAVEATS_ATTRIBUTE, strictness


class Collector:
    """A plugin that collects the caveats of a run's clusters. Raises ClusterError if the setting is wrong.

    While a test `is_explored`, its caveats wait for the verdict. A failed trial would look like a bug of the operator.
    """

    def __init__(self, is_explored: Callable[[pytest.Item], bool]) -> None:
        self._is_explored = is_explored
        self._choice = strictness.choice()
        self._failing_reasons: dict[layout.Layout, set[str]] = {}
        self._readers: dict[layout.Layout, caveat_log.Reader] = {}
        self._unreported: list[caveats.Caveat] = []
        self._failing: list[caveats.Caveat] = []  # those of the unreported that fail a test

    def follow(self, cluster_dir: layout.Layout) -> None:
        """Begin to collect from a cluster. Its earlier caveats belong to the tests that had it before."""
        self._readers[cluster_dir] = caveat_log.Reader(cluster_dir.caveat_log)
        self._readers[cluster_dir].take()
        self._failing_reasons[cluster_dir] = strictness.failing_reasons(self._choice, cluster_dir.load().offline)

    def release(self, cluster_dir: layout.Layout) -> None:
        """Take a cluster's last caveats, before it is removed or goes to another test."""
        self._take(cluster_dir)
        del self._readers[cluster_dir]
        del self._failing_reasons[cluster_dir]

    def _take(self, cluster_dir: layout.Layout) -> None:
        found = self._readers[cluster_dir].take()
        self._unreported += found
        self._failing += [caveat for caveat in found if caveat.reason in self._failing_reasons[cluster_dir]]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        for cluster_dir in self._readers:
            self._take(cluster_dir)
        # The caveats of fixtures wait for the test's own report, so that the test still runs.
        if report.when != "setup" and not self._is_explored(item):
            self._add_to(report)
        return report

    def _add_to(self, report: pytest.TestReport) -> None:
        """Move the noted caveats into a report, and fail it if the setting says so."""
        found = self._unreported
        failing = caveats.merged(self._failing)
        self._unreported = []
        self._failing = []
        if not found:
            return
        # xdist sends a report's attributes to the main process, if they are plain values.
        setattr(report, CAVEATS_ATTRIBUTE, [astuple(caveat) for caveat in found])
        if failing and report.passed and not hasattr(report, "wasxfail"):
            report.outcome = "failed"
            text = printable(*map(str, failing), strictness.EXPLANATION)
            report.longrepr = text.plain()


def lines(reports: Iterable[pytest.TestReport]) -> Iterator[str]:
    """Yield each distinct caveat, followed by the tests that have met it."""
    found = []
    tests: dict[tuple[str, str], list[str]] = {}
    for report in reports:
        for fields in getattr(report, CAVEATS_ATTRIBUTE):
            caveat = caveats.Caveat(*fields)
            found.append(caveat)
            tests.setdefault((caveat.reason, caveat.message), []).append(report.nodeid)
    for caveat in caveats.merged(found):
        yield printable(str(caveat))
        yield printable(f"    in {caveats.abridged(tests[caveat.reason, caveat.message])}")
