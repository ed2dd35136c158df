"""Pure: the findings of one inspection of a cluster."""

from dataclasses import dataclass, field


@dataclass(slots=True)
class Sight:
    """The findings of one inspection. `wrong` has the evidence for each problem, keyed by a stable sentence."""

    seen: str = ""
    wrong: dict[str, list[str]] = field(default_factory=dict)
    unseen: list[str] = field(default_factory=list)


def count(number: int, noun: str, plural: str = "") -> str:
    return f"{number:,} {noun if number == 1 else plural or noun + 's'}"
