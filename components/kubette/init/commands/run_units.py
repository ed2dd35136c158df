"""Pure: turns the command line of `systemd-run` into the texts of unit files."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence

from kubette.init.commands.systemctl_options import UsageError, escaped
from kubette.init.unit_files import service_spec
from kubette.init.unit_files.transient_properties import quote

Given = Mapping[str, list[str]]

_SETTINGS = {
    "service-type": "Type",
    "uid": "User",
    "gid": "Group",
    "nice": "Nice",
    "working-directory": "WorkingDirectory",
}
_SWITCHES = {"remain-after-exit": "RemainAfterExit=yes", "send-sighup": "SendSIGHUP=yes"}
_TIMES = {
    "on-active": "OnActiveSec",
    "on-boot": "OnBootSec",
    "on-startup": "OnStartupSec",
    "on-unit-active": "OnUnitActiveSec",
    "on-unit-inactive": "OnUnitInactiveSec",
    "on-calendar": "OnCalendar",
}
OPTIONS = {
    **{f"{name}=": "" for name in (*_SETTINGS, *_TIMES, "timer-property", "slice", "description")},
    **dict.fromkeys(("version", "no-ask-password", "system", "scope", "no-block", "wait", "send-sighup"), ""),
    "help": "h",
    "unit=": "u",
    "property=": "p",
    "setenv=": "E",
    "remain-after-exit": "r",
    "same-dir": "d",
    "pty": "t",
    "pipe": "P",
    "quiet": "q",
    "collect": "G",
    "shell": "S",
}


def shares_streams(given: Given) -> bool:
    return "pipe" in given or "pty" in given


def kind_of(given: Given) -> str:
    """Return the type of the unit to start. Raises UsageError if the options do not fit together."""
    has_timer = any(name in given for name in (*_TIMES, "timer-property"))
    is_scope = "scope" in given
    conflicts = {
        "Timer options are not supported in --scope mode.": has_timer and is_scope,
        "--pty/--pipe is not compatible in timer or --scope mode.": shares_streams(given) and (has_timer or is_scope),
        "--pty/--pipe is not compatible with --no-block.": shares_streams(given) and "no-block" in given,
        "--wait may not be combined with --no-block.": "wait" in given and "no-block" in given,
        "--wait may not be combined with path, socket or timer operations.": "wait" in given and has_timer,
        "--wait may not be combined with --scope.": "wait" in given and is_scope,
    }
    for text, applies in conflicts.items():
        if applies:
            raise UsageError(text)
    return "timer" if has_timer else "scope" if is_scope else "service"


def stem_of(name: str) -> str:
    stem, _, suffix = name.rpartition(".")
    return escaped(stem if stem and suffix in ("service", "scope", "timer") else name)


def texts(stem: str, given: Given, command: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each unit by its name. A timer without a command triggers an existing service."""
    kind = kind_of(given)
    title = given.get("description", [shlex.join(command)])[-1]
    description = "Description=" + " ".join(title.splitlines())
    settings = [description, *_settings(given, _SETTINGS), *given.get("property", ())]
    settings += [setting for name, setting in _SWITCHES.items() if name in given]
    settings += [f"Slice={name.removesuffix('.slice')}.slice" for name in given.get("slice", ())]
    if kind == "scope":
        return {f"{stem}.scope": _text("Scope", settings)}
    found = {}
    if command:
        lines = [f"Environment={quote(f'{name}={value}')}\n" for name, value in environment.items()]
        lines.append(f"ExecStart={' '.join(map(quote, command))}\n")
        found[f"{stem}.service"] = _text("Service", settings) + "".join(lines)
    if kind == "timer":
        times = [*_settings(given, _TIMES), "RemainAfterElapse=no", *given.get("timer-property", ())]
        found[f"{stem}.timer"] = _text("Timer", [description, *times])
    return found


def _settings(given: Given, keys: Mapping[str, str]) -> Iterator[str]:
    for option, key in keys.items():
        for value in given.get(option, ()):
            yield f"{key}={value}"


def _text(section: str, settings: Iterable[str]) -> str:
    common = "[Unit]\n"
    own = f"[{section}]\n"
    for setting in settings:
        key, equals, _ = setting.partition("=")
        if not equals or "\n" in setting:
            raise UsageError(f"Not an assignment: {setting}")
        # Specifiers mean nothing on the command line. A sign at the end is that of a percentage.
        line = re.sub("%(?=.)", "%%", setting) + "\n"
        if service_spec.is_of_unit_section(key):
            common += line
        else:
            own += line
    return f"# systemd-run has made this unit. It is removed when it has ended.\n{common}\n{own}"
