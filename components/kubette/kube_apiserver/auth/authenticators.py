"""Authenticates by certificate, token file, bootstrap token or front proxy. Service account tokens are elsewhere."""

import base64
import csv
import hashlib
import hmac
import re
from collections.abc import Collection, Sequence
from functools import lru_cache
from urllib.parse import unquote

from kubette.apimachinery import k8s
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.crypto import tls_clients
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.component_base.crypto.tls_peers import Peer
from kubette.component_base.monitoring.metrics import Histogram
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.auth import extra_keys
from kubette.kube_apiserver.auth.interfaces import (
    ALL_AUTHENTICATED,
    ALL_UNAUTHENTICATED,
    ANONYMOUS,
    Authenticator,
    Credentials,
    Unauthorized,
    UserInfo,
)
from kubette.kube_apiserver.lister import Lister
from kubette.stdx import go_base64, go_time
from kubette.stdx.clock import SYSTEM_CLOCK

CREDENTIAL_ID_SINCE_MINOR = 32
_CERTIFICATE_CACHE = 1024  # The same few clients come again and again.
_BOOTSTRAP_TOKEN = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
_BOOTSTRAP_GROUP = re.compile(r"system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]")


class CertificateAuthority:
    """Judges client certificates by the CAs in one file. TLS itself lets every client in."""

    def __init__(self, ca_file: str, lifetimes: Histogram | None = None) -> None:
        self._authorities = tls_clients.Authorities(ca_file)
        self._lifetimes = lifetimes

    def problem(self, peer: Peer) -> str:
        """Return why these CAs do not vouch for a client, or an empty string if they do."""
        now = SYSTEM_CLOCK.wall()
        if self._lifetimes is not None:
            self._lifetimes.observe(peer.certificate.not_after - now)
        return peer.problem(self._authorities.roots(), now)


@lru_cache(maxsize=_CERTIFICATE_CACHE)
def owner(certificate: Certificate) -> UserInfo | None:
    """Return the user that a certificate names, with its credential ID in upstream's form."""
    subject = certificate.subject
    if not subject.common_name:
        return None
    fingerprint = hashlib.sha256(certificate.encoded).hexdigest()
    extra = {"authentication.kubernetes.io/credential-id": (f"X509SHA256={fingerprint}",)}
    return UserInfo(subject.common_name, groups=subject.organizations, extra=extra)


def _peer(request: Credentials) -> Peer | None:
    if request.refused_certificate:
        raise Unauthorized(str(request.refused_certificate))
    if request.peer or not request.peer_certificate:
        return request.peer
    return Peer([request.peer_certificate], is_client=True)


class ClientCertificate:
    """x509: the common name is the user, each organization a group."""

    def __init__(self, authority: CertificateAuthority, names_credential: bool) -> None:
        self._authority = authority
        self._names_credential = names_credential

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        if (peer := _peer(request)) is None:
            return None
        if problem := self._authority.problem(peer):
            raise Unauthorized(str(tls_clients.Refusal(peer.certificate.encoded, problem)))
        user = owner(peer.certificate)
        return user if user is None or self._names_credential else UserInfo(user.name, groups=user.groups)


class RequestHeader:
    """Takes the user from the headers of a front proxy that has an allowed certificate."""

    def __init__(
        self,
        authority: CertificateAuthority,
        allowed: Sequence[str],
        users: Sequence[str],
        groups: Sequence[str],
        extras: Sequence[str],
        uids: Sequence[str] = (),
    ) -> None:
        self._authority = authority
        self._allowed = tuple(allowed)
        self._users = users
        self._groups = groups
        self._extras = extras
        self._uids = uids

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        if (peer := _peer(request)) is None:
            return None
        if problem := self._authority.problem(peer):
            raise Unauthorized(problem)
        proxy = peer.certificate.subject.common_name
        if self._allowed and proxy not in self._allowed:
            raise Unauthorized(f"x509: subject with cn={proxy} is not in the allowed list")
        user = next((request.headers[name] for name in self._users if request.headers.get(name)), "")
        if not user:
            return None
        groups = tuple(value for name in self._groups for value in _all(request, name))
        extra = {}
        for prefix in self._extras:
            for name in request.headers:
                if name.lower().startswith(prefix.lower()):
                    extra[extra_keys.unescape(name[len(prefix) :])] = tuple(_all(request, name))
        uid = next((request.headers[name] for name in self._uids if request.headers.get(name)), "")
        return UserInfo(user, uid, groups, extra)


def _all(request: Credentials, name: str) -> list[str]:
    read = getattr(request.headers, "getall", None)
    if read is not None:
        return list(read(name, []))
    return [request.headers[name]] if name in request.headers else []


# A browser cannot set a WebSocket's headers, so it sends its token as an extra subprotocol.
TOKEN_PROTOCOL = "base64url.bearer.authorization.k8s.io."


