"""The plugin's parts that need no cluster: what it costs others, keywords, who owns which cluster, the watch, locks and
states.
"""

import json
import os
import select
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError
from kubette.kernel import descriptors
from kubette.library import api
from kubette.library.events import Events
from kubette.library.keeper import prepared, runs
from kubette.machines import spec
from kubette.machines.disk import own_python
from kubette.testing import shape

# Clusters that are names only; what is done to them is written down.
STAGE = """
import pathlib
import pytest
from kubette.machines import layout
from kubette.testing import clusters

done = []
spoilt = set()

class Place(int):
    caveat_log = pathlib.Path("no-caveats")
    offline = True
    def load(self): return self

class Order:
    def __init__(self, place): self.cluster_dir = place
    def wait(self): return self.cluster_dir
    def reason(self): return "it was spoilt" if self.cluster_dir in spoilt else ""

class Orders:
    count = 0
    def start(self, flags, is_reused):
        self.count += 1
        done.append(f"+{self.count}")
        return Order(Place(self.count))
    def remove(self, place):
        done.append(f"-{place}")
        return Order(place)
    def refresh(self, place):
        done.append(f"<{place}")
        return Order(place)
    def close(self): pass

class Cluster:
    def __init__(self, place, project, fork, owner): self.cluster_dir, self.name, self.owner = place, place, owner
    def spoil(self): spoilt.add(self.cluster_dir)
    def checkpoint(self): return "installed"
    def rollback(self, checkpoint, reboot): done.append(f"{'reboot' if reboot else 'back'}:{checkpoint}")
    def rollback_between_tests(self): self.owner.roll_back_between_tests(self)
    def kubectl(self): done.append(f"kubectl:{self.cluster_dir}")
    def close(self): pass

clusters.Orders, clusters.Cluster = Orders, Cluster

def pytest_runtest_logstart(nodeid): done.append(nodeid.rpartition("::test_")[2])
def pytest_terminal_summary(terminalreporter): terminalreporter.write_line("done: " + " ".join(done))
"""
OWNERS = """
import pytest

@pytest.fixture(scope="module")
def installed(kubette_cluster): return kubette_cluster(workers=1)

@pytest.fixture
def tidy(kubectl):
    yield
    kubectl()

def test_module(installed, kubectl): kubectl()
def test_alone(kubectl, tidy): pass
def test_own(installed, kubette_cluster, kubectl): kubette_cluster(workers=2); kubectl()
def test_shared(kubette_cluster): kubette_cluster(scope="session"); kubette_cluster(scope="module")
def test_unused(kubectl, chaos): pass
"""
AGAIN = """
def test_again(kubette_cluster, kubectl): kubette_cluster(scope="session"); kubectl()
"""
AHEAD = """
def test_first(kubette_cluster): kubette_cluster()
def test_plain(): pass
def test_second(kubectl): kubectl()
def test_other(kubette_cluster): kubette_cluster(workers=1)
def test_module(kubette_cluster): kubette_cluster(scope="module", workers=1)
"""
LAST = """
import pytest

@pytest.fixture(scope="module")
def installed(kubette_cluster): return kubette_cluster(workers=1)

def test_installed(installed, kubectl): kubectl()
def test_last(installed, kubectl): kubectl()
"""
REUSED = """
def test_first(kubette_cluster): kubette_cluster()
def test_spoiling(kubette_cluster): kubette_cluster().spoil()
def test_two(kubette_cluster): kubette_cluster(); kubette_cluster()
def test_third(kubectl): kubectl()
def test_other(kubette_cluster): kubette_cluster(workers=1)
"""
BETWEEN = """
import pytest

@pytest.fixture(scope="module")
def installed(kubette_cluster): kubette_cluster(scope="session").rollback_between_tests()

def test_first(installed): pass
def test_plain(): pass
def test_second(installed): pass
def test_last(installed): pass
"""


def run_pytest(folder: Path, files: Mapping[str, str], *before: str) -> str:
    for name, text in {"pytest.ini": "", **files}.items():
        (folder / name).write_text(text)
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "KUBETTE_HOME": str(folder / "home")}
    command = [*before, sys.executable, "-m", "pytest", "-q", "-p", "kubette"]
    return subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=120, check=False
    ).stdout


@pytest.mark.slow
def test_who_uses_no_fixture_pays_nothing_and_keeps_his_own_kubectl(tmp_path: Path) -> None:
    test = """
import sys, pytest

@pytest.fixture
def kubectl(): return "mine"

def test_it(kubectl):
    assert kubectl == "mine"
    # These hold the text of the options.
    for_help = {"kubette.explorer", "kubette.explorer.decisions", "kubette.explorer.decisions.options"}
    imported = {name for name in sys.modules if name.startswith("kubette")}
    assert imported == {"kubette", "kubette.testing", "kubette.testing.plugin", *for_help}
"""
    assert "1 passed" in run_pytest(tmp_path, {"test_it.py": test})
    assert not (tmp_path / "home").exists()


