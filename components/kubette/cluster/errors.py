"""Pure: the errors of the library and the command line. Messages are for the user, without a leading `error:`."""

from kubette.machines.errors import ClusterError
from kubette.stdx.printable import multiline, printable

__all__ = ["ClusterError", "CommandError", "ConfigError", "NotReadyError", "PhaseError", "ProgramError"]


class CommandError(ClusterError):
    """A command cannot be carried out."""


class ConfigError(CommandError, ValueError):
    """A cluster's settings are invalid, or do not fit the cluster that exists."""


class PhaseError(CommandError):
    """A cluster failed to start.

    `component` names the component that failed first, and `tail` holds its last log lines.
    `killed` is true if it was killed from outside.
    """

    def __init__(self, component: str, message: str, tail: list[str], killed: bool = False) -> None:
        super().__init__(message)
        self.component = component
        self.tail = tail
        self.killed = killed

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.component, str(self), self.tail, self.killed), vars(self)


class NotReadyError(PhaseError):
    """An existing cluster was started and has not become ready. Its machines are on, so that it can be repaired.

    `cluster_name` is for `Cluster.open`, and `diagnosis` is what `kubette doctor` has found.
    """

    def __init__(self, cluster_name: str, cause: PhaseError) -> None:
        message = f'cluster "{cluster_name}" has not become ready, and stays on so that you can repair it: {cause}'
        super().__init__(cause.component, message, cause.tail, cause.killed)
        self.cluster_name = cluster_name
        self.diagnosis = ""
        self.cause = cause

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.cluster_name, self.cause), vars(self)


class ProgramError(ClusterError):
    """A program on the host or on a machine exited with a code other than 0.

    `returncode`, `stdout` and `stderr` are as in `subprocess.CompletedProcess`.
    """

    def __init__(self, command: str, returncode: int, stdout: str, stderr: str) -> None:
        super().__init__(command, returncode, stdout, stderr)
        self.command = command
        self.returncode = returncode
        self.stdout = stdout
        self.stderr = stderr

    def __str__(self) -> str:
        heading = f"{self.command}: exit code {self.returncode}"
        output = (self.stdout + self.stderr).rstrip()
        return printable(heading, multiline(output)) if output else heading
