"""Pure: StartTransientUnit's properties as the unit file that they stand for."""

from collections.abc import Mapping
from typing import Any

from kubette.component_base.node.unit_file import Assignment, UnitFile

_UNIT_PROPERTIES = frozenset({"Description"})


def unit_file(properties: Mapping[str, Any]) -> UnitFile:
    """Turn properties into a unit file. Lists append, and commands such as `ExecStart` are taken literally."""
    parsed = UnitFile()
    for key, value in properties.items():
        section = "Unit" if key in _UNIT_PROPERTIES else "Service"
        if key.startswith("Exec"):
            texts = [" ".join(quote(str(word), literal=True) for word in value)]
        elif key == "Environment":
            texts = [quote(str(word)) for word in value]
        elif isinstance(value, list):
            texts = [" ".join(quote(str(word)) for word in value)]
        else:
            texts = [("yes" if value else "no") if isinstance(value, bool) else str(value).replace("%", "%%")]
        parsed.assignments.extend(Assignment(section, key, str(text)) for text in texts)
    return parsed


def quote(word: str, literal: bool = False) -> str:
    """Return a word as systemd.syntax(7) writes it; `literal` also keeps `$` from expansion."""
    escaped = word.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("%", "%%")
    return '"' + (escaped.replace("$", "$$") if literal else escaped) + '"'
