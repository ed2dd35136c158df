"""`watch`: events of a key or a range until interrupted; each may run a command.

Interactive: many watches, and progress requests, as lines.
"""

import os
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.etcd_api import key_ranges, kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import exec_command, golang, printers, versions
from kubette.etcdctl.connection import RpcFailure
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.keys import encoded
from kubette.etcdctl.options import Options
from kubette.etcdctl.watches import Watches

_BAD_NUMBER = "bad number of arguments"


@dataclass(frozen=True, slots=True)
class Wanted:
    """One watch, and the command each of its events runs."""

    request: pb.WatchCreateRequest
    command: tuple[str, ...] = ()


def _flags(flags: FlagSet) -> None:
    flags.bool(
        "interactive",
        False,
        "Read 'watch' and 'progress' commands from standard input, to run several watches at once.",
        "i",
    )
    flags.bool("prefix", False, "Follow every key that begins with the given one, such as /registry/pods/.")
    flags.int("rev", 0, "First replay the changes from this revision on. 0 shows only new ones.")
    flags.bool("prev-kv", False, "With each change, also print what the key held until then.")
    if versions.since("3.5"):
        flags.bool("progress-notify", False, "Have the server report its revision now and then while nothing changes.")


def wanted(options: Options, words: Sequence[str], args: Sequence[str], env_key: str, env_range: str) -> Wanted:
    """Parse the words after `watch` into a watch request and a command to run.

    `words` are as typed (with `--`), and `args` are those that are not flags. Raises CommandError.
    """
    command: tuple[str, ...] = ()
    keys = list(args)
    if "--" in words:
        command = tuple(words[list(words).index("--") + 1 :])
        if not command:
            raise bad_args(f"{_BAD_NUMBER} (found separator --, but no commands)")
        keys = keys[: len(keys) - len(command)]
    if env_key:
        if keys:
            raise bad_args(f"{_BAD_NUMBER} (found conflicting environment key)")
        keys = [env_key, *([env_range] if env_range else [])]
    if not keys:
        raise bad_args(_BAD_NUMBER)
    key = encoded(keys[0])
    range_end = b""
    if len(keys) == 2:
        if options.prefix:
            raise bad_args("`range_end` and `--prefix` are mutually exclusive")
        range_end = encoded(keys[1])
    if options.prefix:
        key, range_end = (key, key_ranges.prefix_end(key)) if key else (b"\0", printers.OPEN_END)
    progress = getattr(options, "progress_notify", False)  # A 3.4 client does not request this.
    request = pb.WatchCreateRequest(
        key=key, range_end=range_end, start_revision=options.rev, prev_kv=options.prev_kv, progress_notify=progress
    )
    return Wanted(request, command)


def _environment() -> tuple[str, str]:
    key = os.environ.get("ETCDCTL_WATCH_KEY", "")
    end = os.environ.get("ETCDCTL_WATCH_RANGE_END", "")
    if end and not key:
        raise bad_args(f"ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={golang.quote(end)}")
    return key, end


