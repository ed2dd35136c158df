"""Pure: aligns columns as Go's tabwriter does with kubeadm's settings (minimum width 10, padding 3)."""

from collections.abc import Sequence

_LEAST = 10
_PADDING = 3


def render(rows: Sequence[Sequence[str]]) -> str:
    """Return the rows as aligned lines. The last cell of a row widens no column."""
    columns = max((len(row) for row in rows), default=0)
    widths = [_LEAST] * columns
    for row in rows:
        for column, cell in enumerate(row[:-1]):
            widths[column] = max(widths[column], len(cell) + _PADDING)
    return "\n".join("".join(map(str.ljust, row[:-1], widths)) + row[-1] for row in rows)


def short_duration(seconds: float) -> str:
    """Format a duration like apimachinery's ShortHumanDuration, as in `5m`, `364d` or `9y`."""
    if seconds < -1:
        return "<invalid>"
    if seconds < 0:
        return "0s"
    for unit, length, limit in (("s", 1, 60), ("m", 60, 3600), ("h", 3600, 86400), ("d", 86400, 365 * 86400)):
        if seconds < limit:
            return f"{int(seconds // length)}{unit}"
    return f"{int(seconds // (365 * 86400))}y"
