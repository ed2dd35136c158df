"""The pytest options behind scripts/test: which tests a run has, and what it leaves out.

A file that cannot have a chosen test is not imported, because each worker would spend seconds on that.
"""

import argparse
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import pytest

from harness.session import areas, batches, changes, costs, main_jobs, precompiling, rotation, scheduling, sizes
from harness.session.batches import Needs
from harness.session.recording import Recorder
from harness.session.sizes import Size

_CHOICES = {
    "short": "the tests that scripts/test runs by default",
    "quick": "the short unit tests and simulations that are not marked slow",
    "unit": "all unit tests, and the short simulations",
    "component": "the tests of single processes",
    "e2e": "the tests of whole clusters",
    "more": "the tests that are not short",
    "all": "all tests that are not marked long",
}
_FOLDERS = {
    "quick": sizes.IN_PROCESS,
    "unit": sizes.IN_PROCESS,
    "component": ("tests/component/",),
    "e2e": ("tests/e2e/",),
}
_OF_LAST_COMMIT = -1


def add_options(parser: pytest.Parser) -> None:
    group = parser.getgroup("scripts/test")
    for name, text in _CHOICES.items():
        group.addoption(f"--{name}", dest="choice", action="store_const", const=name, help=f"run {text}")
    group.addoption("--long", action="store_true", help="also run the tests with real grace periods and every release")
    group.addoption("--area", action="append", choices=areas.AREAS, help="run all tests of this area")
    group.addoption("--main", action="store_true", help="run the main jobs, which CI runs for every change")
    group.addoption(
        "--part",
        nargs="?",
        type=_part_number,
        const=_OF_LAST_COMMIT,
        help="run one part of the larger tests, or with --long of the long ones (default: the last commit chooses it)",
    )
    group.addoption(
        "--changed",
        type=int,
        metavar="SECONDS",
        help="run the cheapest larger tests of what has changed lately, up to this cost",
    )
    group.addoption("--record", action="store_true", help="write the costs of the tests that ran into costs.json")


