"""The errors of calls that have run out of time.

They are no `ClusterError`, because callers handle a refusal and a timeout in separate `except` clauses.
"""

import subprocess

from kubette.stdx.errors import KubetteError


class WaitTimeoutError(KubetteError, TimeoutError):
    """The API did not respond in time, or an awaited change did not happen. This is also a `TimeoutError`."""


class ProgramTimeoutError(KubetteError, subprocess.TimeoutExpired):
    """A program on the host or on a machine was killed at its timeout. This is also a `subprocess.TimeoutExpired`."""
