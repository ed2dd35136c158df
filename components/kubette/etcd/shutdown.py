"""What a member does between SIGTERM and closing its files. Counterpart of upstream's Etcd.Close and EtcdServer.Stop.

The clients come first, because their requests need Raft. Then a leader hands over. The peers are served until the end.
"""

from kubette.component_base import logs
from kubette.etcd.member.server import LEADER_LOOK_S, Server
from kubette.etcd.options.config import Config
from kubette.etcd.peers.transport import Transport
from kubette.etcd.serving.draining import ClientConnections
from kubette.etcd_api.errors import RpcError
from kubette.stdx import polling

log = logs.logger(__name__)


async def run(server: Server, peers: Transport, clients: ClientConnections, config: Config) -> None:
    """Finish the clients' requests, and then leave the leadership to another member."""
    await clients.drain(server.limits.request_timeout_s, lambda: _is_majority(server, _connected(server, peers)))
    who = {"local_member_id": f"{server.member_id:x}", "current_leader_member_id": f"{server.lead:x}"}
    if not server.is_leader:
        log.info("skipped leadership transfer; local server is not leader", **who)
    elif server.node.has_one_voter:
        log.info("skipped leadership transfer for single voting member cluster", **who)
    elif failure := await _hand_over(server, peers, config):
        log.warning("leadership transfer failed", local_member_id=f"{server.member_id:x}", err=failure)


async def _hand_over(server: Server, peers: Transport, config: Config) -> str:
    """Transfer leadership to the voter that has been connected longest. Return why that has failed, if it has."""

    def others() -> set[int]:
        return _connected(server, peers) - {server.member_id}

    if not others():
        return "etcdserver: unhealthy cluster"
    successor = max(others(), key=peers.active_s)
    term = server.term
    deadline = server.clock.monotonic() + config.election_s

    def is_in_vain() -> bool:
        if successor not in others() or not _is_majority(server, _connected(server, peers)):
            return True
        # Raft gives a transfer up after an election timeout, unless the successor has begun its election.
        is_electing = server.term > term and not server.lead
        return server.clock.monotonic() > deadline and not is_electing

    try:
        await server.move_leader(successor, is_in_vain)
    except RpcError:
        return "etcdserver: request timed out, leader transfer took too long"
    # Proposals may still be on their way here, and must be passed on. Upstream also stays until its next tick.
    await polling.until(lambda: not _is_majority(server, others()), config.heartbeat_s, LEADER_LOOK_S)
    return ""


def _connected(server: Server, peers: Transport) -> set[int]:
    """Return the voters that this member hears, including itself."""
    is_active = {**peers.active(), server.member_id: True}
    return {voter for voter in server.node.conf_state.voters if is_active.get(voter)}


def _is_majority(server: Server, voters: set[int]) -> bool:
    return 2 * len(voters) > len(server.node.conf_state.voters)
