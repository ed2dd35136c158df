"""Finds the live Kubernetes objects in the SQLite database of kine, which k3s and k0s use in place of etcd.

kine has one table, with a row for each write. A key's row with the highest id is its present state
(kine's pkg/drivers/generic/generic.go). The database is opened in memory, so no Secret reaches a temporary file.
"""

import contextlib
import sqlite3
import struct

from kubette.importer.reading import keyspace, sqlite_log
from kubette.importer.reading.contents import Defect, Flaw
from kubette.importer.reading.errors import unreadable

# sqlite.org/fileformat2.html, §1.3: the size of a page, the version for writing, and the count of schema changes
_HEADER = struct.Struct(">16xHB21xI")
_VERSIONS = slice(18, 20)
_WITH_LOG = 2
_HAS_TABLE = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = 'kine'"
_LIVE = """
    SELECT CAST(name AS BLOB), CAST(coalesce(value, '') AS BLOB) FROM kine
    WHERE id IN (SELECT max(id) FROM kine GROUP BY name) AND deleted = 0 AND name IS NOT NULL
"""


def read(name: str, content: bytes, log: bytes | None, index: bytes | None) -> keyspace.Database | None:
    """Return the objects, or None for another program's database. Raises InputError.

    `log` and `index` are the files `-wal` and `-shm`, if they lie beside the database.
    """
    if len(content) < _HEADER.size:
        raise unreadable(name, f"the SQLite database is cut off after {len(content):,} bytes")
    page_bytes, version, schema_changes = _HEADER.unpack_from(content)
    page_bytes = 1 << 16 if page_bytes == 1 else page_bytes
    if not page_bytes or len(content) % page_bytes:
        raise unreadable(name, "the SQLite database is cut off or damaged: it does not end with a whole page")
    written = sqlite_log.read(log or b"", page_bytes)
    image = sqlite_log.applied(content, written, page_bytes)
    image[_VERSIONS] = b"\1\1"  # A database in memory cannot have a log.
    live = _live(name, image)
    if live is None:
        if version == _WITH_LOG and len(image) == page_bytes:
            raise unreadable(name, f"the SQLite database is empty without its write-ahead log, {name}-wal")
        return None
    database = keyspace.database(name, "an SQLite database of kine", live)
    # SQLite's `.backup` keeps the version, but counts one change of the schema. kine has made a table and indexes.
    is_backup = version != _WITH_LOG or schema_changes == 1
    if log is None and not is_backup:
        cause = f"{name} comes without its write-ahead log, which has the latest writes while the server runs."
        database.flaws.append(Flaw(Defect.MISSING_LOG, name, cause))
    elif written.is_damaged or sqlite_log.is_behind(written, index or b""):
        cause = f"The write-ahead log of {name} is cut off or damaged, so the latest writes are missing."
        database.flaws.append(Flaw(Defect.DAMAGED_BACKUP, name, cause))
    return database


def _live(name: str, image: bytearray) -> dict[bytes, bytes] | None:
    try:
        with contextlib.closing(sqlite3.connect(":memory:")) as connection:
            connection.deserialize(image)
            connection.executescript("PRAGMA trusted_schema = OFF; PRAGMA temp_store = MEMORY")
            if not connection.execute(_HAS_TABLE).fetchone():
                return None
            # There is no checksum, but this compares the table with its indexes, which repeat every key.
            if connection.execute("PRAGMA integrity_check(1)").fetchone() != ("ok",):
                raise unreadable(name, "the SQLite database is damaged: it fails SQLite's integrity check")
            return dict(connection.execute(_LIVE))
    except (sqlite3.Error, UnicodeDecodeError):  # SQLite's message may quote the damaged file.
        raise unreadable(name, "the SQLite database is cut off or damaged") from None