def _part_number(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not the number of a part")
    return int(text)


class Selection:
    """The plugin. It runs in the main process and in each worker."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._choice: str | None = config.getoption("choice")
        self._areas: list[str] = config.getoption("area") or []
        self._has_main_jobs: bool = config.getoption("main")
        self._is_long: bool = config.getoption("long")
        self._costs = costs.load()
        self._size_of_parts = Size.LONG if self._is_long else Size.MORE
        self._parts = rotation.parts_of(self._costs, self._size_of_parts)
        self._summary: list[str] = []
        self._is_worker = hasattr(config, "workerinput")
        if self._is_worker:
            self._part = config.workerinput["part"]
            self._batches = config.workerinput["batches"]
            self._plan_file = Path(config.workerinput["plan_file"])
        else:
            self._part = self._choose_by_commit()
            self._batches = self._choose_by_changes()
            folder = tempfile.TemporaryDirectory(prefix="kubette-plan-")
            config.add_cleanup(folder.cleanup)
            self._plan_file = Path(folder.name, "plan.json")

    def _choose_by_commit(self) -> int | None:
        """Give the sampled tests their seed, and return the number of the part, if one was asked for."""
        number = rotation.number_of_last_commit(self._config.rootpath)
        seed = os.environ.setdefault(rotation.SEED_VARIABLE, str(number))
        if not seed.isdecimal():
            raise pytest.UsageError(f"{rotation.SEED_VARIABLE} must be a whole number, and is {seed!r}")
        part = self._config.getoption("part")
        if part == _OF_LAST_COMMIT:
            return number % self._parts.count + 1
        if part is not None and not 1 <= part <= self._parts.count:
            raise pytest.UsageError(f"there is no part {part}: the parts are 1 to {self._parts.count}")
        return part

    def _choose_by_changes(self) -> list[str] | None:
        """Return the batches that --changed pays for, or None without that flag."""
        budget_s = self._config.getoption("changed")
        if budget_s is None:
            return None
        try:
            paths = changes.changed_paths(self._config.rootpath)
        except (OSError, subprocess.CalledProcessError) as error:
            raise pytest.UsageError(f"--changed needs git and the checkout's commits: {error}") from None
        more = self._costs[Size.MORE]
        touched = changes.batches_for(paths, more)
        chosen = changes.cheapest(touched, more, budget_s)
        self._summary = [
            f"changed areas: {', '.join(areas.of_sources(paths)) or 'none'}",
            f"scripts/test --changed={budget_s} runs {len(chosen)} of the {len(touched)} batches for the changes",
        ]
        return chosen

    def _read_plan(self) -> dict[str, Needs]:
        return batches.load(self._plan_file)

    def pytest_configure(self, config: pytest.Config) -> None:
        if config.getoption("record") and not self._is_worker:
            config.pluginmanager.register(Recorder(config, self._read_plan))

    def pytest_report_header(self) -> list[str]:
        lines = [f"{rotation.SEED_VARIABLE}={rotation.seed()}"]
        if self._part:
            command = "scripts/test --long" if self._is_long else "scripts/test"
            lines.append(f"part {self._part} of {self._parts.count}: {command} --part={self._part}")
        return lines + self._summary

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput.update(part=self._part, batches=self._batches, plan_file=str(self._plan_file))

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_make_scheduler(self, config: pytest.Config, log: Any) -> scheduling.Scheduler:
        return scheduling.Scheduler(config, log, self._read_plan, costs.by_batch(self._costs, self._is_long))

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self) -> None:
        if self._is_worker and self._config.args_source is pytest.Config.ArgsSource.TESTPATHS:
            files = sorted(self._config.rootpath.glob("tests/**/test_*.py"))
            precompiling.compile_own_share(self._config, [one for one in files if not self.pytest_ignore_collect(one)])

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        if not collection_path.match("test_*.py") or not collection_path.is_relative_to(self._config.rootpath):
            return None
        path = collection_path.relative_to(self._config.rootpath).as_posix()
        return None if self._may_want(path) else True

    def _may_want(self, path: str) -> bool:
        if self._areas and not any(areas.has(area, path) for area in self._areas):
            return False
        if self._chooses_batches() and not self._may_be_chosen(path):
            return False
        if self._choice == "short":
            return sizes.may_have_short_tests(path)
        return self._choice not in _FOLDERS or path.startswith(_FOLDERS[self._choice])

    def _chooses_batches(self) -> bool:
        """Return whether --main, --part or --changed is given. Each of them adds its batches to the run."""
        return self._has_main_jobs or self._part is not None or self._batches is not None

    def _may_be_chosen(self, path: str) -> bool:
        if any(sizes.file_of(batch) == path for batch in self._batches or ()):
            return True
        if self._has_main_jobs and path in main_jobs.FILES:
            return True
        return self._part in self._parts.numbers_of_file(path)

    def _is_chosen(self, needs: Needs) -> bool:
        if needs.size is Size.MORE:
            if needs.batch in (self._batches or ()):
                return True
            if sizes.file_of(needs.batch) in main_jobs.FILES:
                return self._has_main_jobs
        return needs.size is self._size_of_parts and self._parts.number_of(needs.batch) == self._part

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        wanted = []
        unwanted = []
        for test in items:
            needs = batches.needs_of(test)
            if needs.size is Size.MORE:
                test.add_marker(pytest.mark.more)  # Now `-m more` selects what --more does.
            (wanted if self._wants(test, needs) else unwanted).append(test)
        config.hook.pytest_deselected(items=unwanted)
        items[:] = wanted

    def _wants(self, test: pytest.Item, needs: Needs) -> bool:
        if not self._may_want(sizes.file_of(test.nodeid)):
            return False
        if self._chooses_batches() and not self._is_chosen(needs):
            return False
        if self._is_long and self._config.getoption("record") and needs.size is not Size.LONG:
            return False  # Another test of the file would pay for a cluster that the long ones need too.
        is_short = needs.size is Size.SHORT
        match self._choice:
            case "short":
                return is_short
            case "quick":
                return is_short and not test.get_closest_marker("slow")
            case "unit":
                return is_short or test.nodeid.startswith("tests/unit/")
            case "more":
                return not is_short
        return True

    @pytest.hookimpl(tryfirst=True)  # The plan must be there before a worker reports its tests.
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        batches.save(self._plan_file, {test.nodeid: batches.needs_of(test) for test in session.items})

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if self._batches == [] and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK  # A change that has no larger tests is not an error.

    def pytest_unconfigure(self, config: pytest.Config) -> None:
        """Say what the short run has left out. No earlier hook could write below pytest's own last line."""
        if self._choice != "short" or self._is_worker or not self._plan_file.exists():
            return
        left = self._costs[Size.MORE]
        file_count = len({sizes.file_of(batch) for batch in left})
        config.get_terminal_writer().line(
            f"Left to scripts/test --all: the tests with outside judges, more clusters or more seeds, "
            f"in {file_count} files (about {sum(left.values()) / 60:.0f} minutes on two cores)."
        )
