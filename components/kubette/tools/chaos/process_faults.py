"""Processes and whole machines: killed, paused, restarted."""

import dataclasses
import itertools
import signal
from collections.abc import Sequence

from kubette.machines.disk import power_cut_reports
from kubette.stdx import polling
from kubette.tools.chaos import aiming, names, programs, recovery, targets
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.targets import Process

SIGNAL_TIMEOUT_S = 10.0
SWEEPS_MAX = 20
GRACE_S = 30.0  # a pod's default grace period


class ProcessFault(Fault):
    """A fault on the processes that the target names, the `victims`, and on their descendants, such as workers."""

    victims: list[Process]

    def aim(self) -> None:
        self.victims = aiming.processes(self.site, self.request)
        if any(each.inner_pid == 1 for each in self.victims):
            raise names.ChaosError("PID 1 is the machine itself: name the machine as the target")
        self.machines = tuple(dict.fromkeys(each.machine for each in self.victims if each.machine))
        self.component = self.request.target

    def generations(self) -> list[list[Process]]:
        """Return the victims, their children, their grandchildren and so on. `pid/NUMBER` means one process."""
        if self.request.target.startswith("pid/"):
            return [self.victims]
        return targets.generations(self.victims, self.site.processes(self.machines))

    def send(self, which: signal.Signals) -> None:
        """Signal the victims. One may end with another before its turn comes, as all in a container do with PID 1."""
        self.mark_time()
        reached = [each for each in self.victims if each.maybe_signal(which)]
        if not reached:
            raise names.ChaosError(f"{self.victims[0]} had ended already")

    @property
    def told(self) -> str:
        return ", ".join(map(str, self._named())) + (", the leader," if self.request.leader else "")

    def _named(self) -> list[Process]:
        """Return the victims that a proof names. All processes of a spawned program have the program's name."""
        named: list[Process] = []
        for each in self.victims:
            if each.machine or each.name not in [other.name for other in named]:
                named.append(each)
        return named

    def told_with_children(self, count: int) -> str:
        """Name the victims for a proof. `count` includes their descendants."""
        more = count - len(self._named())
        children = f"with {more} child {'process' if more == 1 else 'processes'}"
        return f"{self.told.removesuffix(',')}, {children}," if more else self.told


class Kill(ProcessFault):
    """Kills a process. The fault lasts until the program that started the process restarts it."""

    def aim(self) -> None:
        super().aim()
        self.memo["posts"] = [
            dataclasses.asdict(post) for each in self.victims if (post := recovery.post_of(self.site, each))
        ]

    def hit(self) -> str:
        is_restart = self.request.verb == "restart"
        which = signal.SIGTERM if is_restart else signal.Signals[f"SIG{self.request.signal}"]
        for name in {each.name for each in self.victims if each.name.startswith(names.PROGRAM)}:
            programs.request_restart(self.site.cluster_dir, name)
        family = list(itertools.chain(*self.generations()))
        # A program decides itself what a signal that it can catch means for its children.
        doomed = family if which == signal.SIGKILL else self.victims
        self.send(which)
        if which == signal.SIGKILL:
            _kill(family)
        if not _wait_for_end(doomed, GRACE_S) and is_restart:
            which = signal.SIGKILL
            doomed = family
            _kill(family)
            _wait_for_end(doomed, SIGNAL_TIMEOUT_S)
        if living := [each for each in doomed if each.state]:
            raise names.ChaosError(f"{living[0]} lives {GRACE_S:.0f} s after {which.name}")
        return f"{self.told_with_children(len(doomed))} ended by {which.name}"

    def undo(self) -> str:
        return self.ended() or "nobody starts it again"

    def ended(self) -> str:
        held = recovery.holders(self.site, posts_of(self))
        return f"{', '.join(map(str, held.values()))} runs" if held and all(held.values()) else ""


def _kill(processes: Sequence[Process]) -> None:
    for each in processes:
        each.maybe_signal(signal.SIGKILL)


def _wait_for_end(processes: Sequence[Process], timeout_s: float) -> bool:
    return polling.wait_for(lambda: not any(each.state for each in processes), timeout_s)


class Restart(Kill):
    def aim(self) -> None:
        super().aim()
        if len(self.memo["posts"]) < len(self.victims):
            raise names.ChaosError(
                f"nobody would start {self.request.target} again: it is neither a service nor a container that is "
                "always restarted"
            )


def posts_of(fault: Fault) -> list[recovery.Post]:
    """Return the posts that the fault has emptied."""
    return [recovery.Post(**post) for post in fault.memo.get("posts", ())]


def keeps_away(other: Fault, kill: Fault) -> bool:
    """Return whether a killed process may be unable to come back while the other fault lasts."""
    is_on_starter = other.component in (names.MACHINE, "kubelet", "containerd") and not isinstance(other, Kill)
    is_bad_disk = other.request.verb == "disk" and not other.request.is_armed_first
    shares_machine = not set(other.machines).isdisjoint(kill.machines)
    return shares_machine and (is_on_starter or is_bad_disk or bool(other.request.memory))


