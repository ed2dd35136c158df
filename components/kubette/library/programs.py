"""Programs that run on the host against a cluster."""

import contextlib
import functools
import json
import os
import signal
import subprocess
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kubette.cluster.access.log_tail import tail
from kubette.cluster.errors import ClusterError, ProgramError
from kubette.library import followed_process, socket_calls
from kubette.library.process_tree import ProcessTree
from kubette.library.timeouts import ProgramTimeoutError
from kubette.library.webhooks.bind_trap import BindTrap
from kubette.machines.host import official_kubectl
from kubette.stdx import polling, shell_quoting
from kubette.stdx.errors import KubetteError
from kubette.stdx.printable import with_log
from kubette.tools import faketime
from kubette.tools.chaos.targets import with_descendants

if TYPE_CHECKING:
    from kubette.library.identity import Identity
    from kubette.library.webhooks.endpoint import Endpoint

Word = str | int | os.PathLike[str]

TIMEOUT_S = 300.0
GRACE_S = 5.0
CRASH_PAUSE_S = 0.5
LISTEN_TIMEOUT_S = 120.0  # `go run` may have to compile first.
LAST_LINES = 10
# It stays in the program's process group, and kills the group when its input closes because this process has ended.
_WATCHDOG = "trap '' TERM; read _; kill -KILL 0"


