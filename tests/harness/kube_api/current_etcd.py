"""The real etcd of the benchmarks and the judge scripts. `scripts/test --judges` unpacks it.

Upstream's API server asks for a watch's progress only from etcd 3.4.31 and 3.5.13 on. With an older etcd, such as
Debian 12's, it cannot serve consistent lists from its cache, so a comparison would flatter kubette.
"""

import contextlib
import functools
import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness.session import judges
from kubette.cluster.errors import ConfigError
from kubette.cluster.upstream import etcd_support, inspection
from kubette.component_base.installation.foreign_program import ForeignProgram


def command() -> list[str]:
    """Return the program's command. Exit if the program is missing or too old."""
    return [_installed().source]


def title() -> str:
    """Return the program's name and version. Exit if the program is missing or too old."""
    return f"etcd {_installed().version}"


@contextlib.contextmanager
def added_to(directory: Path) -> Iterator[Path]:
    """Yield a directory for `--upstream` with the programs of `directory`, and with this etcd if it has none."""
    if os.path.lexists(directory / "etcd"):
        checked(directory / "etcd")
        yield directory.absolute()
        return
    with tempfile.TemporaryDirectory(prefix="kubette-upstream-") as links:
        for program in (*directory.absolute().glob("kube*"), Path(_installed().source)):
            Path(links, program.name).symlink_to(program)
        yield Path(links)


def checked(path: Path) -> ForeignProgram:
    """Identify an etcd. Exit if it is none, or if it is too old."""
    try:
        etcd = inspection.upstream(path)
    except ConfigError as error:
        sys.exit(f"error: {error}")
    if etcd_support.is_too_old(etcd.version):
        sys.exit(
            f"error: cannot compare with {path}: it is etcd {etcd.version}, and upstream's API server needs at least "
            "3.4.31 or 3.5.13 to serve lists from its cache; remove it, and run scripts/test --judges"
        )
    return etcd


@functools.cache
def _installed() -> ForeignProgram:
    path = judges.find(judges.CURRENT_ETCD)
    if path is None:
        sys.exit(f"error: {judges.missing(judges.CURRENT_ETCD)}")
    return checked(Path(path))
