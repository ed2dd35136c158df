"""A cluster of its own for tests: own KUBETTE_HOME, own kubeconfig, own name and port, driven through the commands a
user types.
"""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.checks import log_check
from harness.clusters import prepared_states
from harness.processes import warm_programs
from harness.processes.kubectl import Kubectl
from harness.processes.ports import free_port
from harness.processes.terminal import on_terminal
from harness.session import isolation, judges
from kubette.machines import layout

KUBETTE = str(Path(sys.executable).with_name("kubette"))
UP_TIMEOUT_S = 240.0
COMMAND_TIMEOUT_S = 120.0
CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")


@dataclass
class Cluster:
    """`as_user` is put before each command (`runuser -u NAME --`), for the clusters of an ordinary user.

    `stays_healthy` promises that its API and its nodes work after each test, so that they can be expected to clean up.
    """

    name: str
    directory: Path
    as_user: tuple[str, ...] = ()
    program: str = KUBETTE
    kubectl_program: str = ""
    api_port: int = field(default_factory=free_port)
    stays_healthy: bool = False
    up_output: str = ""  # of the first `up`
    _logs: log_check.Logs = field(default_factory=log_check.Logs)

    @property
    def home(self) -> Path:
        return self.directory / "home"

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "kubeconfig"

    @property
    def environment(self) -> dict[str, str]:
        # The setting of gRPC is for the tests' own process, and a user's commands lack it.
        inherited = {name: value for name, value in os.environ.items() if name != "GRPC_ENABLE_FORK_SUPPORT"}
        return {**inherited, "KUBETTE_HOME": str(self.home), "KUBECONFIG": str(self.kubeconfig)}

    @property
    def kubectl(self) -> Kubectl:
        return Kubectl(
            self.kubectl_program or judges.find("kubectl") or "kubectl", self.kubeconfig, environment=self.environment
        )

    def command(self, verb: str, *args: str) -> list[str]:
        assert "--offline=false" not in args or isolation.is_sealed(), (
            "a cluster with egress belongs inside isolation.sealed()"
        )
        return [*self.as_user, self.program, verb, f"--name={self.name}", *args]

    def run(
        self, verb: str, *args: str, stdin: str = "", timeout_s: float = COMMAND_TIMEOUT_S
    ) -> subprocess.CompletedProcess[str]:
        """Any command of kubette, whatever its outcome."""
        command = self.command(verb, *args)
        if verb in ("lab", "rollback"):
            self._logs.collect(self.home)  # These may put the logs of a checkpoint in place of the machines' own.
        if command[0] == KUBETTE:
            code, out, err = warm_programs.run(
                warm_programs.KUBETTE,
                command[1:],
                stdin=stdin.encode(),
                environment=self.environment,
                timeout_s=timeout_s,
                boots=verb in ("up", "fork", "lab"),
            )
            return subprocess.CompletedProcess(
                command, code, out.decode(errors="replace"), err.decode(errors="replace")
            )
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=timeout_s, env=self.environment, check=False
        )

    def __call__(self, verb: str, *args: str, stdin: str = "", timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        done = self.run(verb, *args, stdin=stdin, timeout_s=timeout_s)
        assert done.returncode == 0, (
            f"kubette {verb} {' '.join(args)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        )
        return done.stdout

    def up(self, *flags: str) -> str:
        """`kubette up`; what it said."""
        done = self.run("up", f"--api-port={self.api_port}", *flags, timeout_s=UP_TIMEOUT_S)
        output = done.stderr + done.stdout
        self.up_output = self.up_output or output
        assert done.returncode == 0, f"kubette up: exit code {done.returncode}\n{output}"
        return output

    def boot_prepared(self, **settings: Any) -> None:
        """Boot a copy of the prepared state with these fields of `ClusterConfig`, and wait until its DNS works.

        It is for tests that are not about creating a cluster. Every machine and pod of a copy has been restarted once.
        """
        code, out, err = warm_programs.run(
            prepared_states.__name__,
            [self.name, json.dumps(settings)],
            stdin=b"",
            environment=self.environment,
            timeout_s=2 * UP_TIMEOUT_S,  # The state may have to be created first.
            boots=True,
        )
        assert code == 0, (out + err).decode(errors="replace")
        self.api_port = layout.Layout(self.home / self.name).load().api_port

    def on(self, machine: str, *command: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """A command on a machine, by `kubette ssh`."""
        return self("ssh", machine, "--", *command, timeout_s=timeout_s)

    def typed(self, machine: str, line: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """A line typed in a shell on a machine; what it printed, errors too."""
        done = self.run("ssh", machine, "--", "bash", "-c", f"exec 2>&1; {line}", timeout_s=timeout_s)
        assert done.returncode == 0, f"{machine}# {line}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def refused(self, machine: str, line: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """What a line that fails printed."""
        done = self.run("ssh", machine, "--", "bash", "-c", f"exec 2>&1; {line}", timeout_s=timeout_s)
        assert done.returncode != 0, f"{machine}# {line}: was not refused\n{done.stdout}"
        return done.stdout

    def on_terminal(self, machine: str, line: str, typed: str, timeout_s: float = COMMAND_TIMEOUT_S) -> tuple[int, str]:
        """A line on a machine, at a terminal where keys are typed: its exit code, and what was shown."""
        return on_terminal(self.command("ssh", machine, "--", "bash", "-c", line), self.environment, typed, timeout_s)

    def status(self) -> Any:
        return json.loads(self("status", "-o", "json"))

    def is_running(self) -> bool:
        return layout.Layout(self.home / self.name).is_running()

    def stop(self) -> None:
        """Shut it down if it runs. All its programs lose their peers at once, so only their faults are surprises."""
        self._logs.collect(self.home, is_last=True)
        if self.is_running():
            self.run("down")
            self._logs.collect(self.home, faults_only=True)

    def remove(self) -> None:
        """Whatever became of it."""
        self.stop()
        self.run("down", "--purge")
        shutil.rmtree(self.home, ignore_errors=True)

    def surprises(self, expected: Sequence[str] = ()) -> list[str]:
        """What its programs have logged since the last call, and should not have. It also works after `remove`."""
        self._logs.collect(self.home)
        return self._logs.take_surprises(expected)

    def copy_logs(self, target: Path) -> None:
        """Copy the logs of all clusters in its home, which would be deleted with them."""
        for log in [*self.home.glob("*/logs/*"), *self.home.glob("*/machines/*/var/log/**/*")]:
            if log.is_file() and not log.is_symlink():
                copy = target / log.relative_to(self.home)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(log, copy)

    def diagnostics(self) -> str:
        """What one wants to know of a cluster in which a test failed."""
        parts = []
        if not self.kubeconfig.exists():
            parts.append(self.up_output or "(not up)")
        for args in (
            ("get", "nodes", "-o", "wide"),
            ("get", "pods", "-A", "-o", "wide"),
            ("get", "events", "-A", "--sort-by=.lastTimestamp"),
        ):
            try:
                done = self.kubectl.run(*args, timeout_s=10)
                lines = (done.stdout + done.stderr).splitlines()
            except subprocess.TimeoutExpired:
                lines = ["(no answer)"]
            parts.append("\n".join([f"$ kubectl {' '.join(args)}", *lines[:1], *lines[1:][-40:]]))
        of_the_control_plane = (
            log
            for name in CONTROL_PLANE
            for log in self.home.glob(f"*/machines/*/var/log/pods/kube-system_{name}-*/*/*.log")
        )
        for log in [*sorted(self.home.glob("*/logs/*.log")), *sorted(of_the_control_plane)]:
            tail = log.read_text(errors="replace").splitlines()[-15:]
            parts.append("\n".join([f"== {log.relative_to(self.home)}", *tail]))
        return "\n\n".join(parts)


def differences(before: Mapping[str, set[str]], after: Mapping[str, set[str]]) -> dict[str, set[str]]:
    """What there is now that was not there before."""
    return {kind: after[kind] - before[kind] for kind in after if after[kind] - before[kind]}
