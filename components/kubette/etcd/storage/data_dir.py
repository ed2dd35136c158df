"""Creates or checks the data directory before anything in it is opened, and reports errors in upstream's words."""

import os
import stat
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.run import StartupError
from kubette.etcd.storage.disk import SYSTEM_DISK
from kubette.stdx import system_errors

log = logs.logger(__name__)
MODE = 0o700


def prepare(path: Path) -> None:
    """Create the directory, or check that it is a writable directory. Raises StartupError."""
    try:
        if not path.exists():
            SYSTEM_DISK.make_directory(path)
        elif path.is_dir():
            _look_at(path)
        else:
            raise StartupError(f"cannot access data directory: mkdir {path}: not a directory")
    except OSError as error:
        raise StartupError(f"cannot access data directory: mkdir {path}: {system_errors.cause(error)}") from error
    touched = path / ".touch"
    try:
        touched.write_bytes(b"")
        touched.unlink()
    except OSError as error:
        raise StartupError(f"cannot access data directory: open {touched}: {system_errors.cause(error)}") from error


def _look_at(path: Path) -> None:
    mode = path.stat().st_mode
    if stat.S_IMODE(mode) != MODE:
        log.warning(
            "check file permission",
            err=(
                f'directory "{path}" exist, but the permission is "{stat.filemode(mode)}". The recommended permission '
                'is "-rwx------" '
                "to prevent possible unprivileged access to the data"
            ),
        )
    try:
        names = sorted(os.listdir(path))
    except OSError as error:
        raise StartupError(f"cannot access data directory: open {path}: {system_errors.cause(error)}") from error
    for name in names:
        if name not in ("member", "fixtures"):
            log.warning("found invalid file under data directory", filename=name, data_dir=str(path))


def told(error: OSError, path: str) -> str:
    """Return the error message for a failure to read or write in the data directory."""
    return f"cannot access data directory: open {error.filename or path}: {system_errors.cause(error)}"
