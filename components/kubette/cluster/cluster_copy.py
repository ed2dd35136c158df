"""Copies a cluster's disks for a fork or a checkpoint. They look as if all machines had lost power at one instant."""

import contextlib
import dataclasses
import os
from collections.abc import Callable
from pathlib import Path

from kubette.apimachinery import timestamps
from kubette.cluster import child_process, fork_mounts
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import client, layout, spec
from kubette.machines.disk import clock_errors, clocks, damage, replacements
from kubette.machines.formats import migration
from kubette.machines.host import tree_copy
from kubette.machines.isolation import namespaces, standstill
from kubette.machines.supervision import image_users
from kubette.oci import index, store
from kubette.stdx import system_errors

# Everything else is recreated at each start, or is the original's own history: its logs, backups and faults.
COPIED = ("machines", "clock", "shared-volumes")


@dataclasses.dataclass
class Copy(Operation):
    """The original's part in a fork. `target` is the fork's directory, and `running` lists the machines to pause."""

    works_in_any_format = True

    target: str
    running: list[str]
    mounts: fork_mounts.Copies = dataclasses.field(default_factory=dict, metadata=TRANSIENT)

    def command(self) -> str:
        return f"fork {Path(self.target).name}"

    def steps(self) -> Steps:
        return {"copy": self._copy}

    def _copy(self) -> None:
        target = layout.Layout(Path(self.target))

        def work(control: client.Control | None) -> None:
            try:
                _copy(self.cluster_dir, target, control, keeps_identity=False, mounts=self.mounts)
            except OSError as error:
                if any(map(Path(str(error.filename)).is_relative_to, self.mounts)):
                    raise CommandError(f"{cause_of(error)}; {fork_mounts.ADVICE}") from None
                raise

        as_owner(self.cluster_dir, "fork", work)

    def undo(self) -> None:
        resume(self.cluster_dir, self.running)


def resume(cluster_dir: layout.Layout, machines: list[str]) -> None:
    """Resume the machines that are still paused. The copying process does that itself, unless it is killed too."""
    for name in set(machines) & set(machines_in(cluster_dir, "paused")):
        with client.Control(cluster_dir) as control:
            control.call("ResumeMachine", name=name)


def copy_for_fork(source: layout.Layout, target: layout.Layout, progress: Progress) -> spec.Cluster:
    """Like `copy`, but as an operation on the original, and with the files of its writable mounts."""
    with session.recovered(source, progress) as current:
        if current.interrupted:
            raise CommandError(f'cannot fork cluster "{source.root.name}": {report.lines(source)[0]}')
        original = source.load()
        mounts = fork_mounts.choose(original, target)
        with progress.phase("Copying the machines' disks and mounts" if mounts else "Copying the machines' disks"):
            current.run(Copy(source, progress, str(target.root), machines_in(source, "running"), mounts))
        ids = [user.id for user in image_users.of(source) if user.id]
        fork = dataclasses.replace(
            original,
            forked_at=timestamps.format_time(clocks.now(source)),
            ancestor_machine_ids=(*original.ancestor_machine_ids, *ids),
        )
        return renamed(fork_mounts.redirected(fork, mounts), target)


def copy(source: layout.Layout, target: layout.Layout, keeps_identity: bool = False) -> spec.Cluster:
    """Fill the directory `target`, and return what its `cluster.json` has to hold.

    With `keeps_identity` the machines keep their IDs, so the target may only ever take the original's place.
    The process must have one thread. Raises CommandError.
    """
    as_owner(source, "copy", lambda control: _copy(source, target, control, keeps_identity, {}))
    return renamed(source.load(), target)


def as_owner(cluster_dir: layout.Layout, verb: str, work: Callable[[client.Control | None], str | None]) -> str:
    """Return the text of `work`, which runs in a child that owns the machines' files.

    `work` gets a connection to the supervisor, if the cluster is running. `verb` words the CommandError of a failure.
    """
    parent = os.getpid()

    def in_child() -> str | None:
        with client.Control(cluster_dir) if cluster_dir.is_running() else contextlib.nullcontext() as control:
            become_owner(control)
            child_process.follow(parent)
            return work(control)

    try:
        return child_process.call(in_child, cause_of)
    except CommandError as error:
        raise CommandError(f'cannot {verb} cluster "{cluster_dir.root.name}": {error}') from None


def renamed(original: spec.Cluster, target: layout.Layout) -> spec.Cluster:
    return dataclasses.replace(original, name=target.root.name, context_name="")


def machines_in(cluster_dir: layout.Layout, state: str) -> list[str]:
    if not cluster_dir.is_running():
        return []
    with client.Control(cluster_dir) as control:
        return list(control.init_pids(state))


def cause_of(error: Exception) -> str:
    if isinstance(error, RecursionError):
        return "its directories are nested too deeply"
    return (
        f"{error.filename}: {system_errors.of_transfer(error)}"
        if isinstance(error, OSError) and error.filename
        else str(error)
    )


def _copy(
    source: layout.Layout,
    target: layout.Layout,
    control: client.Control | None,
    keeps_identity: bool,
    mounts: fork_mounts.Copies,
) -> None:
    fork_mounts.check_room(mounts, target)
    for copied in mounts.values():
        copied.parent.mkdir(parents=True)
    names = COPIED if keeps_identity else (*COPIED, source.private_images.name)
    paths = {source.root / name: target.root / name for name in names} | dict(mounts)
    trees = [tree_copy.TreeCopy(path, copied) for path, copied in paths.items() if path.is_dir()]
    for tree in trees if control else ():
        tree.draft()
    with standstill.of_cluster(control) if control else contextlib.nullcontext(set[int]()) as mapped:
        # A fault may come or go during the copy.
        damages = damage.read_all(source)
        for tree in trees:
            tree.finish(mapped)
        for path in filter(Path.is_file, mounts):
            tree_copy.copy_file(path, mounts[path].parent)
        damages = damage.read_all(source) | damages
    damage.repair(target, damages.values())
    clock_errors.remove_all(target)
    replacements.share(source, target, source.load())
    if not keeps_identity:
        _tell_apart(target, target.image_store)  # First, or the migration would change the original's images.
        migration.update_machines(source, target)


def become_owner(control: client.Control | None) -> None:
    """Become root of a user namespace like the cluster's, because only it can copy the files of the pods' users."""
    if os.geteuid() == 0:
        return
    if control is None:
        namespaces.enter_user_namespace()
        return
    namespaces.join_user_namespace(control.status()["pid"])


def _tell_apart(cluster_dir: layout.Layout, image_store: Path) -> None:
    """Give the copied machines new IDs. Otherwise, removing an image from the fork would affect the original."""
    heirs = {}
    for root, user in zip(sorted(cluster_dir.root.glob("machines/*")), image_users.of(cluster_dir), strict=True):
        if user.id:
            heirs[image_users.assign_id(root)] = user.id
    if index.read(image_store).machines.keys() & heirs.values():
        with store.Store(image_store).editing() as contents:
            contents.machines.update(
                {new: dict(contents.machines[old]) for new, old in heirs.items() if old in contents.machines}
            )
