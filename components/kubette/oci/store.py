"""A store of images. All clusters share one (see `cluster_store.py`), and many processes write it at once.

    index.json        images, names, and who has them (`index`)
    layers/NAME/      a layer, by the digest of its uncompressed archive; renamed into place when it is whole and
                      verified
    incoming/         layers that are being made, their locks, and downloads that broke

A process holds `lock` shared while it adds files, and exclusively while it deletes them. The directory is closed to
other users: there are setuid programs in it.
"""

import contextlib
import fcntl
import json
import os
import re
import shutil
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent import futures
from dataclasses import asdict, dataclass
from pathlib import Path

from kubette.oci import index, layers, manifests, streams, unpack
from kubette.oci.errors import ImageError
from kubette.stdx import files, id_maps, system_errors

LAYERS_AT_ONCE = 3  # containerd's max_concurrent_downloads
# The name of a layer, of its lock or of its download. Anything else in the store is the user's.
_OWN_NAME = re.compile(r"[0-9a-f]{64,128}-[0-9a-f]{8}(\.lock|\.[0-9a-f]{0,16})?")


@dataclass(frozen=True, slots=True)
class Source:
    """Supplies a packed layer. `open` is called only if the store lacks the layer, and gets a file of its own that
    survives an interruption.
    """

    blob: manifests.Blob
    open: Callable[[Path], streams.Pieces]


class Interrupted(ImageError):
    """A download has broken off. The part that has arrived is usable."""


@contextlib.contextmanager
def _locked(path: Path, how: int = fcntl.LOCK_EX) -> Iterator[None]:
    with path.open("a+") as file:
        fcntl.flock(file, how)
        yield


class Store:
    """Stores images and their layers. The caller must be root, on the host or in a user namespace."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._incoming = root / "incoming"
        self._owners = id_maps.fingerprint()

    def _lock(self, name: str, how: int = fcntl.LOCK_EX) -> contextlib.AbstractContextManager[None]:
        for folder in (self.root, self._incoming, self.root / "layers"):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        return _locked(self.root / name, how)

    def adding(self) -> contextlib.AbstractContextManager[None]:
        """Keep layers from being deleted. Hold this lock from the first look at an image until it is in the index."""
        return self._lock("lock", fcntl.LOCK_SH)

    @contextlib.contextmanager
    def editing(self) -> Iterator[index.Index]:
        with self._lock("index.lock"):
            contents = index.read(self.root)
            yield contents
            index.write(self.root, contents)

    def find(self, name_or_id: str) -> index.Image | None:
        contents = index.read(self.root)
        image = contents.images.get(contents.names.get(name_or_id, name_or_id))
        return image if image is not None and index.is_usable(self.root, image, self._owners) else None

    def unpack(self, configuration: manifests.Configuration, sources: Sequence[Source]) -> index.Image:
        """Make the layers that are missing, side by side, the big ones first."""
        failed = threading.Event()
        wanted = sorted(
            dict(zip(configuration.diff_ids, sources, strict=True)).items(), key=lambda one: -one[1].blob.size
        )
        with futures.ThreadPoolExecutor(LAYERS_AT_ONCE) as pool:
            try:
                for done in futures.as_completed(
                    [pool.submit(self._ensure, diff_id, source, failed) for diff_id, source in wanted]
                ):
                    done.result()
            finally:
                failed.set()
        names = [self._name(diff_id) for diff_id in configuration.diff_ids]
        stack = layers.Stack([str(index.layer_path(self.root, name)) for name in names])
        notes = {note.partition(" (")[0]: note for _, description in stack.layers for note in description.notes}
        size = sum(source.blob.size for source in sources)
        return index.Image(configuration, names, size, self._owners, stack.covered_directories(), list(notes.values()))

    def _name(self, diff_id: str) -> str:
        return f"{diff_id.partition(':')[2]}-{self._owners}"

    def _ensure(self, diff_id: str, source: Source, failed: threading.Event) -> None:
        name = self._name(diff_id)
        final = index.layer_path(self.root, name)
        making = self._incoming / name
        spool = self._incoming / f"{name}.{source.blob.digest[-16:]}"
        # A second caller waits here, and then finds the layer unpacked.
        with _locked(self._incoming / f"{name}.lock"):
            if index.is_whole(final) or failed.is_set():
                return
            try:
                self._delete(final)
                _make_or_start_again(making, diff_id, source, spool, failed)
                making.rename(final)
            except Interrupted:
                raise
            except (OSError, ImageError) as error:
                spool.unlink(missing_ok=True)
                raise ImageError(f"failed to extract layer {diff_id}: {system_errors.of_transfer(error)}") from error
            finally:
                shutil.rmtree(making, ignore_errors=True)
            spool.unlink(missing_ok=True)

    def _delete(self, layer: Path) -> None:
        """Move a layer to `incoming` and delete it there, so that a half-deleted layer never has a layer's name."""
        aside = self._incoming / layer.name
        shutil.rmtree(aside, ignore_errors=True)
        if layer.exists():
            shutil.rmtree(layer.rename(aside))

    def sync(self) -> None:
        """Wait until new layers are on the disk. Containers need not wait for this: see `index.is_whole`."""
        if not any(self.root.glob(f"layers/*/{index.UNSYNCED}")):
            return
        with self.adding():
            marks = [mark for mark in self.root.glob(f"layers/*/{index.UNSYNCED}") if index.is_whole(mark.parent)]
            if not marks:
                return
            with contextlib.suppress(OSError):  # The marks stay, and a later call tries again.
                files.sync_file_system(self.root)
                for mark in marks:
                    mark.unlink(missing_ok=True)

    def sweep(self) -> int:
        """Delete what belongs to no image, once nobody is adding one. Returns the bytes of the layers."""
        freed = 0
        with self._lock("lock"):
            needed = {name for image in index.read(self.root).images.values() for name in image.layers}
            for layer in _own_entries(self.root / "layers"):
                if layer.name not in needed:
                    freed += layers.describe(str(layer)).bytes if index.is_whole(layer) else 0
                    self._delete(layer)
            for left in _own_entries(self._incoming):
                (shutil.rmtree if left.is_dir() else os.unlink)(left)
        return freed


def _own_entries(directory: Path) -> list[Path]:
    return [entry for entry in directory.iterdir() if _OWN_NAME.fullmatch(entry.name) and not entry.is_symlink()]


def _make_or_start_again(folder: Path, diff_id: str, source: Source, spool: Path, failed: threading.Event) -> None:
    """Make a layer. If that fails with what an earlier pull has left, that may be damaged, so try once without it."""
    is_resumed = spool.exists()
    try:
        _make(folder, diff_id, source, spool, failed)
    except ImageError as error:
        if isinstance(error, Interrupted) or not is_resumed:
            raise
        spool.unlink()
        shutil.rmtree(folder)
        _make(folder, diff_id, source, spool, failed)


def _make(folder: Path, diff_id: str, source: Source, spool: Path, failed: threading.Event) -> None:
    def arriving() -> streams.Pieces:
        for piece in source.open(spool):
            if failed.is_set():
                raise Interrupted("context canceled")
            yield piece

    folder.mkdir()
    (folder / index.UNSYNCED).write_text(index.boot_id())
    packed = arriving() if source.blob.digest in ("", diff_id) else streams.checked(arriving(), source.blob.digest)
    archive = streams.checked(streams.uncompressed(packed), diff_id)
    description = unpack.unpack(archive, str(folder / "fs"), unpack.bytes_allowed(source.blob.size))
    (folder / "layer.json").write_text(json.dumps(asdict(description)))
