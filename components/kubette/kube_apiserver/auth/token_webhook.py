"""Authentication of bearer tokens by a webhook that answers TokenReviews."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

import orjson

from kubette.component_base import logs
from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.kube_apiserver.auth import webhook_client
from kubette.kube_apiserver.auth.authenticators import bearer_token
from kubette.kube_apiserver.auth.interfaces import Credentials, Unauthorized, UserInfo
from kubette.kube_apiserver.auth.webhook_client import Webhook, WebhookError
from kubette.kube_apiserver.connections import Connections
from kubette.program_options.kube_apiserver.auth_options import AuthOptions
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.expiring_cache import ExpiringCache

log = logs.logger(__name__)

_CACHE_SIZE = 8192
_STATUS_FIELDS = {"authenticated": bool, "user": dict, "audiences": list, "error": str}
_USER_FIELDS = {"username": str, "uid": str, "groups": list, "extra": dict}


@dataclass(frozen=True, slots=True)
class Review:
    """The webhook's response about one token. `user` is None for a token that the webhook does not know."""

    user: UserInfo | None = None
    audiences: Sequence[str] = ()


class TokenWebhook:
    """Authenticates tokens through a webhook.

    It caches acceptances and rejections, but not errors. The constructor raises ConfigError.
    """

    def __init__(self, options: AuthOptions, api_audiences: Sequence[str], connections: Connections) -> None:
        self._webhook = Webhook(options.authentication_token_webhook_config_file, connections)
        self._version = options.authentication_token_webhook_version
        if self._version not in ("v1", "v1beta1"):
            raise ConfigError(
                f'unsupported authentication webhook version "{self._version}", supported versions are "v1", "v1beta1"'
            )
        self._api_audiences = api_audiences
        self._ttl_s = options.authentication_token_webhook_cache_ttl
        self._cache: ExpiringCache[Review] = ExpiringCache(_CACHE_SIZE)

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        token = bearer_token(request)
        return (await self.review(token, self._api_audiences)).user if token else None

    async def review(self, token: str, audiences: Sequence[str]) -> Review:
        """Ask the webhook about a token, unless the response is cached. Raises Unauthorized."""
        key = (hashlib.sha256(token.encode()).digest(), *audiences)
        review = self._cache.get(key, SYSTEM_CLOCK.wall())
        if review is None:
            try:
                review = await self._ask(token, audiences)
            except WebhookError as error:
                log.error(f"Failed to make webhook authenticator request: {error}")
                raise Unauthorized(str(error)) from error
            self._cache.put(key, review, SYSTEM_CLOCK.wall(), self._ttl_s)
        return review

    async def _ask(self, token: str, audiences: Sequence[str]) -> Review:
        request = {
            "kind": "TokenReview",
            "apiVersion": f"authentication.k8s.io/{self._version}",
            "metadata": {},
            "spec": {"token": token, "audiences": list(audiences)},
            "status": {"user": {}},
        }
        status = webhook_client.review_status(await self._webhook.send(orjson.dumps(request)), _STATUS_FIELDS)
        # A webhook that names no audiences vouches for those of the API server.
        valid_for = status.get("audiences") or self._api_audiences
        shared = [audience for audience in audiences if audience in valid_for]
        if not shared:
            return Review()
        if not status.get("authenticated"):
            if status.get("error"):
                raise Unauthorized(status["error"])
            return Review()
        user = webhook_client.typed_fields(status.get("user", {}), _USER_FIELDS)
        given_extra = user.get("extra", {})
        extra = webhook_client.typed_fields(given_extra, dict.fromkeys(given_extra, list))
        values = {key: tuple(items) for key, items in extra.items()}
        groups = tuple(user.get("groups", ()))
        return Review(UserInfo(user.get("username", ""), user.get("uid", ""), groups, values), shared)
