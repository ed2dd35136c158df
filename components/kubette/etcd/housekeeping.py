"""Runs the periodic work that needs no exact timing: request and read timeouts, commits of the database, delayed
watch progress, and closing streams when there is no leader.
"""

import asyncio

from kubette.etcd.member.server import Server
from kubette.etcd.services.watch import Watch

HOUSEKEEPING_S = 0.25  # This is also the resolution of request timeouts.


async def run(server: Server, watch: Watch, election_s: float) -> None:
    """Do the housekeeping at regular intervals, until cancelled."""
    leaderless_since: float | None = None
    while True:
        await asyncio.sleep(HOUSEKEEPING_S)
        server.proposals.expire()
        server.reads.retry(bool(server.lead))
        server.leases.expire_v2()
        server.leases.follow_cluster_clock()
        server.snapshots.follow_downgrade()
        server.snapshots.maybe_commit()
        watch.answer_progress()
        now = server.clock.monotonic()
        if server.lead:
            leaderless_since = None
        elif leaderless_since is None:
            leaderless_since = now
        elif now - leaderless_since > 3 * election_s:
            watch.fail_leaderless()
