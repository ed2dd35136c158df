"""Finds the cause of a failure on the host, such as a full disk, and puts it into the error that the user sees."""

import resource
from pathlib import Path

from kubette.cluster.errors import ClusterError, CommandError, ConfigError, PhaseError, ProgramError
from kubette.machines import layout, os_errors
from kubette.machines.errors import OwnershipError
from kubette.machines.spec import SpecError
from kubette.stdx import system_errors

CHAIN_LENGTH_MAX = 20
COMMAND_OPEN_FILES_MIN = 64
DISK_CHECK_PERIOD_S = 1.0  # for waits that a full disk would make futile


def explain(error: Exception, directory: Path) -> Exception:
    """Return an error that names the cause and a remedy in one line, or `error` itself if there is nothing to add.

    `directory` is where the failed work wrote, and need not exist. Call this before cleaning up, which frees space.
    Explaining the result again changes nothing.
    """
    if isinstance(error, ProgramError):  # Its message is another program's output.
        return error
    if isinstance(error, ClusterError) and os_errors.names_a_cause(str(error)):
        return error
    if shortage := _shortage_behind(error):
        if isinstance(error, ClusterError) and str(error).endswith(f": {system_errors.cause(shortage)}"):
            # The message names the file, which a failed write does not.
            return _reworded(error, f"{error}; {os_errors.remedy(shortage, directory)}")
        return _reworded(error, os_errors.describe(shortage, directory))
    if isinstance(error, OSError):
        return explain(_reworded(error, os_errors.describe(error, directory)), directory)
    if isinstance(error, ConfigError):
        return error
    if unreadable := os_errors.read_error(directory):  # The cluster may have seemed to be missing or stopped.
        return _reworded(error, os_errors.describe(unreadable, directory))
    if isinstance(error, SpecError | OwnershipError):  # Such a refusal would be the same on an empty disk.
        return error
    if (unusable := os_errors.disk_error(directory)) is None:
        return error
    line = os_errors.describe(unusable, directory)
    # The state of the disk is only circumstantial evidence, so the user also learns what failed.
    symptom = str(error).partition("\n")[0]
    is_news = symptom and not symptom.startswith(f"[Errno {unusable.errno}]")
    return _reworded(error, f"{line} ({symptom})" if is_news else line)


def check_disk(directory: Path) -> None:
    """Raise CommandError if the disk of `directory` is full or read-only."""
    if unusable := os_errors.disk_error(directory):
        raise explain(unusable, directory)


def check_open_files(needed: int = COMMAND_OPEN_FILES_MIN) -> None:
    """Lift a soft limit on open files that is too low, or raise CommandError if the hard limit is too low as well.

    This is checked beforehand, because a child that runs out of descriptors looks like a broken cluster.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < needed:
        raise CommandError(
            f"too few file descriptors: a process may open {hard} files, and at least {needed} are needed; "
            "raise the limit with ulimit -n"
        )
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, needed), hard))


def check_readable(directory: Path) -> None:
    """Raise CommandError if this user may not look into `directory`. A search there would silently find nothing."""
    if unreadable := os_errors.read_error(directory):
        raise explain(unreadable, directory)


def unreadable_clusters(home: Path) -> list[str]:
    """Return a line for each directory that may hide a cluster, or has a newer one. Raises CommandError for `home`."""
    check_readable(home)
    errors = [os_errors.read_error(path) for path in sorted(home.glob("[!.]*")) if path.name != "lost+found"]
    lines = [os_errors.describe(error, home) for error in errors if error]
    return lines + [refusal for each in layout.clusters(home) if (refusal := each.format_refusal())]


def _shortage_behind(error: BaseException) -> OSError | None:
    """Return the resource shortage in an error's chain, if there is one.

    Code that catches OSError often takes it for something else, such as a server that is not running.
    """
    for _ in range(CHAIN_LENGTH_MAX):
        if isinstance(error, OSError) and error.errno in os_errors.SHORTAGES:
            return error
        earlier = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__ or error.__context__
        if earlier is None:
            break
        error = earlier
    return None


def _reworded(error: Exception, message: str) -> CommandError:
    """Return the error with a new message. A CommandError keeps its class, by which the library's callers catch it."""
    if isinstance(error, PhaseError):
        reworded: CommandError = PhaseError(error.component, message, [], error.killed)
    elif isinstance(error, CommandError) and type(error).__init__ is CommandError.__init__:
        reworded = type(error)(message)
    else:
        reworded = CommandError(message)
    reworded.__cause__ = error
    return reworded
