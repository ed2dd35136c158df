"""A client that calls an API server in its own process.

Requests pass the server's own handler. Informers read the watch caches, so all of them share one parsed object.
"""

import asyncio
import builtins
import contextlib
import math
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, cast

import orjson
from aiohttp import web
from multidict import CIMultiDict
from yarl import URL

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Kind, Object
from kubette.client import rest
from kubette.client.kubeconfig import ClientConfig
from kubette.client.resources import Resource
from kubette.kube_apiserver.app import App
from kubette.kube_apiserver.auth.interfaces import Credentials, UserInfo
from kubette.kube_apiserver.storage.cacher import Cacher, LostPlace
from kubette.stdx.backoff import Backoff
from kubette.stdx.mappings import get_in

_PINNED = Backoff(base_s=0.01, cap_s=300.0)
_USER = "X-Remote-User"
_GROUPS = "X-Remote-Group"


class Authenticator:
    """Believes what a `DirectClient` says of itself. Admission policies may depend on who asks."""

    async def authenticate(self, request: Credentials) -> UserInfo:
        return UserInfo(request.headers[_USER], groups=tuple(request.headers[_GROUPS].split()))


class _Request(dict[str, Any]):
    """As much of aiohttp's request as the handlers of whole responses use. It is its own stream of the body."""

    transport = None
    remote = None

    def __init__(self, method: str, url: URL, headers: Mapping[str, str], body: bytes) -> None:
        super().__init__()
        self.method = method
        self.rel_url = url
        self.path_qs = url.raw_path_qs
        self.query = url.query
        self.headers = CIMultiDict(headers)
        self.content = self
        self.content_length = len(body)
        self.can_read_body = bool(body)
        self._chunks = iter([body])

    async def readany(self) -> bytes:
        return next(self._chunks, b"")


class DirectClient(rest.Client):
    """A client in the name of one user. `hear` gets each new Event, which is not stored."""

    def __init__(self, server: App, user: UserInfo, hear: Callable[[Object], None]) -> None:
        super().__init__(ClientConfig("http://simulation"))
        self._server = server
        self._identity = {_USER: user.name, _GROUPS: " ".join(user.groups)}
        self._hear = hear
        self._pinned: Counter[str] = Counter()

    async def create(self, resource: Resource[Kind], namespace: str, body: Kind, **more: Any) -> Kind:
        if resource.kind == "Event":
            self._hear(cast(Object, body))
            return body
        if resource.kind == "Pod" and get_in(body, "spec", "nodeName"):
            await self._slow_down(f"{namespace}/{body['metadata'].get('generateName') or meta.name(body)}")
        return await super().create(resource, namespace, body, **more)

    async def _slow_down(self, family: str) -> None:
        """A pod that names a full node is rejected and created again for ever, which would take no simulated time."""
        await asyncio.sleep(_PINNED.delay(self._pinned[family]))
        self._pinned[family] += 1

    async def patch(self, resource: Resource[Kind], *words: Any, **more: Any) -> Kind:
        if resource.kind == "Event":  # Its recorder then creates it again.
            raise status.path_not_found()
        return await super().patch(resource, *words, **more)

    async def request_bytes(
        self,
        method: str,
        path: str,
        params: Mapping[str, str] | None = None,
        body: object = None,
        *,
        content_type: str = "application/json",
        timeout_s: float = 0,
        accept: str = "",
    ) -> bytes:
        await asyncio.sleep(0)  # Callers count on others running meanwhile.
        headers = self._identity | {"Content-Type": content_type, "Accept": accept or "application/json"}
        url = URL.build(path=path, query=params, encoded=True)
        request = _Request(method, url, headers, b"" if body is None else orjson.dumps(body))
        response = cast(web.Response, await self._server.server.handle(cast(web.BaseRequest, request)))
        raw = cast(bytes, response.body)
        if response.status >= 300:
            raise rest.api_error(response.status, raw, method)
        return raw

    async def list_all(
        self, resource: Resource[Kind], namespace: str = "", **more: Any
    ) -> tuple[builtins.list[Kind], str]:
        if "shrink" not in more:  # The caller is no informer, and may change what it gets.
            return await super().list_all(resource, namespace, **more)
        cacher = await self._cacher(resource)
        objects = cast(list[Kind], [cacher.items[key].shared() for key in cacher.select(namespace)])
        if more["shrink"]:
            more["shrink"](objects)
        return objects, str(cacher.revision)

    def watch(self, resource: Resource[Kind], namespace: str = "", **more: Any) -> rest.Watch[Kind]:
        assert not more["label_selector"], more
        assert not more["field_selector"], more
        events = self._events(resource, namespace, int(more["resource_version"]))
        return cast(rest.Watch[Kind], contextlib.nullcontext(events))

    async def _events(self, resource: Resource[Any], namespace: str, after: int) -> AsyncIterator[tuple[str, Object]]:
        cacher = await self._cacher(resource)
        position = cacher.position_after(after)
        if position is None:
            raise status.expired()
        with contextlib.suppress(LostPlace):
            while True:
                await cacher.wait_changed(position, math.inf)
                for event in cacher.since(position, cacher.incarnation):
                    position += 1
                    if namespace in ("", event.current.namespace):
                        yield event.type, event.current.shared()

    async def _cacher(self, resource: Resource[Any]) -> Cacher:
        served = self._server.core.resources.find(resource.group, resource.version, resource.resource)
        if served is None or served.store is None:
            raise status.path_not_found()
        await served.store.consistent()
        return served.store.cacher
