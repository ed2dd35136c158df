"""Figures as a table of Markdown."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Row:
    title: str
    unit: str


def shown(value: float | None, unit: str) -> str:
    if value is None:
        return "-"
    number = f"{value:,.0f}" if value >= 100 else f"{value:.2f}"
    return number + unit if unit.startswith("/") else f"{number} {unit}"


def show(lines: Sequence[Sequence[str]]) -> None:
    """Print a table whose first line is the header."""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for place, line in enumerate(lines):
        print("| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)) + " |")
        if place == 0:
            print("|" + "|".join("-" * (width + 2) for width in widths) + "|")


def show_sides(sides: Mapping[str, Mapping[Row, float]]) -> None:
    """Print a column for each side that was measured, and then the ratio of the first side to each other one."""
    first, *others = sides
    lines = [["", *sides, *(f"{first} ÷ {name}" for name in others)]]
    for row, value in sides[first].items():
        figures = [shown(side.get(row), row.unit) for side in sides.values()]
        ratios = [ratio(value, sides[name].get(row)) for name in others]
        lines.append([row.title, *figures, *ratios])
    show(lines)


def ratio(value: float, other: float | None) -> str:
    return f"{value / other:.2f}" if other else ""