class _Session:
    """The watches of one run, and the command that each watch's events run."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._watches = Watches(context.connect(), require_leader=True)
        self._commands: list[tuple[str, ...]] = []
        self.is_over = False  # Once this is set, errors of the stream are ignored.

    def add(self, want: Wanted) -> None:
        self._commands.append(want.command)
        self._watches.add(want.request)

    def progress(self) -> None:
        self._watches.request_progress()

    def run(self) -> None:
        """Print events until no watch is left. Raises CommandError if no watch could be started."""
        try:
            for response in self._watches:
                if response.canceled:
                    self._tell_canceled(response)
                    if not self._context.options.interactive:
                        return
                elif not response.created:
                    if not response.events:
                        print(f"progress notify: {response.header.revision}", flush=True)
                    self._context.show("Watch", response)
                    self._run_command(response)
        except CommandError as error:
            if self.is_over:
                return
            # Connecting or authenticating has failed.
            if not isinstance(error, RpcFailure) or error.code != Exit.ERROR:
                raise
            for _ in range(len(self._watches)):
                self._tell_canceled(pb.WatchResponse(canceled=True, cancel_reason=str(error)))
        finally:
            self.is_over = True

    def _tell_canceled(self, response: pb.WatchResponse) -> None:
        print(f"watch was canceled ({_why(response)})", file=sys.stderr, flush=True)
        self._context.show("Watch", response)

    def _run_command(self, response: pb.WatchResponse) -> None:
        command = self._commands[response.watch_id]
        for event in response.events if command else ():
            environment = {
                "ETCD_WATCH_REVISION": str(response.header.revision),
                "ETCD_WATCH_EVENT_TYPE": golang.quote("DELETE" if event.type == kv_pb2.Event.DELETE else "PUT"),
                "ETCD_WATCH_KEY": golang.quote(event.kv.key),
                "ETCD_WATCH_VALUE": golang.quote(event.kv.value),
            }
            _, problem = exec_command.run(command, {**os.environ, **environment})
            if problem:
                words = " ".join(golang.quote(word) for word in command)
                print(f"command [{words}] error ({problem})", file=sys.stderr, flush=True)
                os._exit(1)  # This ends the process from any thread.


def _why(response: pb.WatchResponse) -> str:
    if response.compact_revision:
        return "etcdserver: mvcc: required revision has been compacted"
    return response.cancel_reason or "etcdserver: mvcc: required revision is a future revision"


def _watch(context: Context) -> None:
    env_key, env_range = _environment()
    if context.options.interactive:
        _interactive(context, env_key, env_range)
        return
    session = _Session(context)
    session.add(wanted(context.options, context.invocation.words, context.args, env_key, env_range))
    session.run()
    raise CommandError("watch is canceled by the server", Exit.INTERRUPTED)


def _interactive(context: Context, env_key: str, env_range: str) -> None:
    def follow(session: _Session) -> None:
        try:
            session.run()
        except CommandError as error:
            print(f"Error: {error}", file=sys.stderr, flush=True)
            os._exit(error.code)

    def begin() -> _Session:
        session = _Session(context)
        threading.Thread(target=follow, args=(session,), daemon=True).start()
        return session

    session = begin()
    try:
        while True:
            raw = sys.stdin.buffer.readline()
            if not raw.endswith(b"\n"):
                raise CommandError("Error reading watch request line: EOF", Exit.INVALID_INPUT)
            if session.is_over:
                session = begin()
            _obey(session, raw[:-1].decode("utf-8", "surrogateescape"), env_key, env_range)
    finally:
        session.is_over = True


def _obey(session: _Session, line: str, env_key: str, env_range: str) -> None:
    """Execute one line of an interactive session. Raises CommandError."""
    try:
        words = golang.argify(line)
    except ValueError as error:
        raise CommandError(str(error), Exit.INVALID_INPUT) from None
    if not words:
        print(f"Invalid command: {line} (watch and progress supported)", file=sys.stderr)
    elif words[0] == "watch" and len(words) < 2 and not env_key:
        print(f"Invalid command {line} (command type or key is not provided)", file=sys.stderr)
    elif words[0] == "watch":
        session.add(_line(words[1:], env_key, env_range))
    elif words[0] == "progress":
        session.progress()
    else:
        print(f"Invalid command {line} (only support watch)", file=sys.stderr)


def _line(words: list[str], env_key: str, env_range: str) -> Wanted:
    flags = FlagSet("watch", positional=True)
    _flags(flags)
    try:
        options = flags.parse_as(Options, words)
    except FlagError as error:
        raise bad_args(str(error)) from None
    return wanted(options, words, options.args, env_key, env_range)


WATCH = Command(
    "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
    "Print the changes of keys as they happen, or run a command for each",
    _watch,
    _flags,
)
