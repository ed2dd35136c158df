"""The recording clients' interface to an API server. Their registers are ConfigMaps in a separate namespace."""

import json
from collections.abc import AsyncGenerator
from typing import Any, cast

import aiohttp

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError
from kubette.client import rest, transport
from kubette.client.kubeconfig import ClientConfig
from kubette.client.resources import CONFIGMAPS, NAMESPACES
from kubette.component_base.http import http_client
from kubette.stdx.mappings import get_in
from kubette.tools.check.servers import CALL_TIMEOUT_S, Answer, Changes, Expired, NoAnswer, Version

LABEL = "app.kubernetes.io/managed-by"
AGENT = "kubette-check"
_OURS = f"{LABEL}={AGENT}"


class ApiServer:
    """Implements `servers.Server`. Requests bypass `rest.Client`, which would retry when a server asks it to."""

    def __init__(self, name: str, config: ClientConfig, run: str) -> None:
        self.name = name
        self._namespace = run
        self._transport = transport.Transport(config, AGENT)
        self._watches = rest.Client(config, AGENT)
        self._session = http_client.session(CALL_TIMEOUT_S, middlewares=(self._once,))

    async def prepare(self) -> None:
        await self._ask(
            "POST",
            NAMESPACES.path(),
            {"metadata": {"name": self._namespace, "labels": {LABEL: AGENT}}},
            expected=(409,),
        )

    async def get(self, key: str) -> Answer:
        code, found = await self._ask("GET", self._path(key), expected=(404,))
        version = Version() if code == 404 else _version(found)
        return Answer(version.value, 0, version)

    async def put(self, key: str, value: str) -> Answer:
        """Write with an apply, which is the only write that works whether or not the object exists."""
        path = f"{self._path(key)}?fieldManager={AGENT}&force=true"
        version = _version(
            (await self._ask("PATCH", path, _object(key, value), content_type=rest.PatchType.APPLY.value))[1]
        )
        return Answer(None, version.revision, version)

    async def cas(self, key: str, expected: Version, value: str) -> Answer:
        if expected.value is None:
            code, found = await self._ask("POST", self._path(""), _object(key, value), expected=(409,))
        else:
            code, found = await self._ask(
                "PUT", self._path(key), _object(key, value, resourceVersion=str(expected.revision)), expected=(404, 409)
            )
        return Answer(False, 0) if code >= 400 else Answer(True, _version(found).revision, _version(found))

    async def delete(self, key: str) -> Answer:
        code, _ = await self._ask("DELETE", self._path(key), expected=(404,))
        return Answer(int(code != 404), 0, Version())

    async def list(self, may_be_old: bool) -> Answer:
        _, found = await self._ask("GET", f"{self._path('')}?labelSelector={_OURS}" + "&resourceVersion=0" * may_be_old)
        return Answer(
            {each["metadata"]["name"]: _version(each).value for each in found["items"] or ()},
            int(found["metadata"]["resourceVersion"]),
        )

    async def watch(self, start: int) -> AsyncGenerator[Changes | None, None]:
        try:
            async with self._watches.watch(
                CONFIGMAPS, self._namespace, resource_version=str(start - 1), label_selector=_OURS
            ) as events:
                yield None
                async for kind, found in events:
                    value, revision = _version(found)
                    created = revision if kind == "ADDED" else 0
                    event = (revision, meta.name(found), None if kind == "DELETED" else value, created, None)
                    yield Changes(revision, [] if kind == "BOOKMARK" else [event])
        except rest.FAILURES as error:
            raise (Expired() if isinstance(error, ApiError) and error.code == 410 else NoAnswer(str(error))) from error

    async def clean(self) -> None:
        await self._ask("DELETE", NAMESPACES.path(name=self._namespace), expected=(404, 409))

    async def close(self) -> None:
        await self._session.close()
        await self._watches.__aexit__()

    def _path(self, key: str) -> str:
        return CONFIGMAPS.path(self._namespace, key)

    async def _ask(
        self,
        method: str,
        path: str,
        body: object = None,
        expected: tuple[int, ...] = (),
        content_type: str = "application/json",
    ) -> tuple[int, Any]:
        config = self._transport.config
        headers = {"User-Agent": AGENT, "Content-Type": content_type} | (
            {"Authorization": f"Bearer {config.token}"} if config.token else {}
        )
        data = None if body is None else json.dumps(body)
        try:
            async with self._session.request(
                method, config.server + path, data=data, headers=headers, ssl=self._transport.tls_context()
            ) as answer:
                code = answer.status
                raw = await answer.read()
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise NoAnswer(self._transport.describe(error)) from error
        if code < 300:
            return code, json.loads(raw)
        if code in expected:
            return code, None
        raise NoAnswer(rest.api_error(code, raw).message, definite=400 <= code < 500)

    async def _once(self, request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
        """Send a request once, by turning a connection error into one that aiohttp does not retry.

        aiohttp would resend a PUT or DELETE when its connection breaks, and report only the second attempt.
        """
        try:
            return await send(request)
        except (aiohttp.ClientError, OSError) as error:
            raise NoAnswer(self._transport.describe(error), definite=transport.is_definite(error)) from error


def _object(key: str, value: str, **metadata: str) -> k8s.ConfigMap:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": cast(k8s.ObjectMeta, {"name": key, "labels": {LABEL: AGENT}, **metadata}),
        "data": {"value": value},
    }


def _version(found: k8s.ConfigMap) -> Version:
    return Version(get_in(found, "data", "value", default=""), int(found["metadata"]["resourceVersion"]))
