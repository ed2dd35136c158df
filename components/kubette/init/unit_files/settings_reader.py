"""Pure: reads typed values from a unit. An invalid one gets systemd's warning, and the earlier value stays."""

import re
import signal
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import TypeVar

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import Assignment, UnitFileError
from kubette.init.exit_status import EXIT_STATUSES
from kubette.init.priorities import WARNING

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class ExitStatusSet:
    """Exit codes and signals that count as success (or prevent or force a restart)."""

    codes: frozenset[int] = frozenset()
    signals: frozenset[int] = frozenset()

    def __contains__(self, exit_: tuple[str, int]) -> bool:
        code, status = exit_
        return status in (self.codes if code == "exited" else self.signals)


NO_STATUS = ExitStatusSet()


@dataclass(slots=True)
class Reader:
    """Reads one section. `warnings` collects the lines for the journal."""

    unit: unit_file.UnitFile
    section: str
    warnings: list[str] = field(default_factory=list)

    def warn(self, entry: Assignment, text: str, priority: int = WARNING) -> None:
        self.warnings.append(unit_file.Remark.at(entry.path, entry.line, text, priority))

    def entries(self, key: str) -> list[Assignment]:
        """Return the assignments of a list setting since the last empty one, which resets it."""
        found: list[Assignment] = []
        for entry in self.unit.assignments:
            if entry.section == self.section and entry.key == key:
                found = [*found, entry] if entry.value else []
        return found

    def value(self, key: str, parse: Callable[[str], T], default: T, complaint: str) -> T:
        """Return the last readable assignment of a single setting. `complaint` has a `{}` for a bad value."""
        result = default
        for entry in self.unit.assignments:
            if entry.section != self.section or entry.key != key:
                continue
            try:
                result = parse(entry.value) if entry.value else default
            except (ValueError, IndexError):
                self.warn(entry, complaint.format(entry.value))
        return result

    def words(self, key: str) -> list[str]:
        """Return the distinct words of a list setting, in the order of their first mention."""
        found: dict[str, None] = {}
        for entry in self.entries(key):
            try:
                found.update(dict.fromkeys(unit_file.split_words(entry.value)))
            except UnitFileError:
                self.warn(entry, f"Invalid syntax {key}={entry.value}, ignoring: Invalid argument")
        return list(found)

    def boolean(self, key: str, default: bool) -> bool:
        return self.value(key, unit_file.parse_boolean, default, "Failed to parse boolean value, ignoring: {}")

    def span(self, key: str, default: float, complaint: str = "Failed to parse sec value, ignoring: {}") -> float:
        return self.value(key, unit_file.parse_time_span, default, complaint)

    def choice(self, key: str, choices: Collection[str], default: str, what: str) -> str:
        def parse(text: str) -> str:
            if text not in choices:
                raise ValueError(text)
            return text

        return self.value(key, parse, default, f"Failed to parse {what}, ignoring: {{}}")

    def mode(self, key: str, default: int) -> int:
        def parse(text: str) -> int:
            if not re.fullmatch("[0-7]{1,5}", text):
                raise ValueError(text)
            return int(text, 8)

        return self.value(key, parse, default, "Failed to parse mode value, ignoring: {}")

    def signal(self, key: str, default: int) -> int:
        def parse(text: str) -> int:
            if (number := signal_number(text)) is None:
                raise ValueError(text)
            return number

        return self.value(key, parse, default, "Failed to parse signal name, ignoring: {}")

    def exit_statuses(self, key: str) -> ExitStatusSet:
        codes = set()
        signals = set()
        for entry in self.entries(key):
            for word in entry.value.split():
                number = signal_number(word) if not word.isdigit() else None
                if number is not None:
                    signals.add(number)
                elif word.isdigit() and int(word) <= 255:
                    codes.add(int(word))
                elif word in EXIT_STATUSES:
                    codes.add(EXIT_STATUSES[word])
                else:
                    self.warn(entry, f"Failed to parse value, ignoring: {word}")
        return ExitStatusSet(frozenset(codes), frozenset(signals))

    def note_unknown(self, applied: Collection[str], without_effect: Collection[str] = ()) -> None:
        """Warn about unknown settings, and about those that systemd knows and init does not apply, such as limits."""
        for entry in self.unit.assignments:
            if entry.section != self.section or entry.key in applied or entry.key.startswith("X-"):
                continue
            if entry.key in without_effect:
                self.warn(entry, f"{entry.key}= has no effect on this machine, ignoring.")
            else:
                self.warn(entry, f"Unknown key '{entry.key}' in section [{self.section}], ignoring.")


def signal_number(text: str) -> int | None:
    """Parse `SIGTERM`, `TERM`, `15` or `SIGRTMIN+4`. Return None if there is no such signal."""
    name = text.strip().upper()
    if name.isdigit():
        return int(name) if 0 < int(name) <= signal.SIGRTMAX else None
    if not name.startswith("SIG"):
        name = "SIG" + name
    match = re.fullmatch(r"SIGRTMIN\+(\d+)", name)
    if match:
        return signal.SIGRTMIN + int(match[1])
    found = getattr(signal, name, None)
    return int(found) if isinstance(found, signal.Signals) else None
