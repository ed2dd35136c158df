"""`kubette check` tests whether a cluster keeps its guarantees.

`recorder` records a history of calls and inspections, and the pure `verdict` judges only that. The exit code is 0 if
all guarantees hold, 1 if one is violated, and 2 if none is violated but some could not be checked.
"""

import contextlib
import json
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO, TYPE_CHECKING

from kubette.cli import common_flags, path_flag
from kubette.cluster.errors import CommandError
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet, format_duration
from kubette.machines.host import ownership
from kubette.stdx import system_errors
from kubette.stdx.terminal import print_err, print_exact, print_out

if TYPE_CHECKING:
    from kubette.tools.check.history import History


_HISTORY_SIGNATURE = rb'\{"type":"begin","format":'
USAGE = "kubette check [FILE]"
_OF_A_RECORDING = ("for", "settle", "save")


class Options(common_flags.ClusterOptions):
    settle: float = option.duration(
        30.0, "How long to wait at the end for servers to respond, and for orphans and proxy rules to be fixed."
    )
    save: str = path_flag.declare(
        "",
        (
            "Save the history to this file. A history with a violation is always saved, by default in the "
            "cluster's directory."
        ),
    )
    output: str = common_flags.output()
    for_: float = option.duration(3.0, "How long the clients read, write and watch. Ctrl-C stops them early.")

    @property
    def duration_s(self) -> float:
        return self.for_


def flags() -> FlagSet:
    description = (
        f"Check a running cluster or a saved history: {USAGE}. Exit code 1 means a violation, and 2 means an "
        "incomplete check."
    )
    return common_flags.flag_set("check", description, positional=True, options=Options)


def run(options: Options) -> int:
    from kubette.tools.check import report, verdict

    words = common_flags.arguments(options, USAGE, 0, 1)
    common_flags.check_output(options.output)
    if words and (given := [name for name in (*_OF_A_RECORDING, "name") if name in options.changed]):
        raise FlagError(f"--{given[0]} is for a running cluster, not for a recorded history")
    with contextlib.ExitStack() as stack:
        file = None if words else stack.enter_context(_recorded(options))
        history = _load(words[0]) if file is None else _parse("the recording", file)
        verdicts = verdict.judge(history)
        if options.output:
            print_exact(json.dumps(report.document(history, verdicts), indent=2))
        else:
            print_out(report.text(history, verdicts))
        code = report.outcome(*verdicts)
        if file is not None and code == report.VIOLATED and not options.save:
            print_err(f"The whole history: {_keep(options.name, history, file)}")
    return code


@contextlib.contextmanager
def _recorded(options: Options) -> Iterator[IO[str]]:
    from kubette.machines import client, layout, spec
    from kubette.tools.check import recorder

    duration_s = options.duration_s
    if min(duration_s, options.settle) <= 0:
        raise FlagError("--for and --settle must be longer than 0s")
    spec.check_name(options.name)
    cluster_dir = layout.of(options.name)
    client.Control(cluster_dir).close()  # This raises if the cluster is not running.
    if options.save:
        _write(Path(options.save), (), "a")  # Fail now, and not after hours of recording.
    with tempfile.TemporaryFile("w+", dir=cluster_dir.root) as file:
        with recorder.recording(cluster_dir, recorder.Plan(duration_s, options.settle), file) as errand:
            try:
                print_err(f'Recording cluster "{options.name}" for {format_duration(duration_s)} ...')
                errand.wait()
            except KeyboardInterrupt:
                print_err("", "Checking what was recorded so far. Press Ctrl-C again to give up.")
        if options.save:
            file.seek(0)
            _write(Path(options.save), file)
        file.seek(0)
        yield file


def _keep(cluster: str, history: "History", file: IO[str]) -> Path:
    from kubette.machines import layout

    path = layout.of(cluster).root / "logs" / f"check-{history.begin.started:.0f}.jsonl"
    file.seek(0)
    _write(path, file)
    return path


def _write(path: Path, lines: Iterable[str], mode: str = "w") -> None:
    try:
        ownership.check_output(path, _HISTORY_SIGNATURE)
        with path.open(mode) as file:
            file.writelines(lines)
    except OSError as error:
        raise CommandError(f"cannot write {path}: {system_errors.cause(error)}") from None


def _load(path: str) -> "History":
    from kubette.component_base.configuration import config_file

    try:
        return _parse(path, config_file.read_text(path).split("\n"))
    except config_file.ConfigFileError as error:
        raise CommandError(str(error)) from None


def _parse(name: str, lines: Iterable[str]) -> "History":
    from kubette.tools.check import history

    try:
        return history.parse(lines)
    except history.HistoryError as error:
        raise CommandError(f"cannot judge {name}: {error}") from None
