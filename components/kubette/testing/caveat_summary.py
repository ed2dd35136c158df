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
        self._failing = strictness.failing_reasons()
        self._readers: dict[layout.Layout, caveat_log.Reader] = {}
        self._unreported: list[caveats.Caveat] = []

    def follow(self, cluster_dir: layout.Layout) -> None:
        """Begin to collect from a cluster. Its earlier caveats belong to the tests that had it before."""
        self._readers[cluster_dir] = caveat_log.Reader(cluster_dir.caveat_log)
        self._readers[cluster_dir].take()

    def release(self, cluster_dir: layout.Layout) -> None:
        """Take a cluster's last caveats, before it is removed or goes to another test."""
        self._unreported += self._readers.pop(cluster_dir).take()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        for reader in self._readers.values():
            self._unreported += reader.take()
        # The caveats of fixtures wait for the test's own report, so that the test still runs.
        if report.when != "setup" and not self._is_explored(item):
            self._add_to(report)
        return report

    def _add_to(self, report: pytest.TestReport) -> None:
        """Move the noted caveats into a report, and fail it if the setting says so."""
        found = self._unreported
        self._unreported = []
        if not found:
            return
        # xdist sends a report's attributes to the main process, if they are plain values.
        setattr(report, CAVEATS_ATTRIBUTE, [astuple(caveat) for caveat in found])
        failing = caveats.merged(caveat for caveat in found if caveat.reason in self._failing)
        if failing and report.passed and not hasattr(report, "wasxfail"):
            report.outcome = "failed"
            text = printable(*map(str, failing), f"{strictness.VARIABLE} makes this a failure.")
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
