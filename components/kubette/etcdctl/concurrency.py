"""Implements `lock` and `elect`. Each session puts a leased key under a common prefix, and the oldest key wins.

The recipe is upstream's (clientv3/concurrency), so that theirs and ours contend with each other.
"""

import contextlib
import os
import signal
import threading
from typing import NoReturn

from google.protobuf.message import Message

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import key_ranges, kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import exec_command, leases, versions, watches
from kubette.etcdctl.connection import Connection, Response
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.keys import encoded

_SESSION_TTL_S = 60


class _Session:
    """A lease that is kept alive by a thread; `lost` says when it is gone."""

    def __init__(self, connection: Connection, ttl_s: int) -> None:
        self.connection = connection
        granted = connection.call("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=ttl_s), pb.LeaseGrantResponse)
        self.lease = int(granted.ID)
        self._ttl_s = int(granted.TTL)
        self.lost = threading.Event()
        threading.Thread(target=self._keep, daemon=True).start()

    def _keep(self) -> None:
        with contextlib.suppress(CommandError):
            for _ in leases.keep_alive(self.connection, self.lease, self._ttl_s):
                pass
        self.lost.set()


class _Claim:
    """Our key under the prefix."""

    def __init__(self, session: _Session, name: str, value: bytes) -> None:
        self._session = session
        self._prefix = encoded(f"{name}/")
        self.key = self._prefix + f"{session.lease:x}".encode()
        self.revision = self._put(value)

    def _call(self, method: str, request: Message, response: type[Response]) -> Response:
        return self._session.connection.call(method, request, response)

    def _put(self, value: bytes) -> int:
        """Put the key unless it is there; returns the revision that made it."""
        absent = pb.Compare(result=pb.Compare.EQUAL, target=pb.Compare.CREATE, key=self.key, create_revision=0)
        put = pb.RequestOp(request_put=pb.PutRequest(key=self.key, value=value, lease=self._session.lease))
        read = pb.RequestOp(request_range=pb.RangeRequest(key=self.key))
        answer = self._call("KV/Txn", pb.TxnRequest(compare=[absent], success=[put], failure=[read]), pb.TxnResponse)
        return int(
            answer.header.revision if answer.succeeded else answer.responses[0].response_range.kvs[0].create_revision
        )

    def wait(self) -> int:
        """Wait until every key created before ours is gone, and return the revision at which that was seen."""
        while True:
            request = pb.RangeRequest(
                key=self._prefix,
                range_end=key_ranges.prefix_end(self._prefix),
                sort_order=pb.RangeRequest.DESCEND,
                sort_target=pb.RangeRequest.CREATE,
                max_create_revision=self.revision - 1,
                limit=1,
            )
            earlier = self._call("KV/Range", request, pb.RangeResponse)
            if not earlier.kvs:
                return int(earlier.header.revision)
            _wait_deleted(self._session.connection, earlier.kvs[0].key, earlier.header.revision)

    def read(self) -> pb.RangeResponse:
        """Read our key. The response is empty if the key is gone."""
        return self._call("KV/Range", pb.RangeRequest(key=self.key), pb.RangeResponse)  # type: ignore[no-any-return]

    def give_up(self) -> None:
        """Delete the key, if it is still ours."""
        ours = pb.Compare(
            result=pb.Compare.EQUAL, target=pb.Compare.CREATE, key=self.key, create_revision=self.revision
        )
        delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=self.key))
        self._call("KV/Txn", pb.TxnRequest(compare=[ours], success=[delete]), pb.TxnResponse)

    def try_give_up(self) -> None:
        """Try to delete the key without hiding an earlier error. If that fails, the key expires with its lease."""
        with contextlib.suppress(CommandError):
            self.give_up()


def _wait_deleted(connection: Connection, key: bytes, revision: int) -> None:
    request = pb.WatchCreateRequest(key=key, start_revision=revision)
    for response in watches.watch(connection, request):
        if response.canceled:
            return  # The caller checks again.
        if any(event.type == kv_pb2.Event.DELETE for event in response.events):
            return


class _Interrupted(KeyboardInterrupt):
    """SIGINT or SIGTERM."""


def _raise_when_interrupted() -> None:
    def interrupt(*_: object) -> NoReturn:
        for which in (signal.SIGINT, signal.SIGTERM):
            signal.signal(which, signal.SIG_IGN)  # Release the key before exiting.
        raise _Interrupted

    for which in (signal.SIGINT, signal.SIGTERM):
        signal.signal(which, interrupt)


