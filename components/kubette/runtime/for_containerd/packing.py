"""Pure: an entry of the catalogue as an OCI image of one layer.

The same entry gives the same bytes, on every machine.
"""

import hashlib
import io
import json
import tarfile

from kubette.cri import services
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import specs

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def digest(blob: bytes) -> str:
    return "sha256:" + hashlib.sha256(blob).hexdigest()


def _layer(files: dict[str, specs.File]) -> bytes:
    packed = io.BytesIO()
    with tarfile.TarFile(fileobj=packed, mode="w") as archive:
        for path, file in sorted(files.items()):
            member = tarfile.TarInfo(path.lstrip("/"))
            content = file.get("content", "").encode()
            member.type = (
                tarfile.SYMTYPE if "link" in file else tarfile.REGTYPE if "content" in file else tarfile.DIRTYPE
            )
            member.linkname = file.get("link", "")
            member.size = len(content)
            member.mode = file.get("mode", 0o644 if member.isreg() else 0o755)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()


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
