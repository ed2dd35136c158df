"""The notification socket, through which services report their state (sd_notify(3))."""

from kubette.init import priorities
from kubette.init.manager import Manager
from kubette.init.output import datagrams
from kubette.init.units import unit_events
from kubette.init.units.service_environment import NOTIFY_SOCKET
from kubette.init.units.service_runner import ServiceRunner

MESSAGE_BYTES_MAX = 4096
STATUS_CHARACTERS_MAX = 1024
_DIGITS_MAX = 20


class NotifySocket:
    """Reads notifications and passes them to the services' runners."""

    def __init__(self, manager: Manager, path: str = NOTIFY_SOCKET) -> None:
        self._manager = manager
        self._listener = datagrams.Listener(path, MESSAGE_BYTES_MAX, self._receive)

    def drain(self) -> None:
        """Read all pending messages. This precedes exits, so that READY=1 of a process that has ended counts."""
        self._listener.drain()

    def _receive(self, datagram: datagrams.Datagram) -> None:
        runner = self._manager.unit_of_pid(datagram.pid)
        variables = _parse(datagram.data)
        if runner is None or "BARRIER" in variables:  # A barrier only waits until its descriptor is closed.
            return
        if refusal := _refusal(runner, datagram.pid):
            runner.log(priorities.WARNING, f"Got notification message from PID {datagram.pid}, but {refusal}")
        else:
            self._tell(runner, variables)

    def _tell(self, runner: ServiceRunner, variables: dict[str, str]) -> None:
        if pid := _number(runner, variables, "MAINPID"):
            runner.set_main_pid(pid)
        if microseconds := _number(runner, variables, "EXTEND_TIMEOUT_USEC"):
            runner.extend_timeout(microseconds / 1e6)
        if "STATUS" in variables:
            runner.status_text = variables["STATUS"][:STATUS_CHARACTERS_MAX]
        if variables.get("WATCHDOG") == "1":
            runner.feed_watchdog()
        elif variables.get("WATCHDOG") == "trigger":
            runner.handle(unit_events.WatchdogExpired())
        if variables.get("READY") == "1":
            runner.handle(unit_events.Ready())
        elif variables.get("STOPPING") == "1":
            runner.handle(unit_events.Stopping())
        elif "STATUS" in variables:
            self._manager.changed(runner.name)


def _refusal(runner: ServiceRunner, sender: int) -> str:
    """Return why NotifyAccess= refuses a sender, or an empty string."""
    access = runner.spec.notify_access
    if access == "none":
        return "reception is disabled."
    allowed = {"main": runner.main_pid} | ({"control": runner.control_pid} if access == "exec" else {})
    if access == "all" or sender in allowed.values():
        return ""
    known = " and ".join(f"{role} PID {pid}" for role, pid in allowed.items() if pid)
    unknown = "main PID and control PID which are" if access == "exec" else "main PID which is"
    return f"reception only permitted for {known or unknown + ' currently not known'}"


def _number(runner: ServiceRunner, variables: dict[str, str], name: str) -> int:
    text = variables.get(name, "0")
    if text.isdecimal() and len(text) <= _DIGITS_MAX:
        return int(text)
    runner.log(priorities.WARNING, f"Failed to parse {name}= field in notification message, ignoring: {text}")
    return 0


def _parse(data: bytes) -> dict[str, str]:
    pairs = (line.partition("=") for line in data.decode(errors="replace").split("\n"))
    return {name: value for name, separator, value in pairs if separator}
