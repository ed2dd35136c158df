"""Images for tests: layers written entry by entry, and OCI layouts of them."""

import gzip
import hashlib
import io
import json
import os
import subprocess
import tarfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
MTIME = 1_700_000_000
_OCI = "application/vnd.oci.image"

Entry = tuple[tarfile.TarInfo, bytes]


def entry(name: str, kind: bytes, mode: int = 0o644, content: bytes = b"", owner: int = 0, **fields: Any) -> Entry:
    header = tarfile.TarInfo(name)
    for field, value in {
        "type": kind,
        "mode": mode,
        "size": len(content),
        "uid": owner,
        "gid": owner,
        "mtime": MTIME,
        **fields,
    }.items():
        setattr(header, field, value)
    return header, content


def file(
    name: str, content: str | bytes = b"", mode: int = 0o644, attributes: dict[str, bytes] | None = None, **fields: Any
) -> Entry:
    records = {
        f"SCHILY.xattr.{key}": value.decode(errors="surrogateescape") for key, value in (attributes or {}).items()
    }
    return entry(
        name,
        tarfile.REGTYPE,
        mode,
        content.encode() if isinstance(content, str) else content,
        pax_headers=records,
        **fields,
    )


def directory(name: str, mode: int = 0o755, **fields: Any) -> Entry:
    return entry(name, tarfile.DIRTYPE, mode, **fields)


def symlink(name: str, target: str) -> Entry:
    return entry(name, tarfile.SYMTYPE, 0o777, linkname=target)


def hardlink(name: str, target: str, mode: int = 0o644) -> Entry:
    """containerd gives the file the mode of the link."""
    return entry(name, tarfile.LNKTYPE, mode, linkname=target)


def layer(*entries: Entry) -> bytes:
    written = io.BytesIO()
    with tarfile.open(fileobj=written, mode="w") as archive:
        for header, content in entries:
            archive.addfile(header, io.BytesIO(content))
    return written.getvalue()


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def skopeo(*words: str) -> str:
    done = subprocess.run(["skopeo", "--insecure-policy", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


class Layout:
    """A directory that skopeo reads as `oci:PATH:TAG`. `level` is gzip's; 0 is quick."""

    def __init__(self, path: Path, level: int = 0) -> None:
        self.path, self._level = path, level
        self._tagged: dict[str, dict[str, Any]] = {}
        (path / "blobs/sha256").mkdir(parents=True)
        (path / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')

    def _blob(self, kind: str, content: bytes) -> dict[str, Any]:
        name = digest(content)
        (self.path / "blobs" / name.replace(":", "/")).write_bytes(content)
        return {"mediaType": f"{_OCI}.{kind}", "digest": name, "size": len(content)}

    def _tag(self, tag: str, kind: str, document: dict[str, Any], **more: Any) -> str:
        content = json.dumps({"schemaVersion": 2, "mediaType": f"{_OCI}.{kind}", **document}).encode()
        self._tagged[tag] = {**self._blob(kind, content), **more}
        listed = [
            {**one, "annotations": {"org.opencontainers.image.ref.name": name}} for name, one in self._tagged.items()
        ]
        (self.path / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": listed}))
        return f"oci:{self.path}:{tag}"

    def add(self, tag: str, layers: Sequence[bytes], architecture: str = ARCHITECTURE, **config: Any) -> str:
        """Returns skopeo's name of it."""
        platform = {"os": "linux", "architecture": architecture}
        described = {
            **platform,
            "config": config,
            "rootfs": {"type": "layers", "diff_ids": [digest(one) for one in layers]},
        }
        blobs = [self._blob("layer.v1.tar+gzip", gzip.compress(one, self._level, mtime=0)) for one in layers]
        manifest = {"config": self._blob("config.v1+json", json.dumps(described).encode()), "layers": blobs}
        return self._tag(tag, "manifest.v1+json", manifest, platform=platform)

    def add_index(self, tag: str, *members: str) -> str:
        return self._tag(tag, "index.v1+json", {"manifests": [self._tagged[member] for member in members]})
