"""Pure: the mistakes at which systemd stops reading a file (load-fragment.c).

In a unit's own file, such a mistake makes the unit unusable. In a drop-in, only the rest of that drop-in is lost.
A value that begins with `-` is never fatal, and is merely ignored.
"""

from collections.abc import Mapping

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import Assignment, Remark, UnitFile, UnitFileError
from kubette.init.priorities import ERR, WARNING
from kubette.init.unit_files.service_spec import EXEC_KEYS


def usable_part(parsed: UnitFile, specifiers: Mapping[str, str]) -> tuple[UnitFile, bool]:
    """Return the usable part of a file, and whether it has a fatal mistake."""
    usable = UnitFile([], list(parsed.warnings), parsed.sections)
    for entry in parsed.assignments:
        is_optional = entry.value.startswith("-")
        mistake = _mistake(entry, specifiers, ", ignoring" if is_optional else "")
        if not mistake:
            usable.assignments.append(entry)
            continue
        usable.warnings.append(Remark.at(entry.path, entry.line, mistake, WARNING if is_optional else ERR))
        if not is_optional:
            return usable, True
    return usable, False


def _mistake(entry: Assignment, specifiers: Mapping[str, str], ignoring: str) -> str:
    if entry.section != "Service" or not entry.value:
        return ""
    if entry.key in EXEC_KEYS:
        return _command_mistake(entry.value, specifiers, ignoring)
    if entry.key == "WorkingDirectory":
        path = unit_file.expand_specifiers(entry.value.removeprefix("-"), specifiers)
        if path != "~" and not path.startswith("/"):
            return f"WorkingDirectory= path is not absolute{ignoring}: {path}"
    return ""


def _command_mistake(line: str, specifiers: Mapping[str, str], ignoring: str) -> str:
    try:
        commands = unit_file.parse_exec(line)
    except UnitFileError as error:
        return f'{error}, ignoring: "{line}"'
    for command in commands:
        path = unit_file.expand_specifiers(command.path, specifiers)
        if path.endswith("/"):
            return f"Executable path specifies a directory{ignoring}: {path}"
        if "/" in path and not path.startswith("/"):
            return f"Neither a valid executable name nor an absolute path{ignoring}: {path}"
        for word in command.argv:
            if unit_file.has_unknown_specifier(word):
                return f"Failed to resolve unit specifiers in {word}{ignoring}: Invalid slot"
    return ""
