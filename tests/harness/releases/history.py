"""Chooses the commits whose names count as released, and reads their source from git.

Work lands by rebasing, so the history does not show which commits were once the tip of `main`. A name that came and
went within one piece of work was never released, so the commits cannot simply all be read. These names count:

- The names of the commits in `RELEASES`.
- The names of the commit at which this work has left a remote's `main`.
- The names that `main` had both one day and two days before its last commit. They have outlived any one piece of work.
  This rule matters in a clone of the work itself, where the remote's `main` says nothing.

A name that was kept as a row of `former/names.txt` counts too, so each release also hands on those of the earlier ones.
"""

import functools
import io
import subprocess
import tarfile
from pathlib import Path

# These commits were the tip of `main`. Add a later one to guard its names at once in every clone.
RELEASES = (
    "70c55eb19846c3865ea63c897ed2f909e3df921a",
    "b8cd518ff1d20777c731a4573ae4e2c7b8fa288d",
    "32307c049a61cba33b2bddc47985f5005fe00ba0",
    "d274ec2a3132637828664d67356430ff5c48ea5e",
)
_PACKAGE = "components/kubette"
_TABLE = f"{_PACKAGE}/former/names.txt"
_DAY_S = 24 * 60 * 60


class MissingHistoryError(Exception):
    pass


class Commit:
    def __init__(self, checkout: Path, name: str) -> None:
        self.name = name
        self._checkout = checkout

    @functools.cached_property
    def _files(self) -> dict[str, bytes]:
        """The package's modules and its table of former names. One archive is much quicker than a git for each."""
        archive = _run_git(self._checkout, "archive", "--format=tar", self.name, f"{_PACKAGE}/*.py", _TABLE)
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            return {member.name: tar.extractfile(member).read() for member in tar if member.isfile()}

    def source(self, module: str) -> str:
        """Return a module's source, which is empty if the commit has no such module."""
        stem = f"components/{module.replace('.', '/')}"
        return self._files.get(f"{stem}/__init__.py", self._files.get(f"{stem}.py", b"")).decode()

    @functools.cached_property
    def former_names(self) -> set[str]:
        lines = self._files[_TABLE].decode().splitlines()
        return {line.split()[0] for line in lines if line and not line.startswith("#")}

    def changed_modules(self) -> set[str]:
        """Return the modules whose files the checkout has since changed or removed, whether committed or not."""
        words = ["diff", "--name-only", "--no-renames", "--diff-filter=DM", self.name, "--", f"{_PACKAGE}/*.py"]
        return {_module_of(path) for path in _git(self._checkout, *words).splitlines()}


def witnesses(checkout: Path, releases: tuple[str, ...]) -> list[list[Commit]]:
    """Return groups of commits. A name is released if all commits of one group have it."""
    require(checkout, releases)
    bases = []
    for main in _git(checkout, "for-each-ref", "--format=%(refname)", "refs/remotes/*/main").split():
        bases += _git(checkout, "merge-base", "HEAD", main, check=False).split()  # Another project shares no commit.
    groups = [[name] for name in dict.fromkeys([*releases, *bases])]
    groups += _days_before(checkout, bases[0] if bases else "HEAD", releases[0])
    return [[Commit(checkout, name) for name in group] for group in groups]


def _days_before(checkout: Path, tip: str, first_release: str) -> list[list[str]]:
    """Return the group of the last commits one day and two days before the tip, if both follow the first release."""
    tip_s = int(_git(checkout, "log", "-1", "--format=%ct", tip))
    group = []
    for days in (1, 2):
        before = f"--before=@{tip_s - days * _DAY_S}"
        group += _git(checkout, "rev-list", "-1", "--first-parent", before, f"{first_release}..{tip}").split()
    return [group] if len(group) == 2 else []


def require(checkout: Path, releases: tuple[str, ...]) -> None:
    """Check that the checkout has the history. Raises MissingHistoryError, which says how to get it."""
    if not (checkout / ".git").exists():
        raise MissingHistoryError("the released names are in git's history, which a source archive lacks; use a clone")
    if _git(checkout, "rev-parse", "--is-shallow-repository").strip() == "true":
        raise MissingHistoryError("the released names are in git's history; run `git fetch --unshallow` to get it")
    for name in releases:
        if not _git(checkout, "rev-parse", "--quiet", "--verify", f"{name}^{{commit}}", check=False):
            raise MissingHistoryError(f"this clone lacks the release {name[:8]}; fetch the project's branch `main`")


def _module_of(path: str) -> str:
    return path.removeprefix("components/").removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _git(checkout: Path, *words: str, check: bool = True) -> str:
    return _run_git(checkout, *words, check=check).decode()


def _run_git(checkout: Path, *words: str, check: bool = True) -> bytes:
    # git distrusts a checkout of another user, but this process already runs that checkout's code.
    command = ["git", "-c", f"safe.directory={checkout}", *words]
    return subprocess.run(command, cwd=checkout, stdout=subprocess.PIPE, check=check).stdout
