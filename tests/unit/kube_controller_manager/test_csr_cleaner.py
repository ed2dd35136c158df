"""The cleaner of certificate requests has a loop of its own, so nothing retries or guards it."""

import asyncio
from types import SimpleNamespace

from kubette.client.transport import TransportError
from kubette.kube_controller_manager.certificates.cleaner import CSRCleaner
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


class ForgottenRequests:
    """Both the informer and the client. The connection breaks during the first deletion."""

    def __init__(self):
        self.is_second_deleted = asyncio.Event()

    async def wait_synced(self):
        pass

    def list(self):
        created = "2001-01-01T00:00:00Z"
        return [{"metadata": {"name": name, "uid": name, "creationTimestamp": created}} for name in ("first", "second")]

    async def delete(self, resource, namespace, name, uid):
        if name == "first":
            raise TransportError("EOF", definite=False)
        self.is_second_deleted.set()


async def test_a_lost_connection_does_not_end_the_controller_manager():
    requests = ForgottenRequests()
    context = SimpleNamespace(client_of=lambda _: requests, informer=lambda _: requests, clock=SYSTEM_CLOCK)
    async with Scope() as scope:
        running = scope.start(CSRCleaner(context).run())
        await requests.is_second_deleted.wait()
        assert not running.done()
