"""Runs one SSH session: a shell or a command, with pipes or a terminal, or a transfer of files."""

import asyncio
import contextlib
import fcntl
import os
import re
import signal
import subprocess
import termios

import asyncssh
from asyncssh.scp import run_scp_server

from kubette.kernel import descriptors
from kubette.stdx import ready, tasks

Session = asyncssh.SSHServerProcess[bytes]

_CHUNK_BYTES = 1 << 16
# What `scp -O`, and every scp before OpenSSH 9.0, runs on the server. A machine's own scp lacks these modes.
_SCP_SERVER = re.compile(r"scp( -[vrpd])* -[tf] ")


class Files(asyncssh.SFTPServer):
    """The machine's files. The old protocol of scp leaves `~` for the server to expand."""

    def map_path(self, path: bytes) -> bytes:
        return os.path.expanduser(path)

    def symlink(self, oldpath: bytes, newpath: bytes) -> None:
        """OpenSSH swaps these two paths, and its clients follow it. AsyncSSH expects that of only two clients."""
        if not re.search("OpenSSH|paramiko", self.connection.get_extra_info("client_version")):
            oldpath, newpath = newpath, oldpath
        os.symlink(oldpath, newpath)

    def exit(self) -> None:
        self.channel.exit(0)  # Without an exit status, scp reports a failure.


async def run(session: Session) -> None:
    if session.subsystem:
        _fail(session, f'the machine has no subsystem "{session.subsystem}"')
    elif session.command and _SCP_SERVER.match(session.command):
        streams = (session.stdin, session.stdout, session.stderr)
        if transfer := run_scp_server(Files(session.channel), session.command, *streams):
            await transfer
    else:
        await _run_shell(session)


def _fail(session: Session, message: str) -> None:
    session.stderr.write(os.fsencode(f"{message}\n"))
    session.exit(1)


async def _run_shell(session: Session) -> None:
    try:
        shell = _Shell(session)
    except OSError as error:
        _fail(session, f"{os.environ['SHELL']}: {error.strerror}")
        return
    try:
        async with tasks.Scope() as scope:
            scope.start(shell.pass_input())
            scope.start(shell.pass_output_and_status())
            await session.wait_closed()
    finally:
        shell.hang_up()
    await shell.wait()


class _Shell:
    """The account's shell, and our ends of its streams."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._has_terminal = session.term_type is not None
        self._has_reader = True
        # AsyncSSH lacks this request, but it looks up each request's handler by name.
        vars(session.channel)["_process_eow_at_openssh_dot_com_request"] = self._end_of_write
        environment = dict(os.environ)
        if self._has_terminal:
            master, slave = os.openpty()
            ours = [master, os.dup(master)]
            theirs = [slave] * 3
            _resize(master, session)
            environment.update(TERM=session.term_type or "dumb", SSH_TTY=os.ttyname(slave))
        else:
            stdin, stdout, stderr = (os.pipe() for _ in range(3))
            ours = [stdin[1], stdout[0], stderr[0]]
            theirs = [stdin[0], stdout[1], stderr[1]]
        self._input, *self._outputs = ours
        self._open = set(ours)
        for fd in ours:
            os.set_blocking(fd, False)
        try:
            self._process = self._start(theirs, environment)
        except OSError:
            self.hang_up()
            raise
        finally:
            for fd in set(theirs):
                os.close(fd)

    def _start(self, streams: list[int], environment: dict[str, str]) -> subprocess.Popen[bytes]:
        """Start the shell without asyncio, which would kill it when the connection ends."""
        name = os.path.basename(environment["SHELL"])
        command = self._session.command
        return subprocess.Popen(
            [f"-{name}"] if command is None else [name, "-c", command],
            executable=environment["SHELL"],
            stdin=streams[0],
            stdout=streams[1],
            stderr=streams[2],
            env=environment,
            start_new_session=True,
            preexec_fn=_control_terminal if self._has_terminal else None,
        )

    def _end_of_write(self, _packet: object) -> bool:
        """Note that the client's reader has left, as in `ssh node01 yes | head` (OpenSSH's PROTOCOL §2.1)."""
        self._has_reader = False
        return True

    async def pass_input(self) -> None:
        # The shell may close its input, and the client may leave.
        with contextlib.suppress(OSError, asyncssh.Error):
            while data := await self._next_input():
                while data:
                    await ready.writable(self._input)
                    with contextlib.suppress(BlockingIOError):
                        data = data[os.write(self._input, data) :]
        self._close(self._input)

    async def _next_input(self) -> bytes:
        while True:
            try:
                return await self._session.stdin.read(_CHUNK_BYTES)
            except asyncssh.TerminalSizeChanged:
                if self._has_terminal:
                    _resize(self._input, self._session)
            except asyncssh.SignalReceived as received:
                with contextlib.suppress(KeyError):
                    self._process.send_signal(signal.Signals[f"SIG{received.signal}"])
            except asyncssh.BreakReceived:
                continue

    async def pass_output_and_status(self) -> None:
        """Pass on all output, and then end the session.

        As with sshd, a background process keeps the session open while it holds a pipe, but not with a terminal.
        """
        writers = dict(zip(self._outputs, (self._session.stdout, self._session.stderr), strict=False))
        with contextlib.suppress(ConnectionError, asyncssh.Error):  # The client has left.
            while writers:
                if not self._has_reader and self._outputs[0] in writers:
                    del writers[self._outputs[0]]
                    self._close(self._outputs[0])
                    if self._has_terminal:  # Our input may still hold the terminal open.
                        self._process.send_signal(signal.SIGHUP)
                    continue
                is_over = self._has_terminal and self._process.poll() is not None
                if not await _pass_available(writers):
                    if is_over:
                        break
                    await (self._wait_exit_or(*writers) if self._has_terminal else ready.readable(*writers))
            code = await self.wait()
            if code >= 0:
                self._session.exit(code)
            else:
                self._session.exit_with_signal(_signal_name(-code))

    async def wait(self) -> int:
        await self._wait_exit_or()
        return self._process.wait()

    async def _wait_exit_or(self, *readable: int) -> None:
        if self._process.poll() is not None:
            return
        ended = descriptors.pidfd_open(self._process.pid)
        try:
            await ready.readable(ended, *readable)
        finally:
            os.close(ended)

    def hang_up(self) -> None:
        """Close our ends. As with sshd, only a command with a terminal gets SIGHUP."""
        for fd in list(self._open):
            self._close(fd)

    def _close(self, fd: int) -> None:
        self._open.remove(fd)
        os.close(fd)


async def _pass_available(writers: dict[int, asyncssh.SSHWriter[bytes]]) -> bool:
    """Pass on one chunk of each stream, and remove the streams that have ended. Return whether any was ready."""
    was_ready = False
    for fd, writer in list(writers.items()):
        try:
            data = os.read(fd, _CHUNK_BYTES)
        except BlockingIOError:
            continue
        except OSError:  # EIO means that no process holds the terminal any more.
            data = b""
        was_ready = True
        if data:
            writer.write(data)
            await writer.drain()
        else:
            del writers[fd]
    await asyncio.sleep(0)  # Endless output must not hold up a Ctrl-C or the other sessions.
    return was_ready


def _control_terminal() -> None:
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _resize(terminal: int, session: Session) -> None:
    width, height, _, _ = session.term_size
    termios.tcsetwinsize(terminal, (height, width))


def _signal_name(number: int) -> str:
    try:
        return signal.Signals(number).name.removeprefix("SIG")
    except ValueError:  # Real-time signals have no names.
        return str(number)
