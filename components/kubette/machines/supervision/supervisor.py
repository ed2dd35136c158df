"""The supervisor of one cluster: warm parent and power switch of its machines (`ps` shows `kubette: cluster NAME`).

It lives in the host's network and mount namespaces and, for an ordinary user, inside the cluster's user namespace. It
holds the switch's network namespace, the host's API socket and the machines' PID 1s as its children.

Methods: `Status`, `StartMachine`, `StopMachine`, `RebootMachine`, `KillMachine`, `PauseMachine`, `ResumeMachine` (each
`{"name", …}`), `ReloadGateway`, `ReloadMachines`, `Shutdown {"timeout"}`. A method that changes a machine's power
responds when the change is complete.

`KillMachine`, `PauseMachine` and `ResumeMachine` also take `together`, the names of more machines to change at the same
moment. They change either all or none. The response is about `name`, and `WaitMachine` awaits each of the others.
"""

import contextlib
import os
import signal
import socket
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.installation.programs import PROGRAMS
from kubette.machines import layout, observed, os_errors, spec
from kubette.machines.disk import clock_errors, damage, lost_writes, programs, root_tree, usr_layers
from kubette.machines.errors import ControlError
from kubette.machines.guard import server as _guard_server
from kubette.machines.isolation import cgroups, kept_stopped, namespaces, processes
from kubette.machines.kernel_log.server import KernelLog
from kubette.machines.packages import host_packages
from kubette.machines.statuses import MachineStatus, SupervisorStatus
from kubette.machines.supervision import (
    image_server,
    lab_server,
    machine,
    power,
    ssh_server,
    supervisor_sockets,
    tracers,
)
from kubette.machines.supervision.control_server import Call, ControlServer, Params
from kubette.machines.supervision.event_loop import EventLoop, Timer
from kubette.machines.supervision.gateway_process import GatewayProcess
from kubette.machines.supervision.power import State
from kubette.machines.supervision.switch import Switch
from kubette.stdx import package, unix_sockets
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

# a machine whose init ends at once must not spin
REBOOTS_MAX = 5
REBOOTS_WINDOW_S = 60.0
GATEWAY_PAUSE_S = 1.0

INIT = "kubette-init"  # the program that is PID 1


@dataclass(slots=True)
class Slot:
    """A machine as the supervisor sees it."""

    machine: spec.Machine
    state: State = State.OFF
    reason: str = "never started"
    pid: int = 0
    builder: int = 0
    channel: socket.socket | None = None
    reports: bytes = b""
    started: float = 0.0
    error: str = ""
    reboots: list[float] = field(default_factory=list)
    reboot_asked: bool = False
    killed: bool = False
    waiters: list[tuple[Call, State | None]] = field(default_factory=list)  # None accepts any state at rest
    timer: Timer | None = None
    clock_activator: tracers.Activator | None = None
    suspended_jobs: set[int] = field(default_factory=set)  # They stay stopped when a pause ends.
    kernel_log: KernelLog | None = None

    def status(self) -> MachineStatus:
        return {
            "name": self.machine.name,
            "role": self.machine.role,
            "address": self.machine.address,
            "state": self.state.value,
            "pid": self.pid,
            "startedAt": self.started,
            "reason": self.reason,
        }


