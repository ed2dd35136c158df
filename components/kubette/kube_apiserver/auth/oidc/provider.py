"""An OpenID provider as the API server sees it: its discovery document, and its signing keys as they rotate."""

import asyncio
import http.client
import json
import re
import socket
import urllib.parse
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import jwt

from kubette.client.kubeconfig import ClientConfig
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.kube_apiserver.auth.interfaces import Unauthorized
from kubette.kube_apiserver.auth.oidc import id_token
from kubette.kube_apiserver.auth.oidc.id_token import IdToken
from kubette.kube_apiserver.connections import BadCredentials, Connections, Reply, Unreachable
from kubette.kube_apiserver.server_id import api_server_id, hashed
from kubette.stdx import go_urls
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.go_quoting import quoted

ALGORITHMS = ("ES256", "ES384", "ES512", "PS256", "PS384", "PS512", "RS256", "RS384", "RS512")
_TIMEOUT_S = 30.0
_REDIRECTS_MAX = 10
_KEYS_EXPIRY_MARGIN_S = 30.0
_BODY_SHOWN_MAX = 1024


class ProviderError(Exception):
    """The provider did not respond, or not with what was asked for."""


class Fetcher:
    """Sends GET requests, trusting one bundle of CAs or else the host's."""

    def __init__(self, connections: Connections, certificate_authority: str) -> None:
        self._connections = connections
        self._certificate_authority = certificate_authority

    async def get(self, url: str, access_token: str = "") -> Reply:
        """Return a successful response. Raises ProviderError."""
        try:
            origin = go_urls.parse(url).netloc
            for _ in range(_REDIRECTS_MAX):
                parts = go_urls.parse(url)
                if parts.scheme not in ("http", "https"):
                    raise Unreachable(f'unsupported protocol scheme "{parts.scheme}"')
                server = ClientConfig(
                    f"{parts.scheme}://{parts.netloc}", ca_data=self._certificate_authority, may_use_proxy=True
                )
                target = urllib.parse.urlunsplit(("", "", parts.path or "/", parts.query, ""))
                sends_token = access_token and parts.netloc == origin
                headers = {"Authorization": f"Bearer {access_token}"} if sends_token else {}
                reply = await self._connections.ask(server, target, {"Accept": "*/*", **headers}, _TIMEOUT_S)
                if reply.code not in (301, 302, 303, 307, 308) or "Location" not in reply.headers:
                    return _successful(reply)
                url = go_urls.resolve(url, reply.headers["Location"])
            raise Unreachable(f"stopped after {_REDIRECTS_MAX} redirects")
        except (Unreachable, BadCredentials, ValueError) as error:
            raise ProviderError(f'Get "{url}": {error}') from error


def _successful(reply: Reply) -> Reply:
    if not 200 <= reply.code < 300:
        body = reply.body[:_BODY_SHOWN_MAX].decode(errors="replace")
        raise ProviderError(f"{reply.code} {http.client.responses.get(reply.code, '')}: {body}")
    return reply


def _json_object(reply: Reply, error_prefix: str) -> dict[str, Any]:
    try:
        document = json.loads(reply.body)
    except (ValueError, RecursionError) as error:
        raise ProviderError(f"{error_prefix}: could not unmarshal as JSON: {error}") from error
    if not isinstance(document, dict):
        raise ProviderError(f"{error_prefix}: the response is not a JSON object")
    return document


class KeyMetrics:
    """When each issuer's keys were last fetched, and their hash."""

    def __init__(self, registry: Registry) -> None:
        self._server = hashed(api_server_id(socket.gethostname()))
        self._hashes: dict[str, str] = {}
        prefix = "apiserver_authentication_jwt_authenticator_jwks_fetch_last"
        self._fetched_at = registry.gauge(
            f"{prefix}_timestamp_seconds",
            "[ALPHA] Time of the last JWKS fetch, by API server, issuer and result.",
            ("apiserver_id_hash", "jwt_issuer_hash", "result"),
        )
        labels = ("apiserver_id_hash", "hash", "jwt_issuer_hash")
        registry.add(Table(f"{prefix}_key_set_info", "[ALPHA] The hash of the last JWKS.", labels, "gauge", self._read))

    def fetched(self, issuer: str, content: bytes | None) -> None:
        result = "failure" if content is None else "success"
        self._fetched_at.set(SYSTEM_CLOCK.wall(), self._server, hashed(issuer), result)
        if content is not None:
            self._hashes[hashed(issuer)] = hashed(content.decode(errors="replace"))

    def _read(self) -> Mapping[tuple[str, ...], float]:
        return {(self._server, digest, issuer): 1 for issuer, digest in self._hashes.items()}


@dataclass(frozen=True, slots=True)
class _Key:
    id: Any
    type: str
    public_key: Any


