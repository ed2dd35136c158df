"""Implements etcdutl, which works on etcd's files without a server: `snapshot status|restore`, `hashkv`, `defrag`,
`migrate`, `check`, `backup`, `completion`, `version`.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcdctl import endings, own_release
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError
from kubette.stdx import system_errors

DESCRIPTION = "Work on etcd's snapshots and data directories, without a running server."


def _hash_kv(context: Context) -> None:
    if len(context.args) != 1:
        raise CommandError(f"accepts 1 arg(s), received {len(context.args)}")
    from kubette.etcd.storage import snapshot_files

    _ = context.style
    try:
        context.show("DBHashKV", snapshot_files.hash_kv(Path(context.args[0]), context.options.rev))
    except snapshot_files.SnapshotFileError as error:
        raise CommandError(str(error)) from error


def _defrag(context: Context) -> None:
    from kubette.etcdctl import endpoints

    endpoints.defragment_offline(context.options.data_dir, getattr(context.options, "timeout", 0.0))


def _backup(context: Context) -> None:
    from kubette.etcd import backup, offline

    options = context.options
    data_dir = Path(options.data_dir)
    backup_dir = Path(options.backup_dir)
    wal_dir = Path(options.wal_dir or data_dir / "member" / "wal")
    backup_wal_dir = Path(options.backup_wal_dir or backup_dir / "member" / "wal")
    try:
        with offline.held(
            data_dir,
            wal_dir,
            lambda database: print(f"waiting to acquire lock on {database}", file=sys.stderr, flush=True),
        ):
            backup.backup(data_dir, wal_dir, backup_dir, backup_wal_dir, with_v3=options.with_v3)
    except offline.OfflineError as error:
        raise CommandError(str(error)) from error
    except OSError as error:
        raise CommandError(f"open {error.filename}: {system_errors.cause(error)}") from error


def _backup_flags(flags: FlagSet) -> None:
    flags.string("data-dir", "", "The data directory of the member, which must be stopped.")
    flags.string("wal-dir", "", "Where the member's write-ahead log is, if it was run with --wal-dir.")
    flags.string("backup-dir", "", "The directory that receives the copy.")
    flags.string("backup-wal-dir", "", "Put the copy of the write-ahead log here, and not inside --backup-dir.")
    flags.bool("with-v3", True, "Also copy the v3 database, which is where Kubernetes keeps its objects.")


def _hash_flags(flags: FlagSet) -> None:
    flags.int(
        "rev", 0, "Hash the history only up to this revision, so that members can be compared. 0 means the newest."
    )


def _defrag_flags(flags: FlagSet) -> None:
    flags.string("data-dir", "", "The data directory of the member, which must be stopped.")


def _global_flags(flags: FlagSet) -> None:
    flags.string(
        "write-out",
        "simple",
        "How to print the result: simple, table, json, fields or protobuf. Only some commands have a table.",
        "w",
    )
    if own_release.since("3.7"):
        flags.duration("timeout", 10.0, "How long to wait for a member to release its files. 0 waits for ever.")


def main(argv: Sequence[str] | None = None) -> int:
    from kubette.etcdctl import completion, run, snapshots, storage, versions

    snapshot = Command(
        "snapshot <subcommand>",
        "Inspect a backup file, or restore a member from it",
        commands=(snapshots.RESTORE, snapshots.STATUS),
    )
    commands = (
        Command(
            "backup",
            "Copy a member's data directory, as backups were made for the v2 API",
            _backup,
            _backup_flags,
            long="For a backup of Kubernetes, run `etcdctl snapshot save`, which needs no member to stop.",
            required=("data-dir", "backup-dir"),
            lacking_in=("3.6", "3.7"),
            advice="On a real server, use `etcdctl snapshot save`.",
        ),
        storage.CHECK,
        Command(
            "defrag", "Shrink the database file of a stopped member", _defrag, _defrag_flags, required=("data-dir",)
        ),
        snapshot,
        Command(
            "hashkv <filename>",
            "Print a checksum of the data in a snapshot or database file",
            _hash_kv,
            _hash_flags,
            lacking_in=("3.5",),
        ),
        storage.MIGRATE,
        completion.command("etcdutl"),
        versions.ETCDUTL,
    )
    words = sys.argv[1:] if argv is None else list(argv)
    return endings.run(lambda: run.run(run.tree("etcdutl", DESCRIPTION, commands, _global_flags), words), words)


if __name__ == "__main__":
    sys.exit(main())
