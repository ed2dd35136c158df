"""Installs packages with uv where that can follow pip's settings, and otherwise with pip."""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from installing import children, packages, pip_settings
from kubette.cluster.progress import Progress

# uv has a directory of its own, because in `bin` it would hide the user's uv.
_UV_HOME = Path(sys.prefix, ".kubette-uv")
# Beside the packages, uv can link its files instead of copying them.
_UV_CACHE = _UV_HOME / "cache"
_PIP = (sys.executable, "-P", "-m", "pip", "--disable-pip-version-check")
_PIP_INSTALL = (*_PIP, "install", "--quiet", "--root-user-action=ignore", "--no-deps", "--no-compile")
_UV_INSTALL = (
    *(_UV_HOME / "program/bin/uv", "pip", "install", "--quiet", "--no-deps", "--python", sys.executable),
    *("--no-config", "--system-certs", "--cache-dir", _UV_CACHE, "--link-mode=hardlink"),
    # Like pip, uv then looks on every index. The hashes make that safe.
    "--index-strategy=unsafe-best-match",
)


class InstallationError(Exception):
    """A program has failed, and has printed why."""


class Installer:
    def __init__(self, progress: Progress, pip_arguments: Sequence[str]) -> None:
        self._progress = progress
        self._pip_arguments = pip_arguments
        self._uv_environment: dict[str, str] | None = None  # It is None while pip does the work.
        self._reason_for_pip = ""  # It is empty once the user has been told.

    def prepare(self, uv_lock: Path) -> None:
        """Install pip, and fetch uv if it can be used."""
        if not (packages.DIRECTORY / "pip").exists() and not packages.maybe_unpack_pip():
            _run_or_fail([sys.executable, "-P", "-m", "ensurepip", "--default-pip"])
        if self._pip_arguments:
            self._use_pip("KUBETTE_PIP_ARGS is set")
            return
        try:
            # A pip that is set to be quiet would list nothing, and uv would then bypass the user's mirror.
            settings = pip_settings.parse(_output_of([*_PIP, "config", "list"], os.environ | {"PIP_QUIET": "0"}))
            if names := pip_settings.untranslatable(settings):
                self._use_pip(f"uv cannot follow pip's setting {names[0]}")
                return
            _fetch_uv(uv_lock)
        except subprocess.CalledProcessError as error:
            self._use_pip(f"uv cannot be fetched: {_cause(error)}")
            return
        self._uv_environment = pip_settings.uv_environment(settings, os.environ)

    def install_lock(self, lock: Path) -> None:
        """Install a lock's packages. It names all of them, so the installer has nothing to choose."""
        names = packages.locked_names(lock)
        packages.forget_unfinished(names)
        # What has no wheel is left to pip, which also has the user's settings for building it.
        if not self._maybe_run_uv("--no-build", "--require-hashes", "--requirements", lock):
            packages.forget_unfinished(names)  # uv may have failed in the middle of a package.
            self._run_pip("--require-hashes", "--requirement", lock)

    def install_source(self, source: Path) -> None:
        """Install kubette itself. It is built by the lock's setuptools, and its modules stay in their place."""
        packages.forget_unfinished({"kubette"})
        if not self._maybe_run_uv("--reinstall", "--no-build-isolation", "--editable", source):
            self._run_pip("--no-build-isolation", "--editable", source)

    def explain_choice(self) -> None:
        """Say once why pip does the work, if it does."""
        if self._reason_for_pip:
            self._progress.say(f"   The slower pip is used, because {self._reason_for_pip}")
            self._reason_for_pip = ""

    def clean_up(self) -> None:
        shutil.rmtree(_UV_CACHE, ignore_errors=True)
        Path(sys.prefix, ".lock").unlink(missing_ok=True)  # uv lets every user write to it.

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

    def _run_pip(self, *arguments: str | Path) -> None:
        _run_or_fail([*_PIP_INSTALL, *self._pip_arguments, *arguments])


def _fetch_uv(lock: Path) -> None:
    program = _UV_HOME / "program"
    fetched = program / lock.name
    if fetched.exists() and fetched.read_bytes() == lock.read_bytes():
        return
    shutil.rmtree(program, ignore_errors=True)
    # After a failure, pip tries again with the packages themselves. Only then may it wait long, or ask for a password.
    impatient = ("--retries=1", "--no-input", "--only-binary=:all:")
    _output_of([*_PIP_INSTALL, *impatient, "--target", program, "--require-hashes", "--requirement", lock])
    shutil.copyfile(lock, fetched)


def _output_of(command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> str:
    """Return a program's output. Raises CalledProcessError if it fails."""
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with children.started(command, env=environment, **pipes) as child:
        output, errors = (stream.decode(errors="replace") for stream in child.communicate())
    if child.returncode:
        raise subprocess.CalledProcessError(child.returncode, command, output, errors)
    return output


def _run_or_fail(command: Sequence[str | Path]) -> None:
    if children.run_aloud(command):
        raise InstallationError


def _cause(error: subprocess.CalledProcessError | OSError) -> str:
    """Return the last line of a program's error, where pip and uv put its cause."""
    if isinstance(error, OSError):
        return str(error)
    lines = (error.stderr or error.output).strip().splitlines()
    return lines[-1].strip() if lines else f"exit code {error.returncode}"
