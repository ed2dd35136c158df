"""Asks a peer for its time, to measure the round trip and to warn if it is unreachable or its clock is off.

Counterpart of upstream's prober, whose warnings are the usual sign of a lost member.
"""

import json

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.etcd.peers import peer_http
from kubette.etcd.peers.peer import Caller, Peer
from kubette.stdx import go_time
from kubette.stdx.clock import Clock

log = logs.logger(__name__)
PATH = "/raft/probing"
CLOCK_DRIFT_S_MAX = 1.0
_NEWEST_WEIGHT = 0.125  # As upstream, the round trip is smoothed, so that one late response raises no alert.


async def probe(peer: Peer, caller: Caller, clock: Clock) -> float | None:
    """Probe the peer once. Return the smoothed round-trip time in seconds, or None if it has not responded."""
    who = {"round_tripper_name": "ROUND_TRIPPER_RAFT_MESSAGE", "remote_peer_id": f"{peer.id:x}"}
    url = peer.url
    asked_at = clock.wall()
    began = clock.monotonic()

    def connected() -> None:
        # Upstream probes over an open connection, so the round trips of the handshakes must not count.
        nonlocal began
        began = clock.monotonic()

    try:
        _, _, body = await caller.ask(peer, "GET", PATH, connected=connected)
    except OSError as error:
        rtt = format_duration(peer.round_trip_s)
        log.warning("prober detected unhealthy status", **who, rtt=rtt, err=peer_http.failure(url, error))
        return None
    took_s = clock.monotonic() - began
    peer.round_trip_s = (1 - _NEWEST_WEIGHT) * (peer.round_trip_s or took_s) + _NEWEST_WEIGHT * took_s
    # As upstream, the member whose clock is ahead warns. A slow response cannot look like that.
    theirs = _time_in(body)
    if theirs is not None and asked_at - theirs > CLOCK_DRIFT_S_MAX:
        drift = format_duration(asked_at - theirs)
        log.warning("prober found high clock drift", **who, clock_drift=drift, rtt=format_duration(peer.round_trip_s))
    return peer.round_trip_s


def _time_in(body: bytes) -> float | None:
    """Return the time of day in a peer's response, or None if it has none."""
    try:
        return go_time.parse_datetime(json.loads(body)["Now"]).timestamp()
    except (ValueError, KeyError, TypeError):
        return None
