"""Turns whatever ended a command into an error that can be printed as one line."""

import os
import sys
import traceback

from kubette.cluster import causes
from kubette.cluster.errors import ClusterError, CommandError
from kubette.machines import layout

TRACEBACK_VARIABLE = "KUBETTE_TRACEBACK"


def explained(error: Exception, cluster_name: str = "") -> ClusterError:
    """Return the error to print. The traceback is printed first if the user has asked for it."""
    _flush_or_drop_output()
    if os.environ.get(TRACEBACK_VARIABLE):
        traceback.print_exception(error)
    found = causes.explain(error, layout.home() / cluster_name)
    if isinstance(found, ClusterError):
        return found
    return CommandError(
        f"unexpected {type(error).__name__}: {error}; set {TRACEBACK_VARIABLE}=1 to get the details for a bug report"
    )


def _flush_or_drop_output() -> None:
    """Flush the output or discard it. Otherwise the interpreter would try again at exit, and print an exception."""
    try:
        sys.stdout.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
