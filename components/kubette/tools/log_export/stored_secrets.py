"""Finds the values of a cluster's Secrets in etcd's files, so that it works while the API or the cluster is down.

The files are searched and not parsed. A running member may change them meanwhile, and they still hold Secrets that
were changed or deleted, whose values may be in the logs too.
"""

import contextlib
import json
import os
import re
from collections.abc import Iterator

from kubette.apimachinery import protobuf
from kubette.importer.reading.raw import Stored
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import go_yaml, holes, varints
from kubette.tools import host_view
from kubette.tools.log_export.secret_values import SecretValues

_NUMBER = rb"[\x80-\xff]{0,9}[\x00-\x7f]"
# The value follows its key directly in the log's PutRequest, and after three numbers in the database's KeyValue.
_RECORD = re.compile(rb"(/secrets/[a-z0-9./-]+)(?:\x12|\x10%b\x18%b\x20%b\x2a)(?=%b)" % ((_NUMBER,) * 4))
_ENCRYPTED = b"k8s:enc:"


def read(cluster_dir: layout.Layout) -> SecretValues:
    """Return what can be read. Only a running KMS plugin could decrypt the Secrets that it has encrypted."""
    disks = [Disk(root) for root in sorted(cluster_dir.root.glob("machines/*"))]
    with contextlib.suppress(spec.SpecError, OSError):  # The logs of a damaged cluster are exported too.
        cluster = cluster_dir.load()
        mounting = [each.name for each in cluster.machines if cluster.mounts or each.mounts]
        disks += [host_view.stored_disk(cluster_dir, cluster, name) for name in mounting]
    records: set[Stored] = set()
    values = SecretValues()
    for disk in disks:
        for path in _etcd_files(disk):
            records.update(_records(_content(disk, path)))
        for pod in disk.files_in("/var/log/pods", ""):
            values.allow(os.path.basename(pod))
    for record in _decrypted(list(records), disks):
        with contextlib.suppress(ValueError):  # It was only half written, or no key fits.
            is_protobuf = record.value.startswith(protobuf.MAGIC)
            secret = protobuf.Decoder.load().decode(record.value) if is_protobuf else json.loads(record.value)
            if isinstance(secret, dict):
                values.add(secret)
    return values


def _etcd_files(disk: Disk) -> Iterator[str]:
    """Yield the logs and the databases, also those from before a restore."""
    directories = set(filter(None, disk.etcd_directories()))
    for data in disk.files_in("/var/lib", ""):
        directories.update((f"{data}/member/wal", f"{data}/member/snap") if "etcd" in data else ())
    for directory in directories:
        yield from disk.files_in(directory, ".wal")
        yield from disk.files_in(directory, "db")


def _content(disk: Disk, path: str) -> bytes:
    """Return a file without its unwritten end. etcd reserves 64 MB for each log."""
    try:
        if not disk.path(path).is_file():
            return b""
        with disk.path(path).open("rb") as file:
            written = list(holes.extents(file.fileno(), 0, os.fstat(file.fileno()).st_size))
            os.lseek(file.fileno(), 0, os.SEEK_SET)  # One `os.pread` would stop at 2 GB.
            return file.read(written[-1].stop) if written else b""
    except OSError:
        return b""


def _records(content: bytes) -> Iterator[Stored]:
    for found in _RECORD.finditer(content):
        size, start = varints.decode(content, found.end())
        key = b"/registry" + found[1]
        yield Stored(key, key, content[start : start + size])


def _decrypted(records: list[Stored], disks: list[Disk]) -> list[Stored]:
    if not any(record.value.startswith(_ENCRYPTED) for record in records):
        return records
    from kubette.importer.reading import decryption
    from kubette.importer.reading.errors import InputError

    keys = []
    for disk in disks:
        path = disk.definition("kube-apiserver").file("encryption-provider-config")
        with contextlib.suppress(ValueError, InputError):  # The API server cannot have used such a file either.
            for document in go_yaml.load_all(disk.text(path)):
                keys += decryption.keys_of(path, document)
    return decryption.decrypted(records, keys)
