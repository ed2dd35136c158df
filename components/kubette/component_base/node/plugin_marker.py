"""Tells a machine's kube-proxy that a network plugin has taken over from the built-in network.

kube-proxy's pod sees no CNI configuration, so the gateway writes a file into the machine's directory of replacement
programs, which every component sees. The file exists while there is a plugin, and lists the addresses of the older pods
that are still on the built-in network.
"""

from collections.abc import Iterable
from pathlib import Path

from kubette.stdx import files

NAME = "network-plugin"


def write(directory: Path, built_in_addresses: Iterable[str] | None) -> None:
    """Record that there is a plugin, or with None that there is none. Raises OSError."""
    wanted = None if built_in_addresses is None else frozenset(built_in_addresses)
    if wanted == read(directory):
        return
    if wanted is None:
        (directory / NAME).unlink(missing_ok=True)
    else:
        files.write_atomic(directory / NAME, "\n".join(sorted(wanted)))


def read(directory: Path) -> frozenset[str] | None:
    """Return the addresses that are still on the built-in network, or None if there is no plugin."""
    try:
        return frozenset((directory / NAME).read_text().split())
    except OSError:
        return None
