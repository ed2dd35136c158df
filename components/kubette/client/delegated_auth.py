"""Lets the API server authenticate and authorize the requests to a component's own port, as upstream does.

The client CA judges a certificate, a TokenReview judges a token, and a SubjectAccessReview decides on the path. Results
are cached for ten seconds by default. Anybody may ask for `/healthz`, `/readyz` and `/livez`.
"""

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, cast

from aiohttp import web

from kubette.apimachinery import k8s, status
from kubette.client import resources
from kubette.client.client_certificates import ClientCertificates, User
from kubette.client.rest import FAILURES, Client
from kubette.component_base.crypto import tls
from kubette.stdx.clock import SYSTEM_CLOCK, Clock
from kubette.stdx.expiring_cache import ExpiringCache
from kubette.stdx.mappings import get_in

ALWAYS_ALLOWED = ("/healthz", "/readyz", "/livez")
CACHE_TTL_S = 10.0
CACHE_ENTRIES_MAX = 1024

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


ANONYMOUS = User("system:anonymous", groups=("system:unauthenticated",))
_NOBODY = User("")  # the cache entry for an invalid token


class ResourceAttributes(NamedTuple):
    verb: str
    group: str
    version: str
    resource: str
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class CacheTtls:
    token_s: float = CACHE_TTL_S
    authorized_s: float = CACHE_TTL_S
    unauthorized_s: float = CACHE_TTL_S


class DelegatedAuth:
    """The aiohttp middleware.

    Without `reviewer` (no authentication kubeconfig) only certificates and the open paths count.
    """

    def __init__(
        self,
        reviewer: Client | None,
        certificates: ClientCertificates,
        allowed_paths: Sequence[str] = ALWAYS_ALLOWED,
        clock: Clock = SYSTEM_CLOCK,
        ttls: CacheTtls | None = None,
    ) -> None:
        self._reviewer = reviewer
        self._certificates = certificates
        self._allowed_paths = tuple(allowed_paths)
        self._clock = clock
        self._ttls = ttls or CacheTtls()
        self._tokens: ExpiringCache[User] = ExpiringCache(CACHE_ENTRIES_MAX)
        self._verdicts: ExpiringCache[bool] = ExpiringCache(CACHE_ENTRIES_MAX)

    def middleware(self) -> Any:
        @web.middleware
        async def authorise(request: web.Request, handler: Handler) -> web.StreamResponse:
            if self._is_open(request.path):
                return await handler(request)
            try:
                user = await self.authenticate(request)
                if user is None:
                    raise status.unauthorized()
                await self.authorize(user, request.method.lower(), request.path)
            except status.ApiError as error:
                return web.json_response(error.to_status(), status=error.code)
            except FAILURES as error:
                answer = status.internal(str(error))
                return web.json_response(answer.to_status(), status=answer.code)
            return await handler(request)

        return authorise

    def _is_open(self, path: str) -> bool:
        return any(
            path == p or path.startswith(p + "/") or (p.endswith("*") and path.startswith(p[:-1]))
            for p in self._allowed_paths
        )

    async def authenticate(self, request: web.Request) -> User | None:
        """Return the user, who is anonymous without credentials, or None if the credentials are wrong."""
        connection = request.get_extra_info("ssl_object")
        has_certificate = tls.peer_of(connection) is not None
        if has_certificate and (owner := self._certificates.user(connection, request.headers)):
            return owner
        header = request.headers.get("Authorization", "")
        if not header.lower().startswith("bearer "):
            return None if has_certificate else ANONYMOUS
        token = header[7:].strip()
        key = hashlib.sha256(token.encode()).digest()  # tokens are not kept
        user = self._tokens.get(key, self._clock.monotonic())
        if user is None and self._reviewer is not None:
            review = await self._reviewer.create(resources.TOKENREVIEWS, "", {"spec": {"token": token}})
            user = _reviewed_user(review.get("status") or {})
            self._tokens.put(key, user, self._clock.monotonic(), self._ttls.token_s)
        return None if user is _NOBODY else user

    async def authorize(self, user: User, verb: str, path: str) -> None:
        """Raise Forbidden in upstream's words unless the user may do this on a path."""
        if not await self._allows(user, "nonResourceAttributes", {"verb": verb, "path": path}):
            raise status.forbidden("", "", f'User "{user.name}" cannot {verb} path "{path}"')

    async def authorize_resource(self, user: User, asked: ResourceAttributes) -> None:
        """Raise Forbidden in upstream's words unless the user may do this with a resource."""
        if not await self._allows(user, "resourceAttributes", asked._asdict()):
            where = f'in the namespace "{asked.namespace}"' if asked.namespace else "at the cluster scope"
            why = (
                f'User "{user.name}" cannot {asked.verb} resource "{asked.resource}" in API group '
                f'"{asked.group}" {where}'
            )
            raise status.forbidden(f"{asked.resource}.{asked.group}", asked.name, why)

    async def _allows(self, user: User, field: str, attributes: dict[str, str]) -> bool:
        if "system:masters" in user.groups:
            return True
        key = (user, *attributes.items())
        allowed = self._verdicts.get(key, self._clock.monotonic())
        if allowed is None and self._reviewer is not None:
            spec = cast(k8s.SubjectAccessReviewSpec, {field: attributes})
            spec |= {"user": user.name, "uid": user.uid, "groups": list(user.groups)}
            for name, value in user.extra:
                spec.setdefault("extra", {}).setdefault(name, []).append(value)
            review = await self._reviewer.create(resources.SUBJECTACCESSREVIEWS, "", {"spec": spec})
            allowed = bool(get_in(review, "status", "allowed"))
            ttl_s = self._ttls.authorized_s if allowed else self._ttls.unauthorized_s
            self._verdicts.put(key, allowed, self._clock.monotonic(), ttl_s)
        return bool(allowed)


def _reviewed_user(review_status: k8s.TokenReviewStatus) -> User:
    if not review_status.get("authenticated"):
        return _NOBODY
    found = review_status.get("user") or {}
    extra = [(name, value) for name, values in (found.get("extra") or {}).items() for value in values]
    return User(found.get("username", ""), found.get("uid", ""), tuple(found.get("groups") or ()), tuple(extra))
