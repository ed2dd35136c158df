"""`snapshot save|status|restore`; the last two are etcdutl's as well."""

import os
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import golang, versions
from kubette.etcdctl.connection import Connection
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.log_lines import log_line, log_offline
from kubette.stdx import go_integers, system_errors
from kubette.stdx.files import fsync_directory

_HASH_BYTES = 32
_SECTOR_BYTES = 512
_NO_LIMIT_S = 24 * 3600.0  # a save has no timeout of its own unless one is given


def _save(context: Context) -> None:
    context.need_args(1, "snapshot save expects one argument")
    settings = context.settings
    if len(settings.endpoints) != 1:
        endpoints = " ".join(settings.endpoints)
        raise CommandError(
            f"snapshot must be requested to one selected node, not multiple [{endpoints}]", Exit.INTERRUPTED
        )
    path = Path(context.args[0])
    timeout_s = settings.command_timeout_s if "command-timeout" in context.options.changed else _NO_LIMIT_S
    try:
        version = save(context.connect(), path, settings.endpoints[0], timeout_s)
    except CommandError as error:
        raise CommandError(str(error), Exit.INTERRUPTED) from error
    print(f"Snapshot saved at {path}")
    if version and versions.since("3.6"):
        print(f"Server version {version}")


def save(connection: Connection, path: Path, endpoint: str, timeout_s: float) -> str:
    """Fetch the database of an endpoint; the file appears whole or not at all.

    Return the release that can read it, if the server reports one. Raises CommandError.
    """
    part = Path(f"{path}.part")
    try:
        descriptor = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    except OSError as error:
        raise CommandError(f"could not open {part} (open {part}: {system_errors.cause(error)})") from error
    try:
        with os.fdopen(descriptor, "wb") as file:
            log_line("created temporary db file", path=str(part))
            start = time.monotonic()
            connection.wait_connected(timeout_s)
            log_line("opened snapshot stream; downloading", logger="client")
            log_line("fetching snapshot", endpoint=endpoint)
            version = ""
            for chunk in connection.server_stream(
                "Maintenance/Snapshot", pb.SnapshotRequest(), pb.SnapshotResponse, timeout_s
            ):
                file.write(chunk.blob)
                version = version or str(chunk.version)
            log_line("completed snapshot read; closing", logger="client")
            size = file.tell()
            if size % _SECTOR_BYTES != _HASH_BYTES:
                raise CommandError(f"sha256 checksum not found [bytes: {size}]")
            file.flush()
            os.fsync(file.fileno())
        more = {"etcd-version": version} if versions.since("3.6") else {}
        log_line(
            "fetched snapshot",
            endpoint=endpoint,
            size=golang.humanize_bytes(size),
            took=round(time.monotonic() - start, 9),
            **more,
        )
        part.replace(path)
        fsync_directory(path.absolute().parent)
        log_line("saved", path=str(path))
        return version
    except OSError as error:
        raise CommandError(f"could not save {path} ({error.strerror or error})") from error
    finally:
        part.unlink(missing_ok=True)


def status(context: Context) -> None:
    """Run `snapshot status`."""
    context.need_args(1, "snapshot status requires exactly one argument")
    from kubette.etcd.storage import snapshot_files

    _ = context.style
    newer = versions.since("3.6")
    try:
        context.show("DBStatus", snapshot_files.status(Path(context.args[0]), only_live=newer), newer=newer)
    except snapshot_files.SnapshotFileError as error:
        raise CommandError(str(error)) from error


