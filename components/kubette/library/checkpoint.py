"""`Checkpoint`, a saved state of a cluster."""

from __future__ import annotations

import dataclasses
import functools
from typing import TYPE_CHECKING

from kubette.machines import layout

if TYPE_CHECKING:
    from kubette.tools.checkpoints.storage import Stored


@dataclasses.dataclass(frozen=True, slots=True)
class Checkpoint:
    """A state to which `Cluster.rollback` can return. Get one from `Cluster.checkpoint` or `Cluster.checkpoints`.

    `name` is its name on the command line, and `created` is the Unix time at which it was made.
    A checkpoint lasts until you delete it or destroy its cluster.
    """

    name: str
    created: float
    cluster_dir: layout.Layout = dataclasses.field(repr=False)

    def delete(self) -> None:
        """Free the checkpoint's disk space. The cluster does not change."""
        from kubette.library import jobs, worker

        job = functools.partial(jobs.delete_checkpoint, self.cluster_dir, self.name)
        worker.call(job, self.cluster_dir.root.parent)


def checkpoint_of(cluster_dir: layout.Layout, stored: Stored) -> Checkpoint:
    return Checkpoint(stored.name, stored.description().created, cluster_dir)
