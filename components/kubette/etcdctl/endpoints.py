"""`endpoint health|status|hashkv`, `defrag`: each endpoint asked on its own; `alarm list|disarm`."""

import concurrent.futures
import math
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet, format_duration
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import golang, versions
from kubette.etcdctl.connection import Connection, Response, RpcFailure, all_endpoints
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, bad_args
from kubette.etcdctl.log_lines import log_offline
from kubette.etcdctl.own_release import is_exact, lacking_note
from kubette.stdx import polling, system_errors

_AT_ONCE = 16  # endpoints asked in parallel


def _health(context: Context) -> None:
    style = context.style
    endpoints = all_endpoints(context.settings, context.options.cluster)
    connections = [Connection(replace(context.settings, endpoints=(endpoint,))) for endpoint in endpoints]
    with concurrent.futures.ThreadPoolExecutor(_AT_ONCE) as pool:
        found = list(pool.map(_health_of, connections, endpoints))
    found.sort(key=lambda each: float(each.pop("seconds")))  # as the responses came in
    if style.format == "simple":
        healthy = sys.stdout if versions.since("3.5") else sys.stderr
        for each in found:
            if "error" in each:
                print(f"{each['endpoint']} is unhealthy: failed to commit proposal: {each['error']}", file=sys.stderr)
            else:
                print(
                    f"{each['endpoint']} is healthy: successfully committed proposal: took = {each['took']}",
                    file=healthy,
                )
    else:
        context.show("EndpointHealth", found)
    if any("error" in each for each in found):
        raise CommandError("unhealthy cluster")


def _health_of(connection: Connection, endpoint: str) -> dict[str, Any]:
    """Check an endpoint's health with a linearizable read. A response of permission denied also counts as healthy."""
    start = time.monotonic()
    problem = ""
    try:
        connection.call("KV/Range", pb.RangeRequest(key=b"health"), pb.RangeResponse)
    except RpcFailure as failure:
        problem = "" if failure.details == "etcdserver: permission denied" else str(failure)
    except CommandError as error:
        problem = str(error)
    if not problem and versions.since("3.5"):
        problem = _active_alarms(connection)
    took = time.monotonic() - start
    connection.close()
    answer: dict[str, Any] = {
        "endpoint": endpoint,
        "health": not problem,
        "took": format_duration(took),
        "seconds": took,
    }
    if problem:
        answer["error"] = problem
    return answer


def _active_alarms(connection: Connection) -> str:
    try:
        alarms = connection.call(
            "Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.GET), pb.AlarmResponse
        ).alarms
    except CommandError:
        return "Unable to fetch the alarm list"
    return "Active Alarm(s): " + "".join(f"{pb.AlarmType.Name(each.alarm)} " for each in alarms) if alarms else ""


def _each(
    context: Context, what: str, ask: Callable[[Connection, str], Response]
) -> tuple[list[tuple[str, Response]], CommandError | None]:
    """Query every endpoint, and return the responses and the last error. Print each failure on standard error."""
    connection = context.connect()
    answers: list[tuple[str, Response]] = []
    last: CommandError | None = None
    for endpoint in all_endpoints(context.settings, context.options.cluster):
        try:
            answers.append((endpoint, ask(connection, endpoint)))
        except CommandError as error:
            last = error
            print(f"Failed to get the {what} of endpoint {endpoint} ({error})", file=sys.stderr)
    return answers, last


def _status(context: Context) -> None:
    answers, last = _each(
        context,
        "status",
        lambda connection, endpoint: connection.call(
            "Maintenance/Status", pb.StatusRequest(), pb.StatusResponse, endpoint=endpoint
        ),
    )
    context.show("EndpointStatus", answers, newer=versions.since("3.6"))
    if last is not None:
        raise CommandError("")


def _hash_kv(context: Context) -> None:
    request = pb.HashKVRequest(revision=context.options.rev)
    answers, last = _each(
        context,
        "hash",
        lambda connection, endpoint: connection.call(
            "Maintenance/HashKV", request, pb.HashKVResponse, endpoint=endpoint
        ),
    )
    context.show("EndpointHashKV", answers, newer=versions.since("3.6"))
    if last is not None:
        raise CommandError(str(last))


def _defrag(context: Context) -> None:
    if context.options.data_dir:
        if versions.since("3.6"):
            advice = "On a real server, use `etcdutl defrag`."
            print(lacking_note(f"etcdctl {versions.release()[1]}", "`defrag --data-dir`", advice), file=sys.stderr)
        elif versions.since("3.5"):
            print(
                "Use `etcdutl defrag` instead. The --data-dir is going to be decomissioned in v3.6.\n", file=sys.stderr
            )
        defragment_offline(context.options.data_dir)
        return
    connection = context.connect()
    failed = False
    for endpoint in all_endpoints(context.settings, context.options.cluster):
        began = time.monotonic()
        try:
            connection.call("Maintenance/Defragment", pb.DefragmentRequest(), pb.DefragmentResponse, endpoint=endpoint)
            print(f"Finished defragmenting etcd member[{endpoint}]{_took(began)}")
        except CommandError as error:
            failed = True
            print(f"Failed to defragment etcd member[{endpoint}]{_took(began, '.')} ({error})", file=sys.stderr)
    if failed:
        raise CommandError("")


