"""Pure: the pieces of a tar archive, for callers that join or stream them.

`tarfile` encodes the headers. Its own writer would keep every header in memory, fill holes and drop attributes.
The digests of images and the checksums of packages depend on these bytes, so no default here may change.
"""

import tarfile
from collections.abc import Iterable, Mapping
from typing import Literal

END = bytes(2 * tarfile.BLOCKSIZE)


def header(
    name: str,
    size: int = 0,
    *,
    kind: bytes = tarfile.REGTYPE,
    mode: int = 0o644,
    link: str = "",
    owner: tuple[int, int] = (0, 0),
    mtime_s: int = 0,
    device: tuple[int, int] = (0, 0),
    pax_records: Mapping[str, str] | None = None,
    tar_format: Literal[0, 1, 2] = tarfile.PAX_FORMAT,
) -> bytes:
    """Return the blocks that precede an entry's content. The owner is a UID and a GID, without names."""
    member = tarfile.TarInfo(name)
    member.size = size
    member.type = kind
    member.mode = mode
    member.linkname = link
    member.uid, member.gid = owner
    member.mtime = mtime_s
    member.devmajor, member.devminor = device
    member.pax_headers = pax_records or {}
    return member.tobuf(tar_format, "utf-8", "surrogateescape")


def padding(size: int) -> bytes:
    """Return the zeros that follow content of this size."""
    return bytes(-size % tarfile.BLOCKSIZE)


def file(name: str, content: bytes, mode: int = 0o644) -> bytes:
    """Return the whole entry of a regular file."""
    return b"".join([header(name, len(content), mode=mode), content, padding(len(content))])


def archive(entries: Iterable[bytes]) -> bytes:
    """Join entries and end the archive. It is filled up to a whole record, as GNU tar and `tarfile` do."""
    pieces = [*entries, END]
    size = sum(map(len, pieces))
    return b"".join([*pieces, bytes(-size % tarfile.RECORDSIZE)])
