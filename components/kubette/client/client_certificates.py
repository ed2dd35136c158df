"""Authenticates the client certificates on a component's port (upstream: DelegatingAuthenticationOptions).

The CAs come from flags, or else from the ConfigMap `kube-system/extension-apiserver-authentication`.
"""

import json
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from urllib.parse import unquote

from multidict import MultiMapping

from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.reflector import Reflector
from kubette.client.rest import Client
from kubette.component_base import error_text, logs
from kubette.component_base.crypto import tls, tls_clients
from kubette.component_base.crypto.go_x509 import certificates, chains
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

NAMESPACE = "kube-system"
CONFIG_MAP = "extension-apiserver-authentication"


@dataclass(frozen=True, slots=True)
class User:
    """The sender of a request."""

    name: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, str], ...] = ()  # pairs of key and value; a key may be repeated


@dataclass(frozen=True, slots=True)
class RequestHeader:
    """A front proxy, such as the aggregator, which names the user in headers and has a CA of its own."""

    authorities: str  # PEM
    allowed_names: tuple[str, ...] = ()
    username_headers: tuple[str, ...] = ("x-remote-user",)
    group_headers: tuple[str, ...] = ("x-remote-group",)
    uid_headers: tuple[str, ...] = ()
    extra_prefixes: tuple[str, ...] = ("x-remote-extra-",)

    def user(self, certificate: User, headers: MultiMapping[str]) -> User | None:
        """Return the user that a proxy with this certificate speaks for, or None if it may not or names nobody."""
        if self.allowed_names and certificate.name not in self.allowed_names:
            return None
        name = next((headers[h] for h in self.username_headers if headers.get(h)), "")
        groups = [value for h in self.group_headers for value in headers.getall(h, [])]
        uid = next((headers[h] for h in self.uid_headers if headers.get(h)), "")
        extra = [
            (unquote(header[len(prefix) :].lower()), value)
            for prefix in self.extra_prefixes
            for header, value in headers.items()
            if header.lower().startswith(prefix.lower())
        ]
        return User(name, uid, (*groups, "system:authenticated"), tuple(extra)) if name else None


class ClientCertificates:
    """Holds the current client CAs, and the TLS `context` that asks clients for a certificate.

    Raises ssl.SSLError for a text that holds no certificate.
    """

    def __init__(
        self, new_context: Callable[[], ssl.SSLContext], authorities: str = "", proxy: RequestHeader | None = None
    ) -> None:
        self._new_context = new_context
        self._given = (authorities, proxy)
        self._trust(authorities, proxy)

    def _trust(self, authorities: str, proxy: RequestHeader | None) -> None:
        # A context cannot forget a CA, so each change makes a new one.
        context = self._new_context()
        of_proxies = proxy.authorities if proxy else ""
        for bundle in filter(None, (authorities, of_proxies)):
            context.load_verify_locations(cadata=bundle)
            context.verify_mode = ssl.CERT_OPTIONAL
        self.context = context
        self._authorities = authorities
        self._proxy = proxy
        self._roots = _pool(authorities)
        self._proxy_roots = _pool(of_proxies)

    def user(self, connection: ssl.SSLObject, headers: MultiMapping[str]) -> User | None:
        """Return the user of a connection that has a client certificate, or None if it proves no identity."""
        peer = tls.peer_of(connection)
        if peer is None or not (subject := peer.certificate.subject).common_name:
            return None
        owner = User(subject.common_name, groups=(*subject.organizations, "system:authenticated"))
        now = SYSTEM_CLOCK.wall()
        is_proxy = not peer.problem(self._proxy_roots, now)
        if self._proxy is not None and is_proxy and (user := self._proxy.user(owner, headers)):
            return user
        if problem := peer.problem(self._roots, now):
            refusal = tls_clients.Refusal(peer.certificate.encoded, problem)
            log.warning("Unable to authenticate the request", err=str(refusal))
            return None
        return owner

    async def follow(self, client: Client) -> None:
        """Watch the cluster's ConfigMap for the CAs that the flags did not supply, until cancelled."""
        if not all(self._given):
            await Reflector(
                client, resources.CONFIGMAPS, self, NAMESPACE, field_selector=f"metadata.name={CONFIG_MAP}"
            ).run()

    def replace(self, objects: list[k8s.ConfigMap]) -> None:
        for obj in objects:
            self.apply("ADDED", obj)

    def apply(self, kind: str, obj: k8s.ConfigMap) -> None:
        """Trust the published CAs. The last ones stay in force while the ConfigMap is gone or broken."""
        data = obj.get("data") or {}
        try:
            wanted = (self._given[0] or data.get("client-ca-file", ""), self._given[1] or _published_proxy(data))
            if wanted != (self._authorities, self._proxy):
                self._trust(*wanted)
        except (ValueError, TypeError, ssl.SSLError) as error:
            log.error(
                "Unable to load client CA bundle",
                configmap=f"{NAMESPACE}/{CONFIG_MAP}",
                err=error_text.of_document(error),
            )


def _published_proxy(data: Mapping[str, str]) -> RequestHeader | None:
    if not data.get("requestheader-client-ca-file"):
        return None
    lists = (
        json.loads(data.get(f"requestheader-{key}") or "[]")
        for key in ("allowed-names", "username-headers", "group-headers", "uid-headers", "extra-headers-prefix")
    )
    return RequestHeader(data["requestheader-client-ca-file"], *(tuple(map(str, each or ())) for each in lists))


def _pool(bundle: str) -> chains.Pool:
    return chains.Pool(certificates.readable_in(bundle.encode(errors="replace")))
