"""Enforces limits on CPU, memory and file descriptors without cgroups, which an ordinary user lacks on most hosts.

The CPU is rationed by stopping and continuing the processes, as cpulimit does. Memory is measured, and the largest
process is killed, as the kernel's OOM killer would. A limit covers the target's descendants, and its successors too.
"""

import contextlib
import itertools
import math
import os
import re
import resource
import signal
import threading
from collections.abc import Iterable, Sequence

from kubette.kernel import other_limits
from kubette.machines import errors
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.chaos import aiming, names, targets
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Pod, Process, Site

PERIOD_S = 0.1  # the kernel's default period for a CPU quota
PERIODS_PER_SEARCH = 5
ASK_AGAIN_S = 5.0
PROOF_TIMEOUT_S = 10.0


def _memory_bytes(process: Process) -> int:
    """Return the process's memory, including its share of shared pages."""
    found = re.search(r"^Pss:\s*(\d+)", host_view.read_text(f"/proc/{process.pid}/smaps_rollup"), re.MULTILINE)
    return int(found[1]) << 10 if found else 0


def _size(count: int) -> str:
    return f"{count / (1 << 20):.3g}Mi" if count < 1000 << 20 else f"{count >> 20}Mi"


def _open_descriptors(process: Process) -> int:
    try:
        return len(os.listdir(f"/proc/{process.pid}/fd"))
    except (FileNotFoundError, ProcessLookupError):
        return 0


