"""`backup`: a copy of a data directory for a new cluster."""

import sys
from datetime import UTC, datetime
from pathlib import Path

from kubette.etcdctl.v2.client import FailureError
from kubette.etcdctl.v2.command_line import Command, Flag
from kubette.etcdctl.v2.run import Run
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK


def _backup(run: Run) -> None:
    from kubette.etcd import backup, offline

    flags = run.flags
    data_dir = Path(flags["data-dir"])
    backup_dir = Path(flags["backup-dir"])
    wal_dir = Path(flags["wal-dir"] or data_dir / "member" / "wal")
    backup_wal_dir = Path(flags["backup-wal-dir"] or backup_dir / "member" / "wal")
    try:
        if not flags["with-v3"]:  # As upstream, this also works while the member runs.
            backup.backup(data_dir, wal_dir, backup_dir, backup_wal_dir, with_v3=False)
            return
        with offline.held(
            data_dir,
            wal_dir,
            lambda database: print(_line(f"waiting to acquire lock on {database}"), file=sys.stderr, flush=True),
        ):
            backup.backup(data_dir, wal_dir, backup_dir, backup_wal_dir, with_v3=True)
    except offline.OfflineError as error:
        raise FailureError(_line(str(error))) from error
    except OSError as error:
        raise FailureError(_line(f"open {error.filename}: {system_errors.cause(error)}")) from error


def _line(text: str) -> str:
    """Format a log line as upstream's logger did in the v2 releases."""
    return f"{datetime.fromtimestamp(SYSTEM_CLOCK.wall(), UTC):%Y-%m-%d %H:%M:%S.%f} I | {text}"


BACKUP = Command(
    "backup",
    "Copy a member's data directory, as backups were made for the v2 API",
    " ",
    _backup,
    (
        Flag("data-dir", "string", "The data directory of the member, which must be stopped."),
        Flag("wal-dir", "string", "Where the member's write-ahead log is, if it was run with --wal-dir."),
        Flag("backup-dir", "string", "The directory that receives the copy."),
        Flag("backup-wal-dir", "string", "Put the copy of the write-ahead log here, and not inside --backup-dir."),
        Flag("with-v3", "bool", "Also copy the v3 database, which is where Kubernetes keeps its objects."),
    ),
)
