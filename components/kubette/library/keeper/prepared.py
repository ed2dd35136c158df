"""Prepared states: stopped clusters that are only ever copied, in `$KUBETTE_HOME/.pytest/prepared/SHAPE/SOURCE/`.

A state gets its name by a rename when it is whole. Whoever makes, copies or removes one holds the lock of its shape, so
that of many workers one prepares and the others wait.
"""

import contextlib
import hashlib
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from kubette.cluster.errors import ClusterError
from kubette.component_base.installation import shipped_files
from kubette.library.keeper import runs
from kubette.machines import layout, spec
from kubette.machines.host import ownership
from kubette.stdx import package
from kubette.stdx.clock import SYSTEM_CLOCK

AGE_S_MAX = 12 * 3600.0  # a test may join a node with the bootstrap token, which lasts a day
_DIGEST_LENGTH = 16


class States:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._source = _source_digest()

    @contextlib.contextmanager
    def of(self, cluster: spec.Cluster, hollow_config: bytes) -> Iterator[layout.Layout]:
        """Lock the prepared state for such a cluster, and yield its directory, which may not exist yet."""
        self._remove_old()
        folder = self._folder / _digest(json.dumps(cluster.to_json()).encode() + hollow_config)
        with runs.locked(folder):
            yield layout.Layout(folder / self._source)

    def _remove_old(self) -> None:
        for folder in self._folder.glob("[0-9a-f]" * _DIGEST_LENGTH):
            with contextlib.suppress(OSError, ClusterError), contextlib.ExitStack() as stack:
                stack.callback(os.close, runs.lock(folder, wait=False))
                for state in map(layout.Layout, list(folder.iterdir())):
                    if not ownership.is_ours(state.root):
                        continue
                    if not state.exists() or abs(SYSTEM_CLOCK.wall() - state.cluster_file.stat().st_mtime) > AGE_S_MAX:
                        discard(state)


def discard(state: layout.Layout) -> None:
    """Delete a prepared state. Its `cluster.json` goes first, so that a partly deleted state is never used."""
    ownership.remove(state.cluster_file)
    ownership.remove(state.root)
    if state.root.exists():
        raise ownership.refusal("remove", state.root)


def _source_digest() -> str:
    """Hash all that decides what a new cluster is like: this package, and the Python that its machines see."""
    source = Path(package.DIRECTORY)
    total = hashlib.sha256(f"{sys.version} {sys.base_prefix} {source} {os.geteuid()}".encode())
    # In a checkout, the manifests and the units are outside the package.
    beside = [tree for tree in (shipped_files.MANIFESTS, shipped_files.UNITS) if not tree.is_relative_to(source)]
    for tree in (source, *beside):
        for folder, inner, names in os.walk(tree, followlinks=True):
            inner[:] = sorted(name for name in inner if name not in ("__pycache__", "examples"))
            for name in sorted(names):
                total.update(name.encode() + Path(folder, name).read_bytes())
    return _digest(total.digest())


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:_DIGEST_LENGTH]