def _acquire(context: Context, name: str, value: bytes, ttl_s: int, expired: str = "") -> tuple[_Session, _Claim, int]:
    """Wait until our key is the oldest under the prefix. Return the session, the claim and that revision.

    `expired` is the error message for a key that is gone by then. If it is empty, the key is not checked. After a
    failure or an interrupt, the key is deleted. Raises CommandError.
    """
    session = _Session(context.connect(), ttl_s)
    _raise_when_interrupted()
    claim = _Claim(session, name, value)
    try:
        revision = claim.wait()
        if expired and not claim.read().kvs:
            raise CommandError(expired)
    except _Interrupted:
        claim.try_give_up()
        raise CommandError("context canceled") from None
    except CommandError:
        claim.try_give_up()
        raise
    return session, claim, revision


def _show_and_hold(context: Context, session: _Session, claim: _Claim, lost: str, expired: str) -> None:
    """Print the key, then keep it until interrupted. Raises CommandError when the session is lost."""
    try:
        answer = claim.read()
        if not answer.kvs and lost:
            raise CommandError(lost)
        context.show("Get", answer)
        session.lost.wait()
    except _Interrupted:
        claim.give_up()
    else:
        raise CommandError(expired)


def _lock(context: Context) -> None:
    if not context.args:
        raise bad_args("lock takes a lock name argument and an optional command to execute")
    expired = "mutex: session is expired" if versions.since("3.5") else ""
    session, claim, revision = _acquire(context, context.args[0], b"", context.options.ttl, expired)
    if len(context.args) > 1:
        _run_locked(context.args[1:], claim, revision)
        return
    _show_and_hold(context, session, claim, "lock lost on init", "session expired")


def _run_locked(words: list[str], claim: _Claim, revision: int) -> None:
    for which in (signal.SIGINT, signal.SIGTERM):
        signal.signal(which, lambda *_: None)  # Let the command end first. It would inherit SIG_IGN.
    environment = {"ETCD_LOCK_KEY": claim.key.decode("utf-8", "surrogateescape"), "ETCD_LOCK_REV": str(revision)}
    code, problem = exec_command.run(words, {**environment, **os.environ})
    if problem:
        claim.try_give_up()
        raise CommandError(problem, code if versions.since("3.5") else Exit.ERROR)
    claim.give_up()


def _elect(context: Context) -> None:
    args = context.args
    listen = context.options.listen
    if len(args) not in (1, 2):
        raise bad_args("elect takes one election name argument and an optional proposal argument")
    if len(args) == 1 and not listen:
        raise bad_args("no proposal argument but -l not set")
    if len(args) == 2 and listen:
        raise bad_args("proposal given but -l is set")
    if listen:
        _raise_when_interrupted()
        try:
            _observe(context, encoded(f"{args[0]}/"))
        except _Interrupted:
            return
    else:
        _campaign(context, args[0], encoded(args[1]))


def _campaign(context: Context, name: str, proposal: bytes) -> None:
    session, claim, _ = _acquire(context, name, proposal, _SESSION_TTL_S)
    _show_and_hold(context, session, claim, "", "elect: session expired")


def _observe(context: Context, prefix: bytes) -> None:
    """Show each leader's key, and again whenever the leader proclaims something else."""
    connection = context.connect()
    while True:
        first = pb.RangeRequest(
            key=prefix,
            range_end=key_ranges.prefix_end(prefix),
            sort_order=pb.RangeRequest.ASCEND,
            sort_target=pb.RangeRequest.CREATE,
            limit=1,
        )
        answer = connection.call("KV/Range", first, pb.RangeResponse)
        if answer.kvs:
            leader = answer.kvs[0]
            context.show("Get", pb.RangeResponse(header=answer.header, kvs=[leader]))
            request = pb.WatchCreateRequest(key=leader.key, start_revision=answer.header.revision + 1)
        else:
            request = pb.WatchCreateRequest(
                key=prefix,
                range_end=key_ranges.prefix_end(prefix),
                start_revision=answer.header.revision + 1,
                filters=[pb.WatchCreateRequest.NODELETE],
            )
        _follow(context, request)


def _follow(context: Context, request: pb.WatchCreateRequest) -> None:
    """Show the changes of a leader's key until it is deleted. For a prefix, just wait until a key appears."""
    for response in watches.watch(context.connect(), request):
        if response.canceled:
            return
        for event in response.events:
            if request.range_end or event.type == kv_pb2.Event.DELETE:
                return
            context.show("Get", pb.RangeResponse(header=response.header, kvs=[event.kv]))


def _lock_flags(flags: FlagSet) -> None:
    flags.int("ttl", 10, "If this process dies, the lock is freed after this many seconds.")


def _elect_flags(flags: FlagSet) -> None:
    flags.bool("listen", False, "Print each new leader, and do not stand for election.", "l")


LOCK = Command(
    "lock <lockname> [exec-command arg1 arg2 ...]",
    "Wait for a lock, and hold it until Ctrl-C or until a given command ends",
    _lock,
    _lock_flags,
)
ELECT = Command(
    "elect <election-name> [proposal]",
    "Stand in an election among clients, or follow who wins it",
    _elect,
    _elect_flags,
)
