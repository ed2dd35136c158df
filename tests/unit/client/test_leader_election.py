"""A leader among failures of its API server."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from typing import Any

import pytest

from kubette.apimachinery import status
from kubette.client import resources, rest
from kubette.client.kubeconfig import ClientConfig
from kubette.client.leader_election import Config, LeaderElector
from kubette.client.outage import Outage
from kubette.client.transport import TransportError
from kubette.stdx import polling


class ApiServer:
    """Keeps one lease. It may go down, and it may carry out an update whose answer is lost."""

    def __init__(self) -> None:
        self.lease: dict[str, Any] = {}
        self.fails = ""  # "refuses" or "forgets to answer"
        self.failed = asyncio.Event()
        self.starting = 0  # so many more requests find nobody listening
        self.back_off = Outage().back_off

    async def get(self, _: Any, namespace: str, name: str, **params: str) -> dict[str, Any]:
        if self.starting:
            self.starting -= 1
            raise TransportError("connection refused", definite=True)
        if not self.lease:
            raise status.not_found("leases.coordination.k8s.io", name)
        return self.lease

    async def create(self, _: Any, namespace: str, lease: dict[str, Any], **params: str) -> dict[str, Any]:
        return self._write(lease)

    async def update(self, _: Any, lease: dict[str, Any], **params: str) -> dict[str, Any]:
        if self.fails != "refuses":
            if lease["metadata"]["resourceVersion"] != self.lease["metadata"]["resourceVersion"]:
                raise status.conflict("leases.coordination.k8s.io", lease["metadata"]["name"])
            self._write(lease)
        if self.fails:
            self.failed.set()
            raise TransportError("connection lost", definite=self.fails == "refuses")
        return self.lease

    def _write(self, lease: dict[str, Any]) -> dict[str, Any]:
        version = int(self.lease["metadata"]["resourceVersion"]) + 1 if self.lease else 1
        self.lease = {**lease, "metadata": {**lease["metadata"], "resourceVersion": str(version)}}
        return self.lease


@contextlib.asynccontextmanager
async def _leader(server: ApiServer, config: Config) -> AsyncIterator[None]:
    """Enters once it leads; it is stopped at the end."""
    leading = asyncio.Event()

    async def lead() -> None:
        leading.set()
        await asyncio.Event().wait()

    task = asyncio.ensure_future(LeaderElector(server, config).run(lead))  # type: ignore[arg-type]
    await leading.wait()
    yield
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


async def _holder_after(fails: str) -> str:
    """A leader whose last renewal fails is stopped: who holds the lease?"""
    server = ApiServer()
    async with _leader(server, Config("kcm", "me", retry_period_s=0.01)):
        assert server.lease["spec"]["holderIdentity"] == "me"
        server.fails = fails
        await server.failed.wait()
        server.fails = ""
    return str(server.lease["spec"]["holderIdentity"])


async def test_a_leader_that_is_stopped_gives_up_its_lease_though_its_last_renewal_failed() -> None:
    assert await _holder_after("refuses") == ""
    assert await _holder_after("forgets to answer") == ""


async def test_a_candidate_whose_api_server_is_still_starting_does_not_wait_for_a_retry_period() -> None:
    server, day_s = ApiServer(), 86400.0
    server.starting = 3
    async with _leader(
        server, Config("kcm", "me", retry_period_s=day_s, renew_deadline_s=2 * day_s, lease_duration_s=3 * day_s)
    ):
        assert server.lease["spec"]["holderIdentity"] == "me"


async def test_a_leader_keeps_its_lease_unless_it_is_told_to_release_it() -> None:
    server = ApiServer()
    async with _leader(server, Config("kcm", "me", release_on_cancel=False)):
        pass
    assert server.lease["spec"]["holderIdentity"] == "me"


async def test_a_leader_takes_its_lease_again_if_somebody_has_freed_it() -> None:
    server = ApiServer()
    async with _leader(server, Config("kcm", "me", retry_period_s=0.001)):
        server._write({**server.lease, "spec": {"holderIdentity": ""}})
        async with asyncio.timeout(5):
            await polling.until(lambda: server.lease["spec"]["holderIdentity"] == "me", pause=0.001)


async def test_a_standby_looks_eagerly_only_until_it_has_seen_a_renewal(monkeypatch) -> None:
    server, pauses = ApiServer(), []
    server.lease = {
        "metadata": {"name": "kcm", "resourceVersion": "1"},
        "spec": {"holderIdentity": "other", "leaseDurationSeconds": 86400},
    }

    async def pause(seconds: float) -> None:
        pauses.append(seconds)
        if len(pauses) == 2:
            server.lease["spec"]["renewTime"] = "2030-01-01T00:00:00.000000Z"
        if len(pauses) == 100:
            server.lease["spec"] = {"holderIdentity": ""}
            monkeypatch.undo()

    monkeypatch.setattr(asyncio, "sleep", pause)
    async with _leader(server, Config("kcm", "me", retry_period_s=2)):
        assert pauses[:2] == [0.2, 0.2]
        assert 2 <= min(pauses[2:]) < 3.2 < max(pauses) <= 4.4


async def test_a_request_for_a_lease_keeps_its_timeout_when_the_server_is_silent() -> None:
    with socket.create_server(("127.0.0.1", 0)) as mute:
        config = ClientConfig(f"http://127.0.0.1:{mute.getsockname()[1]}")
        async with asyncio.timeout(10), rest.Client(config, timeout_s=3600) as client:
            with pytest.raises(TransportError, match="context deadline exceeded"):
                await client.get(resources.LEASES, "kube-system", "kcm", timeout="10ms")
