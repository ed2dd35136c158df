"""Renewing a lease whose time is over: what a client is told is so for all."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd.services.lease import Lease
from kubette.etcd.state.lessor import Lessor
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError

LEASE, TTL_S = 7, 5


class LeadingServer:
    """A leader whose lease LEASE has just expired."""

    def __init__(self) -> None:
        lessor = Lessor(min_ttl=1)
        lessor.promote(0.0, 0.0)
        lessor.grant(LEASE, TTL_S, 0.0)
        self.is_leader, self.lead, self.leases = True, 1, SimpleNamespace(renewed=0, follow_cluster_clock=lambda: None)
        self.state = SimpleNamespace(lessor=lessor)
        self.clock = SimpleNamespace(monotonic=lambda: 2.0 * TTL_S)
        self.limits = SimpleNamespace(request_timeout_s=5.0)

    async def linearizable(self) -> None:
        pass


async def forward(path: str, body: bytes) -> bytes:
    """To another leader, which knows nothing of the old one's times."""
    return pb.LeaseKeepAliveResponse(ID=LEASE, TTL=TTL_S).SerializeToString()


async def begun(server: Any) -> "asyncio.Task[int]":
    renewal = asyncio.ensure_future(Lease(server, forward).renew(LEASE))
    for _ in range(5):
        await asyncio.sleep(0)
    assert not renewal.done(), "the keys are still there"
    return renewal


async def test_an_expired_lease_is_gone_when_its_keys_are() -> None:
    server = LeadingServer()
    renewal = await begun(server)
    server.state.lessor.revoke(LEASE)
    assert await renewal == 0


async def test_an_expired_lease_lives_on_with_another_leader() -> None:
    server = LeadingServer()
    renewal = await begun(server)
    server.is_leader = False
    assert await renewal == TTL_S


async def test_nobody_waits_for_ever_for_the_end_of_a_lease() -> None:
    """It does not come while an alarm forbids every change; a member that had asked for another one's client has long
    gone.
    """
    server = LeadingServer()
    renewal = await begun(server)
    server.clock.monotonic = lambda: 10.0 * TTL_S
    with pytest.raises(RpcError, match="request timed out"):
        await asyncio.wait_for(renewal, 30)
