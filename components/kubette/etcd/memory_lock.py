"""Keeps etcd's memory out of swap (`--memory-mlock`)."""

from kubette.component_base.run import StartupError
from kubette.kernel import syscalls
from kubette.stdx import system_errors


def lock_all() -> None:
    """Lock the current and future pages of the process. Raises StartupError if the limits do not allow it."""
    try:
        syscalls.lock_memory()
    except OSError as error:
        raise StartupError(f"failed to mlock memory: {system_errors.cause(error)}") from error
