"""Loads images from archives into a cluster, and removes those that were loaded only for temporary clusters.

A loaded name is known only to the machines that got it. All clusters share one image store, so the layers outlive their
cluster, and the next load finds them unpacked. A temporary cluster, such as a test's, has an owner. The store lists the
images that owners have added, and `release` removes them when their last owner is done.
The calling process must have a single thread, and stays in the store's user namespace.
"""

import contextlib
import itertools
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from kubette.cluster import child_process
from kubette.cluster.access import containerd_import, engine_images, store_access
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.machines.supervision import image_users
from kubette.oci import archive, errors, index, program_image, reference, store
from kubette.stdx import files

_OWNER_FILE = "owner"  # in a temporary cluster's directory
_TEMPORARY_FILE = "temporary.json"  # in the store, guarded by the lock of its index
_NEEDS_EMULATOR = '{name} is for {platform}. Unless this computer emulates that, it fails with "exec format error".'


@dataclass(frozen=True, slots=True)
class Loaded:
    """An image that was loaded, and warnings about how it was unpacked."""

    names: list[str]
    warnings: list[str]
    id: str = ""
    source: str = ""  # the archive's path, or the image's name in Docker or Podman
    new_on: list[str] = field(default_factory=list)  # the machines that were not known to have it


@dataclass
class Load(Operation):
    """Loads images. Each enters the store's index in one write, so an interruption leaves at most unused layers."""

    label: str
    work: Callable[[], Iterable[Loaded]] = field(default=tuple, metadata=TRANSIENT)
    loaded: list[Loaded] = field(default_factory=list, metadata=TRANSIENT)

    def command(self) -> str:
        return f"load {self.label}"

    def steps(self) -> Steps:
        return {"load": lambda: self.loaded.extend(self.work())}

    def undo(self) -> None:
        if self.is_resumed:  # Only a process that is killed leaves half a layer.
            child_process.call(_sweep)


def _sweep() -> None:
    with store_access.entered("remove unused layers") as kept:
        kept.sweep()


def _run(operation: Load) -> Iterator[Loaded]:
    with session.recovered(operation.cluster_dir, operation.progress) as current:
        operation.cluster_dir.load().refuse_if_copy("load images")
        current.run(operation)
    return iter(operation.loaded)


def load(
    cluster_dir: layout.Layout,
    source: Path | IO[bytes],
    tag: reference.Reference | None = None,
    machines: Collection[str] = (),
    progress: Progress | None = None,
) -> Iterator[Loaded]:
    """Put the images of an archive, an OCI directory or a static program on `machines` (default all). Return them."""
    label = str(source) if isinstance(source, Path) else "-"
    return _run(
        Load(cluster_dir, progress or Progress(), label, lambda: _load(cluster_dir, source, label, tag, machines))
    )


def load_from_engine(
    cluster_dir: layout.Layout,
    engine: str,
    names: Sequence[str],
    tag: reference.Reference | None = None,
    machines: Collection[str] = (),
    progress: Progress | None = None,
) -> Iterator[Loaded]:
    """Like `load`, for images that Docker or Podman has."""

    def work() -> Iterator[Loaded]:
        with engine_images.saved(engine, names, cluster_dir.root) as saved:
            for image in saved:
                yield from _load(cluster_dir, image.archive, image.typed, tag, machines, image.name)

    return _run(Load(cluster_dir, progress or Progress(), " ".join(["--from", engine, *names]), work))


def _load(
    cluster_dir: layout.Layout,
    source: Path | IO[bytes],
    label: str,
    tag: reference.Reference | None,
    machines: Collection[str],
    alias: reference.Reference | None = None,
) -> Iterator[Loaded]:
    """Put an archive's images into the store and onto the machines.

    `alias` is one more name. Podman saves `app:dev` as `localhost/app:dev`, but pods ask for `app:dev`.
    """
    cluster = cluster_dir.load()
    targets = [machine.name for machine in cluster.nodes if not machines or machine.name in machines]
    with store_access.entered(f"load {label}") as kept:
        with kept.adding(), _opened(source, kept.root) as images:
            if tag is not None and len({image.configuration.id for image in images}) > 1:
                raise errors.ImageError(f"--tag names one image, and it holds {len(images)}")
            for image in images:
                names = [tag] if tag else list(image.names)
                if alias and not tag and alias not in names:
                    names.append(alias)
                if not names:
                    raise errors.ImageError("the image has no name in it; give it one with --tag NAME:TAG")
                image_id = image.configuration.id
                new_on = _lacking(kept, cluster_dir, image_id, targets)
                warnings = []
                if cluster.has_containerd:
                    containerd_import.load(cluster_dir, image, names, targets)
                else:
                    warnings = _add(kept, cluster_dir, image, names, targets)
                if image.foreign_platform:
                    warnings = [*warnings, _NEEDS_EMULATOR.format(name=names[0], platform=image.foreign_platform)]
                yield Loaded([str(name) for name in names], warnings, image_id, label, new_on)
        kept.sync()


