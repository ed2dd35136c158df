"""`kubette-catalogue` serves the catalogue as two pull-only OCI mirrors for containerd's hosts.toml.

`/own` has the cluster's own images and is asked before a registry; `/all` is asked when the registry has failed.
It has stand-ins only while the cluster is offline or the host has no route. `?ns=` names that registry.
"""

import asyncio
import os
import shutil
import sys
from collections.abc import Sequence

from aiohttp import web

from kubette.component_base import run
from kubette.component_base.cli import flags, option
from kubette.component_base.node import notify
from kubette.oci import manifests, reference, store_client
from kubette.runtime.for_containerd import packing, parts
from kubette.runtime.image import image_catalogue, image_commands


class Options(flags.Options):
    """The command line of kubette-catalogue."""

    port: int = option.integer(0, "Port on 127.0.0.1")


FLAGS = option.flag_set(Options, "kubette-catalogue", "The image catalogue as a registry for containerd.")

BLOBS_MAX = 1000  # The oldest blob is dropped, and is rebuilt when its tag is requested.


class Mirror:
    """A registry mirror that packs an image when its tag is requested."""

    def __init__(self, catalogue: dict[str, image_catalogue.Image]) -> None:
        self._catalogue = catalogue
        self._blobs: dict[str, bytes] = {}

    async def get(self, request: web.Request) -> web.Response:
        asked = request.match_info
        digest = asked["name"]
        if ":" not in digest:
            only_own = asked["mirror"] == "own" or not await store_client.why_stand_in()
            digest = self._pack(
                reference.Reference(f"{request.query.get('ns')}/{asked['path']}", asked["name"]), only_own
            )
        if digest not in self._blobs:
            raise web.HTTPNotFound
        kind = packing.MANIFEST if asked["kind"] == "manifests" else "application/octet-stream"
        return web.Response(body=self._blobs[digest], content_type=kind, headers={"Docker-Content-Digest": digest})

    def _pack(self, wanted: reference.Reference, only_own: bool) -> str:
        """Pack an image, and return the digest of its manifest or an empty string."""
        image = image_catalogue.find(self._catalogue, wanted)
        if image is None or (only_own and not image_catalogue.is_the_clusters_own(image)):
            return ""
        architecture = manifests.platform_of(os.uname().machine).split("/")[1]
        made = {
            packing.digest(blob): blob
            for blob in packing.blobs(image, wanted.tag, parts.layer_files(image), architecture)
        }
        self._blobs = dict(list(self._blobs.items())[-BLOBS_MAX:]) | made
        return next(iter(made))


async def serve(options: Options) -> None:
    catalogue = image_catalogue.entries(image_commands.Host(shutil.which, sys.executable))
    application = web.Application()
    application.router.add_get("/{mirror:own|all}/v2/{path:.+}/{kind:manifests|blobs}/{name}", Mirror(catalogue).get)
    runner = web.AppRunner(application, access_log=None)
    await runner.setup()
    try:
        parts.write(variant for image in catalogue.values() for variant in image.variants())
        await web.TCPSite(runner, "127.0.0.1", options.port).start()
        notify.ready()
        await asyncio.Event().wait()
    except OSError as error:
        raise run.StartupError(f"cannot serve the catalogue: {error}") from error
    finally:
        await runner.cleanup()


def main(argv: Sequence[str] | None = None) -> int:
    return run.run(FLAGS, argv, serve)