def restore(context: Context) -> None:
    """Run `snapshot restore`."""
    context.need_args(1, "snapshot restore requires exactly one argument")
    from kubette.etcd.storage import snapshot_files

    options = context.options
    bump = options.bump_revision
    if bool(bump) != options.mark_compacted:
        raise bad_args("--mark-compacted required if --revision-bump > 0")
    data_dir = Path(options.data_dir or f"{options.name}.etcd")
    wal_dir = Path(options.wal_dir) if options.wal_dir else data_dir / "member" / "wal"
    peers = tuple(options.initial_advertise_peer_urls.split(","))
    target = snapshot_files.Target(
        options.name, data_dir, wal_dir, peers, options.initial_cluster, options.initial_cluster_token
    )
    if versions.since("3.5") and _is_occupied(data_dir):
        raise CommandError(f'data-dir "{data_dir}" not empty or could not be read')
    where = {
        "path": context.args[0],
        "wal-dir": str(wal_dir),
        "data-dir": str(data_dir),
        "snap-dir": str(data_dir / "member" / "snap"),
    }
    log_offline("restoring snapshot", **where)
    try:
        snapshot_files.restore(
            Path(context.args[0]),
            target,
            skip_hash_check=options.skip_hash_check,
            bump_revision=bump,
            added=_log_member(list(peers)),
        )
    except snapshot_files.SnapshotFileError as error:
        raise CommandError(str(error)) from error
    except OSError as error:
        raise CommandError(f"{error.filename or data_dir}: {system_errors.cause(error)}") from error
    log_offline("restored snapshot", **where)


def _is_occupied(directory: Path) -> bool:
    try:
        return bool(os.listdir(directory))
    except FileNotFoundError:
        return False
    except OSError:
        return True


def _log_member(peers: list[str]) -> Callable[[int, int], None]:
    def added(cluster_id: int, member_id: int) -> None:
        log_offline(
            "added member",
            **{"cluster-id": f"{cluster_id:x}", "local-member-id": "0", "added-peer-id": f"{member_id:x}"},
        )

    return added


def restore_flags(flags: FlagSet) -> None:
    flags.string(
        "data-dir",
        "",
        "The new directory for the restored member. Point etcd, or the volume of its static pod, at it afterwards.",
    )
    flags.string("wal-dir", "", "Put the write-ahead log here, if the member will be run with --wal-dir.")
    flags.string(
        "initial-cluster",
        "default=http://localhost:2380",
        "Every member of the restored cluster, as NAME=PEER_URL. Restore each one from the same file, with the same "
        "list.",
    )
    flags.string(
        "initial-cluster-token",
        "etcd-cluster",
        "A word from which the new IDs are derived. A fresh one keeps members of the old cluster out.",
    )
    peers = "Where the others will reach this member. It must agree with --initial-cluster."
    flags.string("initial-advertise-peer-urls", "http://localhost:2380", peers)
    flags.string("name", "default", "Which member of --initial-cluster this directory is for.")
    flags.bool("skip-hash-check", False, "Accept a file without a valid checksum. A copy of member/snap/db has none.")
    flags.custom(
        "bump-revision",
        0,
        lambda text: go_integers.parse_uint(text, 0, bits=63),  # A revision has 64 bits with its sign.
        "Add this to the revision, so that clients such as Kubernetes' controllers never see it go backwards.",
        "uint",
    )
    mark = (
        "Treat all earlier revisions as compacted, so that watchers must list again. It goes together with "
        "--bump-revision."
    )
    flags.bool("mark-compacted", False, mark)
    if versions.since("3.5"):
        flags.uint("initial-memory-map-size", 10 << 30, "Changes nothing, because the database is not mapped.")


_STATUS_LONG = (
    '""Run this after \'snapshot save\' to see that the file is readable. Add "-w table" to see the names of the '
    'columns.""'
)

STATUS = Command(
    "status <filename>", "Show a backup's checksum, revision, number of keys and size", status, long=_STATUS_LONG
)
RESTORE = Command("restore <filename> [options]", "Build a new data directory from a backup", restore, restore_flags)


def _in_etcdctl(command: Command) -> Command:
    """Return one of etcdutl's commands as etcdctl has it: deprecated in 3.5, and removed in 3.6."""
    successor = f"`etcdutl snapshot {command.name}`"

    def run(context: Context) -> None:
        if versions.release()[1] == "3.5":
            print(f"Deprecated: Use {successor} instead.\n", file=sys.stderr)
        assert command.run is not None
        command.run(context)

    return replace(command, run=run, lacking_in=("3.6", "3.7"), advice=f"On a real server, use {successor}.")


SNAPSHOT = Command(
    "snapshot <subcommand>",
    "Back up etcd's data, and work with the backup files",
    commands=(
        Command("save <filename>", "Download a backup of all data from one running member", _save),
        _in_etcdctl(STATUS),
        _in_etcdctl(RESTORE),
    ),
)
