"""Asks PID 1 to run a command in this process's place. `init/warm_commands.py` has the theory and the protocol.

Every call of a command pays for what this module imports. `socket` and `signal` would double the time of the
interpreter's start, so it uses the modules in C behind them.
"""

import _signal  # type: ignore[import-not-found]
import _socket
import marshal
import os
import sys

SOCKET_PATH = "/run/systemd/commands"
STARTED = b"s"
_RESPONSE_BYTES_MAX = 16
_PASSED_ON = [
    getattr(_signal, f"SIG{name}") for name in ("HUP", "INT", "QUIT", "TERM", "USR1", "USR2", "WINCH", "TSTP")
]


def exit_if_run_by_init(program: str) -> None:
    """Let PID 1 run the program, and end as it has ended. Return only if the program has not begun."""
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
    # A signal waits until it is known which of the two processes it is meant for.
    mask = _signal.pthread_sigmask(_signal.SIG_BLOCK, _PASSED_ON)
    has_started = _maybe_start(connection, program)
    if has_started:
        _pass_signals(connection)
    _signal.pthread_sigmask(_signal.SIG_SETMASK, mask)
    if has_started:
        _end_like(connection)
    connection.close()


def _maybe_start(connection: _socket.socket, program: str) -> bool:
    try:
        connection.connect(SOCKET_PATH)
        numbers = _inherited_descriptors()
        rights = b"".join(number.to_bytes(4, sys.byteorder) for number in numbers)
        request = marshal.dumps((program, sys.argv, dict(os.environ), numbers))
        connection.sendmsg([request], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, rights)])
        return connection.recv(_RESPONSE_BYTES_MAX) == STARTED
    except OSError:  # This is no machine, the user is not root, or the request is too long.
        return False


def _inherited_descriptors() -> list[int]:
    """Return the standard streams, and whatever else the shell has opened for the program, such as a `<(…)`."""
    with os.scandir("/proc/self/fd") as entries:  # The listing's own descriptor is open until its last entry.
        return [int(entry.name) for entry in entries if os.get_inheritable(int(entry.name))]


def _pass_signals(connection: _socket.socket) -> None:
    def send(number: int) -> None:
        try:
            connection.send(bytes([number]))
        except OSError:
            pass  # The program has just ended.

    def pass_on(number: int, _: object) -> None:
        if number != _signal.SIGTSTP:
            send(number)
            return
        # The kernel ignores SIGTSTP for the program, because no shell of its session could continue it.
        send(_signal.SIGSTOP)
        _signal.signal(number, _signal.SIG_DFL)
        _signal.raise_signal(number)
        _signal.signal(number, pass_on)
        send(_signal.SIGCONT)

    for number in _PASSED_ON:
        if _signal.getsignal(number) != _signal.SIG_IGN:  # Under nohup, the program would ignore it too.
            _signal.signal(number, pass_on)


def _end_like(connection: _socket.socket) -> None:
    try:
        response = connection.recv(_RESPONSE_BYTES_MAX)
    except ConnectionResetError:  # PID 1 has closed the connection with a signal unread. Its response is still there.
        response = connection.recv(_RESPONSE_BYTES_MAX)
    code = int(response) if response else -_signal.SIGKILL  # Without a response, the machine is going down.
    if code >= 0:
        os._exit(code)
    if -code != _signal.SIGKILL:
        _signal.signal(-code, _signal.SIG_DFL)
    _signal.raise_signal(-code)
    os._exit(128 - code)  # The signal is blocked.
