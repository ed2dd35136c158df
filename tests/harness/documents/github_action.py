"""Runs the step of our GitHub action as a runner does."""

import re
import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[3]
ACTION = ".github/actions/cluster"
TIMEOUT_S = 300.0


def definition() -> Any:
    return yaml.safe_load((ROOT / ACTION / "action.yml").read_text())


def write_program(path: Path, commands: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{commands}\n")
    path.chmod(0o755)


def run(
    directory: Path, venv: Path, environment: Mapping[str, str], runner: str = "self-hosted", **inputs: str
) -> subprocess.CompletedProcess[str]:
    """Run a copy of the action, whose `scripts/install` only names `venv`. test_rootless.py tests the real one."""
    checkout = directory / "action checkout"
    shutil.copytree(ROOT / ACTION, checkout / ACTION, dirs_exist_ok=True)
    write_program(checkout / "scripts/install", f"echo {shlex.quote(str(venv))}")
    action = definition()
    values = {name: declared["default"] for name, declared in action["inputs"].items()} | inputs
    (step,) = action["runs"]["steps"]
    variables = {
        **environment,
        "GITHUB_ACTION_PATH": str(checkout / ACTION),
        "GITHUB_PATH": str(directory / "added-paths"),
        "GITHUB_STEP_SUMMARY": str(directory / "summary.md"),
        "RUNNER_ENVIRONMENT": runner,
        "RUNNER_TEMP": str(directory),
    }
    for name, text in step["env"].items():
        variables[name] = re.sub(r"\$\{\{ inputs\.(\w+) \}\}", lambda found: values[found[1]], text)
    command = ["bash", "-eo", "pipefail", "-c", step["run"]]
    return subprocess.run(
        command, cwd=directory, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def programs(directory: Path) -> Path:
    """Return the directory that comes first on the PATH of later steps."""
    return Path((directory / "added-paths").read_text().splitlines()[-1])
