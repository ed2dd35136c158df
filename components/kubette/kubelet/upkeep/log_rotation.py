"""Rotates container logs: `containerLogMaxSize`, `containerLogMaxFiles` (kubelet/logs' container_log_manager).

`0.log` becomes `0.log.<time>` and the runtime reopens it; older rotated logs are compressed, the oldest removed.
"""

import asyncio
import gzip
import os
import shutil
import time
from pathlib import Path

from kubette.component_base import logs
from kubette.cri import api_pb2
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.cri_client import CriClient, CriError

log = logs.logger(__name__)


class LogRotation:
    """Checks the logs of running containers periodically."""

    def __init__(self, config: Config, cri: CriClient) -> None:
        self._config = config
        self._cri = cri
        self._root = Path(config.pod_logs_dir)

    async def run(self) -> None:
        while self._config.log_bytes_max >= 0:
            await asyncio.sleep(self._config.log_check_s)
            await self.rotate()

    async def rotate(self) -> None:
        """Rotate the logs that are due. A failure, such as a full disk, affects only its own container."""
        due = await asyncio.to_thread(self._due)
        if not due:
            # Usually nothing is large enough: the runtime is not even asked.
            return
        try:
            containers = await self._cri.list_containers()
        except CriError as error:
            log.error("Failed to rotate container logs", err=error)
            return
        for container in containers:
            try:
                if container.state == api_pb2.CONTAINER_RUNNING:
                    await self._rotate_one(container.id, due)
            except (CriError, OSError) as error:
                log.error("Failed to rotate log for container", containerID=container.id, err=error)

    def _due(self) -> set[str]:
        """Return the logs that are too large, and those of which only rotated files are left."""
        found = set()
        for directory, _, names in os.walk(self._root):
            for stem in {name.partition(".log")[0] for name in names if ".log" in name}:
                path = f"{directory}/{stem}.log"
                try:
                    if os.stat(path).st_size >= self._config.log_bytes_max:
                        found.add(path)
                except OSError:
                    found.add(path)
        return found

    async def _rotate_one(self, container_id: str, due: set[str]) -> None:
        status = await self._cri.container_status(container_id)
        if status.log_path not in due:
            return
        path = Path(status.log_path)
        if not path.exists():
            # An earlier kubelet ended between renaming the log and having it reopened.
            await self._cri.reopen_log(container_id)
            return
        await asyncio.to_thread(prune, path, self._config.log_files_max)
        rotated = path.with_name(f"{path.name}.{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}")
        os.rename(path, rotated)
        try:
            await self._cri.reopen_log(container_id)
        except CriError:
            # The container is still writing to the renamed file, so restore its name.
            os.rename(rotated, path)
            raise


def prune(path: Path, files_max: int) -> None:
    """Compress rotated logs, and keep `files_max` files, counting the live one and the next rotated one."""
    rotated = sorted(p for p in path.parent.glob(f"{path.name}.*") if not p.name.endswith(".tmp"))
    keep = max(files_max - 2, 0)
    for old in rotated[: max(len(rotated) - keep, 0)]:
        old.unlink(missing_ok=True)
    for old in rotated[max(len(rotated) - keep, 0) :]:
        if old.suffix == ".gz":
            continue
        temporary = old.with_name(f"{old.name}.tmp")
        with old.open("rb") as source, gzip.open(temporary, "wb") as target:
            shutil.copyfileobj(source, target)
        os.replace(temporary, old.with_name(f"{old.name}.gz"))
        old.unlink(missing_ok=True)