class Provider:
    """Verifies the signatures of one issuer, once `discover` has succeeded."""

    def __init__(self, url: str, discovery_url: str, fetcher: Fetcher, metrics: KeyMetrics | None = None) -> None:
        self.url = url
        self._discovery_url = discovery_url or url.removesuffix("/") + "/.well-known/openid-configuration"
        self._fetcher = fetcher
        self._metrics = metrics
        self._keys_url = ""
        self._keys: list[_Key] = []
        self._keys_expiry = 0.0
        self._fetching = asyncio.Lock()
        self._fetches = 0
        self._fetch_error = ""

    @property
    def is_discovered(self) -> bool:
        return bool(self._keys_url)

    async def discover(self) -> None:
        """Fetch the discovery document, which says where the keys are. Raises ProviderError."""
        reply = await self._fetcher.get(self._discovery_url)
        document = _json_object(reply, "oidc: failed to decode provider discovery object")
        issuer = str(document.get("issuer") or "")
        if issuer != self.url:
            raise ProviderError(
                "oidc: issuer did not match the issuer returned by provider, "
                f"expected {quoted(self.url)} got {quoted(issuer)}"
            )
        keys_url = document.get("jwks_uri")
        if not keys_url or not isinstance(keys_url, str):
            raise ProviderError("provider did not return JWKS URL")
        self._keys_url = keys_url

    async def verify_signature(self, token: IdToken, algorithms: Sequence[str]) -> None:
        """Check that one of the provider's keys has signed the token. Raises Unauthorized."""
        header = token.header()
        algorithm = str(header.get("alg") or "")
        # Only asymmetric algorithms can be configured, so `none` and HMAC with a public key end here.
        if algorithm not in algorithms:
            raise Unauthorized(
                "oidc: id token signed with unsupported algorithm, "
                f"expected {id_token.go_list(algorithms)} got {quoted(algorithm)}"
            )
        if self._is_signed(token, algorithm, header.get("kid")):
            return
        # The provider may have rotated its keys, unless it has promised that they last.
        if SYSTEM_CLOCK.wall() + _KEYS_EXPIRY_MARGIN_S > self._keys_expiry:
            await self._refresh_keys()
            if self._is_signed(token, algorithm, header.get("kid")):
                return
        raise Unauthorized("failed to verify signature: failed to verify id token signature")

    def _is_signed(self, token: IdToken, algorithm: str, key_id: object) -> bool:
        key_type = "EC" if algorithm.startswith("ES") else "RSA"
        for key in self._keys:
            if key.type != key_type or (key_id and key.id != key_id):
                continue
            try:
                jwt.PyJWS().decode(token.text, key.public_key, algorithms=[algorithm])
            except (jwt.PyJWTError, ValueError):
                continue
            return True
        return False

    async def _refresh_keys(self) -> None:
        """Fetch the keys again. Requests that arrive during a fetch share its result. Raises Unauthorized."""
        fetches_before = self._fetches
        async with self._fetching:
            if self._fetches == fetches_before:
                content = None
                try:
                    content = await self._fetch_keys()
                    self._fetch_error = ""
                except ProviderError as error:
                    self._fetch_error = str(error)
                self._fetches += 1
                if self._metrics is not None:
                    self._metrics.fetched(self.url, content)
        if self._fetch_error:
            raise Unauthorized(f"failed to verify signature: fetching keys {self._fetch_error}")

    async def _fetch_keys(self) -> bytes:
        try:
            reply = await self._fetcher.get(self._keys_url)
        except ProviderError as error:
            raise ProviderError(f"oidc: get keys failed {error}") from error
        listed = _json_object(reply, "oidc: failed to decode keys").get("keys")
        if not isinstance(listed, list):
            raise ProviderError("oidc: failed to decode keys: the response has no list of keys")
        self._keys = [key for key in map(_read_key, listed) if key is not None]
        self._keys_expiry = SYSTEM_CLOCK.wall() + _max_age_s(reply.headers.get("Cache-Control", ""))
        return reply.body


def _read_key(jwk: Any) -> _Key | None:
    """Return None for a key that cannot verify any of the accepted algorithms."""
    if not isinstance(jwk, dict) or jwk.get("kty") not in ("RSA", "EC"):
        return None
    public = {name: jwk[name] for name in ("kty", "n", "e", "crv", "x", "y") if name in jwk}
    try:
        return _Key(jwk.get("kid"), jwk["kty"], jwt.PyJWK(public).key)
    except (jwt.PyJWTError, ValueError, TypeError):
        return None


def _max_age_s(cache_control: str) -> int:
    found = re.search(r"(?:s-maxage|max-age)=([0-9]{1,10})", cache_control)
    return int(found[1]) if found else 0
