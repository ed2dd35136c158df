"""ctr's commands for images. Unlike crictl, ctr takes only whole names, such as docker.io/library/nginx:latest."""

import asyncio
import contextlib
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from typing import IO

from kubette.cri import api_pb2
from kubette.oci import manifests, reference
from kubette.runtime.crictl import selection
from kubette.runtime.crictl.client import Client, Failure, log
from kubette.runtime.crictl.images import ask_password
from kubette.runtime.ctr import output
from kubette.runtime.ctr.options import NAMESPACE, Options
from kubette.runtime.image.host_store import HostStore
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

_CALL_S_MAX = 86400.0
_MEDIA_TYPE = "application/vnd.oci.image.manifest.v1+json"
_SNAPSHOTTER = "overlayfs"


def _by_name(client: Client, options: Options) -> dict[str, api_pb2.Image]:
    found: dict[str, api_pb2.Image] = {}
    for image in selection.images(client, "", ()) if options.namespace == NAMESPACE else ():
        found |= dict.fromkeys([*image.repo_tags, *image.repo_digests, image.id], image)
    return found


def _digest(image: api_pb2.Image) -> str:
    return next(iter(image.repo_digests), image.id).rpartition("@")[2]


def _stored(client: Client, options: Options, names: Sequence[str]) -> list[api_pb2.Image]:
    images = _by_name(client, options)
    return [images[name] for name in names if name in images]


def _descriptors(images: Sequence[api_pb2.Image]) -> list[str]:
    return [f"{_MEDIA_TYPE} {_digest(image)}" for image in images]


def list_images(client: Client, options: Options) -> str:
    platform = manifests.platform_of(os.uname().machine)
    rows = []
    for name, image in sorted(_by_name(client, options).items()):
        labels = "io.cri-containerd.image=managed" + (",io.cri-containerd.pinned=pinned" if image.pinned else "")
        rows.append((name, _MEDIA_TYPE, _digest(image), output.size(image.size), platform, labels))
    return output.listing(options, ("REF", "TYPE", "DIGEST", "SIZE", "PLATFORMS", "LABELS"), rows)


def _check_namespace(options: Options) -> None:
    if options.namespace != NAMESPACE:
        raise Failure(
            f'cannot add an image to the namespace "{options.namespace}": kubette\'s embedded runtime has only '
            f"the kubelet's namespace, so use ctr -n {NAMESPACE}"
        )


def _check_name(name: str) -> None:
    try:
        whole = reference.parse(name)
    except reference.InvalidReference as error:
        raise Failure(f'error parsing reference: "{name}" is not a valid repository/tag {error}') from error
    if name not in (whole.key, str(whole)):
        raise Failure(f'failed to resolve reference "{name}": ctr needs a whole name, such as {whole.key}')


def pull(client: Client, options: Options) -> str:
    if not options.args:
        raise Failure("please provide an image reference to pull")
    name = options.args[0]
    _check_namespace(options)
    _check_name(name)
    user, has_password, password = options.user.partition(":")
    if user and not has_password:
        password = ask_password("Password: ")
    auth = api_pb2.AuthConfig(username=user, password=password)
    request = api_pb2.PullImageRequest(image=api_pb2.ImageSpec(image=name), auth=auth)
    started = SYSTEM_CLOCK.monotonic()
    image_id = client.call("PullImage", request, _CALL_S_MAX).image_ref
    took_s = SYSTEM_CLOCK.monotonic() - started
    images = _stored(client, options, [image_id])
    total = sum(image.size for image in images)
    return output.transfer(f"Pulling from OCI Registry ({name})", [name], _descriptors(images), total, took_s)


def _check_import_flags(options: Options) -> None:
    """Refuse what the image store cannot do, and warn of what makes no difference to a pod."""
    if options.snapshotter not in ("", _SNAPSHOTTER):
        raise Failure(
            f'cannot use the snapshotter "{options.snapshotter}": kubette\'s embedded runtime has only {_SNAPSHOTTER}'
        )
    platform = manifests.platform_of(os.uname().machine)
    if options.platform and options.platform.split("/")[:2] != platform.split("/")[:2]:
        raise Failure(f'cannot import images for "{options.platform}": this machine keeps only those for {platform}')
    if options.no_unpack:
        log("WARN", "--no-unpack has no effect: kubette's embedded runtime stores images unpacked")
    if options.label:
        log("WARN", "--label has no effect: kubette's embedded runtime neither labels nor pins imported images")


def import_archive(client: Client, options: Options) -> str:
    if not options.args:
        raise Failure("please provide an archive to import")
    _check_namespace(options)
    _check_import_flags(options)
    today = time.strftime("%Y-%m-%d", time.localtime(SYSTEM_CLOCK.wall()))
    digest_repository = reference.parse(f"import-{today}").repository if options.digests else ""
    started = SYSTEM_CLOCK.monotonic()
    try:
        with _opened(options.args[0]) as file:
            names = asyncio.run(HostStore().load(file.fileno(), digest_repository))
    except OSError as error:
        raise Failure(f"open {options.args[0]}: {system_errors.of_transfer(error)}") from error
    took_s = SYSTEM_CLOCK.monotonic() - started
    # containerd counts no bytes during an import.
    return output.transfer("Importing", names, _descriptors(_stored(client, options, names)), 0, took_s)


@contextlib.contextmanager
def _opened(path: str) -> Iterator[IO[bytes]]:
    """Yield the archive as a regular file, because the host cannot open a socket or a terminal again."""
    with open(sys.stdin.fileno() if path == "-" else path, "rb") as file:
        if file.seekable():
            yield file
            return
        with tempfile.TemporaryFile(dir="/var/tmp") as copy:
            shutil.copyfileobj(file, copy)
            copy.flush()
            yield copy


def tag(client: Client, options: Options) -> str:
    if len(options.args) < 2:
        raise Failure(f"please provide an image reference to tag {'to' if options.args else 'from'}")
    source, *targets = options.args
    images = _by_name(client, options)
    if source not in images:
        raise Failure(f'image "{source}": not found')
    for target in targets:
        _check_name(target)
        if target in images and not options.force:
            raise Failure(f'image "{target}": already exists')
    asyncio.run(HostStore().rename(images[source].id, added=targets))
    return "\n".join(targets)


def remove(client: Client, options: Options) -> str:
    """Remove names. An image goes with its last tag, or when it is named by its ID."""
    store = HostStore()
    for name in options.args:
        image = _by_name(client, options).get(name)
        if image is None:
            log("WARN", f"{name}: image not found")
            continue
        is_stored = any(stored.id == image.id for stored, _ in store.images())
        if is_stored and name != image.id and set(image.repo_tags) - {name}:
            asyncio.run(store.rename(image.id, removed=[name]))
        else:
            client.call("RemoveImage", api_pb2.RemoveImageRequest(image=api_pb2.ImageSpec(image=image.id)), _CALL_S_MAX)
        print(name)
    return ""
