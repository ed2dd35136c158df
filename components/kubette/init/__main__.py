"""`kubette-init`: PID 1 of a machine.

`kubette.machines.supervision.power` defines the contract with the machine's supervisor. SIGRTMIN+4 and SIGTERM ask for
power off, SIGRTMIN+5 and SIGINT for a reboot, SIGRTMIN+3 for a halt. PID 1 then stops its units within SHUTDOWN_S and
exits with 0 (off) or 133 (boot again). PID 1 never ends otherwise. It logs its own failures and keeps running.
"""

import asyncio
import os
import signal
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.installation import programs
from kubette.init import control, manager, notify, warm_commands
from kubette.init.execution import cgroup, processes, spawn
from kubette.init.output import boot_records, journal_sockets, syslog
from kubette.init.output.journal import DIRECTORY, Journal
from kubette.init.unit_files.loader import Loader, search_path
from kubette.stdx import boot_id, cluster_time, tasks
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

EXIT_POWER_OFF = 0
EXIT_REBOOT = 133

SIGNALS = {
    signal.SIGRTMIN + 3: "halt",
    signal.SIGRTMIN + 4: "poweroff",
    signal.SIGRTMIN + 5: "reboot",
    signal.SIGTERM: "poweroff",
    signal.SIGINT: "reboot",
}
# PID 1 passes these variables on to every service. They are the machine's locale and our own settings.
INHERITED_VARIABLES = ("LANG", "TZ", "container")
INHERITED_PREFIX = "KUBETTE_"


def main(argv: Sequence[str] | None = None, ready: Callable[[], None] = lambda: None) -> int:
    """Run init until the machine goes down. `ready` is called once `systemctl` and the power switch work."""
    words = sys.argv[1:] if argv is None else list(argv)
    if words:
        print(f"kubette-init: unknown argument {words[0]}", file=sys.stderr)
        return 1
    if os.getpid() != 1:
        print("kubette-init: this is PID 1 of a machine and cannot run as an ordinary process", file=sys.stderr)
        return 1
    Path("/proc/self/comm").write_text("systemd")  # keepalived, for one, reports its readiness only to this name.
    with asyncio.Runner() as runner, cluster_time.followed(runner.get_loop()):
        try:
            return runner.run(_run(ready))
        finally:
            # asyncio closes its wake-up socket before it removes its signal handlers, and children still end meanwhile.
            signal.set_wakeup_fd(-1)


async def _run(ready: Callable[[], None]) -> int:
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(_report)
    for directory in ("/run/systemd/system", "/run/lock", "/var/log", "/etc/systemd/system"):
        os.makedirs(directory, exist_ok=True)  # /run/systemd/system is what sd_booted(3) looks at
    journal = Journal(DIRECTORY, SYSTEM_CLOCK, os.uname().nodename)
    is_machine = os.path.exists(boot_id.OF_MACHINE)
    if is_machine:
        boot_records.record_boot()
    # Outside a machine, /dev is the host's. A user may also have mounted another socket there.
    if is_machine and not os.path.lexists(syslog.PATH):
        os.symlink(f"{journal_sockets.DIRECTORY}/dev-log", syslog.PATH)
    init = manager.Manager(SYSTEM_CLOCK, journal, Loader(search_path()), cgroup.find_root(), programs.PROGRAMS)
    init.base_environment = base_environment()
    for number, verb in SIGNALS.items():
        loop.add_signal_handler(number, init.begin_shutdown, verb)
    loop.add_signal_handler(signal.SIGPWR, lambda: init.begin_shutdown("poweroff", with_cluster=True))
    loop.add_signal_handler(signal.SIGHUP, init.table.reload)
    notifications = notify.NotifySocket(init)
    log_sockets = journal_sockets.JournalSockets(journal, init.unit_name_of_pid, processes.name_of)

    def read_messages() -> None:
        log_sockets.drain()
        notifications.drain()

    loop.add_signal_handler(signal.SIGCHLD, init.reap, read_messages)
    # A failed connection must not end PID 1, because the machine would go down with it.
    async with tasks.Scope(lambda error: loop.call_exception_handler({"exception": error})) as scope:
        await control.serve(init, scope)
        scope.start(warm_commands.serve(init, scope, warm_commands.listen()))
        ready()
        init.reap(read_messages)  # Children may have exited before the handler was installed.
        scope.start(_boot(init, is_machine))
        await init.asked_down.wait()
        await init.wait_down()
    if is_machine:
        boot_records.record_shutdown()
    return EXIT_REBOOT if init.going_down == "reboot" else EXIT_POWER_OFF


async def _boot(init: manager.Manager, is_machine: bool) -> None:
    await init.boot()
    if is_machine:  # This comes last, because it waits for the supervisor, which is busy with the other boots.
        init.kernel_log.follow()


def base_environment() -> dict[str, str]:
    """Return the variables that every service starts with."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if name in INHERITED_VARIABLES or name.startswith(INHERITED_PREFIX)
    }
    return {"PATH": os.environ.get("PATH", spawn.DEFAULT_PATH), "LANG": "C.UTF-8", **inherited}


def _report(loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
    """Log an exception from a callback. PID 1 must keep running, or the machine would go down."""
    error = context.get("exception")
    log.error("Callback failed", err=error if isinstance(error, BaseException) else str(context.get("message", "")))
    if isinstance(error, BaseException):
        import traceback

        traceback.print_exception(error, file=sys.stderr)


if __name__ == "__main__":
    sys.exit(main())
