"""Caches the bytecode of the methods that `dataclasses` generates, as Python caches the bytecode of modules.

`dataclasses` writes each method as source text and compiles it at every import. For our hundreds of classes, that is a
quarter of the import time. The text is the cache's key, so an entry is never out of date.
"""

import contextlib
import dataclasses
import importlib.util
import marshal
import zlib
from collections.abc import Iterator
from pathlib import Path
from types import CodeType
from typing import Any

from kubette.stdx import files

_HEADER_BYTES = 8


@contextlib.contextmanager
def in_use(file: Path) -> Iterator[None]:
    """Use the cache for the classes defined in this block. A file that cannot be read or written is ignored.

    The file holds code that is executed, so no other user may be able to write to it. No directory is created for it.
    """
    if "exec" in vars(dataclasses):  # It no longer calls the built-in function, or this block is within another.
        yield
        return
    stored = _read(file)
    added: dict[str, bytes] = {}
    uses = 0

    def execute(source: str | CodeType, *namespaces: Any, **options: Any) -> None:
        nonlocal uses
        if not isinstance(source, str):  # A later Python may compile the text itself.
            return exec(source, *namespaces, **options)
        uses += 1
        if source in stored:
            code = marshal.loads(stored[source])
        else:
            code = compile(source, "<string>", "exec", dont_inherit=True)
            added[source] = marshal.dumps(code)
        exec(code, *namespaces, **options)

    # This hides the built-in function from that one module.
    vars(dataclasses)["exec"] = execute
    try:
        yield
    finally:
        del vars(dataclasses)["exec"]
    if added:
        is_mostly_outdated = len(stored) > 2 * uses
        _write(file, added if is_mostly_outdated else stored | added)


def _read(file: Path) -> dict[str, bytes]:
    try:
        content = file.read_bytes()
    except OSError:
        return {}
    body = content[_HEADER_BYTES:]
    if content[:_HEADER_BYTES] != _header(body):
        return {}
    return dict(marshal.loads(body))


def _write(file: Path, entries: dict[str, bytes]) -> None:
    body = marshal.dumps(entries)
    with contextlib.suppress(OSError):
        files.write_atomic(file, _header(body) + body)


def _header(body: bytes) -> bytes:
    """Return the version of the bytecode, and a checksum. The file is not synced, so a power cut may damage it."""
    return importlib.util.MAGIC_NUMBER + zlib.crc32(body).to_bytes(4, "big")
