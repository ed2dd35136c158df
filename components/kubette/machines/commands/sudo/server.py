"""Serves one call of sudo as root. `sudo.socket` starts this program for each connection.

The kernel says who the caller is. Everything that the caller sends is only a request, which /etc/sudoers must allow.
"""

import contextlib
import fcntl
import os
import select
import signal
import socket
import subprocess
import termios
import time
from pathlib import Path

from kubette.kernel import descriptors
from kubette.machines.commands.sudo import execution, messages, options, policy_files
from kubette.machines.commands.sudo.options import SudoError
from kubette.stdx import forking, peers

_TICKETS = Path("/run/sudo-tickets")
_TICKET_S = 15 * 60
_PASSWORD_TRIES = 3
_CLIENT_TIMEOUT_S = 300.0


class Call:
    """One caller's request."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._pid, uid, _ = peers.credentials(connection)
        self._streams = socket.recv_fds(connection, 1, 3)[1]
        self._request = messages.receive(connection)
        self._options = options.parse(self._request["words"])
        self._caller = execution.account(f"#{uid}")
        self._policy = policy_files.load()
        self._ticket = _TICKETS / f"{uid}-{os.getsid(self._pid)}"

    def serve(self) -> int:
        """Return sudo's exit code. Raises SudoError."""
        # A pod may mount the machine's /run, and its user IDs mean other accounts.
        if not os.path.samefile(f"/proc/{self._pid}/root", "/"):
            raise SudoError("sudo: only the machine's own processes may use its sudo")
        if "NoNewPrivs:\t1" in Path(f"/proc/{self._pid}/status").read_text(errors="replace") and self._caller.pw_uid:
            raise SudoError('sudo: The "no new privileges" flag is set, which prevents sudo from running as root.')
        os.chdir(f"/proc/{self._pid}/cwd")
        for mistake in self._policy.mistakes:
            messages.send(self._connection, error=mistake)
        if self._options.has("kK"):
            self._ticket.unlink(missing_ok=True)
        if self._options.runs_something:
            return self._run(self._authorize())
        return self._report() if self._options.has("lv") else 0

    def _authorize(self) -> execution.Command:
        name = self._caller.pw_name
        host = os.uname().nodename
        rules = self._policy.rules_of(execution.words_for(self._caller), host)
        command = execution.prepare(self._options, self._policy, self._caller, self._request["environment"])
        group = self._options.flags.get("g", "")
        rule = self._policy.allowing(rules, execution.words_for(command.target), group, command.argv)
        if rule is None or rule.needs_password:
            self._authenticate()
        if not rules:
            raise SudoError(f"{name} is not in the sudoers file.")
        if rule is None:
            wish = f"'{' '.join(command.argv)}' as {command.target.pw_name}"
            raise SudoError(f"Sorry, user {name} is not allowed to execute {wish} on {host}.")
        if self._options.has("E") and not rule.allows_environment:
            raise SudoError("sudo: sorry, you are not allowed to preserve the environment")
        names = ", ".join([*self._options.assignments, *self._options.preserved])
        if names and not rule.allows_environment:
            raise SudoError(f"sudo: sorry, you are not allowed to set the following environment variables: {names}")
        return command

    def _report(self) -> int:
        """Serve `-l` and `-v`."""
        if self._options.has("U") and self._caller.pw_uid:
            raise SudoError("sudo: only root can use the -U option")
        user = execution.account(self._options.flags.get("U", self._caller.pw_name))
        rules = self._policy.rules_of(execution.words_for(user), os.uname().nodename)
        if all(rule.needs_password for rule in rules):
            self._authenticate()
        if not rules and self._caller.pw_uid:
            raise SudoError(f"Sorry, user {user.pw_name} may not run sudo on {os.uname().nodename}.")
        if self._options.command:
            command = execution.prepare(self._options, self._policy, user, self._request["environment"])
            group = self._options.flags.get("g", "")
            if not self._policy.allowing(rules, execution.words_for(command.target), group, command.argv):
                return 1
            messages.send(self._connection, output=" ".join(command.argv))
        elif self._options.has("l"):
            messages.send(self._connection, output=execution.listing(self._policy, user))
        return 0

    def _authenticate(self) -> None:
        if self._caller.pw_uid == 0:
            return
        with contextlib.suppress(OSError, ValueError):
            if time.monotonic() < float(self._ticket.read_text()):
                return
        if self._options.has("n"):
            raise SudoError("sudo: a password is required")
        for attempt in range(_PASSWORD_TRIES):
            if attempt:
                messages.send(self._connection, error="Sorry, try again.")
            messages.send(self._connection, ask="password")
            if _is_password(self._caller.pw_name, messages.receive(self._connection)["password"]):
                _TICKETS.mkdir(0o700, exist_ok=True)
                self._ticket.write_text(str(time.monotonic() + _TICKET_S))
                return
        raise SudoError(f"sudo: {_PASSWORD_TRIES} incorrect password attempts")

    def _run(self, command: execution.Command) -> int:
        print(f"{self._caller.pw_name} : USER={command.target.pw_name} ; COMMAND={' '.join(command.argv)}", flush=True)
        child = forking.start(lambda: self._become(command))
        for stream in self._streams:
            os.close(stream)
        ended = descriptors.pidfd_open(child)
        try:
            messages.send(self._connection, started=True)
            while ended not in select.select([ended, self._connection.fileno()], [], [])[0]:
                _signal(child, messages.receive(self._connection)["signal"])
        except ConnectionError:
            _signal(child, signal.SIGHUP)
        return forking.wait(child)

    def _become(self, command: execution.Command) -> int:
        os.setsid()
        forking.set_streams(*self._streams)
        forking.close_all_but({0, 1, 2})
        if self._request["terminal"]:
            fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        os.umask(self._request["umask"] | 0o022)
        try:
            execution.execute(command)
        except SudoError as error:
            os.write(2, os.fsencode(f"{error}\n"))
        return 1


def _signal(child: int, number: int) -> None:
    try:
        os.killpg(child, number)
    except ProcessLookupError:  # The child has not made its session yet.
        os.kill(child, number)


def _is_password(user: str, password: str) -> bool:
    """Ask PAM's helper, which knows every kind of hash in /etc/shadow."""
    try:
        done = subprocess.run(["unix_chkpwd", user, "nonull"], input=os.fsencode(password) + b"\0", check=False)
    except FileNotFoundError:
        raise SudoError("sudo: cannot check passwords: the host has no PAM; use NOPASSWD in /etc/sudoers") from None
    return done.returncode == 0


def main() -> None:
    with socket.socket(fileno=3) as connection, contextlib.suppress(OSError):  # The client may go at any time.
        connection.settimeout(_CLIENT_TIMEOUT_S)
        try:
            code = Call(connection).serve()
        except SudoError as error:
            messages.send(connection, error=str(error))
            code = 1
        messages.send(connection, code=code)


if __name__ == "__main__":
    main()
