"""Runs Go for the tests. Its caches stay the user's, because a cold build of controller-runtime takes minutes."""

import functools
import os
import re
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from harness.session import isolation, judges

ROOT = Path(__file__).parents[3]
PACKAGE = ROOT / "go"
EXAMPLE = ROOT / "manifests/examples/shop-operator"
_SETTINGS = ("GOCACHE", "GOMODCACHE", "GOFLAGS")


@functools.cache
def variables() -> dict[str, str]:
    """Return what a test with another HOME needs. Programs are static, as in the guide."""
    values = subprocess.run([judges.find("go"), "env", *_SETTINGS], capture_output=True, text=True, check=True).stdout
    return {**dict(zip(_SETTINGS, values.splitlines(), strict=True)), "CGO_ENABLED": "0"}


def environment(**more: str) -> dict[str, str]:
    """Return an environment with Go and kubette on its PATH."""
    path = [str(Path(judges.find("go")).parent), str(Path(sys.executable).parent), *os.get_exec_path()]
    return {**os.environ, **variables(), "PATH": os.pathsep.join(path), **more}


def run(directory: Path, *command: str | Path, env: Mapping[str, str] | None = None, online: bool = False) -> str:
    """Run a command that must succeed, and return all its output."""
    words = [*(isolation.outside() if online else ()), *command]
    done = subprocess.run(
        words, cwd=directory, env=env or environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert done.returncode == 0, f"{command}: exit code {done.returncode}\n{done.stdout}"
    return done.stdout


def download_modules(project: Path) -> None:
    """Fetch a project's modules, so that it builds without a network. Skip the test if Go is too old for it."""
    wanted = _release((project / "go.mod").read_text())
    if release() < wanted:
        judges.skip_outside_ci(f"{project.name} needs Go {wanted[0]}.{wanted[1]}")
    run(project, "go", "mod", "download", online=True)


def release() -> tuple[int, int]:
    """Return the major and the minor number of the installed Go."""
    return _release(run(ROOT, "go", "version"))


def _release(text: str) -> tuple[int, int]:
    found = re.search(r"\bgo ?(\d+)\.(\d+)", text)
    assert found, text
    return int(found[1]), int(found[2])
