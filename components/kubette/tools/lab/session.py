"""Runs the scripts and the checks of exercises on a cluster's machines. No script ever runs on the host."""

import re
from collections.abc import Callable, Sequence

from kubette.cluster.access import on_machines, open_shells
from kubette.cluster.access.on_machines import init_pid
from kubette.cluster.progress import Progress
from kubette.kernel import descriptors
from kubette.machines import client, layout, spec
from kubette.machines.supervision import power
from kubette.stdx import polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.ip_family import IPV4
from kubette.stdx.printable import multiline
from kubette.tools.lab import transcript
from kubette.tools.lab.exercise import REBOOT, Check, Exercise, checking, missing
from kubette.tools.lab.library import helpers

SCRIPT_TIMEOUT_S = 300.0
CHECK_TIMEOUT_S = 120.0
PAUSE_S = 0.5
# Each round of checks starts several programs, which take CPU time from the repair that they are waiting for.
PAUSE_GROWTH = 1.5
PAUSE_S_MAX = 4.0
_SHELL = ("bash", "-c", 'script=$(cat) && exec </dev/null && eval "$script"')
_LOCAL_ETCD = re.compile(r"https://\[?127\.0\.0\.1\]?:2379")


class Session:
    """The shells of one cluster.

    With `as_admin`, kubectl ignores root's kubeconfig, in which a learner may have chosen another user or namespace.
    """

    def __init__(self, cluster_dir: layout.Layout, as_admin: bool = False, cluster: spec.Cluster | None = None) -> None:
        self.cluster_dir = cluster_dir
        self.cluster: spec.Cluster = cluster or cluster_dir.load()
        self._as_admin = as_admin

    def refusal(self, exercise: Exercise) -> str:
        if not self.cluster.abilities.runs_pods:
            return "a copy runs no pods"
        return exercise.refusal(
            self.cluster.style, [m.name for m in self.cluster.machines], len(self.cluster.control_planes)
        )

    def type(self, at: str, shell: str, timeout_s: float = SCRIPT_TIMEOUT_S) -> on_machines.Done:
        """Type lines into a shell of a machine.

        kubectl works there, also where nobody has copied the administrator's kubeconfig yet (a cluster that was made by
        hand).
        """
        admin = f"/{self.cluster.admin_kubeconfig}"
        choice = f"[ ! -e {admin} ] || export KUBECONFIG={admin}"
        if not self._as_admin:
            choice = f"[ -e ~/.kube/config ] || {choice}"
        pid = init_pid(self.cluster.name, self.machine(at))
        # As an argument, a script would be limited in size, and its own `pgrep -f` would find it.
        with open(descriptors.memory_file("script"), "w+b") as script:
            script.write(f"{choice}\n{self._adapted(shell)}\n".encode())
            script.seek(0)
            return on_machines.finish(on_machines.start(pid, _SHELL, stdin=script.fileno()), timeout_s)

    def _adapted(self, shell: str) -> str:
        """Adapt the etcd URL in an exercise, which assumes IPv4. If IPv6 is primary, etcd listens on that loopback."""
        return shell if self.cluster.families[0] == IPV4 else _LOCAL_ETCD.sub(self.cluster.local_etcd_url, shell)

    def machine(self, at: str) -> str:
        return at or self.cluster.first_server.name

    def run_script(self, exercise: Exercise, which: str, shown: Callable[[str], None] = lambda _: None) -> str:
        """Run the setup or the solution step by step. Return the line that has failed, with its output.

        `shown` gets each command and its output.
        """
        failed: list[str] = []
        for step in exercise.steps(which, self.cluster.style):
            machine = self.machine(step.at)
            if step.shell == REBOOT:
                self._reboot(machine)
                continue
            done = self.type(step.at, transcript.script(step.shell, "" if which == "solve" else helpers()))
            for each in transcript.read(self._adapted(step.shell), done.output, done.code):
                text = "\n> ".join(each.text.splitlines())
                shown(f"{machine}# {text}\n{each.output}")
                if each.code:
                    failed.append(f"{machine}# {each}")
            if failed:
                break
        return multiline("\n".join(failed))

    def _reboot(self, machine: str) -> None:
        from kubette.cluster import kept_tmp  # A check does not need its imports.

        open_shells.log_out(self.cluster_dir, f"{machine} reboots as part of the exercise.", [machine])
        kept_tmp.keep(self.cluster_dir, machine)
        with client.Control(self.cluster_dir) as control:
            control.call("RebootMachine", name=machine, timeout=power.STOP_TIMEOUT_S)
        kept_tmp.deliver(self.cluster_dir, Progress())

    def missing(self, exercise: Exercise) -> list[str]:
        """Return what is still to be done."""
        return self.failing(exercise.checks)

    def failing(self, checks: Sequence[Check]) -> list[str]:
        """Run the checks, and return the messages of those that fail."""
        output = ""
        for at, script in checking(checks).items():
            output += self.type(at, f"{helpers()}\n{script}", CHECK_TIMEOUT_S).output
        return missing(checks, output)

    def wait(self, exercise: Exercise, is_reached: Callable[[list[str]], bool], timeout_s: float) -> list[str]:
        """Wait until `is_reached` accepts what is missing or the time is over, and return what is missing."""
        for _ in polling.Attempts(timeout_s, Backoff(PAUSE_S, PAUSE_S_MAX, PAUSE_GROWTH)):
            if is_reached(seen := self.missing(exercise)):
                break
        return seen
