"""Makes the files in which people bring a cluster: snapshots, dumps and archives."""

import asyncio
import base64
import hashlib
import io
import json
import sqlite3
import tarfile
import tempfile
import zipfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery import protobuf_encoding
from kubette.etcd.mvcc import revision
from kubette.etcd.storage import bbolt
from kubette.etcd_api import kv_pb2
from kubette.importer.reading import inputs
from kubette.importer.reading.contents import Contents
from kubette.importer.reading.errors import InputError
from kubette.kube_apiserver.encryption import transformers

Object = dict[str, Any]
CREATED = "2024-05-06T07:08:09Z"
KEY = b"k" * 32
CIPHERS = {"aescbc": transformers.AesCbc, "aesgcm": transformers.AesGcm, "secretbox": transformers.Secretbox}
_KINE_SCHEMA = """
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = OFF;
    CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, deleted INTEGER, value BLOB);
    CREATE INDEX kine_name_id_index ON kine (name, id);
"""


def real(api_version: str, kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    """Return an object as an API server shows it."""
    metadata = {"name": name, "uid": f"uid-{name}", "creationTimestamp": CREATED, "resourceVersion": "7"}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def pod(name: str, namespace: str = "shop", image: str = "web:1", container: str = "main") -> Object:
    spec = {"containers": [{"name": container, "image": image}]}
    return real("v1", "Pod", name, namespace, spec=spec, status={"phase": "Running"})


def node(name: str, version: str = "v1.34.1") -> Object:
    return real("v1", "Node", name, spec={}, status={"nodeInfo": {"kubeletVersion": version}})


def secret(name: str) -> Object:
    return real("v1", "Secret", name, "shop", data={"word": base64.b64encode(b"hush").decode()})


def definition() -> Object:
    """Return the definition of a Cache, whose schemas have no fields."""
    schema = {"openAPIV3Schema": {"type": "object"}}
    versions = [
        {"name": name, "served": True, "storage": name == "v1", "schema": schema} for name in ("v1alpha1", "v1")
    ]
    names = {"kind": "Cache", "plural": "caches"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return real("apiextensions.k8s.io/v1", "CustomResourceDefinition", "caches.example.com", spec=spec)


def listed(*items: Object) -> Object:
    return {"apiVersion": "v1", "items": list(items), "kind": "List", "metadata": {"resourceVersion": ""}}


def typed_list(kind: str, *items: Object) -> Object:
    bare = [{name: value for name, value in item.items() if name not in ("kind", "apiVersion")} for item in items]
    return {"kind": f"{kind}List", "apiVersion": "v1", "metadata": {}, "items": bare}


def as_json(value: object) -> bytes:
    return json.dumps(value, indent=4, ensure_ascii=False).encode() + b"\n"


def database(writes: Iterable[tuple[str, Object | bytes | None]]) -> bytes:
    """Return an etcd database after these writes. An object becomes Protobuf, and None is a deletion."""
    records = []
    for number, (key, value) in enumerate(writes, 2):
        encoded = protobuf_encoding.encode(value) if isinstance(value, dict) else value
        pair = kv_pb2.KeyValue(key=key.encode(), value=encoded, mod_revision=number, lease=number)
        records.append((revision.to_key(revision.pack(number), value is None), pair.SerializeToString()))
    file = io.BytesIO()
    bbolt.write(file, {b"key": records, b"meta": []})
    return file.getvalue()


def snapshot(writes: Iterable[tuple[str, Object | bytes | None]]) -> bytes:
    content = database(writes)
    return content + hashlib.sha256(content).digest()


def encryption_configuration(provider: str, key: bytes = KEY) -> bytes:
    keys = [{"name": "one", "secret": base64.b64encode(key).decode()}]
    kms = {"apiVersion": "v2", "name": "vault", "endpoint": "unix:///nonexistent"}
    rule = {"resources": ["secrets"], "providers": [{"kms": kms}, {provider: {"keys": keys}}]}
    return as_json({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": [rule]})


def encrypted(provider: str, key: str, plain: bytes) -> tuple[str, bytes]:
    sealed = asyncio.run(CIPHERS[provider](KEY).to_storage(plain, transformers.Place(key.encode(), "")))
    return key, f"k8s:enc:{provider}:v1:one:".encode() + sealed


def tar(files: Mapping[str, bytes]) -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return file.getvalue()


def zipped(files: Mapping[str, bytes]) -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return file.getvalue()


def read(directory: Path, *files: bytes) -> Contents:
    """Read these inputs from files whose names tell nothing."""
    paths = []
    for number, content in enumerate(files):
        path = directory / f"input{number}"
        path.write_bytes(content)
        paths.append(str(path))
    return inputs.read(paths)


def refusal(directory: Path, *files: bytes) -> str:
    with pytest.raises(InputError, match="^cannot read ") as raised:
        read(directory, *files)
    return str(raised.value).replace(f"{directory}/", "")


def names(contents: Contents) -> list[str]:
    return sorted(entry.name for entry in contents.entries.values())


def kine(writes: Iterable[tuple[str, Object | bytes | None]]) -> dict[str, bytes]:
    """Return the files of a running kine after these writes. The second half is only in the write-ahead log."""
    writes = list(writes)
    with tempfile.TemporaryDirectory() as directory:
        connection = sqlite3.connect(Path(directory, "state.db"), isolation_level=None)
        connection.executescript(_KINE_SCHEMA)
        for number, (key, value) in enumerate(writes):
            if number == len(writes) // 2:
                connection.execute("PRAGMA wal_checkpoint(RESTART)")  # The old frames stay at the end of the log.
            encoded = protobuf_encoding.encode(value) if isinstance(value, dict) else value
            row = (key, value is None, encoded)
            connection.execute("INSERT INTO kine (name, deleted, value) VALUES (?, ?, ?)", row)
        files = {path.name: path.read_bytes() for path in sorted(Path(directory).iterdir())}
        connection.close()
    return files
