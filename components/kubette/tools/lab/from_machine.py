"""Serves one `kubette` command that was typed on a machine. The supervisor starts this on the host.

The argument is the cluster's name, and the standard input is the connection. The request is not trusted. It chooses one
of a few verbs for the machine's own cluster, and can name no path, no script and no other cluster.

The response is a JSON line for each piece of output, and a last one with the exit code.
"""

import contextlib
import dataclasses
import io
import os
import socket
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from kubette.cluster import failure
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.component_base.cli import flags, option
from kubette.machines import layout
from kubette.stdx import json_lines
from kubette.stdx.printable import multiline, prefixed
from kubette.stdx.terminal import print_err
from kubette.tools.lab import attempt, exam_record, library, outage_list, verbs
from kubette.tools.lab.request import Request

if TYPE_CHECKING:
    from kubette.tools.lab.workspace import Workspace

_VERBS = ("task", "hint", "check", "list", "start", "reset")
_USAGE = f"kubette lab {'|'.join(_VERBS)}"
_REQUEST_BYTES_MAX = 4096
_TIMEOUT_S = 30.0
_WAIT_S_MAX = 600.0


class _Options(flags.Options):
    name: str = option.string("", "The cluster's name, which can only be that of this machine's cluster.")
    wait: float = option.duration(0.0, "How long check waits for your changes to take effect.")


_Send = Callable[[dict[str, object]], None]


class _Stream(io.StringIO):
    """Sends its text whenever it is flushed, so that the learner can read a task during the switch."""

    def __init__(self, key: str, send: _Send | None) -> None:
        super().__init__()
        self._key = key
        self._send = send

    def flush(self) -> None:
        if self._send and self.getvalue():
            self._send({self._key: self.getvalue()})
            self.seek(0)
            self.truncate()


@dataclasses.dataclass(frozen=True, slots=True)
class _Request(Request):
    """A request that cannot reboot the cluster, because this process ends with the supervisor."""

    verb: str = ""

    def workspace(self) -> "Workspace":
        from kubette.tools.lab.workspace import Workspace

        return Workspace(self.cluster_dir, Progress(sys.stdout), self.progress, self._refuse_boot)

    def _refuse_boot(self, reason: str) -> None:
        command = self.typed(f"{self.verb} {self.name}".strip())
        raise CommandError(f"the machines have to reboot, because {reason}; log out, and run {command} on the host")


def respond(cluster_dir: layout.Layout, line: bytes, send: _Send | None = None) -> dict[str, object]:
    """Return the exit code, and the output that `send` has not got."""
    output = _Stream("output", send)
    errors = _Stream("errors", send)
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
        try:
            code = _run(cluster_dir, *_decoded(line))
        except Exception as error:
            print_err(prefixed("error: ", str(failure.explained(error, cluster_dir.root.name))))
            code = 1
    return {"code": code, "output": output.getvalue(), "errors": errors.getvalue()}


def _decoded(line: bytes) -> tuple[list[str], int]:
    try:
        request = json_lines.decode(line)
        return [str(word) for word in request["words"]], max(0, int(request["columns"]))
    except (ValueError, TypeError, KeyError):
        raise CommandError("the request is malformed or too long") from None


def _run(cluster_dir: layout.Layout, words: list[str], columns: int) -> int:
    limit = f"a machine has only {_USAGE}; run other commands on the host"
    flag_set = option.flag_set(_Options, "kubette lab", f"Work on your exercise: {_USAGE}", positional=True)
    try:
        options = flag_set.parse(words)
    except flags.HelpRequested:
        Request(cluster_dir).say(multiline(flag_set.usage()))
        return 0
    except flags.VersionRequested:
        raise CommandError(limit) from None
    except flags.FlagError as error:
        raise CommandError(f"{error}; {limit}") from None
    if len(options.args) not in (2, 3) or options.args[0] != "lab" or options.args[1] not in _VERBS:
        raise CommandError(limit)
    _, verb, *rest = options.args
    if options.name not in ("", cluster_dir.root.name):
        raise CommandError(f'this machine belongs to cluster "{cluster_dir.root.name}", not to "{options.name}"')
    if options.wait and (verb != "check" or options.wait > _WAIT_S_MAX):
        raise CommandError("on a machine, --wait is only for check, and for at most 10m")
    name = _name(cluster_dir, verb, "".join(rest))
    return verbs.carry_out(verb, _Request(cluster_dir, name, options.wait, columns, verb=verb))


def _name(cluster_dir: layout.Layout, verb: str, given: str) -> str:
    """Let only our exercises and an exam's tasks through, because the host could take any other name for a path."""
    if verb == "start" and given in ("", *library.names(), *outage_list.names()):
        return given
    current = attempt.read(cluster_dir)
    if not given or (verb != "start" and current and given == current.name):
        return ""
    record = exam_record.read(cluster_dir)
    if verb in ("task", "start") and given.isdecimal() and record and record.number_of(current):
        return given
    if verb == "start":
        raise CommandError(f'"{given}" is not in kubette\'s course; other exercises can be started only on the host')
    raise CommandError(f'"{given}" is not the exercise that is under way')


def main(name: str) -> None:
    with contextlib.suppress(ConnectionError, TimeoutError), socket.socket(fileno=os.dup(0)) as connection:
        connection.settimeout(_TIMEOUT_S)
        line = connection.makefile("rb").readline(_REQUEST_BYTES_MAX)

        def send(message: dict[str, object]) -> None:
            # After a Ctrl-C, nobody waits for the response, but a switch must not stop halfway.
            json_lines.maybe_send(connection, message)

        send(respond(layout.of(name), line, send))


if __name__ == "__main__":
    main(sys.argv[1])
