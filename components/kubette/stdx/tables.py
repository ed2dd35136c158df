"""Pure: rows of text as aligned columns."""

from collections.abc import Sequence

from kubette.stdx.printable import Printable, printable


def table(rows: Sequence[tuple[str, ...]]) -> Printable:
    """Format rows as kubectl does, with three spaces between the columns."""
    shown = [tuple(map(printable, row)) for row in rows]
    widths = column_widths(shown)
    return printable(*("   ".join(padded(row, widths)).rstrip() for row in shown))


def column_widths(rows: Sequence[Sequence[str]]) -> list[int]:
    return [max(map(len, column)) for column in zip(*rows, strict=False)]


def padded(row: Sequence[str], widths: Sequence[int]) -> list[str]:
    return [cell.ljust(width) for cell, width in zip(row, widths, strict=True)]
