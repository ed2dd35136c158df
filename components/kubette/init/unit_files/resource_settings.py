"""Pure: the settings of systemd.resource-control(5) that work in unit files and in `systemctl set-property`."""

import re
from collections.abc import Callable
from dataclasses import dataclass

_POWERS = "BKMGTPE"


@dataclass(frozen=True, slots=True)
class Amount:
    """A number, or a percentage of the machine's total. If neither is set, there is no limit."""

    number: int = 0
    percent: float = 0.0

    def of(self, whole: int) -> int:
        return self.number or int(whole * self.percent / 100)


def _percent(text: str, most: float = 1e6) -> Amount:
    if not re.fullmatch(r"\d+(\.\d\d?)?%", text) or not 0 < float(text[:-1]) <= most:
        raise ValueError(text)
    return Amount(percent=float(text[:-1]))


def _number(value: float, most: int) -> Amount:
    if not 1 <= value <= most:
        raise ValueError(value)
    return Amount(int(value))


def _bytes(text: str) -> Amount:
    if not (found := re.fullmatch(rf"(\d+(?:\.\d+)?) ?([{_POWERS}]?)", text)):
        raise ValueError(text)
    return _number(float(found[1]) * 1024 ** _POWERS.index(found[2]), 1 << 62)


def _limit(absolute: Callable[[str], Amount]) -> Callable[[str], Amount]:
    return lambda text: (
        Amount() if text == "infinity" else _percent(text, 100) if text.endswith("%") else absolute(text)
    )


@dataclass(frozen=True, slots=True)
class Setting:
    controller: str
    meaning: str  # the setting's name in systemd's warnings
    parse: Callable[[str], Amount]  # raises ValueError


SETTINGS = {
    "CPUQuota": Setting("cpu", "CPU quota", _percent),
    "CPUWeight": Setting("cpu", "CPU weight", lambda text: _number(1 if text == "idle" else int(text), 10_000)),
    "MemoryMax": Setting("memory", "memory limit", _limit(_bytes)),
    "TasksMax": Setting("pids", "maximum tasks value", _limit(lambda text: _number(min(int(text), 1 << 22), 1 << 22))),
}
