"""`kubette version` names kubette's own commit or none. test_installation.py covers releases and git URLs."""

import subprocess
from pathlib import Path

import pytest

import kubette
from kubette.cli.__main__ import main
from kubette.stdx import package

pytestmark = pytest.mark.needs("git")


def git(directory: Path, *words: str) -> str:
    identity = ("-c", "user.name=test", "-c", "user.email=test@localhost")
    return subprocess.check_output(["git", *identity, *words], cwd=directory, text=True).strip()


@pytest.fixture
def head(tmp_path: Path) -> str:
    (tmp_path / "file").write_text("first")
    git(tmp_path, "init", "-q")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-qm", "first")
    return git(tmp_path, "rev-parse", "--short=12", "HEAD")


@pytest.fixture
def commit_of(monkeypatch, capsys):
    def printed(directory: Path) -> str:
        monkeypatch.setattr(package, "real_directory", lambda: str(directory))
        assert main(["--version"]) == main(["version"]) == 0
        short, full = capsys.readouterr().out.splitlines()
        assert short.startswith(f"kubette {kubette.__version__} (Kubernetes v")
        return full.removeprefix(short)

    return printed


def test_a_checkout_names_its_commit_and_its_changes(tmp_path, head, commit_of, monkeypatch):
    monkeypatch.setenv("GIT_DIR", str(tmp_path / "another"))
    assert commit_of(tmp_path / "components/kubette") == f" commit {head}"
    (tmp_path / "file").write_text("second")
    assert commit_of(tmp_path / "components/kubette") == f" commit {head}-dirty"


def test_without_git_the_commit_is_unknown(tmp_path, head, commit_of, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert commit_of(tmp_path / "components/kubette") == ""


@pytest.mark.parametrize("parent", ["libraries", "vendor/components"])
def test_the_commit_of_a_surrounding_project_is_not_taken(tmp_path, head, commit_of, parent):
    (tmp_path / parent).mkdir(parents=True)
    assert commit_of(tmp_path / parent / "kubette") == ""
