"""`scripts/test --record`: measures the batches of a run, and writes their costs into `costs.json`."""

from collections.abc import Callable, Mapping

import pytest

from harness.session import costs
from harness.session.batches import Needs
from harness.session.costs import Span
from harness.session.sizes import Size, file_of

# Most files take less than a tenth of a second, so coarser costs would add up to more than the run.
_COST_S_MIN = 0.01
# Such options run only some tests of a batch, or run them differently.
_DISTORTING_OPTIONS = ("keyword", "markexpr", "deselect", "maxfail", "lf")


class Recorder:
    """Listens to reports, wherever the tests ran."""

    def __init__(self, config: pytest.Config, read_plan: Callable[[], Mapping[str, Needs]]) -> None:
        is_distorted = any(config.getoption(name, None) for name in _DISTORTING_OPTIONS)
        if is_distorted or config.getoption("choice") == "quick" or any("::" in word for word in config.args):
            raise pytest.UsageError("--record needs a run of whole files, without --quick")
        self._read_plan = read_plan
        self._spans: list[tuple[str, Span]] = []
        self._passed: set[str] = set()
        self._failed: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._spans.append((report.nodeid, Span(report.start, report.stop)))
        if report.failed:
            self._failed.add(report.nodeid)
        elif report.passed and report.when == "call":
            self._passed.add(report.nodeid)

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) or not self._spans:
            return
        keys = {nodeid: (needs.size, needs.batch) for nodeid, needs in self._read_plan().items()}
        shares = costs.shares((keys[nodeid], span) for nodeid, span in self._spans)
        recorded = costs.load()
        if session.config.getoption("part") is None and session.config.getoption("changed") is None:
            _forget_former_batches(recorded, set(keys.values()))
        # A test that fails or is skipped takes another time than it usually does.
        measured = {keys[nodeid] for nodeid in self._passed} - {keys[nodeid] for nodeid in self._failed}
        for size, batch in measured:
            recorded[size][batch] = max(round(shares[size, batch], 2), _COST_S_MIN)
        for size, seconds in recorded.items():
            gone = [batch for batch in seconds if not (session.config.rootpath / file_of(batch)).exists()]
            for batch in gone:
                del recorded[size][batch]
        costs.save(recorded)


def _forget_former_batches(recorded: costs.Costs, collected: set[tuple[Size, str]]) -> None:
    """Drop the batches that the files of this run no longer have."""
    files = {(size, file_of(batch)) for size, batch in collected}
    for size, seconds in recorded.items():
        for batch in list(seconds):
            if (size, file_of(batch)) in files and (size, batch) not in collected:
                del seconds[batch]
