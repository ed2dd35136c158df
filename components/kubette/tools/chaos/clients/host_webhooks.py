"""Lets the API server call the webhooks of an envtest suite, which listen on the host's loopback.

envtest registers them with URLs such as `https://127.0.0.1:PORT`, because its own API server runs on the host. Ours
runs on a machine. So while the suite is explored, that port of the machine's loopback leads to the host's.
"""

import asyncio
import concurrent.futures
import contextlib
import functools
import socket

from kubette.apimachinery.objects import Object
from kubette.machines.gateway.egress import sockets
from kubette.stdx import go_urls
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope
from kubette.tools import netns
from kubette.tools.chaos import targets
from kubette.tools.chaos.clients import calls, embedded
from kubette.tools.chaos.clients.backend import Reply
from kubette.tools.chaos.clients.calls import Call
from kubette.tools.chaos.clients.proxy import Interceptor, Send

LOOPBACK = "127.0.0.1"
_WITH_WEBHOOKS = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations", "customresourcedefinitions")


def ports(obj: Object) -> set[int]:
    """Return the ports on loopback that a webhook configuration or a CRD's conversion names."""
    webhooks = [*(obj.get("webhooks") or ()), get_in(obj, "spec", "conversion", "webhook")]
    found = set()
    for webhook in webhooks:
        with contextlib.suppress(ValueError):  # The API accepts a port above 65535.
            url = go_urls.parse(get_in(webhook, "clientConfig", "url") or "")
            if url.hostname in (LOOPBACK, "localhost") and url.port:
                found.add(url.port)
    return found


class HostWebhooks(Interceptor):
    """Forwards webhook ports from the machines to the host.

    Create it in a thread that is in the host's network. The methods run in the proxy's event loop.
    """

    def __init__(self, site: targets.Site, scope: Scope) -> None:
        super().__init__()
        self._site = site
        self._scope = scope
        self._relays: dict[int, list[asyncio.Task[None]]] = {}
        # A thread inherits the network namespace of the thread that starts it, so this one must start now.
        self._on_host = concurrent.futures.ThreadPoolExecutor(1)
        self._on_host.submit(int).result()

    async def exchange(self, call: Call, send: Send) -> Reply:
        reply = await send(call)
        is_registered = call.method != "GET" and call.info.resource in _WITH_WEBHOOKS and reply.code < 300
        if is_registered and call.is_from(calls.SCENARIO) and embedded.is_of_go_test(call):
            for port in ports(reply.object) - self._relays.keys():
                self._relays[port] = []
                for listener in await asyncio.to_thread(self._listen, port):
                    self._relays[port].append(self._scope.start(self._relay(listener, port)))
        return reply

    def _listen(self, port: int) -> list[socket.socket]:
        running = self._site.running()
        listen = functools.partial(socket.create_server, (LOOPBACK, port))
        pids = [running[machine.name] for machine in self._site.cluster.servers if machine.name in running]
        return [netns.inside(f"/proc/{pid}/ns/net", listen) for pid in pids]

    async def _relay(self, listener: socket.socket, port: int) -> None:
        listener.setblocking(False)
        with listener:
            async with Scope() as connections:
                while True:
                    inside, _ = await asyncio.get_running_loop().sock_accept(listener)
                    connections.start(self._connect(inside, port))

    async def _connect(self, inside: socket.socket, port: int) -> None:
        loop = asyncio.get_running_loop()
        # If the webhook does not listen yet, the API server sees a closed connection, and reports that.
        with inside, contextlib.suppress(OSError), await loop.run_in_executor(self._on_host, socket.socket) as outside:
            outside.setblocking(False)
            await loop.sock_connect(outside, (LOOPBACK, port))
            await sockets.splice(inside, outside)

    async def close(self) -> None:
        """Close all ports. The next run of the suite chooses others."""
        relays = self._relays
        self._relays = {}
        for tasks in relays.values():
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
