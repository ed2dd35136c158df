"""Pure: Prometheus' text format, for metrics that are read anew at each scrape."""

from collections.abc import Mapping
from dataclasses import dataclass

_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


@dataclass(frozen=True, slots=True)
class Family:
    kind: str
    help: str


def counter(text: str) -> Family:
    return Family("counter", text)


def gauge(text: str) -> Family:
    return Family("gauge", text)


class Exposition:
    """The samples of one scrape. A family without samples is left out."""

    def __init__(self, families: Mapping[str, Family]) -> None:
        self._families = families
        self._lines: dict[str, list[str]] = {name: [] for name in families}

    def add(self, name: str, labels: Mapping[str, str], value: float, at: float | None = None) -> None:
        """Add a sample. `at` is the time of the measurement in Unix seconds."""
        pairs = ",".join(f'{key}="{text.translate(_ESCAPES)}"' for key, text in sorted(labels.items()))
        series = f"{name}{{{pairs}}}" if pairs else name
        timestamp = "" if at is None else f" {int(at * 1000)}"
        self._lines[name].append(f"{series} {value}{timestamp}")

    def render(self) -> str:
        text = []
        for name, family in sorted(self._families.items()):
            if self._lines[name]:
                text += [f"# HELP {name} {family.help}", f"# TYPE {name} {family.kind}", *self._lines[name]]
        return "".join(f"{line}\n" for line in text)