@pytest.mark.slow
@pytest.mark.more
def test_a_cluster_lives_as_long_as_who_asked(tmp_path: Path) -> None:
    settings = "[pytest]\nkubette_boot_ahead = false\nkubette_rollback = false"
    printed = run_pytest(
        tmp_path, {"pytest.ini": settings, "conftest.py": STAGE, "test_a.py": OWNERS, "test_b.py": AGAIN}
    )
    assert "6 passed" in printed
    assert (
        "done: module +1 kubectl:1 alone +2 kubectl:2 -2 own +3 kubectl:3 -3 shared +4 +5 unused -5 -1 "
        "again kubectl:4 -4\n"
    ) in printed


@pytest.mark.slow
def test_the_next_cluster_boots_ahead_until_a_guess_is_wrong(tmp_path: Path) -> None:
    settings = "[pytest]\naddopts = --kubette-no-rollback"
    printed = run_pytest(
        tmp_path, {"pytest.ini": settings, "conftest.py": STAGE, "test_a.py": AHEAD, "test_b.py": LAST}
    )
    assert "7 passed" in printed
    of_tests = "first +1 +2 -1 plain second +3 kubectl:2 -2 other -3 +4 -4"
    assert f"done: {of_tests} module +5 +6 -5 installed kubectl:6 last kubectl:6 -6\n" in printed


@pytest.mark.slow
def test_a_cluster_is_rolled_back_for_the_next_test_and_one_boots_ahead_after_that_has_failed(tmp_path: Path) -> None:
    printed = run_pytest(tmp_path, {"pytest.ini": "[pytest]\naddopts = -rP", "conftest.py": STAGE, "test_a.py": REUSED})
    assert "5 passed" in printed
    assert "done: first +1 <1 spoiling <1 -1 two +2 +3 +4 <3 <2 third kubectl:2 <2 other -2 -3 -4 +5\n" in printed
    assert "Cluster 1 was not rolled back in place, because it was spoilt." in printed


@pytest.mark.slow
@pytest.mark.parametrize(("setting", "way"), [("true", "back"), ("false", "reboot")])
@pytest.mark.more
def test_a_fixture_gives_each_of_its_tests_the_same_state(tmp_path: Path, setting: str, way: str) -> None:
    settings = f"[pytest]\nkubette_rollback = {setting}"
    files = {"pytest.ini": settings, "conftest.py": STAGE, "test_a.py": BETWEEN, "test_b.py": AGAIN}
    printed = run_pytest(tmp_path, files)
    assert f"done: first +1 {way}:installed plain second {way}:installed last again kubectl:1 -1\n" in printed


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.needs("setpriv")
def test_where_the_kernel_forbids_machines_one_line_says_why(tmp_path: Path) -> None:
    test = "def test_it(kubette_cluster): kubette_cluster()"
    lines = run_pytest(tmp_path, {"test_it.py": test}, "setpriv", "--bounding-set=-sys_admin").splitlines()
    heading = next(number for number, line in enumerate(lines) if "_ test_it _" in line)
    assert lines[heading + 1].startswith(
        "kubette: this host does not let kubette make machines (unshare: Operation not permitted): root here lacks"
    )
    assert lines[heading + 2].startswith("===")
    assert list((tmp_path / "home/.pytest/runs").iterdir()) == []


@pytest.mark.slow
def test_a_started_program_and_its_children_end_with_a_process_that_is_killed(tmp_path: Path) -> None:
    script = (
        "import sys, pathlib; from kubette.library.programs import Started as S; s = S(['sh', '-c', 'sleep 600 & echo "
        "$! > $0; wait', sys.argv[1]], {}, pathlib.Path('/dev/null')); input()"
    )
    os.mkfifo(tmp_path / "pid")
    with subprocess.Popen([sys.executable, "-c", script, tmp_path / "pid"], stdin=subprocess.PIPE) as owner:
        ended = descriptors.pidfd_open(int((tmp_path / "pid").read_text()))
        owner.kill()
    assert select.select([ended], [], [], 60)[0]
    os.close(ended)


def test_keywords_are_a_configuration_and_may_be_the_text_of_their_flags() -> None:
    expected = ClusterConfig(workers=0, control_planes=3, offline=False, egress="relay", host_ports=(1, 2))
    assert shape.config({"control_planes": 3, "offline": False, "egress": "relay", "host_ports": [2, 1]}) == expected
    assert shape.config({"control_planes": "3", "offline": "false", "egress": "relay", "host_ports": "1,2"}) == expected
    assert shape.config({"host_ports": 80}, ClusterConfig(workers=2)) == ClusterConfig(workers=2, host_ports=[80])
    with pytest.raises(ClusterError, match='unknown setting "wokers"'):
        shape.config({"wokers": 1})
    with pytest.raises(ClusterError, match="takes no name"):
        shape.config({}, ClusterConfig(name="mine"))


