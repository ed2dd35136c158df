"""Reads one repository of a registry or mirror, by OCI's distribution-spec and with Docker's token authentication."""

import contextlib
import email.utils
import http.client
import json
import re
import threading
import time
import urllib.parse
from collections.abc import Callable

from kubette.component_base.http import http_client
from kubette.oci import errors, hosts, manifests, streams, transport
from kubette.oci.credentials import Credentials
from kubette.oci.errors import Denied, ImageError, NotFound
from kubette.oci.reference import Reference
from kubette.stdx import package, system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

REDIRECTS_MAX = 10
RETRIES_MAX = 4
WAIT_S_MAX = 120.0  # for one request; a kubelet's other pulls wait behind it
_REDIRECTS = (301, 302, 303, 307, 308)
_PASSING = (408, 500, 502, 503, 504)
_PARAMETER = re.compile(r'(\w+)=(?:"([^"]*)"|([^\s,]*))')
_CONTENT_RANGE = re.compile(r"bytes ([0-9]{1,19})-")
_DENIED = "pull access denied, repository does not exist or may require authorization"

Response = http_client.Response


class Repository:
    """A client of one repository, which several threads may share.

    `credentials` are sent when the registry asks who we are. Without any, `login` is called with the registry's
    name, for the login of kubette's user. It is also called for another host that the registry has redirected to, if
    that host asks too: like containerd, we authenticate against each host by itself.
    """

    def __init__(
        self,
        way: transport.Transport,
        host: hosts.Host,
        image: Reference,
        credentials: Credentials = Credentials(),
        login: Callable[[str], Credentials] = lambda _: Credentials(),
    ) -> None:
        self.host = host
        self.waited_s = 0.0  # because of 429
        self.has_used_login = False
        self._has_sent_credentials = False
        self._transport = way
        self._image = image
        self._credentials = credentials
        self._base = f"{host.url}/{image.path}"
        # A mirror of several registries is told which one is meant.
        self._query = (
            "" if host.name == hosts.default(image.registry).name else f"?ns={urllib.parse.quote(image.registry)}"
        )
        self._login = login
        self._authorizations: dict[str, str] = {}  # by origin; no other origin ever sees one
        self._credentials_trouble = ""
        self._authorizing = threading.Lock()

    @property
    def has_identified(self) -> bool:
        """Whether the registry may have been told who we are."""
        return self._has_sent_credentials or self.host != self.host.anonymous()

    def anonymous(self) -> "Repository":
        """Return a client without any credentials."""
        return Repository(self._transport, self.host.anonymous(), self._image)

    def resolve(self, tag_or_digest: str) -> str:
        """Return a manifest's digest. Docker Hub does not count HEAD as a pull, but only GET says why it fails."""
        with self._request("HEAD", f"manifests/{tag_or_digest}") as response:
            digest = response.headers.get("Docker-Content-Digest") if response.status == 200 else None
        digest = digest or manifests.digest_of(self.document(f"manifests/{tag_or_digest}"))
        return manifests.checked_digest(tag_or_digest if ":" in tag_or_digest else digest)

    def document(self, path: str) -> bytes:
        with self._request("GET", path) as response:
            if response.status != 200:
                raise self._refusal(response, "GET", path)
            return _body(response)

    def blob(self, blob: manifests.Blob, offset: int) -> streams.Pieces:
        """Yield a blob from `offset` to its end. Raises ImageError."""
        path = f"blobs/{blob.digest}"
        with self._request("GET", path, {"Range": f"bytes={offset}-"} if offset else None) as response:
            if response.status not in (200, 206):
                raise self._refusal(response, "GET", path)
            position = _first_byte(response, offset)
            if position > offset:
                raise ImageError(f"unhandled content range in response: {response.headers['Content-Range']}")
            while position < blob.size:
                try:
                    piece = response.read(
                        min(streams.PIECE_BYTES, (offset if position < offset else blob.size) - position)
                    )
                except (OSError, http.client.HTTPException) as error:
                    raise ImageError(f"read tcp {self.host.name}: {system_errors.of_transfer(error)}") from error
                if not piece:
                    raise ImageError(f"short read: expected {blob.size} bytes but got {position}: unexpected EOF")
                if position >= offset:
                    yield piece
                position += len(piece)

    def _request(self, method: str, path: str, headers: dict[str, str] | None = None) -> Response:
        """Send a request and return the response. Log in, or wait and retry, where that can help."""
        accept = {"Accept": ", ".join([*manifests.MEDIA_TYPES, "*/*"]), **(headers or {})}
        authorized: set[str] = set()
        retries = 0
        waited_s = 0.0
        while True:
            sent = dict(self._authorizations)
            response, origin = self._ask(method, path, accept, sent)
            if response.status == 401 and origin not in authorized and len(authorized) < REDIRECTS_MAX:
                response.close()
                with self._authorizing:
                    if self._authorizations.get(origin) == sent.get(origin):
                        self._authorizations[origin] = self._authorize(origin, response)
                authorized.add(origin)
                continue
            if response.status != 429 and response.status not in _PASSING:
                return response
            with response:
                delay_s = _retry_after_s(response) or 2**retries * (1.0 if response.status == 429 else 0.1)
                if retries == RETRIES_MAX or waited_s + delay_s > WAIT_S_MAX:
                    raise self._refusal(response, method, path)
            time.sleep(delay_s)
            retries += 1
            waited_s += delay_s
            authorized.clear()
            if response.status == 429:
                self.waited_s += delay_s

    def _ask(
        self, method: str, path: str, headers: dict[str, str], authorizations: dict[str, str]
    ) -> tuple[Response, str]:
        private = {origin: {"Authorization": value} for origin, value in authorizations.items()}
        own = _origin(self._base)
        private[own] = {**self.host.headers, **private.get(own, {})}
        try:
            return self._follow(method, f"{self._base}/{path}{self._query}", headers, private)
        except (transport.NoTls, errors.Unreachable) as error:
            other_port = ":" not in self.host.name
            if not (
                self.host.plain_too
                and self._base.startswith("https:")
                and (other_port or isinstance(error, transport.NoTls))
            ):
                raise
        self._base = self._base.replace("https:", "http:", 1)
        return self._ask(method, path, headers, authorizations)

    def _follow(
        self,
        method: str,
        url: str,
        headers: dict[str, str],
        private: dict[str, dict[str, str]],
        body: bytes | None = None,
        referrer: Response | None = None,
    ) -> tuple[Response, str]:
        """Return the response behind redirects, and its origin.

        `private` has the headers for each origin. Only the first origin sees `body`. `referrer` has named `url`.
        """
        first = _origin(url)
        for _ in range(REDIRECTS_MAX):
            origin = _origin(url)
            sent = {"User-Agent": f"kubette/{package.VERSION}", **headers, **private.get(origin, {})}
            response = self._transport.send(self.host, method, url, sent, body if origin == first else None, referrer)
            if response.status not in _REDIRECTS or "Location" not in response.headers:
                return response, origin
            response.close()
            referrer = response
            try:
                url = urllib.parse.urljoin(url, response.headers["Location"])
            except ValueError as error:
                raise ImageError(f"failed to parse Location header: {error}") from error
        raise ImageError(f"stopped after {REDIRECTS_MAX} redirects")

    def _login_for(self, origin: str) -> Credentials:
        if origin == _origin(self._base):
            return self._login(self.host.name)
        scheme, _, host_name = origin.partition("://")
        if scheme != "https" and self._base.startswith("https:"):
            return Credentials()  # A redirect must not make us send a password in plain text.
        return self._login(host_name)

    def _authorize(self, origin: str, refusal: Response) -> str:
        given = self._credentials if origin == _origin(self._base) else Credentials()
        try:
            known = given or self._login_for(origin)
        except ImageError as error:  # a broken helper is no reason to go without public images
            known = Credentials()
            self._credentials_trouble = f" ({error})"
        self._has_sent_credentials |= bool(known)
        self.has_used_login |= bool(known and not given)
        # A pod's refused credentials fail the pull, as on a real node. That node would not have the user's login.
        fetch_token = self._token if given else self._token_or_anonymous
        if known.registry_token:
            return f"Bearer {known.registry_token}"
        for challenge in refusal.headers.get_all("WWW-Authenticate") or ():
            if challenge.lower().startswith("bearer "):
                parameters = {name.lower(): quoted or bare for name, quoted, bare in _PARAMETER.findall(challenge)}
                return f"Bearer {fetch_token(parameters, known, refusal)}"
        if not known.username:
            raise Denied(f"{_DENIED}: authorization failed: no basic auth credentials{self._credentials_trouble}")
        return http_client.basic(known.username, known.password)

    def _token_or_anonymous(self, challenge: dict[str, str], known: Credentials, refusal: Response) -> str:
        """Fetch a token. If the credentials are refused, as those of an expired login are, try anonymously."""
        try:
            return self._token(challenge, known, refusal)
        except Denied as error:
            if known:
                self._credentials_trouble = f" ({error})"
                with contextlib.suppress(Denied):
                    return self._token(challenge, Credentials(), refusal)
            raise

    def _token(self, challenge: dict[str, str], known: Credentials, refusal: Response) -> str:
        realm = challenge.get("realm", "")
        doing = f"failed to authorize: failed to fetch {'oauth' if known else 'anonymous'} token"
        scopes = challenge.get("scope", "").split() or [f"repository:{self._image.path}:pull"]
        form = [("service", challenge.get("service", "")), *(("scope", scope) for scope in scopes)]
        try:
            if known.identity_token:
                form += [
                    ("grant_type", "refresh_token"),
                    ("refresh_token", known.identity_token),
                    ("client_id", "containerd-client"),
                ]
                method = "POST"
                headers = {"Content-Type": "application/x-www-form-urlencoded"}
                response, _ = self._follow(method, realm, headers, {}, urllib.parse.urlencode(form).encode(), refusal)
            else:
                method = "GET"
                headers = {"Authorization": http_client.basic(known.username, known.password)} if known else {}
                response, _ = self._follow(
                    method,
                    f"{realm}{'&' if '?' in realm else '?'}{urllib.parse.urlencode(form)}",
                    {},
                    {_origin(realm): headers},
                    referrer=refusal,
                )
            with response:
                if response.status != 200:
                    kind = Denied if response.status in (400, 401, 403) else ImageError
                    raise kind(
                        f"unexpected status from {method} request to {realm}: {response.status} "
                        f"{response.reason}{self._credentials_trouble}"
                    )
                answer = manifests.document(_body(response))
            token: str = manifests.member(answer, "token", str) or manifests.member(answer, "access_token", str)
        except ImageError as error:
            raise error.within(doing) from error
        if not token:
            raise ImageError(f"{doing}: authorization server did not include a token in the response")
        return token

    def _refusal(self, response: Response, method: str, path: str) -> ImageError:
        try:
            said = "; ".join(str(one["message"]) for one in json.loads(_body(response))["errors"])[:300]
        except (ImageError, ValueError, KeyError, TypeError):
            said = ""
        if response.status == 404:
            return NotFound(
                f"{self._image if path.startswith('manifests/') else path}: not found" + (f" ({said})" if said else "")
            )
        text = f"unexpected status from {method} request to {self._base}/{path}: {response.status} {response.reason}"
        text += f" - Server message: {said}" if said else ""
        if response.status in (401, 403):
            return Denied(f"{_DENIED}: {text}{self._credentials_trouble}")
        delay_s = _retry_after_s(response)
        return ImageError(text + (f" (the registry asks to wait {delay_s:.0f}s)" if delay_s else ""))