def _opened(source: Path | IO[bytes], scratch: Path) -> contextlib.AbstractContextManager[list[archive.Packed]]:
    if isinstance(source, Path) and program_image.is_program(source):
        return contextlib.nullcontext([program_image.packed(source)])
    return archive.opened(source, scratch)


def _lacking(kept: store.Store, cluster_dir: layout.Layout, image_id: str, machines: list[str]) -> list[str]:
    held = index.read(kept.root).machines
    return [name for name in machines if image_id not in held.get(image_users.id_of(cluster_dir, name), {})]


def pass_on(cluster_dir: layout.Layout, givers: Sequence[str], heirs: Sequence[str]) -> None:
    """Give machines that have never booted the images that were loaded onto all of the `givers`."""
    contents = index.read(cluster_dir.image_store)
    loaded = [set(contents.loaded_on([image_users.id_of(cluster_dir, name)]).items()) for name in givers]
    common = sorted(set.intersection(*loaded)) if loaded else []
    if not common:
        return
    # The first boot would choose the IDs, but the machines must have their images before any pod comes.
    heir_ids = [image_users.assign_id(cluster_dir.machine_root(heir)) for heir in heirs]
    with store.Store(cluster_dir.image_store).editing() as contents:
        for heir_id, (name, image_id) in itertools.product(heir_ids, common):
            if image_id in contents.images:  # It may have been pruned meanwhile.
                contents.hold(image_id, [name], heir_id)


def mark_temporary(cluster_dir: layout.Layout, owner: str) -> None:
    """Make the images that are loaded into this cluster from now on last only until `release(owner)`."""
    (cluster_dir.root / _OWNER_FILE).write_text(owner)


def release(owner: str) -> None:
    """Remove the images that were loaded for this owner, unless another owner or a cluster still has them."""
    if not (layout.image_store() / _TEMPORARY_FILE).exists():
        return
    with store_access.entered("remove temporary images") as kept:
        with kept.editing() as contents:
            temporary = _read_temporary(kept)
            held = _held(contents)
            for image_id, owners in list(temporary.items()):
                owners.discard(owner)
                if not owners and image_id not in held:
                    del temporary[image_id]
                    contents.remove(image_id)
            _write_temporary(kept, temporary)
        kept.sweep()


def _add(
    kept: store.Store,
    cluster_dir: layout.Layout,
    packed: archive.Packed,
    names: list[reference.Reference],
    machines: list[str],
) -> list[str]:
    """Add an image to the store and to these machines. Return the warnings."""
    image = kept.unpack(packed.configuration, packed.sources)
    image.loaded = True
    keys = [name.key for name in names]
    keys += [f"{name.repository}@{packed.digest}" for name in names if packed.digest]
    machine_ids = [image_users.id_of(cluster_dir, name) for name in machines]
    with kept.editing() as contents:
        _record_owner(kept, contents, cluster_dir, image.id)
        contents.add(image, [], [])
        for machine in machine_ids:
            contents.hold(image.id, list(dict.fromkeys(keys)), machine)
    return image.notes


def _record_owner(kept: store.Store, contents: index.Index, cluster_dir: layout.Layout, image_id: str) -> None:
    temporary = _read_temporary(kept)
    owner_file = cluster_dir.root / _OWNER_FILE
    if not owner_file.exists():
        temporary.pop(image_id, None)  # The user has loaded it too, so it stays.
    elif image_id in temporary or image_id not in contents.images:
        temporary.setdefault(image_id, set()).add(owner_file.read_text())
    _write_temporary(kept, temporary)


def _held(contents: index.Index) -> set[str]:
    """Return the ids of the images that the machines of existing clusters have."""
    held: set[str] = set()
    for user in image_users.everywhere(layout.home()):
        held.update(user.in_use, contents.machines.get(user.id, ()))
    return held


def _read_temporary(kept: store.Store) -> dict[str, set[str]]:
    """Return the owners that still want each temporary image."""
    try:
        document = json.loads((kept.root / _TEMPORARY_FILE).read_text())
    except (FileNotFoundError, ValueError):  # Without the list the images merely stay until they are pruned.
        return {}
    return {image_id: set(entry["owners"]) for image_id, entry in document.items()}


def _write_temporary(kept: store.Store, temporary: dict[str, set[str]]) -> None:
    path = kept.root / _TEMPORARY_FILE
    if temporary:
        document = {image_id: {"owners": sorted(owners)} for image_id, owners in temporary.items()}
        files.write_atomic(path, json.dumps(document))
    else:
        path.unlink(missing_ok=True)
