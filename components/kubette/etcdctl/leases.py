"""`lease grant|revoke|timetolive|list|keep-alive`."""

import time
from collections.abc import Iterator

from google.protobuf.message import Message

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import golang, printers
from kubette.etcdctl.connection import Connection
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args

_PAUSE_S = 0.5  # between two tries to renew a lease


def _lease_id(text: str) -> int:
    try:
        return golang.parse_int(text, 16)
    except ValueError as error:
        raise bad_args(f"bad lease ID arg ({error}), expecting ID in Hex") from None


def _grant(context: Context) -> None:
    context.need_args(1, "lease grant command needs TTL argument")
    try:
        ttl = golang.parse_int(context.args[0])
    except ValueError as error:
        raise bad_args(f"bad TTL ({error})") from None
    try:
        answer = context.call("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=ttl), pb.LeaseGrantResponse)
    except CommandError as error:
        raise CommandError(f"failed to grant lease ({error})") from error
    context.show("Grant", answer)


def _revoke(context: Context) -> None:
    context.need_args(1, "lease revoke command needs 1 argument")
    lease = _lease_id(context.args[0])
    try:
        answer = context.call("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease), pb.LeaseRevokeResponse)
    except CommandError as error:
        raise CommandError(f"failed to revoke lease ({error})") from error
    context.show("Revoke", answer, id=lease)


def _time_to_live(context: Context) -> None:
    context.need_args(1, "lease timetolive command needs lease ID as argument")
    keys = context.options.keys
    request = pb.LeaseTimeToLiveRequest(ID=_lease_id(context.args[0]), keys=keys)
    context.show(
        "TimeToLive",
        _or_bad_connection(context, "Lease/LeaseTimeToLive", request, pb.LeaseTimeToLiveResponse),
        keys=keys,
    )


def _list(context: Context) -> None:
    context.show(
        "Leases", _or_bad_connection(context, "Lease/LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse)
    )


def _or_bad_connection(context: Context, method: str, request: Message, response: type[Message]) -> Message:
    try:
        return context.call(method, request, response)
    except CommandError as error:
        raise CommandError(str(error), Exit.BAD_CONNECTION) from error


def _renew(connection: Connection, lease: int, timeout_s: float | None = None) -> pb.LeaseKeepAliveResponse:
    """Renew a lease once; its TTL is 0 if it is gone. Raises CommandError."""
    request = iter([pb.LeaseKeepAliveRequest(ID=lease)])
    for answer in connection.stream(
        "Lease/LeaseKeepAlive", request, pb.LeaseKeepAliveResponse, timeout_s=timeout_s, require_leader=True
    ):
        return answer
    raise CommandError("EOF")


def keep_alive(connection: Connection, lease: int, ttl_s: float = 0.0) -> Iterator[pb.LeaseKeepAliveResponse]:
    """Renew a lease after each third of its TTL, until it is gone or no renewal succeeds for a whole TTL.

    `ttl_s` is how long it lives now, 0 if that is not known: then the first renewal must succeed. Raises CommandError
    if it does not.
    """
    deadline = time.monotonic() + ttl_s
    while True:
        try:
            answer = _renew(connection, lease, max(_PAUSE_S, ttl_s / 3) if ttl_s else None)
        except CommandError:
            if not ttl_s:
                raise
            if time.monotonic() >= deadline:
                return
            time.sleep(_PAUSE_S)
            continue
        if answer.TTL <= 0:
            return
        ttl_s = answer.TTL
        deadline = time.monotonic() + answer.TTL
        yield answer
        time.sleep(max(_PAUSE_S, ttl_s / 3))


def _keep_alive(context: Context) -> None:
    context.need_args(1, "lease keep-alive command needs lease ID as argument")
    lease = _lease_id(context.args[0])
    connection = context.connect()
    try:
        if context.options.once:
            answer = _renew(connection, lease)
            if answer.TTL <= 0:
                raise CommandError("etcdserver: requested lease not found")
            context.show("KeepAlive", answer)
            return
        for answer in keep_alive(connection, lease):
            context.show("KeepAlive", answer)
    except CommandError as error:
        raise error if error.code == Exit.BAD_FEATURE else CommandError(str(error), Exit.BAD_CONNECTION) from error
    if context.style.format == "simple":
        print(f"lease {printers.lease_id(lease)} expired or revoked.")


def _time_to_live_flags(flags: FlagSet) -> None:
    flags.bool("keys", False, "Also list the keys that will be deleted with the lease.")


def _keep_alive_flags(flags: FlagSet) -> None:
    flags.bool("once", False, "Renew the lease a single time, and do not keep running.")


LEASE = Command(
    "lease <subcommand>",
    "Manage leases, which are timers that delete their keys when they run out",
    commands=(
        Command("grant <ttl>", "Start a lease of <ttl> seconds, and print its ID", _grant),
        Command("revoke <leaseID>", "End a lease now, and delete its keys", _revoke),
        Command(
            "timetolive <leaseID> [options]",
            "Show how many seconds a lease has left",
            _time_to_live,
            _time_to_live_flags,
        ),
        Command("list", "Print the ID of every lease that has not run out", _list),
        Command(
            "keep-alive [options] <leaseID>",
            "Renew a lease again and again, until Ctrl-C",
            _keep_alive,
            _keep_alive_flags,
        ),
    ),
)
