"""How a controller gets its own account."""

from types import SimpleNamespace
from typing import Any
from unittest import mock

from kubette.apimachinery import status
from kubette.client.resources import Resource
from kubette.client.transport import TransportError
from kubette.kube_controller_manager.service_account_tokens import ServiceAccountTokens, create_accounts
from kubette.stdx.clock import SYSTEM_CLOCK


class Server:
    """A token needs its account, and an account needs its namespace."""

    def __init__(self, *existing: str) -> None:
        self.existing = set(existing)
        self.requests = 0

    async def create(self, resource: Resource, namespace: str, body: Any, name: str = "", subresource: str = "") -> Any:
        self.requests += 1
        needed = name or namespace
        if needed and needed not in self.existing:
            raise status.not_found(resource.group_resource, needed)
        if subresource:
            return {"status": {"token": f"token of {name}"}}
        self.existing.add(body["metadata"]["name"])
        return body


async def test_a_new_account_costs_only_two_more_requests() -> None:
    server = Server("kube-system")
    assert await ServiceAccountTokens(server, "ttl-controller", SYSTEM_CLOCK).token() == "token of ttl-controller"
    assert server.requests == 3


async def test_a_missing_namespace_is_created_too() -> None:
    server = Server()
    assert await ServiceAccountTokens(server, "ttl-controller", SYSTEM_CLOCK).token() == "token of ttl-controller"


async def test_a_token_is_renewed_after_four_fifths_of_its_life_or_when_it_is_refused() -> None:
    server = Server("ttl-controller")
    clock = SimpleNamespace(now=0, monotonic=lambda: clock.now)
    tokens = ServiceAccountTokens(server, "ttl-controller", clock)
    for now, requests in [(0, 1), (2879, 1), (2880, 2)]:
        clock.now = now
        await tokens.token()
        assert server.requests == requests
    tokens.invalidate()
    await tokens.token()
    assert server.requests == 3


async def test_only_the_missing_accounts_are_created_although_the_first_list_fails() -> None:
    server = Server("kube-system")
    listed = ([{"metadata": {"name": "ttl-controller"}}], "1")
    server.list_all = mock.AsyncMock(side_effect=[TransportError("refused", definite=True), listed])
    await create_accounts(server, ["job-controller", "ttl-controller", "node-controller"])
    assert server.existing == {"kube-system", "job-controller", "node-controller"}
