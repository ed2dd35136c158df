"""The check of released names, on a small project that has its own history and a copy of kubette's `former`."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.releases import history

pytestmark = [pytest.mark.slow, pytest.mark.needs("git")]

ROOT = Path(__file__).parents[3]
PACKAGE = "import sys\nfrom kubette import former\nformer.install(sys.modules[__name__])\n"
SHOP = """
from dataclasses import dataclass
LIMIT = 3
def sell(item, count=1, *, gift=False): pass
def _help(): pass
class _Counter:
    def open(self, hour): pass
class Till(_Counter):
    def __init__(self, place):
        self.cash = 0
    @staticmethod
    def add(left, right): pass
@dataclass
class Bill:
    total: int
    tip: int = 0
"""
SELL = "sell(item, count=…, *, gift=…) takes other arguments"


class Project:
    def __init__(self, root):
        self.root = root
        self.package = root / "components/kubette"
        (self.package / "former").mkdir(parents=True)
        for name in ("__init__.py", "finder.py", "table.py"):
            shutil.copy(ROOT / "components/kubette/former" / name, self.package / "former")
        self.write({"__init__.py": PACKAGE, "former/names.txt": "", "shop.py": SHOP, "_own.py": "def hidden(): pass"})
        self.git("init", "--quiet", "--initial-branch=anything")
        self.release = self.commit(day=1)

    def git(self, *words, day=1):
        environment = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"2027-03-{day:02}T12:00:00Z"}
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words]
        return subprocess.check_output(command, cwd=self.root, env=environment, text=True).strip()

    def write(self, files):
        for name, text in files.items():
            (self.package / name).write_text(text)

    def commit(self, day):
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=change", day=day)
        return self.git("rev-parse", "HEAD")

    def losses(self):
        command = [sys.executable, "-B", "-m", "harness.releases.comparison", self.root, self.release]
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": f"{self.package.parent}:{ROOT / 'tests'}"}
        lines = subprocess.check_output(command, env=environment, encoding="utf-8").splitlines()
        return [line.partition(" (since")[0].removeprefix("kubette.shop:") for line in lines]


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path / "project")


@pytest.mark.parametrize(
    ("old", "new", "losses"),
    [
        ("def sell", "def vend", ["sell is gone"]),
        ("LIMIT", "MAX", ["LIMIT is gone"]),
        ("class Till", "class Desk", ["Till is gone"]),
        ("self.cash", "self.money", ["Till.cash is gone"]),
        ("Till(_Counter)", "Till", ["Till.open is gone"]),
        ("item", "thing", [SELL]),
        ("gift", "present", [SELL]),
        ("count=1", "count", [SELL]),
        ("count=1, *", "*, count=1", [SELL]),
        ("count=1", "price=0, count=1", [SELL]),
        ("gift=False", "gift=False, price", [SELL]),
        ("hour", "time", ["Till.open(hour) takes other arguments"]),
        ("left, right", "right, left", ["Till.add(left, right) takes other arguments"]),
        ("self, place", "self", ["Till(place) takes other arguments"]),
        ("tip: int = 0", "tax: int = 0\n    tip: int = 0", ["Bill(total, tip=…) takes other arguments"]),
        ("LIMIT = 3", "import kubette.lost", ["an import fails: No module named 'kubette.lost'"]),
        ("count=1", "count=2, price=0", []),
        ("hour", "hour, minute=0", []),
        ("_help", "_assist", []),
    ],
)
def test_a_change_is_reported_if_it_breaks_a_released_use(project, old, new, losses):
    project.write({"shop.py": SHOP.replace(old, new)})
    assert project.losses() == losses


def test_a_moved_module_needs_a_row_for_good_unless_it_was_private(project):
    (project.package / "shop.py").rename(project.package / "store.py")
    (project.package / "_own.py").unlink()
    assert project.losses() == ["kubette.shop is gone"]
    project.write({"former/names.txt": "kubette.shop kubette.store\n"})
    assert project.losses() == []
    project.release = project.commit(day=2)
    project.write({"former/names.txt": ""})
    assert project.losses() == ["kubette.shop has lost its row"]


def test_an_adapter_excuses_only_the_change_that_it_came_with(project):
    project.write({"shop.py": SHOP.replace("item", "thing"), "former/old.py": "def sell(present, *args): pass\n"})
    project.write({"former/names.txt": "kubette.shop:sell() kubette.former.old:sell\n"})
    assert project.losses() == []
    project.release = project.commit(day=2)
    project.write({"shop.py": SHOP.replace("item", "ware")})
    assert project.losses() == [SELL.replace("item", "thing")]


def test_a_later_name_counts_once_it_has_reached_a_remotes_main(project):
    project.write({"shop.py": f"{SHOP}LANDED = 1"})
    project.git("update-ref", "refs/remotes/upstream/main", project.commit(day=1))
    project.write({"shop.py": f"{SHOP}LANDED = DRAFT = 1"})
    for day in (2, 3, 4, 5):
        project.commit(day)
    project.write({"shop.py": SHOP})
    project.commit(day=5)
    assert project.losses() == ["LANDED is gone"]


def test_in_a_clone_of_the_work_itself_a_later_name_counts_once_it_has_lasted(project):
    project.write({"shop.py": f"{SHOP}LASTING = 1"})
    project.commit(day=2)
    project.write({"shop.py": f"{SHOP}LASTING = DRAFT = 1"})
    project.commit(day=3)
    project.write({"shop.py": SHOP})
    project.git("update-ref", "refs/remotes/origin/main", project.commit(day=4))
    assert project.losses() == ["LASTING is gone"]


def test_missing_history_is_explained(project, tmp_path):
    project.commit(day=2)
    project.git("clone", "--quiet", "--depth=1", project.root.as_uri(), tmp_path / "shallow")
    with pytest.raises(history.MissingHistoryError, match="git fetch --unshallow"):
        history.require(tmp_path / "shallow", (project.release,))
    with pytest.raises(history.MissingHistoryError, match="source archive"):
        history.require(project.package, (project.release,))
    with pytest.raises(history.MissingHistoryError, match="lacks the release 11111111"):
        history.require(project.root, ("1" * 40,))
