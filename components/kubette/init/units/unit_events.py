"""Pure: the events that a service's state machine (`unit_state`) receives, and the actions that it returns."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class StartRequested:
    """A start job has begun, or the delay before an automatic restart has ended (`automatic`)."""

    automatic: bool = False


@dataclass(frozen=True, slots=True)
class StopRequested:
    pass


@dataclass(frozen=True, slots=True)
class ReloadRequested:
    pass


@dataclass(frozen=True, slots=True)
class Exited:
    """The main or control process has `exited` with the code `status`, or was `killed` or `dumped` by that signal."""

    which: str
    code: str
    status: int


@dataclass(frozen=True, slots=True)
class SpawnFailed:
    """No process could be created. A failed exec is reported as `Exited` instead, with a status of 2xx."""

    which: str
    text: str


@dataclass(frozen=True, slots=True)
class Ready:
    """The service has sent READY=1 or, for Type=exec, its program was executed."""


@dataclass(frozen=True, slots=True)
class MainFound:
    """The search for a forking service's main process has ended. `alive` is False if there is none."""

    alive: bool = True


@dataclass(frozen=True, slots=True)
class Stopping:
    """The service has sent STOPPING=1."""


@dataclass(frozen=True, slots=True)
class Timeout:
    pass


@dataclass(frozen=True, slots=True)
class Gone:
    """All processes that the last Kill waits for have ended."""


@dataclass(frozen=True, slots=True)
class WatchdogExpired:
    pass


MAIN = "main"
CONTROL = "control"
ALL = "all"


@dataclass(frozen=True, slots=True)
class Spawn:
    """Run command `index` of `key` as the main or the control process."""

    which: str
    key: str
    index: int


@dataclass(frozen=True, slots=True)
class FindMain:
    """Read the PIDFile (or guess); answer with MainFound or, when there is none, SpawnFailed."""


@dataclass(frozen=True, slots=True)
class Kill:
    """Send `signal` to the processes `to`, and report Gone when those of `until` have ended."""

    signal: int
    to: str
    until: str


@dataclass(frozen=True, slots=True)
class KillControl:
    """Send SIGKILL to the control process, and report nothing more of it."""


@dataclass(frozen=True, slots=True)
class SetTimer:
    """Report Timeout after so many seconds; None or infinity stops the timer."""

    seconds: float | None


@dataclass(frozen=True, slots=True)
class Log:
    priority: int
    text: str


@dataclass(frozen=True, slots=True)
class Release:
    """The unit is down: remove its runtime directories, close its streams."""


@dataclass(frozen=True, slots=True)
class RestartJob:
    """Enqueue a start job after the restart delay, so that dependencies and ordering apply."""


Event = (
    StartRequested
    | StopRequested
    | ReloadRequested
    | Exited
    | SpawnFailed
    | Ready
    | MainFound
    | Stopping
    | Timeout
    | Gone
    | WatchdogExpired
)
Action = Spawn | FindMain | Kill | KillControl | SetTimer | Log | Release | RestartJob
