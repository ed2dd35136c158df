"""The exercise that is set up in a cluster, and its record `lab.json`.

The record holds the exercise itself. So an attempt outlasts an upgrade of kubette or a change of a teacher's file, and
a request from a machine makes the host read no such file.
"""

import dataclasses
import json

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import lock
from kubette.machines import layout
from kubette.machines.formats import documents
from kubette.stdx import files
from kubette.tools.checkpoints import storage
from kubette.tools.lab import library
from kubette.tools.lab.exercise import Exercise
from kubette.tools.lab.session import Session


@dataclasses.dataclass
class Attempt:
    source: library.Source
    checkpoint: str = ""  # It holds the cluster from before the setup. A migrated attempt may have none.
    following: str = ""  # This is the argument of `kubette lab start` for the next exercise.
    exam_task: int = 0
    step: int = 0
    hints: int = 0
    is_set_up: bool = False
    has_passed: bool = False
    has_seen_solution: bool = False
    started_at: float = 0.0  # It tells apart the attempts that begin from one checkpoint.
    setup_files: list[str] = dataclasses.field(default_factory=list)  # The setup has written these on the desk.
    untouched: str = ""  # This is a digest of the objects and files as the setup has left them.

    @property
    def name(self) -> str:
        return self.source.name

    @property
    def exercise(self) -> Exercise:
        return self.source.exercise(self.step)

    def session(self, cluster_dir: layout.Layout) -> Session:
        """Return the shells for this exercise. A teacher's scripts may be about root's kubeconfig, so they get it."""
        return Session(cluster_dir, as_admin=self.source.is_own)

    def save(self, cluster_dir: layout.Layout) -> None:
        record = {"active": self.name, **dataclasses.asdict(self)}
        files.write_atomic(cluster_dir.lab_file, json.dumps(record) + "\n", durable=True)


def read(cluster_dir: layout.Layout) -> Attempt | None:
    try:
        record = documents.attempt(cluster_dir)
        if record is None:
            return None
        del record["active"]
        return Attempt(library.Source(**record.pop("source")), **record)
    except documents.DAMAGE:
        raise CommandError(
            f"cannot read {cluster_dir.lab_file}: it is damaged; delete it, and look for the state before the exercise "
            "in kubette checkpoint --list"
        ) from None


def is_being_set_up(cluster_dir: layout.Layout, current: Attempt) -> bool:
    """Return whether a setup is still running, and was not interrupted. The caller must not hold the cluster's lock."""
    return not current.is_set_up and lock.is_held(cluster_dir)


def session_after_reset(cluster_dir: layout.Layout) -> Session:
    """Return a session that judges which exercises suit the cluster once the present one has been undone.

    That one may have changed the machines' roles, as by joining a control plane.
    """
    current = read(cluster_dir)
    if current and current.checkpoint:
        start = storage.named(cluster_dir, current.checkpoint).disks
        if start.cluster_file.exists():
            return Session(cluster_dir, cluster=start.load())
    return Session(cluster_dir)