def _origin(url: str) -> str:
    """Return `scheme://host:port`."""
    return "/".join(re.split("[/?#]", url)[:3])


def _first_byte(response: Response, offset: int) -> int:
    """Return where in the blob a response begins. A server may ignore a range, or serve it with the status 200."""
    if found := _CONTENT_RANGE.match(response.headers.get("Content-Range", "")):
        return int(found[1])
    return offset if response.status == 206 else 0


def _body(response: Response) -> bytes:
    try:
        content = response.read(manifests.DOCUMENT_BYTES_MAX + 1)
    except (OSError, http.client.HTTPException) as error:
        raise ImageError(f"read tcp: {system_errors.of_transfer(error)}") from error
    if len(content) > manifests.DOCUMENT_BYTES_MAX:
        raise ImageError(f"rejecting a document of more than {manifests.DOCUMENT_BYTES_MAX} bytes")
    return content


def _retry_after_s(response: Response) -> float:
    """Return the delay of the Retry-After header, which holds seconds or a date (RFC 9110 §10.2.3)."""
    text = response.headers.get("Retry-After", "").strip()
    try:
        return (
            float(text)
            if text.isdigit()
            else max(email.utils.parsedate_to_datetime(text).timestamp() - SYSTEM_CLOCK.wall(), 0.0)
        )
    except ValueError:
        return 0.0
