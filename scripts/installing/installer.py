"""Installs packages with uv where that plainly does what pip would, and otherwise with pip."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from installing import children, packages, pip_options, uv_choice
from kubette.cluster.progress import Progress

# uv has a directory of its own, because in `bin` it would hide the user's uv.
_UV_HOME = Path(sys.prefix, ".kubette-uv")
# Beside the packages, uv can link its files instead of copying them.
_UV_CACHE = _UV_HOME / "cache"
# Every option must exist in pip 22.0.2, which Ubuntu 22.04 has. An empty --target cancels the one in pip's settings.
_PIP_INSTALL = (
    *(sys.executable, "-P", "-m", "pip", "--disable-pip-version-check", "install"),
    *("--no-deps", "--no-compile", "--no-warn-script-location", "--target="),
)
# These override the user's files. They are variables, because an old pip ignores those that it does not know.
_PIP_OVERRIDES = {
    "PIP_DRY_RUN": "0",
    "PIP_IGNORE_INSTALLED": "0",
    "PIP_QUIET": "1",  # A quieter pip would hide its errors.
    "PIP_ROOT": "/",
    "PIP_ROOT_USER_ACTION": "ignore",
    "PIP_USER": "0",
}
_UV_INSTALL = (
    *(_UV_HOME / "program/bin/uv", "pip", "install", "--quiet", "--no-deps", "--python", sys.executable),
    *("--no-config", "--system-certs", "--cache-dir", _UV_CACHE, "--link-mode=hardlink"),
)


class InstallationError(Exception):
    """A program has failed, and has printed why."""


class Installer:
    def __init__(self, progress: Progress, pip_arguments: Sequence[str]) -> None:
        self._progress = progress
        self._pip_arguments = pip_arguments
        # pip would take a package on PYTHONPATH for installed.
        self._pip_environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        self._pip_environment |= _PIP_OVERRIDES
        self._uv_environment: dict[str, str] | None = None  # It is None while pip does the work.
        self._reason_for_pip = ""  # It is empty once the user has been told.

    def prepare(self, uv_lock: Path) -> None:
        """Install pip, and fetch uv if it can be used."""
        if not (packages.DIRECTORY / "pip").exists() and not packages.maybe_unpack_pip():
            _run_or_fail([sys.executable, "-P", "-m", "ensurepip", "--default-pip"], os.environ)
        try:
            options = _read_pip_options(self._pip_environment)
        except (subprocess.CalledProcessError, ValueError):
            self._use_pip("pip's settings cannot be read")  # If they are wrong, pip itself will say how.
            return
        if "python" in options:
            # This is not among the overrides, because it makes pip start a second time.
            self._pip_environment["PIP_PYTHON"] = sys.executable
        if reason := self._reason_against_uv(options):
            self._use_pip(reason)
            return
        try:
            _fetch_uv(uv_lock, self._pip_environment)
        except subprocess.CalledProcessError as error:
            self._use_pip(f"uv cannot be fetched: {_cause(error)}")
            return
        self._uv_environment = uv_choice.uv_environment(options, os.environ, str(_UV_HOME))

    def install_lock(self, lock: Path) -> None:
        """Install a lock's packages. It names all of them, so the installer has nothing to choose."""
        names = packages.locked_names(lock)
        packages.forget_unfinished(names)
        # What has no wheel is left to pip, which also has the user's settings for building it.
        if not self._maybe_run_uv("--no-build", "--require-hashes", "--requirements", lock):
            packages.forget_unfinished(names)  # uv may have failed in the middle of a package.
            self._run_pip(self._pip_environment, "--require-hashes", "--requirement", lock)

    def install_source(self, source: Path) -> None:
        """Install kubette itself. It is built by the lock's setuptools, and its modules stay in their place."""
        packages.forget_unfinished({"kubette"})
        if not self._maybe_run_uv("--reinstall", "--no-build-isolation", "--editable", source):
            # Nothing is fetched, so no setting is needed. Some, such as require-hashes, would forbid this step.
            environment = {name: value for name, value in self._pip_environment.items() if not name.startswith("PIP_")}
            environment |= _PIP_OVERRIDES | {"PIP_CONFIG_FILE": os.devnull}
            self._run_pip(environment, "--no-index", "--no-build-isolation", "--editable", source)

    def explain_choice(self) -> None:
        """Say once why pip does the work, if it does."""
        if self._reason_for_pip:
            self._progress.say(f"   The slower pip is used, because {self._reason_for_pip}")
            self._reason_for_pip = ""

    def clean_up(self) -> None:
        shutil.rmtree(_UV_CACHE, ignore_errors=True)
        Path(sys.prefix, ".lock").unlink(missing_ok=True)  # uv lets every user write to it.

    def _reason_against_uv(self, options: Mapping[str, Any]) -> str:
        if self._pip_arguments:
            return "KUBETTE_PIP_ARGS is set"
        for bundle in uv_choice.ca_bundles(options, os.environ):
            # uv would trust the system's CAs instead.
            if not os.path.isfile(bundle):
                return f"pip takes its CAs from {bundle}, which is not a file"
        return uv_choice.reason_for_pip(options, os.environ)

    def _use_pip(self, reason: str) -> None:
        self._uv_environment = None
        self._reason_for_pip = reason

    def _maybe_run_uv(self, *arguments: str | Path) -> bool:
        if self._uv_environment is None:
            return False
        try:
            _output_of([*_UV_INSTALL, *arguments], self._uv_environment)
        except (subprocess.CalledProcessError, OSError) as error:
            self._use_pip(f"uv failed: {_cause(error)}")
            return False
        return True

    def _run_pip(self, environment: Mapping[str, str], *arguments: str | Path) -> None:
        _run_or_fail([*_PIP_INSTALL, "--prefix", sys.prefix, *self._pip_arguments, *arguments], environment)


