"""`hostnamectl`: shows and sets the machine's hostnames and description (hostnamectl(1)).

The real one asks a service of its own; here the command reads and writes the files itself: /etc/hostname,
/etc/machine-info.
"""

import json
import os
import platform
import shlex
import socket
import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.node import hostname, unit_file
from kubette.init.commands.systemctl_options import UsageError
from kubette.stdx import boot_id, files, input_files, saved_text

_STATIC = Path("/etc/hostname")
_INFO = Path("/etc/machine-info")
_CHASSIS = ("desktop", "laptop", "convertible", "server", "tablet", "handset", "watch", "embedded", "vm", "container")
# Command → (variable of /etc/machine-info, its default, its name in messages).
_SETTINGS = {
    "icon-name": ("ICON_NAME", "computer-container", "icon name"),
    "chassis": ("CHASSIS", "container", "chassis"),
    "deployment": ("DEPLOYMENT", "", "deployment"),
    "location": ("LOCATION", "", "location"),
}
_HELP = """hostnamectl [OPTIONS...] COMMAND ...

Show or change what this machine is called. A kubelet names its Node after the hostname.

Commands:
  status                 Print the machine's names and its operating system
  hostname [NAME]        Print the hostname, or change it to NAME
  icon-name [NAME]       Print or change the icon that desktops would show
  chassis [NAME]         Print or change the kind of machine, such as server or vm
  deployment [NAME]      Print or change its purpose, such as staging
  location [NAME]        Print or change a note on where it stands

Options:
  -h --help              Print this text
     --version           Print which release this is
     --no-ask-password   Changes nothing, because this command never asks
     --transient         Use just the kernel's name, which lasts until a reboot
     --static            Use just the name in /etc/hostname
     --pretty            Use just the name for people, which may be any text
     --json=pretty|short|off
                         Print the status for a program to read"""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command; returns the exit code."""
    words = sys.argv[1:] if argv is None else list(argv)
    if "--version" in words:
        print("systemd 252 (kubette-init)")
        return 0
    if "--help" in words or "-h" in words:
        print(_HELP)
        return 0
    try:
        return _run(words)
    except UsageError as error:
        print(error, file=sys.stderr)
    except OSError as error:
        print(f"Could not set property: {error.strerror}", file=sys.stderr)
    return 1


def _run(words: list[str]) -> int:
    which = set()
    form = "off"
    names = []
    for word in words:
        option, _, value = word.partition("=")
        if word in ("--static", "--transient", "--pretty"):
            which.add(word.removeprefix("--"))
        elif option == "--json" and value in ("pretty", "short", "off"):
            form = value
        elif word == "-j":
            form = "short"
        elif word.startswith("-") and word != "--no-ask-password":
            raise UsageError(f"hostnamectl: unrecognized option '{word}'")
        elif not word.startswith("-"):
            names.append(word)
    command, *given = names or ["status"]
    command = command.removeprefix("set-")  # The commands had this prefix until systemd 249.
    if len(given) > 1:
        raise UsageError("Too many arguments.")
    if command == "status":
        return _status(which, form)
    if command == "hostname":
        return _set_name(given[0], which) if given else _status(which or {"current"}, "off")
    if command not in _SETTINGS:
        raise UsageError(f"Unknown command verb {names[0]}.")
    variable, default, title = _SETTINGS[command]
    if not given:
        print(_info().get(variable, default))
        return 0
    if command == "chassis" and given[0] and given[0] not in _CHASSIS:
        raise UsageError(f"Could not set {title}: Invalid chassis '{given[0]}'")
    _write_info(variable, given[0])
    return 0


def _read(path: Path) -> str:
    try:
        return saved_text.decode(input_files.read(path))
    except (OSError, saved_text.TextError):
        return ""


def _variables(path: Path) -> dict[str, str]:
    return unit_file.parse_environment_file(_read(path))


def _info() -> dict[str, str]:
    return _variables(_INFO)


def _write_info(variable: str, value: str) -> None:
    """Set a variable in /etc/machine-info. An empty value removes it."""
    kept = {name: each for name, each in (_info() | {variable: value}).items() if each}
    files.write_atomic(_INFO, "".join(f"{name}={shlex.quote(each)}\n" for name, each in kept.items()))


def _set_name(text: str, which: set[str]) -> int:
    """Set all three hostnames, or those that options select. An invalid name is kept as the pretty one."""
    chosen = which or {"static", "transient", "pretty"}
    name = text
    if "pretty" in chosen:
        is_plain = not which and hostname.is_valid(text)
        _write_info("PRETTY_HOSTNAME", "" if is_plain else text)
        name = text if is_plain else hostname.simplified(text)
    for kind in ("static", "transient"):
        if kind in chosen and name and not hostname.is_valid(name):
            raise UsageError(f"Could not set {kind} hostname: Invalid {kind} hostname '{name}'")
    if "static" in chosen:
        files.write_atomic(_STATIC, f"{name}\n")
    if chosen & {"static", "transient"} and name:
        socket.sethostname(name)
    return 0


def _status(which: set[str], form: str) -> int:
    info = _info()
    release = _variables(Path("/etc/os-release"))
    current = os.uname().nodename
    static = hostname.of_file(_read(_STATIC))
    pretty = info.get("PRETTY_HOSTNAME", "")
    if which:
        print(
            next(
                text
                for kind, text in (("static", static), ("pretty", pretty), ("transient", current), ("current", current))
                if kind in which
            )
        )
        return 0
    if form != "off":
        described = {
            "Hostname": current,
            "StaticHostname": static or None,
            "PrettyHostname": pretty or None,
            "IconName": info.get("ICON_NAME", "computer-container"),
            "Chassis": info.get("CHASSIS", "container"),
            "Deployment": info.get("DEPLOYMENT"),
            "Location": info.get("LOCATION"),
            "KernelName": "Linux",
            "KernelRelease": os.uname().release,
            "OperatingSystemPrettyName": release.get("PRETTY_NAME"),
        }
        print(json.dumps(described, indent="\t" if form == "pretty" else None, ensure_ascii=False))
        return 0
    rows = (
        ("Static hostname", static or "(unset)"),
        ("Pretty hostname", pretty if pretty != static else ""),
        ("Transient hostname", current if current != static else ""),
        ("Icon name", info.get("ICON_NAME", "computer-container")),
        ("Chassis", info.get("CHASSIS", "container")),
        ("Deployment", info.get("DEPLOYMENT", "")),
        ("Location", info.get("LOCATION", "")),
        ("Machine ID", _read(Path("/etc/machine-id")).strip()),
        ("Boot ID", boot_id.read().replace("-", "")),
        ("Virtualization", "container-other"),
        ("Operating System", release.get("PRETTY_NAME", "")),
        ("Kernel", f"Linux {os.uname().release}"),
        ("Architecture", {"x86_64": "x86-64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())),
    )
    shown = [(name, text) for name, text in rows if text]
    width = max(len(name) for name, _ in shown)
    print("\n".join(f"{name:>{width}}: {text}" for name, text in shown))
    return 0


if __name__ == "__main__":
    sys.exit(main())
