"""Opens paths below a directory that others can write to, without following links (openat2's RESOLVE_NO_SYMLINKS).

No link can lead out of the directory, whenever it is created. Such a path is written as `FOLDER/./REST`. Other programs
see an ordinary path, but for us `/./` marks the point after which there must be no link.
"""

import contextlib
import errno
import os
import stat
from collections.abc import Iterator

MARK = "/./"


@contextlib.contextmanager
def opened(path: str, folder_mode: int | None = None) -> Iterator[str]:
    """Yield a path that refers to this same file for as long as the block runs.

    With `folder_mode`, missing directories are created. Raises OSError, with ELOOP for a symlink.
    """
    folder, _, rest = path.partition(MARK)
    here = os.open(folder, os.O_PATH | os.O_CLOEXEC)
    try:
        for name in filter(None, rest.split("/")):
            is_new = folder_mode is not None and _maybe_make(name, here)
            inner = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=here)
            os.close(here)
            here = inner
            if name == ".." or stat.S_ISLNK(os.fstat(here).st_mode):
                raise OSError(errno.ELOOP, f'"{name}" of {path} is a link, which may lead out of {folder}')
            if is_new and folder_mode is not None:
                os.chmod(f"/proc/self/fd/{here}", folder_mode)
        yield f"/proc/self/fd/{here}"
    finally:
        os.close(here)


def _maybe_make(name: str, folder: int) -> bool:
    try:
        os.mkdir(name, 0o700, dir_fd=folder)
    except FileExistsError:
        return False
    return True
