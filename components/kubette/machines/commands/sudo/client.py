"""The command `sudo`."""

import contextlib
import getpass
import os
import signal
import socket
import sys
import termios
from collections.abc import Sequence

from kubette.machines.commands.sudo import execution, messages, policy_files
from kubette.machines.commands.sudo.options import USAGE, Options, SudoError, parse
from kubette.machines.isolation import terminals

_FORWARDED = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)
_NO_TERMINAL = (
    "sudo: a terminal is required to read the password; use the -S option to read from standard input\n"
    "sudo: a password is required"
)


def main(words: Sequence[str]) -> int:
    try:
        options = parse(words)
        if options.has("hV"):
            print(USAGE if options.has("h") else "kubette's sudo for the machines of a cluster")
            return 0
        caller = execution.account(f"#{os.getuid()}")
        if caller.pw_uid == 0 and not options.has("l"):
            if options.runs_something:
                execution.execute(execution.prepare(options, policy_files.load(), caller, os.environ))
            return 0
        return _ask_service(words, options, caller)
    except SudoError as error:
        print(error, file=sys.stderr)
    except OSError as error:
        print(f"sudo: cannot use the machine's sudo.socket: {error.strerror or error}", file=sys.stderr)
    except (KeyboardInterrupt, EOFError):
        print("\nsudo: a password is required", file=sys.stderr)
    return 1


def _ask_service(words: Sequence[str], options: Options, caller: execution.Account) -> int:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.connect(messages.SOCKET)
        master = _send_streams(connection)
        umask = os.umask(0o022)
        messages.send(connection, words=words, environment=dict(os.environ), umask=umask, terminal=master is not None)
        while True:
            match messages.receive(connection):
                case {"output": text}:
                    print(text)
                case {"error": text}:
                    print(text, file=sys.stderr)
                case {"ask": "password"}:
                    messages.send(connection, password=_read_password(options, caller))
                case {"started": True}:
                    _attend(connection, master)
                case {"code": code}:
                    return int(code)


def _send_streams(connection: socket.socket) -> int | None:
    """Send the standard streams, and return the master of the command's terminal if it gets one.

    A command in another session cannot control our terminal, so it needs its own.
    """
    if not (os.isatty(0) and os.isatty(1)) or _is_in_background():
        socket.send_fds(connection, [b"\0"], [0, 1, 2])
        return None
    master, slave = os.openpty()
    termios.tcsetwinsize(master, termios.tcgetwinsize(1))
    socket.send_fds(connection, [b"\0"], [slave, slave, slave if os.isatty(2) else 2])
    os.close(slave)
    return master


def _is_in_background() -> bool:
    try:
        return os.tcgetpgrp(0) != os.getpgrp()
    except OSError:  # It is not our controlling terminal.
        return False


def _attend(connection: socket.socket, master: int | None) -> None:
    def forward(number: int, _: object) -> None:
        with contextlib.suppress(OSError):
            messages.send(connection, signal=number)

    for number in _FORWARDED:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, forward)
    if master is not None:
        terminals.relay(master, until=connection.fileno())


def _read_password(options: Options, caller: execution.Account) -> str:
    prompt = options.flags.get("p", "[sudo] password for %p: ")
    prompt = prompt.replace("%p", caller.pw_name).replace("%u", caller.pw_name)
    if options.has("S") and not os.isatty(0):
        print(prompt, end="", file=sys.stderr, flush=True)
        with open(0, "rb", buffering=0, closefd=False) as unbuffered:  # The rest of the input is the command's.
            line = unbuffered.readline()
        if not line:
            raise SudoError("\nsudo: no password was provided")
        return os.fsdecode(line.rstrip(b"\n"))
    try:
        os.close(os.open("/dev/tty", os.O_RDWR))
    except OSError:
        if not os.isatty(0):
            raise SudoError(_NO_TERMINAL) from None
    return getpass.getpass(prompt)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
