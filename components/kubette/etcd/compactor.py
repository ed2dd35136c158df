"""Automatic compaction (`--auto-compaction-mode`, `--auto-compaction-retention`), proposed by the leader alone."""

import asyncio
from collections import deque

from kubette.component_base import logs
from kubette.etcd.member.server import Server
from kubette.etcd.options.config import Config
from kubette.etcd.services.kv import COMPACTION
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError

log = logs.logger(__name__)
REVISION_CHECK_S = 300.0  # upstream's revision mode looks every five minutes
SAMPLES = 10  # per retention period


async def run(server: Server, config: Config) -> None:
    """Keep compacting the revisions that are older than the retention."""
    if config.compact_by_revision:
        while True:
            await asyncio.sleep(REVISION_CHECK_S)
            await _compact(server, server.state.store.current - int(config.compact_retention))
    # Periodic: compact to the revision of one retention ago, at most once an hour.
    interval = min(config.compact_retention, 3600.0) / SAMPLES
    kept = int(config.compact_retention / interval) + 1
    revisions: deque[int] = deque(maxlen=kept)
    ticks = 0
    while True:
        revisions.append(server.state.store.current)
        await asyncio.sleep(interval)
        ticks += 1
        if len(revisions) == kept and ticks >= SAMPLES:
            ticks = 0
            await _compact(server, revisions[0])


async def _compact(server: Server, revision: int) -> None:
    if not server.is_leader or revision <= max(server.state.store.compacted, 1):
        return
    try:
        await server.proposals.propose(
            COMPACTION, pb.CompactionRequest(revision=revision).SerializeToString(), as_root=True
        )
    except RpcError as error:
        log.warning("Failed auto compaction", revision=revision, err=error.message)
    else:
        log.info("Completed auto compaction", revision=revision)
