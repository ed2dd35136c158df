"""Formats ctr's tables."""

from collections.abc import Sequence

from kubette.runtime.crictl.client import Failure
from kubette.runtime.ctr.options import Options


def listing(options: Options, header: Sequence[str], rows: Sequence[Sequence[str]], gap: int = 1) -> str:
    if options.args:
        raise Failure("kubette's embedded runtime has no filters; use grep instead")
    if options.quiet:
        return "\n".join(row[0] for row in rows)
    widths = [max(map(len, column)) + gap for column in zip(header, *rows, strict=True)]
    return "\n".join("".join(map(str.ljust, row, widths)) for row in (header, *rows))


def transfer(status: str, names: Sequence[str], descriptors: Sequence[str], total_bytes: int, took_s: float) -> str:
    """Return the last frame of ctr's progress display, without the rows of single blobs."""
    # The real ctr also cuts names, and shows their hyphens as spaces.
    rows = [f"{name.replace('-', ' '):40.40}\tsaved\t" for name in names]
    summary = f"{status}\telapsed: {took_s:<4.1f}s\ttotal: {size(total_bytes):>7.6}\t({size(total_bytes / took_s)}/s)\t"
    return "\n".join([*rows, *descriptors, summary])


def size(count: float) -> str:
    for unit in ("B", "KiB", "MiB"):
        if count < 1024:
            return f"{count:.1f} {unit}"
        count /= 1024
    return f"{count:.1f} GiB"
