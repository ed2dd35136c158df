"""Checks the kubelet's clients by certificate or TokenReview, and then by SubjectAccessReview (server/auth.go)."""

import hashlib
from dataclasses import dataclass

from aiohttp import web

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.component_base.crypto import tls, tls_clients
from kubette.component_base.crypto.go_x509 import chains
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.component_base.crypto.tls_peers import Peer
from kubette.kubelet.configuration.config import Config
from kubette.stdx.clock import Clock
from kubette.stdx.expiring_cache import ExpiringCache
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

CACHE_MAX = 4096
_CREDENTIAL_ID = "authentication.kubernetes.io/credential-id"
_VERBS = {"POST": "create", "GET": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


@dataclass(frozen=True, slots=True)
class User:
    """Identifies the sender of a request."""

    name: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, tuple[str, ...]], ...] = ()


def subresources(path: str, is_fine_grained: bool) -> list[str]:
    """Return the node's subresources that give access to a path. Any one of them is enough."""
    for prefix, name in (("/stats", "stats"), ("/metrics", "metrics"), ("/logs", "log"), ("/checkpoint", "checkpoint")):
        if path == prefix or path.startswith(f"{prefix}/"):
            return [name]
    if is_fine_grained:
        for prefixes, name in (
            (("/healthz",), "healthz"),
            (("/pods", "/runningpods"), "pods"),
            (("/configz",), "configz"),
        ):
            if any(path == p or path.startswith(f"{p}/") for p in prefixes):
                return [name, "proxy"]
    return ["proxy"]


class Gatekeeper:
    """Authenticates and authorizes requests; answers of the API server are remembered as long as configured."""

    def __init__(self, config: Config, client: Client | None, clock: Clock) -> None:
        self._config = config
        self._client = client
        self._clock = clock
        self._authorities = tls_clients.Authorities(config.client_ca_file) if config.client_ca_file else None
        self._tokens: ExpiringCache[k8s.TokenReviewStatus] = ExpiringCache(CACHE_MAX)
        self._rights: ExpiringCache[bool] = ExpiringCache(CACHE_MAX)

    async def check(self, request: web.Request) -> web.Response | None:
        """Return the response that refuses the request, or None if it is allowed."""
        try:
            user = await self._authenticate(request)
        except (ApiError, TransportError) as error:
            log.error("Unable to authenticate the request due to an error", err=error)
            user = None
        if user is None:
            return web.Response(status=401, text="Unauthorized")
        if self._config.authorization_mode == "AlwaysAllow":
            return None
        verb = _VERBS.get(request.method, "")
        names = subresources(request.path, self._config.features["KubeletFineGrainedAuthz"])
        try:
            for name in names:
                if await self._allowed(user, verb, name):
                    return None
        except (ApiError, TransportError) as error:
            text = f"Authorization error (user={user.name}, verb={verb}, resource=nodes, subresource={name})"
            log.error("Authorization error", err=error, user=user.name)
            return web.Response(status=500, text=text)
        text = f"Forbidden (user={user.name}, verb={verb}, resource=nodes, subresource(s)={_list(names)})\n"
        log.v(2, "Forbidden", user=user.name, verb=verb, path=request.path)
        return web.Response(status=403, text=text)

    async def _authenticate(self, request: web.Request) -> User | None:
        peer = tls.peer_of(request.get_extra_info("ssl_object"))
        refusal = self._refusal(peer) if peer else None
        if peer and not refusal and peer.certificate.subject.common_name:
            return _owner(peer.certificate)
        authorization = request.headers.get("Authorization", "")
        if authorization.lower().startswith("bearer ") and self._config.webhook_authentication:
            return await self._review_token(authorization[7:].strip())
        if refusal:
            log.error("Unable to authenticate the request due to an error", err=str(refusal))
            return None
        if self._config.anonymous:
            return User("system:anonymous", "", ("system:unauthenticated",))
        return None

    def _refusal(self, peer: Peer) -> tls_clients.Refusal | None:
        roots = self._authorities.roots() if self._authorities else chains.Pool()
        problem = peer.problem(roots, self._clock.wall())
        return tls_clients.Refusal(peer.certificate.encoded, problem) if problem else None

    async def _review_token(self, token: str) -> User | None:
        if not token or self._client is None:
            return None
        key = hashlib.sha256(token.encode()).hexdigest()
        now = self._clock.monotonic()
        if (status := self._tokens.get(key, now)) is None:
            body: k8s.TokenReview = {
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenReview",
                "spec": {"token": token},
            }
            status = (await self._client.create(resources.TOKENREVIEWS, "", body)).get("status") or {}
            self._tokens.put(key, status, now, self._config.webhook_authentication_ttl_s)
        if not status.get("authenticated"):
            return None
        found = status.get("user") or {}
        extra = tuple((name, tuple(values)) for name, values in (found.get("extra") or {}).items())
        return User(found.get("username", ""), found.get("uid", ""), tuple(found.get("groups") or ()), extra)

    async def _allowed(self, user: User, verb: str, subresource: str) -> bool:
        if self._client is None:
            return False
        key = (user, verb, subresource)
        now = self._clock.monotonic()
        if (known := self._rights.get(key, now)) is not None:
            return known
        attributes: k8s.ResourceAttributes = {
            "verb": verb,
            "version": "v1",
            "resource": "nodes",
            "subresource": subresource,
            "name": self._config.node_name,
        }
        spec: k8s.SubjectAccessReviewSpec = {
            "user": user.name,
            "groups": list(user.groups),
            "resourceAttributes": attributes,
        }
        if user.uid:
            spec["uid"] = user.uid
        if user.extra:
            spec["extra"] = {name: list(values) for name, values in user.extra}
        body: k8s.SubjectAccessReview = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": spec,
        }
        allowed = bool(get_in(await self._client.create(resources.SUBJECTACCESSREVIEWS, "", body), "status", "allowed"))
        ttl_s = self._config.authorized_ttl_s if allowed else self._config.unauthorized_ttl_s
        self._rights.put(key, allowed, now, ttl_s)
        return allowed


def _list(names: list[str]) -> str:
    return f"[{' '.join(names)}]"


def _owner(certificate: Certificate) -> User:
    """Return the user of a trusted client certificate."""
    name = certificate.subject.common_name
    groups = certificate.subject.organizations
    if name != "system:anonymous" and not {"system:authenticated", "system:unauthenticated"} & set(groups):
        groups += ("system:authenticated",)
    fingerprint = hashlib.sha256(certificate.encoded).hexdigest()
    return User(name, "", groups, ((_CREDENTIAL_ID, (f"X509SHA256={fingerprint}",)),))
