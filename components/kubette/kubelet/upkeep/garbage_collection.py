"""Removes unused images when the disk fills up or when they are old (the GC of kubelet/images).

Each pod's own worker prunes its dead containers. Housekeeping removes the containers, logs and volumes of pods that are
gone.
"""

import asyncio
import os

from kubette.component_base import logs
from kubette.cri import api_pb2
from kubette.kubelet.agent import Agent
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.containers.pull_records import PullRecords
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

PERIOD_S = 300.0  # upstream's ImageGCPeriod


class GarbageCollector:
    """Removes images nobody uses, oldest first."""

    def __init__(
        self,
        config: Config,
        cri: CriClient,
        agent: Agent,
        clock: Clock,
        recorder: EventRecorder | None = None,
        pull_records: PullRecords | None = None,
    ) -> None:
        self._pull_records = pull_records
        self._config = config
        self._recorder = recorder
        self._cri = cri
        self._clock = clock
        self._first_seen: dict[str, float] = {}
        self._last_used: dict[str, float] = {}

    async def run(self) -> None:
        has_failed = False
        while True:
            await cluster_time.sleep(PERIOD_S)
            try:
                await self._collect()
                if self._pull_records is not None:
                    await self._pull_records.prune()
            except CriError as error:
                log.error("Image garbage collection failed", err=error)
                if has_failed and self._recorder:  # As upstream, only a repeated failure is worth an event.
                    self._recorder.node(WARNING, "ImageGCFailed", str(error))
                has_failed = True
            else:
                has_failed = False

    async def free_all(self) -> None:
        """Remove every unused image that is old enough, because the node is under disk pressure."""
        try:
            for image in await self._unused(self._clock.monotonic()):
                await self._remove(image)
        except CriError as error:
            log.error("Failed to remove unused images", err=error)

    async def _unused(self, now: float) -> list[api_pb2.Image]:
        """Return the images that may be removed, least recently used first."""
        images, containers = await asyncio.gather(self._cri.images(), self._cri.list_containers())
        used = (
            {c.image_ref for c in containers} | {c.image_id for c in containers} | {c.image.image for c in containers}
        )
        unused = []
        for image in images:
            first = self._first_seen.setdefault(image.id, now)
            if used & {image.id, *image.repo_tags, *image.repo_digests}:
                self._last_used[image.id] = now
            elif (
                not image.pinned
                and self._config.sandbox_image not in image.repo_tags
                and now - first >= self._config.image_minimum_age_s
            ):
                unused.append(image)
        present = {image.id for image in images}
        for table in (self._first_seen, self._last_used):
            for gone in table.keys() - present:
                del table[gone]
        unused.sort(key=lambda image: self._last_used.get(image.id, self._first_seen[image.id]))
        return unused

    async def _collect(self) -> None:
        now = self._clock.monotonic()
        unused = await self._unused(now)
        if self._config.image_maximum_age_s:
            for image in [
                i
                for i in unused
                if now - self._last_used.get(i.id, self._first_seen[i.id]) > self._config.image_maximum_age_s
            ]:
                await self._remove(image)
                unused.remove(image)
        if self._used_percent() < self._config.image_high_percent:
            return
        # An image's size does not say what its removal frees: layers are shared, also with other machines.
        for image in unused:
            if self._used_percent() <= self._config.image_low_percent:
                return
            await self._remove(image)

    def _used_percent(self) -> int:
        disk = os.statvfs(self._config.root_dir)
        return 100 - disk.f_bavail * 100 // disk.f_blocks if disk.f_blocks else 0

    async def _remove(self, image: api_pb2.Image) -> None:
        """Remove an image and only log a failure. That image comes first every time, and must not block the others."""
        log.info("Removing image to free bytes", imageID=image.id, size=int(image.size))
        try:
            await self._cri.remove_image(image.id)
        except CriError as error:
            log.error("Failed to remove image", imageID=image.id, err=error)
