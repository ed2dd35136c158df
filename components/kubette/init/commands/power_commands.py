"""Implements `reboot`, `poweroff`, `halt` and `shutdown`, as in systemd's halt(8) and shutdown(8).

A scheduled shutdown is a transient unit that sleeps, so that it outlives the shell it was typed in; `shutdown -c` stops
it. Machines keep no list of logins, so a wall message reaches nobody.
"""

import getopt
import re
import sys
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from kubette.init.commands import getopt_options
from kubette.init.commands.bus import Bus, BusError, NotBooted
from kubette.init.commands.systemctl_options import UsageError
from kubette.stdx.clock import SYSTEM_CLOCK

SCHEDULED = "scheduled-shutdown.service"
# A machine can be down within milliseconds. Ansible runs `shutdown -r 0`, and fails if that command is killed.
_DELAY_S_MIN = 1.0
_METHODS = {"reboot": "Reboot", "poweroff": "PowerOff", "halt": "Halt"}
_TITLES = {"reboot": "Reboot", "poweroff": "Shutdown", "halt": "Shutdown"}

_HELP = """{name} [OPTIONS...]

{title} this machine of the cluster. Your own computer keeps running.

Options:
     --help      Print this text
     --halt      Act as the command halt
  -p --poweroff  Act as the command poweroff
     --reboot    Act as the command reboot
  -f --force     Do not stop the units in order first
  -d --no-wtmp   Changes nothing, because init records every shutdown
     --no-wall   Changes nothing, because no users are warned"""
_SHUTDOWN_HELP = """shutdown [OPTIONS...] [TIME] [MESSAGE...]

Stop this machine of the cluster. TIME is now, +MINUTES or HH:MM, and +1 if you leave it out.
The message is shown to nobody.

Options:
     --help      Print this text
  -H --halt      End with the command halt
  -P --poweroff  End with the command poweroff, which is the default
  -r --reboot    Start again afterwards
  -h             Another way to ask for the default
     --no-wall   Changes nothing, because no users are warned
  -k             Only pretend, and leave the machine running
  -c             Call off a shutdown that is still waiting
     --show      Print when a waiting shutdown is due"""


def main(name: str, argv: Sequence[str]) -> int:
    """Run the command of that name; returns the exit code."""
    try:
        return _shutdown(argv) if name == "shutdown" else _now(name, argv)
    except (UsageError, BusError) as error:
        print(error, file=sys.stderr)
    except NotBooted:
        print("System has not been booted with systemd as init system (PID 1). Can't operate.", file=sys.stderr)
        print("Failed to connect to bus: Host is down", file=sys.stderr)
    return 1


def _options(name: str, argv: Sequence[str], short: str, long: Sequence[str]) -> tuple[set[str], list[str]]:
    try:
        found, words = getopt.gnu_getopt(list(argv), short, list(long))
    except getopt.GetoptError as error:
        raise getopt_options.usage_error(name, error) from None
    return {option.lstrip("-") for option, _ in found}, words


def _now(name: str, argv: Sequence[str]) -> int:
    given, words = _options(name, argv, "pfd", ("help", "halt", "poweroff", "reboot", "force", "no-wtmp", "no-wall"))
    if "help" in given:
        titles = {"reboot": "Reboot", "poweroff": "Power off", "halt": "Halt"}
        print(_HELP.format(name=name, title=titles[name]))
        return 0
    if words:
        raise UsageError("Too many arguments.")
    verb = next((verb for verb in _METHODS if verb in given), "poweroff" if "p" in given else name)
    is_forced = bool(given & {"f", "force"})
    Bus().call(_METHODS[verb], force=is_forced, silent=is_forced)
    return 0


def _shutdown(argv: Sequence[str]) -> int:
    given, words = _options("shutdown", argv, "HPrhck", ("help", "halt", "poweroff", "reboot", "no-wall", "show"))
    if "help" in given:
        print(_SHUTDOWN_HELP)
        return 0
    bus = Bus()
    if "show" in given:
        unit = bus.call("GetUnit", name=SCHEDULED)
        if unit["ActiveState"] != "active":
            print("No scheduled shutdown.", file=sys.stderr)
            return 1
        print(unit["Description"], file=sys.stderr)
        return 0
    if "c" in given:
        _cancel(bus)
        return 0
    verb = "reboot" if given & {"r", "reboot"} else "halt" if given & {"H", "halt"} else "poweroff"
    now = datetime.fromtimestamp(SYSTEM_CLOCK.wall(), UTC).astimezone()
    time = words[0] if words else "+1"
    delay = delay_of(time, now)
    _cancel(bus)
    if time == "now" and "k" not in given:
        bus.call(_METHODS[verb])
        return 0
    when = (now + delay).strftime("%a %Y-%m-%d %H:%M:%S %Z")
    description = f"{_TITLES[verb]} scheduled for {when}, use 'shutdown -c' to cancel."
    delay_s = max(delay.total_seconds(), _DELAY_S_MIN)
    action = "true" if "k" in given else f"systemctl {verb}"
    command = ["/bin/sh", "-c", f"sleep {delay_s:.0f}; exec {action}"]
    bus.call("StartTransientUnit", name=SCHEDULED, properties={"Description": description, "ExecStart": command})
    print(description, file=sys.stderr)
    return 0


def _cancel(bus: Bus) -> None:
    if bus.call("GetUnit", name=SCHEDULED)["LoadState"] != "not-found":
        bus.call("StopUnit", name=SCHEDULED, wait=True)
        bus.call("ResetFailedUnit", name=SCHEDULED)


def delay_of(time: str, now: datetime) -> timedelta:
    """Return the time until `now`, `+MINUTES` or the next `HH:MM`."""
    if time in ("now", "+0"):
        return timedelta()
    if match := re.fullmatch(r"\+?([0-9]{1,6})", time):
        return timedelta(minutes=int(match[1]))
    if (match := re.fullmatch(r"([0-9]{1,2}):([0-9]{2})", time)) and int(match[1]) < 24 and int(match[2]) < 60:
        then = now.replace(hour=int(match[1]), minute=int(match[2]), second=0, microsecond=0)
        return then - now if then > now else then + timedelta(days=1) - now
    raise UsageError(f"Failed to parse time specification: {time}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
