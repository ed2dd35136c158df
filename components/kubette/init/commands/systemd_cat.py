"""`systemd-cat`: sends its input, or the output of a command, to the journal (systemd-cat(1))."""

import os
import socket
import sys
from collections.abc import Sequence

from kubette.component_base.node import unit_file
from kubette.init.commands import getopt_options, handover
from kubette.init.commands.systemctl_options import UsageError
from kubette.init.output import journal_text

_SOCKET = "/run/systemd/journal/stdout"
_OPTIONS = {
    "help": "h",
    "version": "",
    "identifier=": "t",
    "priority=": "p",
    "stderr-priority=": "",
    "level-prefix=": "",
}
_HELP = """systemd-cat [OPTIONS...] [COMMAND...]

Log what a command prints. Without a command, log the lines of the input.

  -t --identifier=NAME        The name that `journalctl -t` finds
  -p --priority=LEVEL         From emerg or 0 to debug or 7. The default is info
     --stderr-priority=LEVEL  Another level for the command's errors
     --level-prefix=BOOL      Whether a line may set its level with a prefix such as <3>"""


def main(argv: Sequence[str] | None = None) -> int:
    try:
        given, command = getopt_options.parse("systemd-cat", sys.argv[1:] if argv is None else argv, _OPTIONS)
        if "help" in given or "version" in given:
            print(_HELP if "help" in given else "systemd 252 (kubette-init)")
            return 0
        _run({name: values[-1] for name, values in given.items()}, command or ["cat"])
    except (UsageError, unit_file.UnitFileError) as error:
        print(error, file=sys.stderr)
    return 1


def _run(given: dict[str, str], command: list[str]) -> None:
    identifier = given.get("identifier") or os.path.basename(command[0])
    has_prefixes = unit_file.parse_boolean(given.get("level-prefix", "yes"))
    output = errors = _open_stream(identifier, given.get("priority", "info"), has_prefixes)
    if "stderr-priority" in given:
        errors = _open_stream(identifier, given["stderr-priority"], has_prefixes)
    own_errors = os.dup(2)
    os.dup2(output, 1)
    os.dup2(errors, 2)
    try:
        handover.execute(command)
    except OSError as error:
        os.dup2(own_errors, 2)
        raise UsageError(f"Failed to execute process: {error.strerror}") from None


def _open_stream(identifier: str, level: str, has_prefixes: bool) -> int:
    try:
        priority = max(journal_text.parse_priority(level))
    except ValueError:
        raise UsageError("Failed to parse priority value.") from None
    with socket.socket(socket.AF_UNIX) as stream:
        try:
            stream.connect(_SOCKET)
            stream.sendall(os.fsencode(f"{identifier}\n\n{priority}\n{has_prefixes:d}\n0\n0\n0\n"))
        except OSError as error:
            raise UsageError(f"Failed to create stream fd: {error.strerror}") from None
        return stream.detach()