class Supervisor:
    """Owns the machines of one cluster."""

    def __init__(
        self, cluster_dir: layout.Layout, cluster: spec.Cluster, api_socket: socket.socket | None, init: str = ""
    ) -> None:
        self._layout = cluster_dir
        self._cluster = cluster
        self._api_socket = api_socket
        self._init = init or PROGRAMS[INIT]
        self._loop = EventLoop(SYSTEM_CLOCK)
        self._slots = {m.name: Slot(m) for m in cluster.machines}
        self._guards: dict[str, _guard_server.Guard] = {}  # Only the machines of root's clusters need one.
        self._cgroup: Path | None = None
        self._gateway = GatewayProcess(self._loop, self._observe_machines)
        self._closing: list[Call] = []
        self._is_closing = False
        self._methods: dict[str, Callable[[Call, Params], None]] = {
            "Status": self._status,
            "WaitMachine": self._wait_machine,
            "StartMachine": self._start_machine,
            "StopMachine": self._stop_machine,
            "RebootMachine": self._reboot_machine,
            "KillMachine": self._kill_machine,
            "PauseMachine": self._pause_machine,
            "ResumeMachine": self._resume_machine,
            "ReloadGateway": self._reload_gateway,
            "ReloadMachines": self._reload_machines,
            "Shutdown": self._shutdown,
        }

    def run(self, ready: Callable[[], None]) -> None:
        """Serve until `Shutdown` or a signal; `ready` is called when the control socket is open."""
        # A machine's PID 1 is forked by a builder that then exits. It must become our child, or its end would go
        # unseen.
        namespaces.adopt_orphans()
        self._layout.image_store.mkdir(mode=0o700, exist_ok=True)
        # No fault outlasts the cluster's power, even if its daemon had no time to heal it.
        damage.repair_leftovers(self._layout)
        clock_errors.remove_all(self._layout)
        lost_writes.remove_leftovers(self._layout)
        # These layers are written at every start, because kubette may have been upgraded or moved.
        programs.write_layer(
            self._layout.programs, hosts_own=["containerd", "ctr"] if self._cluster.has_containerd else []
        )
        root_tree.write_units(self._layout.units)
        host_packages.write_layer(self._layout.programs)
        usr_layers.prepare(self._layout.programs, [mount.machine_path for mount in self._cluster.all_mounts])
        self._cgroup = (cgroups.make_with_controllers if self._cluster.has_containerd else cgroups.make)(
            self._cluster.name
        )
        self._switch = Switch(self._cluster)
        for which in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            self._loop.on_signal(which, lambda: self._close_down(power.DOWN_TIMEOUT_S))
        # This comes before the first fork, so that no exit is missed.
        self._loop.on_signal(signal.SIGCHLD, self._reap)
        self._start_gateway()
        sockets: dict[Path, Callable[[socket.socket], None]] = {
            self._layout.control_socket: ControlServer(self._loop, self._layout, self._dispatch).accept,
            self._layout.ssh_socket: lambda listener: self._accept_client(
                listener, lambda client: ssh_server.answer(client, self._init_pid)
            ),
            self._layout.image_socket: lambda listener: self._accept_client(listener, self._answer_about_images),
            self._layout.lab_socket: lambda listener: self._accept_client(
                listener, lambda client: lab_server.answer(client, self._layout)
            ),
        }
        # The machines mount all but the control socket, so they exist before any machine boots.
        listeners = [self._listen(path, accept) for path, accept in sockets.items()]
        ready()
        try:
            self._loop.run()
        finally:
            for listener in listeners:
                listener.close()
            for path in sockets:
                with contextlib.suppress(OSError):  # The disk may have become read-only.
                    path.unlink(missing_ok=True)
            if self._cgroup is not None:
                cgroups.remove(self._cgroup)

    def _listen(self, path: Path, accept: Callable[[socket.socket], None]) -> socket.socket:
        listener = unix_sockets.listen(path)
        listener.setblocking(False)
        self._loop.on_readable(listener.fileno(), lambda: accept(listener))
        return listener

    def _accept_client(self, listener: socket.socket, answer: Callable[[socket.socket], None]) -> None:
        try:
            sock, _ = listener.accept()
        except OSError:
            return
        try:
            supervisor_sockets.serve(sock, answer)
        except OSError as error:
            sock.close()
            log.error("Refused a client", error)

    def _answer_about_images(self, client: socket.socket) -> None:
        image_server.answer(client, self._layout, self._cluster, self._gateway.status)

    def _init_pid(self, host: str) -> int:
        """Find a machine by its name, or by any of its addresses. /etc/hosts has only those of the primary family."""
        name = host
        for each in self._slots.values():
            if host in each.machine.addresses:
                name = each.machine.name
        slot = self._slots[name]
        return slot.pid if slot.state in (State.RUNNING, State.STOPPING) else 0

    def _dispatch(self, name: str, call: Call, params: Params) -> None:
        method = self._methods.get(name)
        if method is None:
            raise ControlError(f"unknown method {name!r}")
        # A machine that started now would keep the shutdown from ever ending.
        if self._is_closing and method not in (self._status, self._shutdown):
            raise ControlError(f'cluster "{self._cluster.name}" is going down')
        method(call, params)

    def _slot(self, params: Params) -> Slot:
        name = params.get("name")
        if not isinstance(name, str) or name not in self._slots:
            raise ControlError(f'machine "{name}" not found')
        return self._slots[name]

    def _slots_for(self, command: str, params: Params) -> list[Slot]:
        """Return the machine `name` and those in `together`. Raises ControlError unless all can take the command."""
        slots = [self._slot(params), *(self._slot({"name": name}) for name in params.get("together", ()))]
        for slot in slots:
            power.check(command, slot.machine.name, slot.state)
        return slots

    def _status(self, call: Call, params: Params) -> None:
        status: SupervisorStatus = {
            "name": self._cluster.name,
            "pid": os.getpid(),
            "apiPort": self._cluster.api_port,
            "kubernetesVersion": self._cluster.kubernetes_version,
            "machines": [slot.status() for slot in self._slots.values()],
            "gateway": {"pid": self._gateway.pid, **self._gateway.status},
            "installation": [package.DIRECTORY, sys.prefix],
        }
        call.answer(status)

    def _wait_machine(self, call: Call, params: Params) -> None:
        """Respond with the machine's status once it is neither starting nor stopping."""
        slot = self._slot(params)
        if slot.state in (State.STARTING, State.STOPPING):
            slot.waiters.append((call, None))
        else:
            call.answer(slot.status())

    def _start_machine(self, call: Call, params: Params) -> None:
        slot = self._slot(params)
        power.check("start", slot.machine.name, slot.state)
        # The limit on reboots is for machines that restart by themselves, and not for the user.
        slot.reboots.clear()
        slot.waiters.append((call, State.RUNNING))
        self._boot(slot)

    def _stop_machine(self, call: Call, params: Params) -> None:
        slot = self._slot(params)
        power.check("stop", slot.machine.name, slot.state)
        slot.waiters.append((call, State.OFF))
        self._power_off(slot, float(params.get("timeout", power.STOP_TIMEOUT_S)))

    def _reboot_machine(self, call: Call, params: Params) -> None:
        slot = self._slot(params)
        power.check("reboot", slot.machine.name, slot.state)
        # A frozen init could not act on the signal.
        if slot.state is State.PAUSED:
            self._resume([slot])
        slot.reboot_asked = True
        slot.reboots.clear()
        slot.waiters.append((call, State.RUNNING))
        slot.state = State.STOPPING
        self._signal(slot, power.SIGNAL_REBOOT)
        self._kill_after(slot, float(params.get("timeout", power.STOP_TIMEOUT_S)))
        self._tell_gateway()

    def _kill_machine(self, call: Call, params: Params) -> None:
        slots = self._slots_for("kill", params)
        self._cut_power(slots)
        for slot in slots:
            # The exit code alone would not tell this from a crash of init.
            slot.killed = True
        slots[0].waiters.append((call, State.OFF))

    def _pause_machine(self, call: Call, params: Params) -> None:
        slots = self._slots_for("pause", params)
        if not params.get("keepsNetwork"):
            self._switch.set_forwarding([slot.machine for slot in slots], False)
        for slot in slots:
            self._set_frozen(slot, True)
            slot.state = State.PAUSED
            log.info("Paused machine", machine=slot.machine.name)
        call.answer(slots[0].status())

    def _resume_machine(self, call: Call, params: Params) -> None:
        slots = self._slots_for("resume", params)
        self._resume(slots)
        self._tell_gateway()
        call.answer(slots[0].status())

    def _resume(self, slots: Sequence[Slot]) -> None:
        self._switch.set_forwarding([slot.machine for slot in slots], True)
        for slot in slots:
            self._set_frozen(slot, False)
            slot.state = State.RUNNING
            log.info("Resumed machine", machine=slot.machine.name)

    def _reload_gateway(self, call: Call, params: Params) -> None:
        self._gateway.send({"reload": True})
        call.answer({})

    def _reload_machines(self, call: Call, params: Params) -> None:
        """Take over the machines that `cluster.json` lists now. One that is no longer listed must be off."""
        cluster = self._layout.load()
        names = {m.name for m in cluster.machines}
        for name, slot in self._slots.items():
            if name not in names and slot.state is not State.OFF:
                raise ControlError(f'machine "{name}" is {slot.state}')
        self._set_cluster(cluster)
        self._gateway.send({"cluster": cluster.to_json()})
        call.answer({})

    def _set_cluster(self, cluster: spec.Cluster) -> None:
        self._cluster = cluster
        # A machine that stays keeps its slot, which holds its state and those who wait for it.
        self._slots = {m.name: self._slots.get(m.name) or Slot(m) for m in cluster.machines}
        for each in cluster.machines:
            self._slots[each.name].machine = each

    def _shutdown(self, call: Call, params: Params) -> None:
        self._closing.append(call)
        self._close_down(float(params.get("timeout", power.DOWN_TIMEOUT_S)))

    def _boot(self, slot: Slot) -> None:
        cgroup = None if self._cgroup is None else self._cgroup / slot.machine.name
        with contextlib.suppress(OSError):  # The machine then has no kernel log, and says so at each login.
            slot.kernel_log = KernelLog(self._loop, cgroup)
        boot = machine.Boot(
            machine=slot.machine,
            cluster=self._cluster,
            layout=self._layout,
            switch_fd=self._switch.namespace_fd,
            cgroup=cgroup,
            init=self._init,
            kernel_log_fd=slot.kernel_log.fuse_fd if slot.kernel_log else None,
        )
        slot.state = State.STARTING
        slot.reason = ""
        slot.error = ""
        slot.pid = 0
        slot.killed = False
        slot.reboot_asked = False
        slot.reports = b""
        try:
            slot.clock_activator = tracers.Activator(self._loop, self._layout, slot.machine.name)
            if namespaces.is_hosts_root():
                self._guards[slot.machine.name] = _guard_server.Guard(self._loop, self._layout, slot.machine.name)
            slot.builder, slot.channel = machine.fork_builder(boot)
        except OSError as error:
            slot.error = os_errors.describe(error, self._layout.root)
            self._machine_ended(slot, 1)
            return
        self._loop.on_readable(slot.channel.fileno(), lambda: self._read_reports(slot))

    def _read_reports(self, slot: Slot) -> None:
        if slot.channel is None or (data := supervisor_sockets.receive_nowait(slot.channel, 4096)) is None:
            return
        slot.reports += data
        # The builder reports the ID of PID 1. PID 1 then reports that it is up. Either may report an error instead.
        *lines, slot.reports = slot.reports.split(b"\n")
        guard = self._guards.get(slot.machine.name)
        for line in lines:
            word, _, rest = line.decode(errors="replace").partition(" ")
            if word == "pid":
                slot.pid = int(rest)
                assert slot.clock_activator is not None
                slot.clock_activator.open(slot.pid)
                if guard is not None:
                    guard.open(slot.pid)
            elif word == "error":
                slot.error = rest
            elif word == "up" and slot.state is State.STARTING:
                slot.state = State.RUNNING
                slot.started = SYSTEM_CLOCK.wall()
                if guard is not None:
                    guard.follow_loop_devices()
                if slot.kernel_log is not None:
                    slot.kernel_log.open(slot.pid)
                log.info("Started machine", machine=slot.machine.name, pid=slot.pid)
                self._settle(slot)
        if not data:
            self._close_channel(slot)

    def _close_channel(self, slot: Slot) -> None:
        if slot.channel is not None:
            self._loop.forget(slot.channel.fileno())
            slot.channel.close()
            slot.channel = None

    def _reap(self) -> None:
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            self._ended(pid, os.waitstatus_to_exitcode(status))

    def _ended(self, pid: int, code: int) -> None:
        if pid == self._gateway.pid:
            self._gateway_ended(code)
            return
        for slot in self._slots.values():
            # Its last report may still be in the socket, because a signal can overtake it.
            if pid == slot.builder:
                self._read_reports(slot)
                slot.builder = 0
                if code == 0 and slot.pid and slot.channel is not None:
                    with contextlib.suppress(OSError):
                        # PID 1 has waited for this. It is our child now, so it can tie its life to ours.
                        slot.channel.send(b"go")
                else:
                    self._machine_ended(slot, code)
            elif pid == slot.pid:
                self._read_reports(slot)
                self._machine_ended(slot, code)
            elif slot.clock_activator is not None and pid == slot.clock_activator.pid:
                slot.clock_activator.tracer_ended(code)

    def _machine_ended(self, slot: Slot, code: int) -> None:
        self._close_channel(slot)
        if slot.timer is not None:
            slot.timer.cancel()
            slot.timer = None
        if slot.clock_activator is not None:
            slot.clock_activator.close()
            slot.clock_activator = None
        if slot.kernel_log is not None:
            slot.kernel_log.close()
            slot.kernel_log = None
        if guard := self._guards.pop(slot.machine.name, None):
            guard.close()
        failed_boot = slot.state is State.STARTING
        outcome = power.ending(code, slot.reboot_asked, slot.killed)
        slot.state = State.OFF
        slot.pid = 0
        slot.started = 0.0
        slot.reason = slot.error or outcome.reason
        # A full disk makes a boot fail in any of a hundred places, so it is named as the cause.
        if slot.error and (unusable := os_errors.disk_error(self._layout.root)):
            slot.reason = os_errors.describe(unusable, self._layout.root)
        if self._cgroup is not None:
            cgroups.remove(self._cgroup, slot.machine.name)
        # Each removal takes a moment, and the whole switch goes with the cluster.
        if not self._is_closing:
            self._switch.unplug(slot.machine)
        log.info("Machine went off", machine=slot.machine.name, reason=slot.reason)
        # Those who wait for a reboot go on waiting, and are told when the machine is up again.
        if outcome.reboots and not failed_boot and not self._is_closing and self._may_reboot(slot):
            self._boot(slot)
        else:
            self._settle(slot)
        self._tell_gateway()
        self._maybe_finish()

    def _may_reboot(self, slot: Slot) -> bool:
        now = SYSTEM_CLOCK.monotonic()
        slot.reboots = [t for t in slot.reboots if now - t < REBOOTS_WINDOW_S] + [now]
        if len(slot.reboots) <= REBOOTS_MAX:
            return True
        slot.reason = f"rebooted {REBOOTS_MAX} times within {REBOOTS_WINDOW_S:.0f} s"
        return False

    def _settle(self, slot: Slot) -> None:
        """Answer the calls whose machine has come to rest."""
        # A call is answered once, whether the machine has reached the wanted state or another one.
        waiters = slot.waiters
        slot.waiters = []
        for call, wanted in waiters:
            if wanted in (slot.state, None):
                call.answer(slot.status())
            else:
                call.fail(f'machine "{slot.machine.name}" is {slot.state}: {slot.reason}')
        self._tell_gateway()

    def _signal(self, slot: Slot, which: int) -> None:
        if slot.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(slot.pid, which)

    def _cut_power(self, slots: Sequence[Slot]) -> None:
        # All are silent before any dies, because the kernel closes the connections of a process that is killed.
        self._switch.silence([slot.machine for slot in slots])
        for slot in slots:
            if pid := slot.pid or slot.builder:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        for slot in slots:
            if slot.state is State.PAUSED:
                # PID 1 ends only when `kubette ssh`, which is frozen too, has reaped its command. The machine's own
                # processes are killed first, so that none runs again.
                processes.signal_all(slot.pid, signal.SIGKILL)
                self._set_frozen(slot, False)
            if slot.state is not State.STARTING:
                slot.state = State.STOPPING

    def _kill_after(self, slot: Slot, timeout_s: float) -> None:
        if slot.timer is not None:
            slot.timer.cancel()
        slot.timer = self._loop.call_later(timeout_s, lambda: self._cut_power([slot]))

    def _power_off(self, slot: Slot, timeout_s: float) -> None:
        # A machine that is still starting has no init that would handle the signal.
        if slot.state is State.STARTING or timeout_s <= 0:
            self._cut_power([slot])
            return
        if slot.state is State.PAUSED:
            self._resume([slot])
        slot.reboot_asked = False
        slot.state = State.STOPPING
        self._tell_gateway()
        self._signal(slot, signal.SIGPWR if self._is_closing else power.SIGNAL_POWER_OFF)
        self._kill_after(slot, timeout_s)

    def _set_frozen(self, slot: Slot, frozen: bool) -> None:
        if self._cgroup is not None and cgroups.freeze(self._cgroup / slot.machine.name, frozen):
            return
        # An ordinary user often has no cgroup to freeze.
        if frozen:
            slot.suspended_jobs = processes.suspended_jobs(slot.pid)
            processes.signal_all(slot.pid, signal.SIGSTOP)
        else:
            processes.signal_all(slot.pid, signal.SIGCONT, spared=kept_stopped.read(self._layout) | slot.suspended_jobs)

    def _start_gateway(self) -> None:
        self._gateway.start(self._layout, self._cluster, self._switch.namespace_fd, self._api_socket)
        self._tell_gateway()

    def _observe_machines(self) -> None:
        self._set_cluster(observed.cluster(self._cluster, self._layout.machine_root))

    def _gateway_ended(self, code: int) -> None:
        self._gateway.ended()
        if self._is_closing:
            self._maybe_finish()
            return
        log.warning("Gateway ended and was started again", status=code)
        # The pause keeps a gateway that fails at once from spinning.
        self._loop.call_later(GATEWAY_PAUSE_S, lambda: None if self._is_closing else self._start_gateway())

    def _tell_gateway(self) -> None:
        """Tell the gateway where it can read the machines' addresses. Its load balancers do not use this."""
        pids = {name: slot.pid for name, slot in self._slots.items() if slot.state is State.RUNNING}
        self._gateway.send({"pids": pids})

    def _close_down(self, timeout_s: float) -> None:
        if not self._is_closing:
            log.info("Went down", cluster=self._cluster.name)
        self._is_closing = True
        # A machine that is slow to stop has its power cut, but nobody has asked for a loss of data.
        lost_writes.disarm_all(self._layout)
        for slot in self._slots.values():
            if slot.state is not State.OFF:
                self._power_off(slot, timeout_s)
        self._maybe_finish()

    def _maybe_finish(self) -> None:
        if not self._is_closing or any(slot.state is not State.OFF for slot in self._slots.values()):
            return
        # The gateway goes last, because machines reach the API through it while they shut down.
        if self._gateway.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._gateway.pid, signal.SIGTERM)
            return
        for call in self._closing:
            call.answer({})
        self._loop.stop()
