"""Pure: an entry of the catalogue as an OCI image of one layer.

The same entry gives the same bytes, on every machine.
"""

import hashlib
import json
import tarfile

from kubette.cri import services
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import specs
from kubette.stdx import tar

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def digest(blob: bytes) -> str:
    return "sha256:" + hashlib.sha256(blob).hexdigest()


def _layer(files: dict[str, specs.File]) -> bytes:
    return tar.archive(_entry(path.lstrip("/"), file) for path, file in sorted(files.items()))


def _entry(name: str, file: specs.File) -> bytes:
    if "link" in file:
        return tar.header(name, kind=tarfile.SYMTYPE, mode=file.get("mode", 0o755), link=file["link"])
    if "content" in file:
        return tar.file(name, file["content"].encode(), file.get("mode", 0o644))
    return tar.header(name, kind=tarfile.DIRTYPE, mode=file.get("mode", 0o755))


def _descriptor(kind: str, blob: bytes) -> dict[str, object]:
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest(blob), "size": len(blob)}


def blobs(
    image: image_catalogue.Image, tag: str, files: dict[str, specs.File], architecture: str
) -> tuple[bytes, bytes, bytes]:
    """Return the manifest, the configuration and the layer."""
    layer = _layer(files)
    labels = {
        "org.opencontainers.image.description": f"provided by {image.described}",
        "org.opencontainers.image.version": tag,
    }
    if not image_catalogue.is_the_clusters_own(image):
        labels[services.STAND_IN] = image.described
    settings = {
        "Entrypoint": image.entrypoint,
        "Cmd": image.command,
        "Env": [f"{name}={value}" for name, value in image.environment(tag).items()],
        "WorkingDir": image.working_dir,
        "User": image.user,
        "StopSignal": image.stop_signal,
        "Labels": labels,
    }
    document = {
        "architecture": architecture,
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
    }
    configuration = json.dumps(document).encode()
    parts = {"config": _descriptor("config.v1+json", configuration), "layers": [_descriptor("layer.v1.tar", layer)]}
    return json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, **parts}).encode(), configuration, layer
