"""An API server that serves an earlier revision for the duration of one kubectl command.

It acts with the administrator's rights, so it requires a token. It uses TLS because kubectl sends tokens only over TLS.
"""

import contextlib
import datetime
import secrets
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import orjson
from aiohttp import web

from kubette.apimachinery import request_info, status
from kubette.client.transport import TransportError
from kubette.component_base.http import http_server
from kubette.kubeadm.certificates import kubeconfigs, pki
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.at import paths
from kubette.tools.at.past import Past, items_of

HOST = "127.0.0.1"


@contextlib.asynccontextmanager
async def serving(past: Past, folder: Path) -> AsyncIterator[kubeconfigs.Kubeconfig]:
    """Run the server and yield a kubeconfig for it. The key is written to `folder`, which must be private."""
    now = datetime.datetime.fromtimestamp(SYSTEM_CLOCK.host_wall(), datetime.UTC)
    token = secrets.token_urlsafe()
    authority_key, key = pki.new_keys(2, "ECDSA-P256")
    authority = pki.new_authority("kubette-at", authority_key, now)
    pki.write_pair(
        folder, "tls", pki.sign(pki.Leaf("tls", "ca", HOST, (), server=True, sans=(HOST,)), key, authority, now), key
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "tls.crt", folder / "tls.key")

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        try:
            if not secrets.compare_digest(
                request.headers.get("Authorization", "").encode(errors="replace"), f"Bearer {token}".encode()
            ):
                raise status.unauthorized()
            return await _answer(past, request)
        except TransportError as error:
            return web.json_response(status.service_unavailable(str(error)).to_status(), status=503)
        except status.ApiError as error:
            return web.json_response(error.to_status(), status=error.code)

    server = web.Server(handle, access_log=None, logger=http_server.LOGGER, handler_cancellation=True)
    runner = web.ServerRunner(server, shutdown_timeout=0.1)
    await runner.setup()
    try:
        await web.TCPSite(runner, HOST, 0, ssl_context=context).start()
        yield kubeconfigs.with_token(
            f"https://{HOST}:{runner.addresses[0][1]}", "past", "reader", pki.pem(authority.certificate), token
        )
    finally:
        await runner.cleanup()


async def _answer(past: Past, request: web.BaseRequest) -> web.StreamResponse:
    path = request.rel_url.raw_path
    params = dict(request.query)
    accept = request.headers.get("Accept", "")
    if request.method != "GET":
        raise status.ApiError(405, "MethodNotAllowed", "the past cannot be changed")
    target = paths.parse(path)
    if target is None and paths.describes_the_api(path):
        return await _pass_on(past, request, path, params, accept)
    if target is None or target.subresource not in ("", "status"):
        raise status.bad_request(f"{path} is not stored in etcd, and has no history")
    accept = ",".join(one for one in accept.split(",") if "application/json" in one)
    if request_info.is_true(params.get("watch")):
        return await _replay(past, request, target, params, accept)
    if target.name:
        answer = await past.member(target.collection, target.group_resource, target.name, params, accept)
    else:
        answer = await past.collection(target.collection, params, accept)
    return web.Response(body=orjson.dumps(answer), content_type="application/json")


async def _replay(
    past: Past, request: web.BaseRequest, target: paths.Target, params: dict[str, str], accept: str
) -> web.StreamResponse:
    """Serve a watch of the later changes. A watch without a revision begins with the existing objects."""
    first = b""
    if params.get("resourceVersion", "0") in ("", "0"):
        then = await past.collection(
            target.collection, {key: params[key] for key in params.keys() & {"fieldSelector", "labelSelector"}}, accept
        )
        objects = [{**then, "rows": [row]} for row in then["rows"] or []] if "rows" in then else items_of(then)
        first = b"".join(orjson.dumps({"type": "ADDED", "object": one}) + b"\n" for one in objects)
        params = {**params, "resourceVersion": str(past.revision)}
    return await _pass_on(past, request, target.collection, params, accept, first)


async def _pass_on(
    past: Past, request: web.BaseRequest, path: str, params: dict[str, str], accept: str, first: bytes = b""
) -> web.StreamResponse:
    async with await past.api.open_stream("GET", path, params, accept=accept) as theirs:
        ours = web.StreamResponse(headers={"Content-Type": theirs.headers.get("Content-Type", "application/json")})
        try:
            await ours.prepare(request)
            await ours.write(first)
            async for chunk in theirs.content.iter_any():
                await ours.write(chunk)
        except (aiohttp.ClientError, ConnectionError):
            # Omit the final chunk, so that the client can tell that the response is incomplete.
            if request.transport is not None:
                request.transport.close()
        return ours