class Limit(Fault):
    """Enforces limits in a thread, the warden, which searches for the target's processes twice a second."""

    def __init__(self, site: Site, request: Request) -> None:
        super().__init__(site, request)
        self._warden: threading.Thread | None = None
        self._limited: list[Process] = []
        self._inits: dict[str, Process] = {}
        self._killed: list[Process] = []
        self._seen_pods: set[Pod | None] = set()
        self._chosen_pods: set[Pod] = set()
        self._running_pods: set[Pod] = set()  # The chosen pods that ran when the API was last asked.
        self._named: list[Process] = []
        self._asked_at = -math.inf
        self._unlimited = ""  # Why a process has escaped the limit on descriptors.

    def aim(self) -> None:
        if aiming.is_machine(self.site, self.request):
            self.machines = aiming.machines(self.site, self.request)
            self.component = names.MACHINE
            for machine in self.machines:
                self.site.init_pid(machine)
        else:
            self.machines = tuple(
                dict.fromkeys(each.machine for each in aiming.processes(self.site, self.request) if each.machine)
            )
            self.component = self.request.target
        self.memo["descriptors"] = {}  # the original limits, by pid

    def _search(self) -> list[Process]:
        """Return the processes to limit, parents first. Raises ChaosError."""
        if self.component == names.MACHINE:
            return [each for each in self.site.processes(self.machines) if each.inner_pid != 1]
        if not aiming.is_on_pods(self.request):
            everything = self.site.processes(self.machines)
            roots = aiming.matching_among(self.site, self.request, everything)
            is_single = self.request.target.startswith("pid/")
            return roots if is_single else list(itertools.chain(*targets.generations(roots, everything)))
        return self._search_pods()

    def _search_pods(self) -> list[Process]:
        """Search for the pods' processes.

        The costly full scan and the API request are skipped while nothing changes.
        """
        is_due = SYSTEM_CLOCK.monotonic() > self._asked_at + ASK_AGAIN_S
        living = [each for each in self._limited if each.state]
        is_complete = {each.pod for each in living} >= self._running_pods
        machines: Iterable[str] | None = None  # A pod's successor may run on any machine.
        if self.request.machines:
            machines = self.machines
        elif living and is_complete and not is_due:
            machines = {each.machine for each in living}
        everything = self.site.processes(machines)
        pods = {each.pod for each in everything}
        if is_due or not pods <= self._seen_pods:
            self._named = aiming.matching_among(self.site, self.request, everything)
            # Without the API, the result is empty. So a pod that was chosen once stays chosen.
            self._chosen_pods |= {each.pod for each in self._named if each.pod}
            self._running_pods = self._chosen_pods & pods
            self._seen_pods |= pods
            self._asked_at = SYSTEM_CLOCK.monotonic()
        roots = targets.topmost(each for each in everything if each.pod in self._chosen_pods)
        on_host = [each for each in self._named if not each.machine]  # A service account may be a spawned program's.
        return [*on_host, *itertools.chain(*targets.generations(roots, everything))]

    def _search_again(self) -> None:
        """Refresh the targets.

        A process stays limited while it lives, even if the API cannot currently name its owner.
        """
        try:
            found = self._search()
        except names.ChaosError:
            found = []
        pids = {each.pid for each in found}
        self._limited = found + [each for each in self._limited if each.pid not in pids and each.state]
        self._inits = {
            machine: Process(machine, "init", pid, targets.started_at(pid), 1)
            for machine, pid in self.site.powered().items()
        }

    def hit(self) -> str:
        self._search_again()
        if not self._limited:
            raise names.ChaosError(f"{self.component} has ended")
        self.memo["limited"] = [each.to_memo() for each in self._limited]
        self.mark_time()
        proofs = []
        if self.request.descriptors:
            proofs.append(self._prove_descriptors())
        if self.request.memory:
            proofs.append(self._prove_memory())
        if self.request.cpu:
            proofs.append(self._prove_cpu())
        who = self._told()
        self._warden = threading.Thread(target=self._keep, daemon=True)
        self._warden.start()
        return f"{who} {', '.join(proofs)}"

    def _told(self) -> str:
        if self.component == names.MACHINE:
            return ", ".join(self.machines)
        if len(self._limited) == 1:
            return str(self._limited[0])
        return f"{self.component}, with its {len(self._limited)} processes,"

    def _prove_descriptors(self) -> str:
        has = max(map(_open_descriptors, self._limited))
        self._limit_descriptors()
        if self._unlimited:
            raise names.ChaosError(self._unlimited)
        if not self.memo["descriptors"]:
            raise names.ChaosError(
                f"{self.component} may not have more than {self.request.descriptors} descriptors as it is"
            )
        return f"has {has} descriptors and may have {self.request.descriptors}"

    def _prove_memory(self) -> str:
        used = self._limit_memory()
        if not polling.wait_for(lambda: not any(each.state for each in self._killed), PROOF_TIMEOUT_S):
            raise names.ChaosError(f"{self._killed[0]} lives after SIGKILL")
        amounts = f"{_size(used)} of {_size(self.request.memory)}"
        return f"used {amounts} and was killed" if self._killed else f"uses {amounts}"

    def _prove_cpu(self) -> str:
        self._stop()
        found = self._limited
        if not polling.wait_for(lambda: all(each.is_stopped or not each.state for each in found), PROOF_TIMEOUT_S):
            raise names.ChaosError(f"{self.component} cannot be stopped")
        return f"is stopped for {(1 - self.request.cpu) * PERIOD_S * 1000:.4g} ms of every {PERIOD_S * 1000:.0f}"

    def _keep(self) -> None:
        share = self.request.cpu
        with contextlib.suppress(errors.ControlError):  # the cluster went down
            while not self.over.is_set():
                for _ in range(PERIODS_PER_SEARCH):
                    if share:
                        self._continue()
                        self.over.wait(share * PERIOD_S)
                        self._stop()
                    self.over.wait((1 - share) * PERIOD_S)
                self._search_again()
                self._limit_descriptors()
                self._limit_memory()

    def _stop(self) -> None:
        # A server that forks for each request would otherwise do all its work between two searches.
        fresh = self._limited
        while fresh:
            for each in fresh:
                each.maybe_signal(signal.SIGSTOP)
            fresh = [] if self.request.target.startswith("pid/") else targets.new_children(self._limited)
            self._limited = self._limited + fresh

    def _continue(self) -> None:
        frozen = [machine for machine, init in self._inits.items() if init.is_stopped]
        for each in reversed(self._limited):
            if each.pid not in self.site.paused and each.machine not in frozen:
                each.maybe_signal(signal.SIGCONT)

    def _limit_descriptors(self) -> None:
        self._unlimited = ""
        for each in self._limited if self.request.descriptors else ():
            try:
                soft, hard = other_limits.prlimit(each.pid, resource.RLIMIT_NOFILE)
                if soft > self.request.descriptors:
                    self.memo["descriptors"][str(each.pid)] = soft
                    other_limits.prlimit(each.pid, resource.RLIMIT_NOFILE, (self.request.descriptors, hard))
            except ProcessLookupError:
                continue
            except PermissionError:
                self._unlimited = f"{each} has several user IDs, so its descriptors cannot be limited on this host"

    def _limit_memory(self) -> int:
        """Enforce the memory limit, and return the highest usage of any pod or machine."""
        most = 0
        for group in self._memory_groups() if self.request.memory else ():
            used = {each: _memory_bytes(each) for each in group}
            most = max(most, sum(used.values()))
            if sum(used.values()) > self.request.memory:
                self._kill(max(used, key=used.__getitem__), group)
        return most

    def _memory_groups(self) -> list[list[Process]]:
        """Return the processes that share one limit: those of a pod, or else those of a machine."""
        is_on_pods = aiming.is_on_pods(self.request)
        groups: dict[object, list[Process]] = {}
        for each in self._limited:
            groups.setdefault(each.pod if is_on_pods else each.machine, []).append(each)
        return list(groups.values())

    def _kill(self, largest: Process, group: Sequence[Process]) -> None:
        """Kill a process and the rest of its container, as the kernel does with the kubelet's `memory.oom.group`."""
        doomed = [each for each in group if each.place == largest.place] if largest.pod else [largest]
        reached = [each for each in doomed if each.maybe_signal(signal.SIGKILL)]
        if reached:
            self._killed.append(largest)

    def lapse(self) -> str:
        if self._warden is not None and not self._warden.is_alive():
            return "the thread that keeps the limit has failed; see logs/chaos.log"
        may_have_ended_it = self.request.memory or self.request.descriptors
        if not may_have_ended_it and not any(each.state for each in self._limited):
            return f"no process of {self.request.target} runs at the moment"
        return self._unlimited

    def undo(self) -> str:
        if self._warden is not None:
            self._warden.join()
        self._limited = self._limited or [Process.from_memo(memo) for memo in self.memo.get("limited", ())]
        with contextlib.suppress(errors.ControlError):  # The cluster went down, but a program on the host is left.
            self._search_again()
        if self.request.cpu:
            self.site.continue_stopped(self._limited)
        self._restore_descriptors()
        return "the limit is lifted" + (f"; kills for memory: {len(self._killed)}" if self.request.memory else "")

    def _restore_descriptors(self) -> None:
        before = self.memo["descriptors"]
        for each in self._limited if before else ():
            with contextlib.suppress(ProcessLookupError, PermissionError):  # Such a process was never limited.
                soft, hard = other_limits.prlimit(each.pid, resource.RLIMIT_NOFILE)
                if soft == self.request.descriptors:  # A process that is not known has inherited the limit.
                    former = before.get(str(each.pid), max(before.values()))
                    other_limits.prlimit(each.pid, resource.RLIMIT_NOFILE, (min(former, hard), hard))
