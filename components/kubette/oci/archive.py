"""Reads images from an archive or a directory, in the layout of `docker save` (manifest.json) or OCI (index.json)."""

import contextlib
import functools
import os
import posixpath
import tarfile
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from kubette.oci import layers, manifests, reference, store, streams
from kubette.oci.errors import ImageError


@dataclass(frozen=True, slots=True)
class Packed:
    """An image that is still in its archive.

    `digest` is its manifest's, where it has one; `document` is its configuration as written.
    """

    names: list[reference.Reference]
    digest: str
    configuration: manifests.Configuration
    sources: list[store.Source]
    document: bytes

    @property
    def foreign_platform(self) -> str:
        """Return the image's platform, or an empty string if it is this computer's."""
        native = manifests.platform_of(os.uname().machine)
        own = manifests.platform_in(self.document, native)
        return "" if own == native else own


class _Tar:
    """A tar archive whose members several threads can read in place."""

    def __init__(self, file: IO[bytes]) -> None:
        self._fd = file.fileno()
        try:
            self._members = {
                posixpath.normpath(f"/{one.name.lstrip('/')}"): one for one in tarfile.TarFile(fileobj=file)
            }
        except tarfile.TarError as error:
            raise ImageError(f"not a whole tar archive: {error}") from error

    def _link_at(self, path: str) -> str | None:
        found = self._members.get(path)
        return (
            None
            if found is None
            else found.linkname
            if found.issym()
            else f"/{found.linkname}"
            if found.islnk()
            else None
        )

    def size(self, name: str) -> int | None:
        found = self._members.get(layers.resolve(name, self._link_at))
        return found.size if found is not None and found.isreg() else None

    def pieces(self, name: str) -> streams.Pieces:
        found = self._members[layers.resolve(name, self._link_at)]
        for offset in range(0, found.size, streams.PIECE_BYTES):
            yield os.pread(self._fd, min(streams.PIECE_BYTES, found.size - offset), found.offset_data + offset)


class _Folder:
    def __init__(self, path: Path) -> None:
        self._inside = functools.partial(layers.inside, str(path))

    def size(self, name: str) -> int | None:
        return os.path.getsize(self._inside(name)) if os.path.isfile(self._inside(name)) else None

    def pieces(self, name: str) -> streams.Pieces:
        with open(self._inside(name), "rb") as file:
            yield from streams.of_file(file)


@contextlib.contextmanager
def opened(source: Path | IO[bytes], scratch: Path) -> Iterator[list[Packed]]:
    """Open a file, a directory or a stream, and yield its images.

    Input that cannot be read in place is copied to an unnamed file in `scratch`.
    """
    with contextlib.ExitStack() as stack:
        if isinstance(source, Path) and source.is_dir():
            yield _images(_Folder(source))
            return
        file = stack.enter_context(source.open("rb")) if isinstance(source, Path) else source
        if not file.seekable() or streams.is_compressed(os.pread(file.fileno(), 4, 0)):
            plain = stack.enter_context(tempfile.TemporaryFile(dir=scratch))
            plain.writelines(streams.uncompressed(streams.of_file(file)))
            plain.seek(0)
            file = plain
        yield _images(_Tar(file))


def _images(files: _Tar | _Folder) -> list[Packed]:
    platform = manifests.platform_of(os.uname().machine)
    # Docker writes both since release 25. Its own list names only what the archive holds, but the index also names
    # platforms that were left out.
    if files.size("manifest.json") is not None and isinstance(
        entries := manifests.document(_read(files, "manifest.json")), list
    ):
        found = [_of_docker(files, entry, platform) for entry in entries]
    elif files.size("index.json") is not None:
        entries = manifests.member(manifests.document(_read(files, "index.json")), "manifests", list)
        found = [_of_layout(files, entry, platform) for entry in entries]
    else:
        raise ImageError("unrecognized image format: it has neither Docker's manifest.json nor OCI's index.json")
    if not found:
        raise ImageError("it holds no image")
    # An archive may list one name for several platforms, and then that name means the native image.
    native_names = [image.names for image in found if not image.foreign_platform]
    return [image for image in found if not image.foreign_platform or image.names not in native_names]


def _of_docker(files: _Tar | _Folder, entry: object, platform: str) -> Packed:
    sources = [_source(files, str(name), "") for name in manifests.member(entry, "Layers", list)]
    written = _read(files, manifests.member(entry, "Config", str))
    configuration = manifests.configuration(written, platform, len(sources))
    return Packed(
        [_name(str(name)) for name in manifests.member(entry, "RepoTags", list)], "", configuration, sources, written
    )


def _of_layout(files: _Tar | _Folder, entry: object, platform: str) -> Packed:
    def document(digest: str) -> bytes:
        return manifests.verified(_read(files, _blob_path(digest)), digest)

    digest = manifests.blob(entry).digest
    config, blobs = manifests.descend(document(digest), platform, document)
    annotations = manifests.member(entry, "annotations", dict)
    name = manifests.member(annotations, "io.containerd.image.name", str) or manifests.member(
        annotations, "org.opencontainers.image.ref.name", str
    )
    names = [_name(name)] if ":" in name or "/" in name else []  # A bare tag names no repository.
    sources = [_source(files, _blob_path(blob.digest), blob.digest) for blob in blobs]
    written = document(config.digest)
    return Packed(names, digest, manifests.configuration(written, platform, len(blobs)), sources, written)


def _blob_path(digest: str) -> str:
    return "blobs/" + digest.replace(":", "/")


def _name(text: str) -> reference.Reference:
    try:
        return reference.parse(text)
    except reference.InvalidReference as error:
        raise ImageError(f'failed to parse image reference "{text}": {error}') from error


def _size(files: _Tar | _Folder, name: str) -> int:
    size = files.size(name)
    if size is None:
        raise ImageError(f"{name}: not found")
    return size


def _source(files: _Tar | _Folder, name: str, digest: str) -> store.Source:
    return store.Source(manifests.Blob(digest, _size(files, name)), lambda _: files.pieces(name))


def _read(files: _Tar | _Folder, name: str) -> bytes:
    if _size(files, name) > manifests.DOCUMENT_BYTES_MAX:
        raise ImageError(f"{name} has more than {manifests.DOCUMENT_BYTES_MAX} bytes")
    return b"".join(files.pieces(name))