class Pause(ProcessFault):
    def aim(self) -> None:
        super().aim()
        if stopped := [each for each in self.victims if each.pid in self.site.paused]:
            raise names.ChaosError(f"{stopped[0]} is stopped already")
        self.memo["stopped"] = []

    def hit(self) -> str:
        self.mark_time()
        # A process can start another until it has stopped. So the search is repeated until it finds nothing new.
        for _ in range(SWEEPS_MAX):
            count = len(self._stopped())
            for generation in self.generations():
                self._stop([each for each in generation if each.pid not in self.site.paused])
            if len(self._stopped()) == count:
                break
        else:
            raise names.ChaosError(f"{self.component} starts processes faster than they can be stopped")
        stopped = [each for each in self._stopped() if each.state]
        if not any(each.state for each in self.victims):
            raise names.ChaosError(f"{self.victims[0]} had ended already")
        self.victims = [each for each in self.victims if each.state]
        return f"{self.told_with_children(len(stopped))} {'is' if len(self._named()) == 1 else 'are'} stopped"

    def _stop(self, generation: Sequence[Process]) -> None:
        """Stop the processes, parents first, so that a parent never sees a stopped child."""
        self.memo["stopped"] += [each.to_memo() for each in generation]
        self.site.keep_stopped(generation)
        for each in generation:
            each.maybe_signal(signal.SIGSTOP)
        if not polling.wait_for(lambda: not _running(generation), SIGNAL_TIMEOUT_S):
            raise names.ChaosError(f"{self.component} did not stop within {SIGNAL_TIMEOUT_S:.0f} s")

    def _stopped(self) -> list[Process]:
        return [Process.from_memo(memo) for memo in self.memo["stopped"]]

    def undo(self) -> str:
        self.site.release(self._stopped())
        self.site.continue_stopped(self._stopped())
        return self.ended() or f"{self.component} goes on"

    def ended(self) -> str:
        return "" if any(each.state for each in self._stopped()) else f"{self.component} was ended while it was stopped"

    def lapse(self) -> str:
        if running := _running(self._stopped()):
            return f"something else has continued {running[0]}"
        if ended := [each for each in self.victims if not each.state]:
            return f"{ended[0]} has ended, and a process that takes its place is not paused"
        return ""


def _running(processes: Sequence[Process]) -> list[Process]:
    return [each for each in processes if each.state not in ("", "T", "t")]


class Power(Fault):
    """Controls a machine's power through the supervisor.

    Unlike `kubette machine`, it does not protect etcd's quorum.
    """

    # Maps each verb to the supervisor's method, the resulting state, and the method that undoes it.
    SWITCHES = {
        "kill": ("KillMachine", "off", "StartMachine"),
        "pause": ("PauseMachine", "paused", "ResumeMachine"),
        "restart": ("RebootMachine", "running", ""),
    }

    def aim(self) -> None:
        if self.request.signal != "KILL":
            raise names.ChaosError("--signal has no meaning for a machine")
        self.machines = aiming.machines(self.site, self.request)
        self.component = names.MACHINE
        self._before = {name: self.site.init_pid(name) for name in self.machines}

    def hit(self) -> str:
        method, state, _ = self.SWITCHES[self.request.verb]
        self.mark_time()
        self._switch(method, self.machines)
        for name in self.machines:
            after = self.site.call("WaitMachine", name=name)
            if after["state"] != state or (state == "running" and after["pid"] == self._before[name]):
                raise names.ChaosError(f'machine "{name}" is {after["state"]}')
        is_one = len(self.machines) == 1
        if state == "running":
            switched = f"{', '.join(self.machines)} {'has' if is_one else 'have'} booted anew"
        else:
            switched = f"{', '.join(self.machines)} {'is' if is_one else 'are'} {state}"
        if state == "paused":
            return switched
        reports = power_cut_reports.read(self.site.cluster_dir, self._before)
        self.power_cuts = {report.machine: self._before[report.machine] for report in reports}
        return power_cut_reports.proof(reports, switched)

    def _switch(self, method: str, machines: Sequence[str]) -> None:
        if method in ("StartMachine", "RebootMachine"):
            for name in machines:
                self.site.call(method, name=name)
        elif machines:
            self.site.call(method, name=machines[0], together=machines[1:])

    def _away(self) -> list[str]:
        _, state, back = self.SWITCHES[self.request.verb]
        return [
            name
            for name, now in self.site.machines().items()
            if back and name in self.machines and now["state"] == state
        ]

    def undo(self) -> str:
        self._switch(self.SWITCHES[self.request.verb][2], self._away())
        states = self.site.machines()
        return ", ".join(f"{name} is {states[name]['state']}" for name in self.machines if name in states)

    def ended(self) -> str:
        return "" if self._away() else "the machine's power switch was used"

    def lapse(self) -> str:
        away = self._away()
        back = [name for name in self.machines if name not in away]
        return f"the power switch of {back[0]} was used" if back else ""
