"""Pure: an image's documents: index, manifest and configuration (OCI's image-spec, Docker's schema 2).

Nothing in them is trusted.
"""

import hashlib
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from kubette.oci.errors import ImageError, NotFound

MEDIA_TYPES = (
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.oci.image.index.v1+json",
)
DOCUMENT_BYTES_MAX = 8 << 20
NESTING_MAX = 4
LAYERS_MAX = 500  # overlayfs's own limit
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_BASELINES = ("", "v1", "v8")  # the variants that every processor of an architecture runs


@dataclass(frozen=True, slots=True)
class Blob:
    """A descriptor. The digest is empty in Docker's older archives, which do not name that of a packed layer."""

    digest: str
    size: int


@dataclass(frozen=True, slots=True)
class Configuration:
    """An image's configuration. `diff_ids` are the digests of the layers' uncompressed archives, the lowest first."""

    id: str
    diff_ids: list[str]
    entrypoint: list[str]
    command: list[str]
    env: list[str]
    volumes: list[str]
    user: str
    working_dir: str
    stop_signal: str


def platform_of(machine: str) -> str:
    """Convert a name from `uname -m`, such as x86_64, to a platform, such as `linux/amd64`."""
    return f"linux/{_ARCHITECTURES.get(machine, machine)}"


def digest_of(content: bytes, like: str = "sha256:") -> str:
    algorithm = like.partition(":")[0]
    return f"{algorithm}:{hashlib.new(algorithm, content).hexdigest()}"


def checked_digest(text: object) -> str:
    """Validate a digest, because digests become file names and parts of URLs."""
    if not isinstance(text, str) or not _DIGEST.fullmatch(text):
        raise ImageError(f"invalid checksum digest format: {text!r:.160}")
    return text


def verified(content: bytes, digest: str) -> bytes:
    if (found := digest_of(content, checked_digest(digest))) != digest:
        raise mismatch(found, digest)
    return content


def mismatch(found: str, expected: str) -> ImageError:
    return ImageError(f"unexpected commit digest {found}, expected {expected}: failed precondition")


def document(content: bytes) -> Any:
    try:
        return json.loads(content)
    except (ValueError, RecursionError) as error:  # It is not quoted, because it may be from any port of the host.
        raise ImageError(f"failed to unmarshal: {error}") from error


def member(parent: object, name: str, kind: type) -> Any:
    """Return a member of a JSON object and check its type. An absent or null member gives the type's empty value."""
    if not isinstance(parent, dict):
        raise ImageError(f"failed to unmarshal: expected an object with {name}")
    value = parent.get(name)
    if value is not None and not isinstance(value, kind):
        raise ImageError(f"failed to unmarshal: {name} cannot be {value!r:.40}")
    return value or kind()


def blob(descriptor: object) -> Blob:
    return Blob(checked_digest(member(descriptor, "digest", str)), member(descriptor, "size", int))


def descend(content: bytes, platform: str, fetch: Callable[[str], bytes]) -> tuple[Blob, list[Blob]]:
    """Find a platform's configuration and layers in a manifest or an index. `fetch` returns a manifest by digest."""
    for _ in range(NESTING_MAX):
        found = document(content)
        if member(found, "schemaVersion", int) == 1:
            raise ImageError(
                'media type "application/vnd.docker.distribution.manifest.v1+prettyjws" is no longer supported: '
                "rebuild the image"
            )
        if "manifests" not in found:
            return blob(member(found, "config", dict)), [blob(layer) for layer in member(found, "layers", list)]
        digest = _choose(member(found, "manifests", list), platform)
        content = verified(fetch(digest), digest)
    raise ImageError(f"indexes are nested more than {NESTING_MAX} deep")


def _choose(entries: list[object], platform: str) -> str:
    offered = [(member(entry, "platform", dict), blob(entry).digest) for entry in entries]
    fitting = [(named, digest) for named, digest in offered if not named or _platform(named) == platform]
    if not fitting:
        raise _wrong_platform({_platform(named) for named, _ in offered} - {"unknown/unknown"}, platform)
    return min(fitting, key=lambda one: (not one[0], member(one[0], "variant", str) not in _BASELINES))[1]


def _platform(named: object) -> str:
    architecture = member(named, "architecture", str)
    return f"{member(named, 'os', str) or 'linux'}/{_ARCHITECTURES.get(architecture, architecture)}"


def _wrong_platform(offered: set[str], platform: str) -> NotFound:
    return NotFound(
        f"no match for platform in manifest: not found (the image is for {', '.join(sorted(offered)) or 'none'}, this "
        f"machine is {platform})"
    )


def platform_in(content: bytes, default: str) -> str:
    """Return the platform that an image's configuration names."""
    found = document(content)
    return _platform(found) if member(found, "architecture", str) else default


def configuration(content: bytes, platform: str, layers: int) -> Configuration:
    """Parse an image's configuration, and check it against the platform's system and the number of layers.

    As in containerd, the architecture only chooses among the entries of an index. The kernel runs another
    architecture's programs if an emulator is registered, as it is on Apple's processors.
    """
    found = document(content)
    own = platform_in(content, platform)
    if own.partition("/")[0] != platform.partition("/")[0]:
        raise _wrong_platform({own}, platform)
    diff_ids = [checked_digest(one) for one in member(member(found, "rootfs", dict), "diff_ids", list)]
    if len(diff_ids) != layers:
        raise ImageError("mismatched image rootfs and manifest layers")
    if layers > LAYERS_MAX:
        raise ImageError(f"max depth exceeded: the image has {layers} layers")
    run = member(found, "config", dict)
    return Configuration(
        id=digest_of(content),
        diff_ids=diff_ids,
        entrypoint=[str(word) for word in member(run, "Entrypoint", list)],
        command=[str(word) for word in member(run, "Cmd", list)],
        env=[str(pair) for pair in member(run, "Env", list)],
        volumes=sorted(member(run, "Volumes", dict)),
        user=member(run, "User", str),
        working_dir=member(run, "WorkingDir", str),
        stop_signal=member(run, "StopSignal", str),
    )
