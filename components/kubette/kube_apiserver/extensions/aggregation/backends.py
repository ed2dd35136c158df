"""Finds the server of an APIService, and sends it this server's own requests.

That server trusts --proxy-client-cert-file, and takes the user from the X-Remote-* headers of a client that presents
it.
"""

import asyncio
import ssl
from typing import NamedTuple

from kubette.apimachinery import codec, k8s
from kubette.client.kubeconfig import ClientConfig
from kubette.component_base import logs
from kubette.component_base.http import proxy_dialing
from kubette.kube_apiserver import connections
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP
from kubette.kube_apiserver.connections import BadCredentials, Connections, Unreachable
from kubette.kube_apiserver.extensions import services
from kubette.kube_apiserver.extensions.services import Address, Resolver
from kubette.kube_apiserver.kinds.apiregistration.conditions import Availability

log = logs.logger(__name__)


TIMEOUT_S = 5.0
PROBED_MAX = 5  # The most endpoints that are probed. One response is enough.
_OURSELVES = {"X-Remote-User": "system:kube-aggregator", "X-Remote-Group": PRIVILEGED_GROUP}


class Route(NamedTuple):
    """The route to an aggregated server, as the API objects describe it. It has either addresses or a fault."""

    spec: k8s.APIServiceSpec
    addresses: tuple[Address, ...] = ()
    fault: Availability | None = None
    is_proxied: bool = False  # The environment names an HTTP proxy for the addresses.

    @property
    def root(self) -> str:
        return f"/apis/{self.spec.get('group', '')}/{self.spec['version']}"


class Backends:
    def __init__(self, resolver: Resolver, cert_file: str, key_file: str, routes_to_endpoints: bool) -> None:
        self._resolver = resolver
        self._routes_to_endpoints = routes_to_endpoints
        # As upstream, half a pair is ignored.
        self._cert_file = cert_file if key_file else ""
        self._key_file = key_file if cert_file else ""
        self.connections = Connections("kube-aggregator")

    async def route(self, spec: k8s.APIServiceSpec) -> Route:
        reference = spec["service"]
        named = f'service/{reference["name"]} in "{reference["namespace"]}"'
        port = services.name_of(reference).port
        service = await self._resolver.service(reference)
        if service is None:
            return Route(spec, fault=Availability("ServiceNotFound", f"{named} is not present"))
        if service["spec"].get("type") == "ExternalName":
            external = Address(service["spec"]["externalName"], port)
            return Route(spec, (external,), is_proxied=proxy_dialing.is_proxied(f"https://{external}"))
        if (called := services.port_name(service, port)) is None:
            return Route(spec, fault=Availability("ServicePortError", f"{named} is not listening on port {port}"))
        if not (slices := await self._resolver.slices(reference)):
            return Route(spec, fault=Availability("EndpointsNotFound", f"cannot find endpointslices for {named}"))
        if not (ready := services.ready_addresses(slices, called)):
            return Route(
                spec,
                fault=Availability(
                    "MissingEndpoints", f'endpointslices for {named} have no addresses with port name "{called}"'
                ),
            )
        # Upstream calls the cluster IP unless it routes to endpoints, so that is what NO_PROXY has to cover.
        called_upstream = sorted(ready)
        if not self._routes_to_endpoints and service["spec"]["clusterIP"] != "None":
            called_upstream = [Address(service["spec"]["clusterIP"], port)]
        if proxy_dialing.is_proxied(f"https://{called_upstream[0]}"):
            return Route(spec, tuple(called_upstream), is_proxied=True)
        return Route(spec, tuple(sorted(ready)))

    def _server(self, route: Route, address: Address) -> ClientConfig:
        return ClientConfig(
            f"https://{address}",
            ca_data=connections.authorities(route.spec.get("caBundle")),
            insecure_skip_tls_verify=bool(route.spec.get("insecureSkipTLSVerify")),
            tls_server_name=services.name_of(route.spec["service"]).host,
            cert_file=self._cert_file,
            key_file=self._key_file,
            may_use_proxy=route.is_proxied,
        )

    def context(self, route: Route, address: Address) -> ssl.SSLContext:
        """Return the TLS context for an APIService's server. Raises BadCredentials."""
        return self.connections.context(self._server(route, address))

    async def get(self, route: Route, address: Address, path: str) -> bytes:
        """Fetch a path from an APIService's server. Raises Unreachable."""
        url = f"https://{address}{path}"
        try:
            reply = await self.connections.ask(self._server(route, address), path, _OURSELVES, TIMEOUT_S)
        except (Unreachable, BadCredentials) as error:
            raise Unreachable(f'failing or missing response from {url}: Get "{url}": {error}') from error
        if not 200 <= reply.code < 300:
            raise Unreachable(f"failing or missing response from {url}: bad status from {url}: {reply.code}")
        return reply.body

    async def probe(self, route: Route) -> tuple[Address, bytes]:
        """Return an endpoint that responds, and its list of resources. Raises Unreachable."""
        probed = route.addresses[:PROBED_MAX]
        outcomes = await asyncio.gather(*(self.get(route, one, route.root) for one in probed), return_exceptions=True)
        for address, outcome in zip(probed, outcomes, strict=True):
            if isinstance(outcome, bytes):
                return address, outcome
        raise next(one for one in outcomes if isinstance(one, BaseException))

    async def document(self, route: Route, address: Address, path: str) -> bytes:
        """Download a JSON document. The result is empty after a failure, because many servers have no OpenAPI."""
        try:
            return codec.encode(codec.decode_object(await self.get(route, address, path)).obj)
        except (Unreachable, codec.CodecError) as error:
            log.v(2, "Failed to download an OpenAPI document", path=path, err=error)
            return b""