def host_environment(inherited: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return an environment, by default this process's, with a PATH on which kubectl is found."""
    directories = os.get_exec_path(inherited)
    if str(_kubectl().parent) not in directories:
        directories.append(str(_kubectl().parent))
    return {**inherited, "PATH": os.pathsep.join(directories)}


class Program:
    """A program of the host, set up for a cluster. Get one from `Cluster.helm` or `Cluster.program`."""

    def __init__(self, name: str, command: Sequence[Word], variables: Mapping[str, str]) -> None:
        self._name = name
        self._command = command
        self._variables = variables

    def run(self, *args: Word, stdin: str = "", timeout: float = TIMEOUT_S) -> subprocess.CompletedProcess[str]:
        """Run the program and return its exit code and output, even if it fails.

        After `timeout` seconds it is killed and `ProgramTimeoutError` is raised.
        """
        command = [str(word) for word in (*self._command, *args)]
        environment = {**host_environment(), **self._variables}
        try:
            return self._run(command, stdin, timeout, env=environment, errors="replace")
        except subprocess.TimeoutExpired as error:
            raise ProgramTimeoutError(error.cmd, timeout, error.output, error.stderr) from None
        except FileNotFoundError:
            raise ClusterError(f"cannot run {self._name}: it is not installed, or not on the PATH") from None
        except OSError as error:
            raise ClusterError(f"cannot run {self._name}: {error.strerror}") from None

    def _run(self, command: list[str], stdin: str, timeout: float, **options: Any) -> subprocess.CompletedProcess[str]:
        pipe = subprocess.PIPE
        with ProcessTree(command, stdin=pipe, stdout=pipe, stderr=pipe, process_group=0, **options) as process:
            output, errors = process.communicate(stdin, timeout)
            return subprocess.CompletedProcess(command, process.wait(), output, errors)

    def __call__(self, *args: Word, stdin: str = "", timeout: float = TIMEOUT_S) -> str:
        """Run the program and return its standard output. An exit code other than 0 raises `ProgramError`."""
        __tracebackhide__ = True
        done = self.run(*args, stdin=stdin, timeout=timeout)
        if done.returncode:
            raise ProgramError(
                shell_quoting.join([self._name, *map(str, args)]), done.returncode, done.stdout, done.stderr
            )
        return done.stdout


class Kubectl(Program):
    """The official kubectl, which comes with kubette. It is a `Program` with one more method."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        super().__init__("kubectl", [_kubectl()], variables)

    def _run(self, command: list[str], stdin: str, timeout: float, **options: Any) -> subprocess.CompletedProcess[str]:
        """Run kubectl without a reaper, whose start would slow every call. Its children stay in its process group."""
        with Group() as group:
            options["process_group"] = group.id
            return subprocess.run(command, input=stdin, capture_output=True, timeout=timeout, check=False, **options)

    def json(self, *args: Word) -> Any:
        """Run kubectl with `--output=json` and return the parsed result."""
        __tracebackhide__ = True
        output = self("--output=json", *args)
        try:
            return json.loads(output)
        except json.JSONDecodeError as error:
            raise _NotJsonError(f"kubectl did not print one JSON document: {error.msg}", output, error.pos) from None


class _NotJsonError(KubetteError, json.JSONDecodeError):
    """Callers may catch this as either of its bases."""


@functools.cache
def _kubectl() -> Path:
    return official_kubectl.checked()


class Group:
    """A process group that does not outlive this process."""

    def __init__(self) -> None:
        self._watchdog = subprocess.Popen(["/bin/sh", "-c", _WATCHDOG], stdin=subprocess.PIPE, process_group=0)
        self.id = self._watchdog.pid

    def __enter__(self) -> "Group":
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def end(self) -> None:
        if self._watchdog.returncode is None:
            os.killpg(self.id, signal.SIGKILL)
            self._watchdog.communicate()


class Started:
    """A background program from `Cluster.spawn`. As a context manager, it is stopped at the end of the block.

    `process` is its `subprocess.Popen`, and `log` is the path of the file that receives its output.
    When a fault has killed it, it is started again, as the kubelet would restart a container.
    """

    def __init__(
        self,
        command: Sequence[Word],
        variables: Mapping[str, str],
        log: Path,
        cwd: str | os.PathLike[str] | None = None,
        identity: "Identity | None" = None,
        endpoint: "Endpoint | None" = None,
        inherited: Mapping[str, str] = os.environ,
        on_connect: socket_calls.Handler | None = None,
    ) -> None:
        self.command = [str(word) for word in command]
        self.log = log
        self._variables = variables
        self._cwd = Path(cwd or ".").expanduser().absolute()
        self._identity = identity
        self._endpoint = endpoint
        self._inherited = inherited
        self._on_connect = on_connect
        self._own_variables = self._renewed_variables()
        self._is_supervised = False
        self._lock = threading.RLock()
        self._start()

    @property
    def target(self) -> str:
        """The program's name as the target of a fault, such as `program/operator`. `Chaos` also takes this object."""
        return self._identity.target if self._identity else ""

    def _renewed_variables(self) -> dict[str, str]:
        variables = self._identity.variables() if self._identity else {}
        if self._endpoint:
            variables["TMPDIR"] = str(self._endpoint.directory)
        return variables

    def _start(self) -> None:
        if not self._cwd.is_dir():
            raise ClusterError(f"cannot start {self.command[0]}: {self._cwd} is not a directory")
        self._trap = self._set_trap()
        handlers = {"connect": self._on_connect} if self._on_connect else {}
        if self._trap:
            handlers["bind"] = self._trap.answer
        process = None
        try:
            process = socket_calls.run(self._execute, handlers) if handlers else self._execute()
            self.process = process
            self._stopped = threading.Event()
            if self._identity:
                self._identity.register(self.process.pid)
                threading.Thread(
                    target=self._attend, args=(self._identity, self.process, self._stopped), daemon=True
                ).start()
        except OSError as error:
            if process:
                process.end()
            self._release_endpoint()
            raise ClusterError(f"cannot start {self.command[0]}: {error.strerror}") from None

    def _execute(self) -> ProcessTree:
        start: Callable[..., ProcessTree] = ProcessTree
        command = self.command
        variables = {**host_environment(self._inherited), **self._variables, **self._own_variables}
        if self._identity:
            command = self._identity.adapted(command)
            command, variables = faketime.for_host(self._identity.cluster_dir, command, variables)
            start = functools.partial(followed_process.start, self._identity.cluster_dir)
        with open(self.log, "ab") as out:
            return start(
                command,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                cwd=self._cwd,
                env=variables,
                process_group=0,
            )

    def _set_trap(self) -> BindTrap | None:
        if self._endpoint is None:
            return None
        self._endpoint.hold(self)
        return BindTrap(self._endpoint.program_port, self._endpoint.duplicate)

    def _release_endpoint(self) -> None:
        """Let the API server's calls of the webhooks fail at once, unless a copy of the program serves them."""
        if self._endpoint:
            self._endpoint.release(self)

    def _wait_listening(self) -> None:
        """Wait until the program has bound its port for webhooks. Raises ClusterError."""
        trap = self._trap
        assert trap is not None, self.command
        polling.wait_for(lambda: trap.is_bound.is_set() or self.process.poll() is not None, LISTEN_TIMEOUT_S)
        if trap.is_bound.is_set():
            return
        listened = f"listened on port {trap.port}"
        if trap.failure:
            cause = f"its socket cannot be replaced, which needs Linux 5.9: {trap.failure.strerror}"
        elif self.process.poll() is None:
            cause = f"it has not {listened} within {LISTEN_TIMEOUT_S:.0f} s"
        else:
            cause = f"it ended with exit code {self.process.returncode} before it {listened}"
        problem = f"cannot give {self.command[0]} its webhooks: {cause}"
        raise ClusterError(with_log(problem, tail(self.log, LAST_LINES)))

    def _attend(self, identity: "Identity", process: ProcessTree, stopped: threading.Event) -> None:
        """Wait for the end of one process, and replace it if that is due."""
        process.wait_ended(None)
        is_due = not stopped.is_set() and identity.maybe_take_restart()
        if not is_due and self._is_supervised and process.wait():
            is_due = not stopped.wait(CRASH_PAUSE_S)
        with self._lock:
            if is_due and not stopped.is_set():
                process.end()
                with contextlib.suppress(ClusterError):  # The program stays down, which its exit code shows.
                    self._start()
            elif not stopped.is_set():
                self._release_endpoint()
            identity.unregister(process.pid)

    def _supervise(self, is_on: bool = True) -> None:
        """Treat the program as the explorer needs it: proxied, and restarted after any crash."""
        self._is_supervised = is_on
        if self._identity:
            self._identity.is_explored = is_on

    def _reconnect(self) -> None:
        """Restart the program, which is the only way to tell it the proxy's new port after a boot."""
        if self._own_variables and self.process.poll() is None:
            self.restart()

    def _paused(self) -> set[int]:
        """Return the pids of the program and of its descendants that a signal has stopped."""
        import psutil

        found = set()
        for pid in with_descendants([self.process.pid] if self.process.poll() is None else []):
            with contextlib.suppress(psutil.Error):
                if psutil.Process(pid).status() in (psutil.STATUS_STOPPED, psutil.STATUS_TRACING_STOP):
                    found.add(pid)
        return found

    def _resume(self, but: Collection[int] = ()) -> None:
        """Undo a SIGSTOP of the program, of its descendants or of its whole group."""
        for pid in self._paused().difference(but):
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGCONT)

    def __enter__(self) -> "Started":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def restart(self) -> None:
        """Stop the program if it runs, and start it again. `process` is then a new one."""
        with self._lock:
            self._end(GRACE_S)
            self._own_variables = self._renewed_variables()
            self._start()

    def stop(self, timeout: float = GRACE_S) -> None:
        """Send the program SIGTERM, and SIGKILL if it still runs after `timeout` seconds.

        All its descendants are then killed, even those that have left its process group or its session.
        """
        with self._lock:
            self._end(timeout)
            self._release_endpoint()

    def _end(self, grace_s: float) -> None:
        self._stopped.set()
        self.process.terminate()
        self.process.send_signal(signal.SIGCONT)  # A stopped process would not act on the SIGTERM.
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(grace_s)
        self.process.end()
        if self._identity:
            self._identity.unregister(self.process.pid)
