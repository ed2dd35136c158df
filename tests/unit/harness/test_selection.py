"""The options of scripts/test choose the right tests of a small project, which has its own copy of this harness."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.needs("git")]

SESSION = Path(__file__).parents[2] / "harness/session"
CONFTEST = """
import os
import pytest
from harness.session import selection

def pytest_addoption(parser):
    selection.add_options(parser)

def pytest_configure(config):
    config.pluginmanager.register(selection.Selection(config))

@pytest.fixture
def is_long():
    pass

def pytest_runtest_setup(item):
    if item.get_closest_marker("long") and not item.config.getoption("long"):
        pytest.skip()

def pytest_runtest_call(item):
    with open("ran", "a") as ran:
        print(item.name, os.environ.get("PYTEST_XDIST_WORKER", "main"), file=ran)
"""
# The markers of each test, by file.
TESTS = {
    "unit/kubelet/test_a": {"fast": "", "slow": "slow", "costly": "more", "judged": "needs('etcd')"},
    "simulation/test_b": {"few": "", "many": "more", "most": "long"},
    "component/kubelet/test_kubelet": {"process": "", "patient": "usefixtures('is_long')"},
    "e2e/lifecycle/test_mission": {"mission": "e2e"},
    "e2e/lifecycle/test_formats": {"job": "e2e", "old": "long"},
    "e2e/test_new": {"new": "e2e", "newer": "long"},
    "e2e/lifecycle/test_up": {"up": "e2e"},
}
SHORT = {"fast", "slow", "few", "mission"}
MORE = {"costly", "judged", "many", "process", "patient", "job", "new", "up"}
LONG = {"most", "patient", "old", "newer"}
COSTS = {
    "short": {"tests/unit/test_gone.py": 1},
    "more": {"tests/e2e/lifecycle/test_up.py": 200, "tests/simulation/test_b.py": 160},
    "long": {"tests/e2e/lifecycle/test_formats.py": 500, "tests/simulation/test_b.py": 500},
}


class Project:
    def __init__(self, root):
        self.root = root
        self.printed = ""
        self.workers = {}

    def commit(self, notes, date="2027-03-01"):
        (self.root / "notes").write_text(notes)
        subprocess.run(["git", "add", "notes"], cwd=self.root, check=True)
        who = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
        environment = {**os.environ, "GIT_COMMITTER_DATE": f"{date}T23:30:00-0800"}
        command = ["git", *who, "commit", "--quiet", "--allow-empty", "--message=change"]
        subprocess.run(command, cwd=self.root, env=environment, check=True)

    def run(self, *flags, exit_code=0):
        """Return the names of the tests that ran."""
        (self.root / "ran").write_text("")
        environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "--disable-warnings", *flags]
        done = subprocess.run(command, cwd=self.root, env=environment, capture_output=True, text=True, check=False)
        self.printed = done.stdout + done.stderr
        assert done.returncode == exit_code, self.printed
        self.workers = dict(line.removeprefix("test_").split() for line in (self.root / "ran").read_text().splitlines())
        return set(self.workers)


@pytest.fixture
def project(tmp_path):
    shutil.copytree(SESSION, tmp_path / "tests/harness/session")
    (tmp_path / "tests/harness/session/costs.json").write_text(json.dumps(COSTS))
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = tests\npythonpath = tests\n")
    (tmp_path / "tests/conftest.py").write_text(CONFTEST)
    for name, tests in TESTS.items():
        lines = ["import pytest"]
        for test, marker in tests.items():
            lines += [f"@pytest.mark.{marker}" if marker else "", f"def test_{test}(): pass"]
        path = tmp_path / f"tests/{name}.py"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("\n".join(lines))
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    return Project(tmp_path)


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("--quick", {"fast", "few"}),
        ("--unit", {"fast", "slow", "costly", "judged", "few"}),
        ("--component", {"process", "patient"}),
        ("--e2e", {"mission", "job", "new", "up"}),
        ("--main", {"job"}),
        ("--more", MORE),
        ("-m more", MORE),
        ("--all", SHORT | MORE),
        ("--area=kubelet", {"fast", "slow", "costly", "judged", "process", "patient"}),
        ("--long tests/e2e/lifecycle/test_up.py", {"up"}),
    ],
)
def test_a_flag_chooses_its_tests(project, flags, expected):
    assert project.run(*flags.split()) == expected


def test_the_short_run_ends_with_what_it_left_out(project):
    assert project.run("--short") == SHORT
    assert re.fullmatch(r"Left to scripts/test --all: .* 2 files \(about 6 minutes.*", project.printed.splitlines()[-1])


def test_the_files_of_the_last_commit_choose_the_part_and_the_seed_whatever_its_date(project):
    def choice(notes, date):
        project.commit(notes, date)
        ran = project.run("--main", "--part")
        return ran, re.search(r"KUBETTE_TEST_SEED=\d+", project.printed)[0]

    tests, seed = choice("first", "2027-03-01")
    assert choice("first", "2027-03-02") == (tests, seed)
    other_tests, other_seed = choice("second", "2027-03-02")
    assert other_seed != seed
    assert tests & other_tests == {"job"}


def test_changed_passes_if_no_test_fits_into_its_budget(project):
    project.commit("first")
    assert project.run("--changed=1") == set()
    assert project.run("--changed=170") == {"many"}


def test_the_workflows_parts_and_the_main_jobs_run_every_larger_test_once(project):
    numbers = subprocess.check_output([sys.executable, "-Sm", "harness.session.rotation"], cwd=project.root / "tests")
    ran = list(project.run("--main"))
    for number in numbers.decode().split():
        ran += project.run(f"--part={number}")
    assert sorted(ran) == sorted(MORE)
    project.run("--part=3", exit_code=pytest.ExitCode.USAGE_ERROR)
    assert "there is no part 3: the parts are 1 to 2" in project.printed


def test_the_workflows_long_parts_run_every_long_test_once(project):
    command = [sys.executable, "-Sm", "harness.session.rotation", "--long"]
    numbers = subprocess.check_output(command, cwd=project.root / "tests", text=True).split()
    assert numbers == ["1", "2"]
    ran = []
    for number in numbers:
        ran += project.run("--long", f"--part={number}")
    assert sorted(ran) == sorted(LONG)
    assert "part 2 of 2: scripts/test --long --part=2" in project.printed


def test_the_long_tests_are_recorded_without_the_others(project):
    assert project.run("--long", "--record") == LONG
    recorded = json.loads((project.root / "tests/harness/session/costs.json").read_text())
    assert {Path(batch).stem for batch in recorded["long"]} == {"test_b", "test_kubelet", "test_formats", "test_new"}
    assert recorded["more"] == COSTS["more"]


def test_a_parallel_run_keeps_clusters_off_one_worker_and_records_every_batch(project):
    assert project.run("--all", "--record", "--numprocesses=2", "--dist=loadscope") == SHORT | MORE
    assert {project.workers[name] for name in ("mission", "new", "up")} == {"gw0"}
    assert "gw1" in project.workers.values()
    recorded = json.loads((project.root / "tests/harness/session/costs.json").read_text())
    assert {Path(batch).stem for batch in recorded["short"]} == {"test_a", "test_b", "test_mission"}
    assert len(recorded["more"]) == 6
    assert recorded["more"]["tests/e2e/lifecycle/test_up.py"] < COSTS["more"]["tests/e2e/lifecycle/test_up.py"]


def test_some_tests_of_a_file_are_not_recorded_as_its_cost(project):
    project.run("--record", "-k", "fast", exit_code=pytest.ExitCode.USAGE_ERROR)
    assert "--record needs a run of whole files" in project.printed
