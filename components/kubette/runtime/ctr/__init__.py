"""containerd's `ctr` for the embedded runtime. It reads through CRI, and has the host change the image store."""

from collections.abc import Sequence


def main(argv: Sequence[str] | None = None) -> int:
    # Every boot imports this module, and few clusters ever run ctr.
    from kubette.runtime.ctr import program

    return program.main(argv)
