"""Carries out an action with the real kubectl, and waits for its outcome. Servers and copies share this code."""

import contextlib
import dataclasses
import json
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from judging.copies.outcomes import Outcome, View
from judging.copies.trials import Action
from reference_servers import software

COMMAND_S_MAX = 300
POLL_S = 2
# kubectl repeats a refused eviction every five seconds, and so does the slowest probe that can pass.
QUIET_S = 12
# A busy computer answers slowly, so the quiet time must also span this many looks.
QUIET_LOOKS = 5
# Unfinished work that makes no progress for this long will never finish. A node is declared lost after 50 seconds.
STALL_S = 150
SETTLE_S_MAX = 900
DRAIN_FLAGS = ("--ignore-daemonsets", "--delete-emptydir-data", "--force")


class TrialError(Exception):
    """The trial has no outcome, but the next one may."""


def run(command: list[str], stdin: str = "", env: Mapping[str, str] | None = None) -> str:
    words = " ".join([Path(command[0]).name, *command[1:]])
    try:
        done = subprocess.run(
            command, input=stdin, env=env, capture_output=True, text=True, timeout=COMMAND_S_MAX, check=False
        )
    except subprocess.TimeoutExpired:
        raise TrialError(f"cannot run {words}: it took more than {COMMAND_S_MAX} seconds") from None
    if done.returncode:
        raise TrialError(f"cannot run {words}: {done.stderr.strip()}")
    return done.stdout


@dataclasses.dataclass(frozen=True, slots=True)
class Kubectl:
    kubeconfig: Path

    def command(self, *words: str) -> list[str]:
        flags = [f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.kubeconfig.with_name('kubectl-cache')}"]
        return [str(software.KUBERNETES / "kubectl"), *flags, *words]

    def __call__(self, *words: str, stdin: str = "") -> str:
        return run(self.command(*words), stdin)

    def items(self, *words: str) -> list[dict]:
        return json.loads(self("get", "--all-namespaces", "--output=json", *words))["items"]

    @contextlib.contextmanager
    def watching_pods(self, log: Path) -> Iterator[list[dict]]:
        """Yield a list that has the events of all pods once the block has ended."""
        revision = json.loads(self("get", "--raw=/api/v1/pods?limit=1"))["metadata"]["resourceVersion"]
        command = self.command("get", f"--raw=/api/v1/pods?watch=true&resourceVersion={revision}")
        events: list[dict] = []
        with log.open("w") as output, subprocess.Popen(command, stdout=output) as watch:
            try:
                yield events
                if watch.poll() is not None:
                    raise TrialError("cannot count the ready pods: their watch has ended early")
            finally:
                watch.kill()
        events += map(json.loads, log.read_text().split("\n")[:-1])

    def look(self) -> View:
        return View(self.items("nodes,pods,poddisruptionbudgets,replicasets,jobs"))


def wait_settled(
    kubectl: Kubectl, unfinished_work: Callable[[View], list[str]], quiet_s: float = QUIET_S
) -> tuple[View, list[str]]:
    """Wait until the cluster has stopped changing. Return the last look, and the work that has stalled."""
    started = time.monotonic()
    changed = started
    quiet_looks = 0
    previous = None
    while time.monotonic() - started < SETTLE_S_MAX:
        view = kubectl.look()
        work = unfinished_work(view)
        current = (view.fingerprint(), work)
        if current != previous:
            changed = time.monotonic()
            quiet_looks = 0
        previous = current
        quiet_looks += 1
        is_quiet = time.monotonic() - changed >= (STALL_S if work else quiet_s)
        if is_quiet and (quiet_looks >= QUIET_LOOKS or not quiet_s):
            return view, work
        time.sleep(POLL_S)
    raise TrialError(f"cannot measure the cluster: it still changes after {SETTLE_S_MAX} seconds")


def run_action(
    kubectl: Kubectl, action: Action, faults: Mapping[str, str], lose_zone: Callable[[], object], log: Path
) -> tuple[Outcome, list[str]]:
    """Return the outcome, and whatever makes it doubtful. The output of a drain goes to `log`."""
    if action.zone:
        lose_zone()
        view, doubts = wait_settled(kubectl, lambda view: list(view.unfinished_work(faults, action, False)))
        return view.outcome(action, drain_ends=None), doubts
    command = kubectl.command("drain", *action.nodes, *DRAIN_FLAGS)
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as drain:
        try:
            view, doubts = wait_settled(
                kubectl, lambda view: list(view.unfinished_work(faults, action, is_draining=drain.poll() is None))
            )
            status = drain.poll()
        finally:
            drain.kill()
    # kubectl gives up on a pod with two budgets. Any other error is an accident.
    if status and "more than one PodDisruptionBudget" not in log.read_text():
        doubts.append(f"kubectl drain failed: {log.read_text().splitlines()[-1]}")
    return view.outcome(action, drain_ends=status == 0), doubts
