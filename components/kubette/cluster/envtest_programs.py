"""Starts etcd or the API server for envtest: `python -m kubette.cluster.envtest_programs PROGRAM HELP-FILE FLAG…`.

A suite starts each program twice, first with `--help`, and waits for both to end. A short suite spends most of its time
on that. So the help is kept in a file, the imports are as quick as at a cluster's boot, and the interpreter does not
take its objects apart at the end. This module imports nothing of kubette's before it has looked for the help.
"""

import contextlib
import os
import sys
from collections.abc import Sequence
from typing import NoReturn

STAND_INS_VARIABLE = "KUBETTE_ENVTEST_STAND_INS"
_PACKAGES = {"etcd": "kubette.etcd", "kube-apiserver": "kubette.kube_apiserver"}


def main(program: str, help_file: str, words: Sequence[str]) -> NoReturn:
    give_way_to_explorer(program, words)
    if list(words) == ["--help"]:
        sys.stdout.write(_saved_help(help_file) or _new_help(program, help_file))
        sys.exit(0)
    from kubette.machines.supervision import warm

    package = _PACKAGES[program]
    warm.load_alone(program, [f"{package}.__main__", f"{package}.app"], has_http=program == "kube-apiserver")
    code = _run(program, words)
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(BrokenPipeError):  # The suite has ended first.
            stream.flush()
    os._exit(code)


def give_way_to_explorer(program: str, words: Sequence[str]) -> None:
    """Become the explorer's stand-in for this program, if the suite is being explored."""
    if directory := os.environ.get(STAND_INS_VARIABLE):
        os.execv(f"{directory}/{program}", [program, *words])


def _run(program: str, words: Sequence[str]) -> int:
    import importlib

    code: int = importlib.import_module(f"{_PACKAGES[program]}.__main__").main(words)
    return code


def _saved_help(path: str) -> str:
    """Return the saved help, or an empty string if the file is missing or older than this installation."""
    try:
        with open(path, encoding="utf-8") as file:
            is_current = os.fstat(file.fileno()).st_mtime > _changed_at(os.path.dirname(os.path.dirname(__file__)))
            return file.read() if is_current else ""
    except FileNotFoundError:
        return ""


def _changed_at(directory: str) -> float:
    """Return when a file below a directory last changed. `git pull` touches only the files that differ."""
    latest = 0.0
    with os.scandir(directory) as entries:
        for entry in entries:
            if entry.is_file():
                latest = max(latest, entry.stat().st_ctime)
            elif entry.is_dir() and entry.name != "__pycache__":
                latest = max(latest, _changed_at(entry.path))
    return latest


def _new_help(program: str, path: str) -> str:
    import io
    from pathlib import Path

    from kubette.stdx import files

    text = io.StringIO()
    with contextlib.redirect_stdout(text), contextlib.redirect_stderr(text):
        _run(program, ["--help"])
    with contextlib.suppress(OSError):  # Without the file, the next suite only takes a little longer.
        Path(path).parent.mkdir(exist_ok=True)
        files.write_atomic(Path(path), text.getvalue(), 0o644)
    return text.getvalue()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[3:])
