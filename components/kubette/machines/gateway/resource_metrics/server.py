"""Serves the resource metrics, and delegates authentication and authorization to the API server."""

import contextlib
import ssl

from aiohttp import web

from kubette.apimachinery import k8s, meta, request_info, status, timestamps
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.client_certificates import CONFIG_MAP, NAMESPACE, ClientCertificates
from kubette.client.delegated_auth import DelegatedAuth, ResourceAttributes
from kubette.client.rest import FAILURES, Client
from kubette.client.transport import TransportError
from kubette.component_base.crypto import self_signed, tls_clients
from kubette.component_base.http import http_server
from kubette.machines.gateway.resource_metrics import documents
from kubette.machines.gateway.resource_metrics.documents import API_VERSION, GROUP, KINDS, ROOT, VERSION
from kubette.machines.gateway.resource_metrics.scraper import Scraper
from kubette.stdx.clock import SYSTEM_CLOCK, Clock


class MetricsServer:
    def __init__(self, client: Client, address: str, port: int, clock: Clock = SYSTEM_CLOCK) -> None:
        self._client = client
        self._address = address
        self._port = port
        self._clock = clock
        self._certificates = ClientCertificates(lambda: self_signed.server_context(address, tls_clients.Context))
        self._auth = DelegatedAuth(client, self._certificates)
        self._scraper = Scraper(client, clock)
        self._documents = documents.by_path()

    async def run(self) -> None:
        """Serve until cancelled."""
        app = web.Application()
        for path in self._documents:
            app.router.add_get(path, self._describe)
        for path in (
            "{resource:nodes|pods}",
            "{resource:nodes}/{name}",
            *(f"namespaces/{{namespace}}/{{resource:pods}}{end}" for end in ("", "/{name}")),
        ):
            app.router.add_route("*", f"{ROOT}/{path}", self._handle)
        async with http_server.serving(app, self._address, self._port, lambda: self._certificates.context):
            await self._certificates.follow(self._client)

    async def _describe(self, request: web.Request) -> web.Response:
        """Serve discovery without authentication. It holds no secret, and must work without a front proxy too."""
        if self._certificates.context.verify_mode == ssl.CERT_NONE:
            # The watch may still be backing off from before there was an API server, and this response makes the API
            # available.
            with contextlib.suppress(*FAILURES):
                self._certificates.replace([await self._client.get(resources.CONFIGMAPS, NAMESPACE, CONFIG_MAP)])
        return web.json_response(self._documents[request.path])

    async def _handle(self, request: web.Request) -> web.Response:
        try:
            return web.json_response(await self._answer(request))
        except (ApiError, TransportError) as error:
            failure = error if isinstance(error, ApiError) else status.service_unavailable(str(error))
            return web.json_response(failure.to_status(), status=failure.code)

    async def _answer(self, request: web.Request) -> dict[str, object]:
        resource = request.match_info.get("resource", "")
        namespace = request.match_info.get("namespace", "")
        name = request.match_info.get("name", "")
        user = await self._auth.authenticate(request)
        if user is None:
            raise status.unauthorized()
        if request.method != "GET" or request_info.is_true(request.query.get("watch")):
            raise status.method_not_allowed()
        await self._auth.authorize_resource(
            user, ResourceAttributes("get" if name else "list", GROUP, VERSION, resource, namespace, name)
        )
        measured: resources.Resource = resources.PODS if resource == "pods" else resources.NODES
        if name:
            objects = [await self._client.get(measured, namespace, name)]
        else:
            labels = request.query.get("labelSelector", "")
            fields = request.query.get("fieldSelector", "")
            objects, _ = await self._client.list_all(measured, namespace, label_selector=labels, field_selector=fields)
        items = await (self._of_pods(objects) if resource == "pods" else self._of_nodes(objects))
        if name and not items:
            raise status.not_found(f"{KINDS[resource].lower()}.{GROUP}", meta.key(objects[0]))
        if "as=Table" in request.headers.get("Accept", ""):
            return documents.table(items)
        if name:
            return {"kind": KINDS[resource], "apiVersion": API_VERSION, **items[0]}
        return {"kind": f"{KINDS[resource]}List", "apiVersion": API_VERSION, "metadata": {}, "items": items}

    async def _of_nodes(self, nodes: list[k8s.Node]) -> list[dict[str, object]]:
        found = await self._scraper.usage([meta.name(one) for one in nodes])
        return [self._item(one, used.node) for one in nodes if (used := found.get(meta.name(one))) and used.node]

    async def _of_pods(self, pods: list[k8s.Pod]) -> list[dict[str, object]]:
        found = await self._scraper.usage({one["spec"]["nodeName"] for one in pods if one["spec"].get("nodeName")})
        placed = [(one, found[one["spec"]["nodeName"]]) for one in pods if one["spec"].get("nodeName") in found]
        return [
            self._item(one, used)
            for one, node in placed
            if (used := node.pods.get((meta.namespace(one), meta.name(one))))
        ]

    def _item(self, obj: k8s.KubeObject, used: dict[str, object]) -> dict[str, object]:
        metadata = dict(obj["metadata"])
        kept: dict[str, object] = {key: metadata[key] for key in ("name", "namespace", "labels") if key in metadata}
        return {"metadata": {**kept, "creationTimestamp": timestamps.format_time(self._clock.wall())}, **used}
