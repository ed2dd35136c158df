"""The client for webhooks that a kubeconfig file names: those for tokens, for authorization and for auditing."""

import base64
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

import orjson

from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig
from kubette.client.kubeconfig import ClientConfig, KubeconfigError
from kubette.component_base import version
from kubette.component_base.cli import flags
from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.kube_apiserver.connections import BadCredentials, Connections, Reply, Unreachable, refusal
from kubette.stdx import go_urls, polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK

TIMEOUT_S = 30.0
FIRST_RETRY_DELAY_S = 0.5
_ATTEMPTS = 5
_DELAY_FACTOR = 1.5
_DELAY_JITTER = 0.2


class WebhookError(Exception):
    """The webhook did not respond, or responded with an error."""

    def __init__(self, message: str, *, is_transient: bool = False, is_timeout: bool = False) -> None:
        super().__init__(message)
        self.is_transient = is_transient
        self.is_timeout = is_timeout


def new_connections() -> Connections:
    return Connections(f"kube-apiserver/{version.git_version()}")


class Webhook:
    """One webhook. The constructor raises ConfigError."""

    def __init__(self, kubeconfig_path: str, connections: Connections, timeout_s: float = TIMEOUT_S) -> None:
        self._connections = connections
        self._timeout_s = timeout_s
        try:
            config, self._headers = _load(kubeconfig_path)
            url = go_urls.parse(config.server)
            self._server = replace(config, server=f"{url.scheme}://{url.netloc}", may_use_proxy=True)
            connections.context(self._server)
        except (KubeconfigError, BadCredentials, ValueError, TypeError) as error:
            is_located = kubeconfig_path in str(error)
            raise ConfigError(str(error) if is_located else f"{error} ({kubeconfig_path})") from error
        self._target = f"{url.path or '/'}?timeout={flags.format_duration(timeout_s)}"

    async def send(
        self,
        body: bytes,
        first_retry_delay_s: float = FIRST_RETRY_DELAY_S,
        *,
        retries_any_error: bool = False,
        observe: Callable[[WebhookError | None, float], None] = lambda error, seconds: None,
    ) -> Reply:
        """Post the body, and repeat that after a transient error. Raises WebhookError.

        `observe` is called with the outcome and the duration of each attempt.
        """
        backoff = Backoff(first_retry_delay_s, math.inf, _DELAY_FACTOR, _DELAY_JITTER)
        async for _ in polling.Attempts(pause=backoff, count_max=_ATTEMPTS):
            started = SYSTEM_CLOCK.monotonic()
            try:
                reply = await self._post(body)
            except WebhookError as error:
                observe(error, SYSTEM_CLOCK.monotonic() - started)
                failure = error
                if not (error.is_transient or retries_any_error):
                    raise
            else:
                observe(None, SYSTEM_CLOCK.monotonic() - started)
                return reply
        raise failure

    async def _post(self, body: bytes) -> Reply:
        headers = {"Accept": "application/json, */*", "Content-Type": "application/json", **self._headers}
        try:
            reply = await self._connections.ask(self._server, self._target, headers, self._timeout_s, body)
        except (Unreachable, BadCredentials) as error:
            raise WebhookError(
                f'Post "{self._server.server}{self._target}": {error}',
                # The webhook may have closed an idle connection just as it was used again.
                is_transient=str(error) == "EOF" or "reset by peer" in str(error).lower(),
                is_timeout="deadline exceeded" in str(error),
            ) from error
        if not 200 <= reply.code <= 206:
            raise WebhookError(
                refusal(reply),
                is_transient=reply.code in (429, 500, 504) or "Retry-After" in reply.headers,
                is_timeout=reply.code == 504,
            )
        return reply


def review_status(reply: Reply, field_types: Mapping[str, type]) -> Object:
    """Return the status of the review in a response, without null values. Raises WebhookError."""
    try:
        review = orjson.loads(reply.body)
    except orjson.JSONDecodeError as error:
        raise WebhookError(f"couldn't get version/kind; json parse error: {error}") from error
    return typed_fields(typed_fields(review, {"status": dict}).get("status", {}), field_types)


def typed_fields(value: object, field_types: Mapping[str, type]) -> Object:
    """Return the named fields of a JSON object. A list must hold strings. Raises WebhookError."""
    if not isinstance(value, dict):
        raise WebhookError("json: cannot unmarshal the response: it is not an object")
    found = {name: value[name] for name in field_types if value.get(name) is not None}
    for name, field in found.items():
        has_only_strings = not isinstance(field, list) or all(isinstance(item, str) for item in field)
        if not isinstance(field, field_types[name]) or not has_only_strings:
            raise WebhookError(f'json: cannot unmarshal the response: the field "{name}" has the wrong type')
    return found


def _load(path: str) -> tuple[ClientConfig, dict[str, str]]:
    """Return the current context of a kubeconfig file, and the header for its basic authentication."""
    document = kubeconfig.read_document(path)
    try:
        contexts = {entry.get("name"): entry.get("context") or {} for entry in document.get("contexts") or ()}
        users = {entry.get("name"): entry.get("user") or {} for entry in document.get("users") or ()}
        name = document.get("current-context") or ""
        # As in client-go, a context may name a user that the file does not have.
        user = users.get(contexts.get(name, {}).get("user"), {})
        simplified = document | {
            "contexts": [{"name": key, "context": context | {"user": "webhook"}} for key, context in contexts.items()],
            "users": [{"name": "webhook", "user": user | {"username": ""}}],
        }
        config = kubeconfig.from_document(simplified, base=Path(path).absolute().parent)
    except (AttributeError, TypeError) as error:
        raise KubeconfigError(
            f'error loading config file "{path}": clusters, users and contexts must be lists of named mappings'
        ) from error
    if not config.server.startswith("https://"):
        return ClientConfig(config.server), {}  # client-go sends no credentials without TLS
    if not user.get("username"):
        return config, {}
    pair = f"{user['username']}:{user.get('password', '')}"
    return config, {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}
