"""One cluster's directory made from another's.

To the copy it is as if all its machines had lost power in the same instant.
"""

import contextlib
import dataclasses
import os
import shutil
import signal
import uuid
from collections.abc import Iterator
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.machines import client, image_users, layout, namespaces, replacements, spec, standstill
from kubette.machines.tree_copy import TreeCopy
from kubette.oci import errors, index, layers, store, store_protocol
from kubette.stdx import files

# the rest is made at each start, or is the original's own past: its logs, backups and faults
_COPIED = ("machines", "clock")
_STAGE = "copying"


def copy(source: layout.Layout, target: layout.Layout) -> spec.Cluster:
    """Fills `target`, an existing directory, but for its cluster.json, which is answered.

    The process must have one thread. Raises CommandError.
    """
    cluster = dataclasses.replace(source.load(), name=target.root.name, context_name="")
    complaints, complain = os.pipe()
    parent = os.getpid()
    child = os.fork()
    if child == 0:
        code = 1
        try:
            os.close(complaints)
            _be_copier(source, target, parent)
            code = 0
        except Exception as error:
            os.write(complain, _cause(error).encode(errors="replace"))
        finally:
            os._exit(code)
    os.close(complain)
    try:
        with open(complaints, errors="replace") as told:
            complaint = told.read()
    except BaseException:
        os.kill(child, signal.SIGTERM)
        raise
    finally:
        status = os.waitpid(child, 0)[1]
    if status:
        raise CommandError(
            f'cannot copy cluster "{source.root.name}": {complaint or "the process that copied it was killed"}'
        )
    return cluster


def _cause(error: Exception) -> str:
    if isinstance(error, RecursionError):
        return "its directories are nested too deeply"
    return f"{error.filename}: {errors.cause(error)}" if isinstance(error, OSError) and error.filename else str(error)


def _be_copier(source: layout.Layout, target: layout.Layout, parent: int) -> None:
    """In a session of its own: however the command ends, the machines are not left paused."""
    os.setsid()
    signal.signal(signal.SIGTERM, _interrupt_once)
    with client.Control(source) if source.is_running() else contextlib.nullcontext() as control:
        _become_owner(control)
        namespaces.die_with_parent(signal.SIGTERM)
        if os.getppid() != parent:
            return
        with _stage(target) as stage:
            trees = [TreeCopy(source.root / name, stage / name) for name in _COPIED if (source.root / name).exists()]
            for tree in trees if control else ():
                tree.draft()
            with standstill.of_cluster(control) if control else contextlib.nullcontext(set[int]()) as mapped:
                for tree in trees:
                    tree.finish(mapped)
            replacements.share(source, layout.Layout(stage), source.load())
            _tell_apart(layout.Layout(stage), target.image_store)


def _interrupt_once(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt


def _become_owner(control: client.Control | None) -> None:
    """Pods leave files of other users, which only root of the cluster's user namespace, or of its like, can read and
    make.
    """
    if os.geteuid() == 0:
        return
    if control is None:
        namespaces.enter_user_namespace()
        return
    with open(f"/proc/{control.status()['pid']}/ns/user") as namespace:
        namespaces.setns(namespace.fileno(), namespaces.CLONE_NEWUSER)


@contextlib.contextmanager
def _stage(target: layout.Layout) -> Iterator[Path]:
    """Half a copy is never where a later `kubette up` of this name would take it for its machines."""
    stage = target.root / _STAGE
    shutil.rmtree(stage, ignore_errors=True)
    stage.mkdir()
    try:
        yield stage
        for entry in list(stage.iterdir()):
            entry.rename(target.root / entry.name)
    finally:
        shutil.rmtree(stage, ignore_errors=True)


def _tell_apart(cluster_dir: layout.Layout, image_store: Path) -> None:
    """The store of images knows machines by their id: under the same one, an image removed from the copy would leave
    the original too.
    """
    heirs = {}
    for root, user in zip(sorted(cluster_dir.root.glob("machines/*")), image_users.of(cluster_dir), strict=True):
        if user.id:
            heirs[uuid.uuid4().hex] = user.id
            files.write_atomic(
                Path(layers.inside(str(root), store_protocol.MACHINE_ID)), f"{next(reversed(heirs))}\n", 0o444
            )
    if index.read(image_store).machines.keys() & heirs.values():
        with store.Store(image_store).editing() as contents:
            contents.machines.update(
                {new: dict(contents.machines[old]) for new, old in heirs.items() if old in contents.machines}
            )