def _read_pip_options(environment: Mapping[str, str]) -> dict[str, Any]:
    options: dict[str, Any] = json.loads(_output_of([sys.executable, "-P", pip_options.__file__], environment))
    # Some images for CI name a directory for wheels, and leave it empty.
    if all(_is_empty_directory(place) for place in options.get("find-links", ())):
        options.pop("find-links", None)
    return options


def _is_empty_directory(path: str) -> bool:
    try:
        return not os.listdir(path)
    except OSError:
        return False


def _fetch_uv(lock: Path, environment: Mapping[str, str]) -> None:
    program = _UV_HOME / "program"
    fetched = program / lock.name
    if fetched.exists() and fetched.read_bytes() == lock.read_bytes():
        return
    shutil.rmtree(program, ignore_errors=True)
    # After a failure, pip tries again with the packages themselves. Only then may it wait long, or ask for a password.
    impatient = ("--retries=1", "--no-input", "--only-binary=:all:")
    apart = ("--prefix", program, "--ignore-installed")
    _output_of([*_PIP_INSTALL, *impatient, *apart, "--require-hashes", "--requirement", lock], environment)
    shutil.copyfile(lock, fetched)


def _output_of(command: Sequence[str | Path], environment: Mapping[str, str]) -> str:
    """Return a program's output. Raises CalledProcessError if it fails."""
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with children.started(command, env=environment, **pipes) as child:
        output, errors = (stream.decode(errors="replace") for stream in child.communicate())
    if child.returncode:
        raise subprocess.CalledProcessError(child.returncode, command, output, errors)
    return output


def _run_or_fail(command: Sequence[str | Path], environment: Mapping[str, str]) -> None:
    if children.run_aloud(command, environment):
        raise InstallationError


def _cause(error: subprocess.CalledProcessError | OSError) -> str:
    """Return the last line of a program's error, where pip and uv put its cause."""
    if isinstance(error, OSError):
        return str(error)
    lines = (error.stderr or error.output).strip().splitlines()
    return lines[-1].strip() if lines else f"exit code {error.returncode}"
