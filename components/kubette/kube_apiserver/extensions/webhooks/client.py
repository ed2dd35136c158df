"""Posts a review to the server that a `clientConfig` names, by Service or URL
(upstream's util/webhook.ClientManager).
"""

import math
import posixpath
import urllib.parse
from dataclasses import replace

import orjson

from kubette.apimachinery import codec, k8s
from kubette.apimachinery.objects import Object
from kubette.component_base.http import proxy_dialing
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.kube_apiserver import connections
from kubette.kube_apiserver.connections import BadCredentials, Connections, Reply, Unreachable, refusal
from kubette.kube_apiserver.extensions import services
from kubette.kube_apiserver.extensions.services import Address, Resolver, Unresolved
from kubette.kube_apiserver.extensions.webhooks.credentials import ANONYMOUS, Credentials
from kubette.stdx import go_urls

HEADERS = {"Content-Type": "application/json", "Accept": "application/json, */*"}


class WebhookError(Exception):
    """No review came back; the text is client-go's."""

    def __init__(self, message: str, code: int = 503) -> None:
        super().__init__(message)
        self.code = code


class UnusableClientConfig(WebhookError):
    """The `clientConfig` cannot be used, so no connection was attempted."""


class WebhookClient:
    can_convert = True  # The client of a copy calls no webhook.

    def __init__(self, resolver: Resolver, metrics: RequestMetrics | None = None) -> None:
        self._resolver = resolver
        self.connections = Connections("kube-apiserver-admission", metrics)

    async def post(
        self,
        client_config: k8s.AdmissionregistrationWebhookClientConfig,
        review: Object,
        timeout_s: float = 30.0,
        credentials: Credentials | None = None,
    ) -> Object:
        """Post a review and return the decoded response, which the caller must check. Raises WebhookError."""
        service = client_config.get("service")
        name, origin, path = destination(client_config)
        target = f"{path}?timeout={math.ceil(timeout_s)}s"
        identity = credentials.towards(name) if credentials is not None else ANONYMOUS
        trusted = connections.authorities(client_config.get("caBundle"))
        if trusted and "-----BEGIN" not in trusted:
            raise UnusableClientConfig(connections.NOT_PEM, 500)
        try:
            # As upstream, NO_PROXY is compared with the Service's name, and a proxy is asked for that name.
            is_proxied = proxy_dialing.is_proxied(f"https://{name}")
            address = await self._resolver.resolve(service) if service and not is_proxied else name
            server = replace(
                identity.config,
                server=f"https://{address}",
                tls_server_name=name.host,
                ca_data=trusted,
                may_use_proxy=is_proxied,
            )
            reply = await self.connections.ask(
                server, target, {**HEADERS, **identity.headers, "Host": origin}, timeout_s, orjson.dumps(review)
            )
        except BadCredentials as error:
            raise UnusableClientConfig(str(error), 500) from error
        except (Unresolved, Unreachable) as error:
            raise WebhookError(f'Post "https://{origin}{target}": {error}') from error
        return decode(reply)


def destination(client_config: k8s.AdmissionregistrationWebhookClientConfig) -> tuple[Address, str, str]:
    """Return the server's address, its host as written in the URL, and the path."""
    if service := client_config.get("service"):
        name = services.name_of(service)
        return name, str(name), _clean(service.get("path") or "")
    try:
        url = go_urls.parse(client_config["url"])
        return (
            Address(url.hostname, url.port or 443),
            url.netloc,
            urllib.parse.quote(_clean(url.path), safe="/%$&+,:;=@"),
        )
    except ValueError as error:
        raise UnusableClientConfig(f"Unparsable URL: {error}", 500) from error


def _clean(path: str) -> str:
    """Normalize a path as client-go does. envtest relies on this, because its webhook URLs have a double slash."""
    return posixpath.normpath("/" + path.lstrip("/"))


def decode(reply: Reply) -> Object:
    """Return the review in a webhook's response. Raises WebhookError."""
    if not 200 <= reply.code <= 206:
        raise WebhookError(refusal(reply), reply.code)
    if not reply.body:
        raise WebhookError(
            f"0-length response with status code: {reply.code} and content type: {reply.content_type or codec.JSON}"
        )
    try:
        return codec.decode_object(reply.body).obj
    except codec.CodecError as error:
        raise WebhookError(f"couldn't get version/kind; json parse error: {error}") from error
