"""Removes a directory in which pods may have left files."""

import os
import shutil
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.machines import namespaces


def remove(directory: Path) -> None:
    """The calling process must have a single thread."""
    if os.geteuid() == 0:
        shutil.rmtree(directory)
        return
    # Pods may have left files of subordinate users, which only root of the user namespace can remove.
    child = os.fork()
    if child == 0:
        code = 1
        try:
            namespaces.enter_user_namespace()
            shutil.rmtree(directory)
            code = 0
        finally:
            os._exit(code)
    if os.waitpid(child, 0)[1] != 0 and directory.exists():
        raise CommandError(f"cannot remove {directory}")