@pytest.mark.parametrize(
    ("name", "fits"),
    [("widgets", True), ("Widget", True), ("wd.shop.example", True), ("widgets.other", False), ("w", False)],
)
def test_a_resource_is_called_as_kubectl_calls_it(name: str, fits: bool) -> None:
    assert api.is_called(name, "shop.example", {"name": "widgets", "kind": "Widget", "shortNames": ["wd"]}) is fits


def thing(name: str, revision: int) -> dict[str, Any]:
    return {"metadata": {"name": name, "uid": name, "resourceVersion": str(revision)}}


class Scripted:
    """An API whose lists and lines are given."""

    def __init__(self, lists: list[tuple[int, list[Any]]], lines: list[Any]) -> None:
        self.lists, self.lines, self.watched_from = lists, lines, list[str]()

    def get(self, *_: object) -> dict[str, Any]:
        revision, items = self.lists.pop(0)
        return {"apiVersion": "v1", "kind": "ThingList", "metadata": {"resourceVersion": str(revision)}, "items": items}

    def open(self, path: str, params: Mapping[str, str], silence_s: float) -> "Scripted":
        self.watched_from.append(params["resourceVersion"])
        return self

    def line(self, silence_s: float) -> bytes:
        line = self.lines.pop(0) if self.lines else b""
        return line if isinstance(line, bytes) else json.dumps({"type": line[0], "object": line[1]}).encode() + b"\n"

    def close(self) -> None:
        pass


def test_a_watch_goes_on_where_it_was_cut_and_makes_up_for_what_is_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kubette.library.events.PAUSE_S", 0)
    lines = [
        ("ADDED", thing("b", 2)),
        ("BOOKMARK", thing("", 3)),
        b'{"type": "MOD',
        ("ERROR", {"kind": "Status", "code": 410}),
    ]
    server: Any = Scripted([(1, [thing("a", 1)]), (9, [thing("b", 5), thing("c", 6)])], lines)
    with Events(server, "/things", {}) as events:
        assert events.until(lambda event: event.name == "c").object["kind"] == "Thing"
        assert (server.watched_from, events.relists) == (["1", "3"], 1)
        with pytest.raises(
            TimeoutError,
            match=r"\[<ADDED a at 1>, <ADDED b at 2>, <DELETED a at 1>, <MODIFIED b at 5>, <ADDED c at 6>\]",
        ):
            events.until(lambda _: True, timeout=0)


def test_a_watch_lists_again_after_a_boot_that_has_taken_the_revisions_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kubette.library.events.PAUSE_S", 0)
    boots = ["first"]
    changed = {**thing("a", 500), "data": "other"}
    server: Any = Scripted([(500, [thing("a", 500)]), (501, [changed, thing("b", 7)])], [])
    with Events(server, "/things", {}, boot=lambda: boots[-1]) as events:
        boots.append("second")
        events.until(lambda event: event.name == "b", timeout=5)
    assert [(event.type, event.name) for event in events.seen] == [("ADDED", "a"), ("MODIFIED", "a"), ("ADDED", "b")]


def test_a_run_is_abandoned_when_nobody_holds_its_lock(tmp_path: Path) -> None:
    (dead, dead_lock), (_, living_lock) = runs.begin(tmp_path), runs.begin(tmp_path)
    os.close(dead_lock)
    ((found, lock),) = runs.abandoned(tmp_path)
    assert found == dead
    assert runs.abandoned(tmp_path) == []
    os.close(lock)
    os.close(living_lock)


def test_a_run_is_removed_with_its_own_python_but_not_with_the_users(tmp_path: Path) -> None:
    run, lock = runs.begin(tmp_path)
    os.close(lock)
    run.python_dir.mkdir()
    run.remove()
    assert run.python_dir.exists()
    own_python.write(run.python_dir, ["/opt/kubette"])
    run.remove()
    assert not run.folder.exists()


@pytest.mark.slow
def test_a_state_is_kept_for_its_shape_until_it_is_old(tmp_path: Path) -> None:
    states, (one, other) = prepared.States(tmp_path), (spec.plan("a", 1, workers, "v1.37.1") for workers in (0, 1))
    with states.of(one, b"") as state:
        (state.root / "machines").mkdir(parents=True)
        state.save(one)
    for cluster, hollow_config, is_there in ((other, b"", False), (one, b"pools: []", False), (one, b"", True)):
        with states.of(cluster, hollow_config) as found:
            assert found.exists() is is_there
    os.utime(state.cluster_file, (0, 0))
    with states.of(other, b""):
        assert not state.root.exists()