def bearer_token(request: Credentials) -> str:
    """Return the token of `Authorization: Bearer …`, or of a WebSocket subprotocol as browsers send it."""
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    if scheme.lower() == "bearer":
        return token.strip()
    for protocol in _protocols(request.headers.get("Sec-WebSocket-Protocol", "")):
        if protocol.startswith(TOKEN_PROTOCOL):
            body = protocol.removeprefix(TOKEN_PROTOCOL)
            try:
                return go_base64.decode(body, go_base64.RAW_URL).decode()
            except ValueError:
                raise Unauthorized("invalid base64.bearer.authorization token encoding") from None
    return ""


def _protocols(header: str) -> list[str]:
    return [name for part in header.split(",") if (name := part.strip())]


def without_token(header: str) -> list[str]:
    """Return the subprotocols of a WebSocket, except those that carry a token."""
    return [name for name in _protocols(header) if not name.startswith(TOKEN_PROTOCOL)]


class TokenFile:
    """--token-auth-file: token,user,uid,"group1,group2"."""

    def __init__(self, path: str) -> None:
        self._users: dict[str, UserInfo] = {}
        try:
            reader = csv.reader([line.rstrip() for line in config_file.read_text(path).split("\n")])
            rows = [(reader.line_num, row) for row in reader if row]
        except ConfigFileError as error:
            raise StartupError(str(error)) from error
        for line, row in rows:
            if len(row) < 3:
                raise StartupError(
                    f"line {line}: token file '{path}' must have at least 3 columns (token, user name, user uid), "
                    f"found {len(row)}"
                )
            groups = tuple(row[3].split(",")) if len(row) > 3 and row[3] else ()
            self._users[row[0]] = UserInfo(row[1], row[2], groups)

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        token = bearer_token(request)
        return self._users.get(token) if token else None


class BootstrapToken:
    """Accepts the token `<id>.<secret>` of a Secret bootstrap-token-<id> in kube-system that allows authentication."""

    def __init__(self, lister: Lister) -> None:
        self._lister = lister

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        token = _BOOTSTRAP_TOKEN.fullmatch(bearer_token(request))
        if token is None:
            return None
        token_id, token_secret = token.groups()
        found: k8s.Secret | None = await self._lister.get("", "secrets", "kube-system", f"bootstrap-token-{token_id}")
        if (
            found is None
            or found.get("type") != "bootstrap.kubernetes.io/token"
            or found["metadata"].get("deletionTimestamp")
        ):
            return None
        data = {k: base64.b64decode(v).decode(errors="replace") for k, v in (found.get("data") or {}).items()}
        if (
            not hmac.compare_digest(data.get("token-secret", "").encode(), token_secret.encode())
            or data.get("token-id") != token_id
        ):
            return None
        if data.get("usage-bootstrap-authentication") != "true" or _expired(data.get("expiration", "")):
            return None
        groups = sorted(set(filter(None, data.get("auth-extra-groups", "").split(","))))
        # Otherwise anyone who may write one Secret could join system:masters.
        if not all(map(_BOOTSTRAP_GROUP.fullmatch, groups)):
            return None
        return UserInfo(f"system:bootstrap:{token_id}", groups=("system:bootstrappers", *groups))


def _expired(expiration: str) -> bool:
    if not expiration:
        return False
    try:
        return go_time.parse_datetime(expiration).timestamp() <= SYSTEM_CLOCK.wall()
    except ValueError:
        return True  # As upstream, a token with a malformed time has expired.


class Anonymous:
    """Accepts requests without credentials, as the last authenticator. If `paths` are given, it accepts only those."""

    def __init__(self, paths: Collection[str]) -> None:
        self._paths = paths

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        if self._paths and unquote(request.raw_path) not in self._paths:
            return None
        return UserInfo(ANONYMOUS, groups=(ALL_UNAUTHENTICATED,))


def with_authenticated_group(user: UserInfo) -> UserInfo:
    """Add the group system:authenticated to an authenticated user."""
    if ALL_AUTHENTICATED in user.groups or ALL_UNAUTHENTICATED in user.groups:
        return user
    return UserInfo(user.name, user.uid, (*user.groups, ALL_AUTHENTICATED), user.extra)


class Union:
    """Tries each authenticator in turn, and adds the group system:authenticated to an authenticated user.

    A token or a certificate that none accepts is an error, not an anonymous request: a typo must not look like a
    missing right.
    """

    def __init__(
        self, authenticators: Sequence[Authenticator], *, anonymous: bool, anonymous_paths: Collection[str] = ()
    ) -> None:
        self._authenticators = tuple(authenticators)
        self._anonymous = Anonymous(anonymous_paths) if anonymous else None

    def without(self, excluded: Authenticator) -> "Union":
        return Union([one for one in self._authenticators if one is not excluded], anonymous=False)

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        refusals: list[str] = []
        for authenticator in self._authenticators:
            try:
                user = await authenticator.authenticate(request)
            except Unauthorized as error:  # A valid token is accepted even alongside an expired certificate.
                refusals += error.args
                continue
            if user is not None:
                return with_authenticated_group(user)
        if refusals:
            raise Unauthorized(*refusals)
        if bearer_token(request):
            raise Unauthorized("invalid bearer token")
        return await self._anonymous.authenticate(request) if self._anonymous else None