def _took(began: float, end: str = "") -> str:
    """Return the duration that etcdctl adds to the result of a defragmentation since 3.6."""
    return f". took {format_duration(time.monotonic() - began)}{end}" if versions.since("3.6") else ""


def _log_defragmented(path: Path, began: float) -> None:
    size = path.stat().st_size
    sizes: dict[str, object] = {"current-db-size-bytes": size, "current-db-size": golang.humanize_bytes(size)}
    took = format_duration(time.monotonic() - began)
    log_offline("finished defragmenting directory", "info", path=str(path), **sizes, took=took)


def defragment_offline(data_dir: str, timeout_s: float = 0.0) -> None:
    """Defragment the database of a stopped member. If the member still holds the lock, wait for it to exit."""
    from kubette.etcd import offline
    from kubette.etcd.storage import snapshot_files

    path = Path(data_dir) / "member" / "snap" / "db"
    advice = "use `etcdctl defrag` instead" if versions.since("3.6") else "omit --data-dir"
    for attempt in polling.Attempts(timeout_s or math.inf, pause=0.2):
        began = time.monotonic()
        try:
            snapshot_files.defragment(Path(data_dir))
            if versions.since("3.6"):
                _log_defragmented(path, began)
            return
        except BlockingIOError:
            if not attempt:
                text = (
                    f'waiting for etcd to close and release its lock on "{path}". To defrag a running etcd instance, '
                    f"{advice}."
                )
                print(text, file=sys.stderr, flush=True)
        except (snapshot_files.SnapshotFileError, OSError) as error:
            why = f"stat {error.filename}: {system_errors.cause(error)}" if isinstance(error, OSError) else str(error)
            raise CommandError(f"Failed to defragment etcd data[{data_dir}] ({why})") from error
    raise CommandError(offline.LOCK_TIMEOUT)


def _alarm(name: str) -> Callable[[Context], None]:
    def run(context: Context) -> None:
        if context.args:
            raise bad_args(f"alarm {name} command accepts no arguments")
        if name == "list":
            context.show(
                "Alarm",
                context.call("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.GET), pb.AlarmResponse),
            )
            return
        # Upstream's client disarms the active alarms one by one, and returns them all.
        found = context.call("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.GET), pb.AlarmResponse)
        gone = pb.AlarmResponse()
        for each in found.alarms:
            request = pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=each.memberID, alarm=each.alarm)
            gone.alarms.extend(context.call("Maintenance/Alarm", request, pb.AlarmResponse).alarms)
        context.show("Alarm", gone)

    return run


def _cluster_flag(flags: FlagSet) -> None:
    flags.bool("cluster", False, "Find all members through --endpoints, and run the command on each of them.")


def _hash_flags(flags: FlagSet) -> None:
    flags.int(
        "rev", 0, "Hash the history only up to this revision, so that members can be compared. 0 means the newest."
    )


def _defrag_flags(flags: FlagSet) -> None:
    _cluster_flag(flags)
    flags.string("data-dir", "", "Work on the files of a stopped member in this directory, and contact no server.")
    if versions.since("3.6") and is_exact():
        flags.withhold(["data-dir"])


_STATUS_LONG = """Each member gets one line. Add "-w table" to see the names of the columns.
A member whose Raft index stays behind those of the others is not keeping up."""

ENDPOINT = Command(
    "endpoint <subcommand>",
    "Examine the members one by one",
    inherited=_cluster_flag,
    commands=(
        Command("health", "Test whether each endpoint can serve a read, which takes a quorum", _health),
        Command(
            "status",
            "Show each endpoint's release, database size and Raft state, and which one leads",
            _status,
            long=_STATUS_LONG,
        ),
        Command(
            "hashkv", "Print a checksum of each endpoint's data, to find a member that differs", _hash_kv, _hash_flags
        ),
    ),
)
DEFRAG = Command(
    "defrag", "Shrink each endpoint's database file by the space that compactions have freed", _defrag, _defrag_flags
)
ALARM = Command(
    "alarm <subcommand>",
    "See and clear the alarms NOSPACE and CORRUPT, which block writes",
    commands=(
        Command("disarm", "Clear the alarms, after you have removed their cause", _alarm("disarm")),
        Command("list", "Show which members have raised an alarm", _alarm("list")),
    ),
)
