"""`kubette.rehearse`: runs a rehearsal in a process of its own, because a simulation takes over its process's clock."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

from kubette.cluster import copy_settings, release_setting
from kubette.cluster.errors import CommandError, ConfigError
from kubette.cluster.provision import importing
from kubette.rehearsal import as_page, report, request
from kubette.rehearsal.report import Report
from kubette.stdx import system_errors
from kubette.stdx.files import StrPath


def rehearse(
    job: str,
    from_: StrPath | Sequence[StrPath],
    *,
    nodes: Sequence[str] = (),
    at_once: int | None = None,
    zone: str = "",
    to: str = "",
    over: StrPath | Sequence[StrPath] = (),
    accept: Sequence[str] = (),
    html: StrPath = "",
    progress: Callable[[str], None] | None = None,
) -> Report:
    """Say whether an `upgrade`, a `drain`, an `outage` or a `restore` would work, as `kubette rehearse` does.

    The keywords are the command's flags, and `progress` is called with a few words at each step.
    Raises ClusterError if an input cannot be used.
    """
    given = {"nodes": nodes, "at_once": at_once is not None, "zone": zone, "to": to, "over": over}
    _check(job, {name for name, value in given.items() if value})
    if at_once is not None and at_once < 1:
        raise ConfigError(f"cannot drain {at_once} nodes at once: there must be at least one")
    asked: request.Request = {
        "caller": os.getpid(),
        "job": job,
        "inputs": _paths(from_),
        "nodes": _words(nodes),
        "at_once": at_once or 1,
        "zone": zone,
        "to": release_setting.resolved(release_setting.normalized(str(release_setting.as_text(to)), "--to"))
        if to
        else "",
        "over": _paths(over),
    }
    if not asked["inputs"]:
        raise ConfigError("cannot rehearse without an input: give a backup or a dump with --from")
    found = report.accepting(_run(asked, progress), _words(accept))
    if html:
        write_page(found, html)
    return found


def write_page(found: Report, path: StrPath) -> None:
    try:
        Path(path).write_text(as_page.render(found), encoding="utf-8")
    except OSError as error:
        raise CommandError(f"cannot write the report {os.fspath(path)}: {system_errors.cause(error)}") from None


def _check(job: str, given: set[str]) -> None:
    if job not in request.JOBS:
        raise ConfigError(f'cannot rehearse "{job}": the jobs are {", ".join(request.JOBS)}')
    for name in sorted(given.difference(request.JOBS[job])):
        shown = "the names of nodes" if name == "nodes" else f"--{name.replace('_', '-')}"
        raise ConfigError(f"cannot rehearse {job} with {shown}: that is for another job")
    if {"nodes", "zone"} <= given:
        raise ConfigError("cannot rehearse an outage of both a zone and some nodes: name only one of them")


def _paths(paths: StrPath | Sequence[StrPath]) -> list[str]:
    listed = [paths] if isinstance(paths, str | os.PathLike) else paths
    return list(copy_settings.normalized([os.fspath(path) for path in listed]))


def _words(words: Sequence[str]) -> list[str]:
    return [words] if isinstance(words, str) else list(words)


def _run(asked: request.Request, progress: Callable[[str], None] | None) -> Report:
    command = [sys.executable, "-P", "-m", "kubette.rehearsal", json.dumps(asked)]
    environment = os.environ | {"PYTHONHASHSEED": "0"}  # The order of a set must not decide a race.
    message: object = None
    with (
        tempfile.TemporaryFile() as errors,
        # An input may be a pipe that the shell has given us, such as /dev/fd/63.
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, env=environment, close_fds=False) as process,
    ):
        try:
            for message in map(json.loads, process.stdout or ()):
                if progress and isinstance(message, str):
                    progress(message)
        except BaseException:
            process.kill()
            raise
        if process.wait() or not isinstance(message, dict):
            errors.seek(0)
            raise importing.failure("rehearse this", process.returncode, errors.read())
    return report.from_json(message)
