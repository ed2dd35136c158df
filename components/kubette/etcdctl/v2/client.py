"""Implements the v2 HTTP client. It fetches the member list once, then tries the endpoints until one responds."""

import http.client
import json
import os
import random
import re
import ssl
import sys
import time
import urllib.parse
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NoReturn

from kubette.component_base.crypto.tls import trusting
from kubette.component_base.http import http_client
from kubette.etcd_api.endpoints import without_brackets
from kubette.etcdctl import golang
from kubette.etcdctl.v2.command_line import Parsed
from kubette.stdx import go_urls, system_errors

BAD_ARGS = 1
BAD_CONNECTION = 2
SERVER_ERROR = 4
NOT_HEALTHY = 5
DEFAULT_ENDPOINTS = "http://127.0.0.1:2379,http://127.0.0.1:4001"
_ANSWER_BYTES_MAX = 64 << 20
_INVALID_JSON = "client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint."


class FailureError(Exception):
    """Ends the program: what to say on standard error, and the exit code."""

    def __init__(self, message: str, code: int = 1) -> None:
        super().__init__(message)
        self.code = code


class ApiError(Exception):
    """A request did not succeed."""


class ClusterError(ApiError):
    """No endpoint answered."""

    def __init__(self, problems: Sequence[str], is_connection: bool) -> None:
        lines = [f"error #{number}: {problem}\n" for number, problem in enumerate(problems)]
        super().__init__(
            "client: etcd cluster is unavailable or misconfigured" + "".join(f"; {line}" for line in lines)
        )
        self.detail = "".join(lines)
        self.is_connection = is_connection


def fail(error: ApiError | str, code: int = SERVER_ERROR) -> NoReturn:
    """Raise a FailureError with the message that upstream's handleError prints."""
    more = f"\n{error.detail}" if isinstance(error, ClusterError) else ""
    raise FailureError(f"Error:  {error}{more}", code)


@dataclass(slots=True)
class Answer:
    """An HTTP response. `document` is the parsed body, or None if the body is not JSON."""

    status: int
    document: Any
    text: str
    headers: dict[str, str]


def endpoints_of(options: Parsed) -> list[str]:
    """Return the initial endpoints from the flags and the environment. Raises FailureError."""
    domain = options["discovery-srv"] or os.environ.get("ETCDCTL_DISCOVERY_SRV", "")
    if domain:
        from kubette.etcdctl import discovery
        from kubette.etcdctl.errors import CommandError

        insecure = options["insecure-discovery"] or bool(os.environ.get("ETCDCTL_INSECURE_DISCOVERY"))
        try:
            found = discovery.endpoints(domain, os.environ.get("ETCDCTL_DISCOVERY_SRV_NAME", ""), insecure)
        except CommandError as error:
            raise FailureError(str(error)) from None
        return list(found)
    given = ""
    for name in ("endpoints", "endpoint", "peers"):
        given = given or options[name] or os.environ.get(f"ETCDCTL_{name.upper()}", "")
    return [
        each if "://" in each else f"http://{each}" for each in without_brackets(given or DEFAULT_ENDPOINTS).split(",")
    ]


class Client:
    """A v2 API client. With `sync`, it first fetches the members' client URLs, and sends every request to those."""

    def __init__(self, options: Parsed, sync: bool = True) -> None:
        self.endpoints = endpoints_of(options)
        random.shuffle(self.endpoints)
        self._timeout_s = options["timeout"]
        self._total_timeout_s = options["total-timeout"]
        self._debug = options["debug"]
        self._context = _tls(options)
        self._headers = _authorization(options)
        if sync and not options["no-sync"]:
            self._sync()
        if self._debug:
            print(f"Cluster-Endpoints: {', '.join(self.endpoints)}", file=sys.stderr)

    def _sync(self) -> None:
        if self._debug:
            print(f"start to sync cluster using endpoints({','.join(self.endpoints)})", file=sys.stderr)
        try:
            found = [url for member in self.members() for url in member["clientURLs"]]
        except ClusterError as error:
            if error.is_connection:
                fail(error, BAD_CONNECTION)
        except ApiError:
            pass  # Without the permission or the v2 API, keep the given endpoints.
        else:
            if not found:
                given = ",".join(self.endpoints)
                hint = f"Try '--no-sync' if you want to access non-published client endpoints({given})."
                print(f"etcd cluster has no published client endpoints.\n{hint}", file=sys.stderr)
                fail("client: no endpoints available", SERVER_ERROR)
            if sorted(found) != sorted(self.endpoints):
                self.endpoints = random.sample(found, len(found))
        if self._debug:
            print(f"got endpoints({','.join(self.endpoints)}) after sync", file=sys.stderr)

    def health(self, url: str) -> Answer:
        """Fetch a member's `/health`. Raises OSError."""
        return self._ask("GET", f"{url}/health", {}, None, self._timeout_s)

    def send(
        self,
        method: str,
        path: str,
        data: bytes | None = None,
        kind: str = "",
        forever: bool = False,
        once: bool = False,
    ) -> Answer:
        """Try the endpoints in turn, and return the first response. With `once`, try only one. Raises ApiError."""
        problems: list[str] = []
        are_connections = True
        end = time.monotonic() + self._total_timeout_s
        for endpoint in self.endpoints:
            left_s = end - time.monotonic()
            if left_s <= 0 and not forever:
                raise ApiError("context deadline exceeded")
            headers = {**self._headers, **({"Content-Type": kind} if kind else {})}
            timeout_s = None if forever else min(left_s, self._timeout_s or left_s)
            if self._debug:
                body = f" -d {golang.quote(data or b'')}" if data is not None else ""
                print(f"cURL Command: curl -X {method} {endpoint}{path}{body}", file=sys.stderr)
            try:
                answer = self._ask(method, endpoint + path, headers, data, timeout_s)
            except (OSError, ValueError) as error:
                problem = problem_with(endpoint, error)
            else:
                if answer.status // 100 != 5:
                    return answer
                are_connections = False
                problem = f"client: etcd member {endpoint} has no leader"
            if once:
                raise ApiError(problem)
            problems.append(problem)
        raise ClusterError(problems, are_connections)

    def _ask(self, method: str, url: str, headers: dict[str, str], body: bytes | None, limit_s: float | None) -> Answer:
        def send(at: str) -> http_client.Response:
            return http_client.send(
                at, limit_s, method=method, headers=headers, body=body, tls=self._context, may_use_proxy=True
            )

        try:
            with http_client.follow(url, send) if method == "GET" else send(url) as response:
                return _answer(response.status, response.read(_ANSWER_BYTES_MAX), dict(response.headers))
        except http.client.HTTPException as error:
            raise OSError(f"malformed HTTP response: {error}") from error

    def keys(
        self,
        method: str,
        key: str,
        form: dict[str, str] | None = None,
        query: dict[str, str] | None = None,
        forever: bool = False,
        once: bool = False,
    ) -> dict[str, Any]:
        """Send a request to the keys API. The result's `index` is the store's index. Raises ApiError."""
        path = urllib.parse.quote(canonical(f"/v2/keys/{key}" if key else "/v2/keys"), safe="/$&+,:;=@")
        if query:
            path += "?" + urllib.parse.urlencode(sorted(query.items()))
        data = urllib.parse.urlencode(sorted(form.items())).encode() if form is not None else None
        answer = self.send(
            method, path, data, "application/x-www-form-urlencoded" if data is not None else "", forever, once
        )
        document = answer.document
        if not isinstance(document, dict):
            raise ApiError(_INVALID_JSON)
        if answer.status not in (200, 201):
            cause = document.get("cause", "")
            index = document.get("index", 0)
            raise ApiError(f"{document.get('errorCode', 0)}: {document.get('message', '')} ({cause}) [{index}]")
        return {**document, "index": int(answer.headers.get("X-Etcd-Index", "0"))}

    def members(self) -> list[dict[str, Any]]:
        """Return the members of the cluster. Raises ApiError."""
        answer = self.send("GET", "/v2/members")
        _expect(answer, 200)
        return [{**each, "clientURLs": each.get("clientURLs") or []} for each in answer.document["members"]]

    def leader(self) -> dict[str, Any]:
        """Return the member that leads. Raises ApiError."""
        answer = self.send("GET", "/v2/members/leader")
        _expect(answer, 200)
        return dict(answer.document)

    def change_members(
        self, method: str, path: str, document: dict[str, Any] | None, *good: int, told: Sequence[int] = ()
    ) -> Any:
        """Send a request to the members API, and expect a status in `good`.

        Raises ApiError, which carries the server's message if the status is in `told`.
        """
        data = json.dumps(document).encode() if document is not None else None
        answer = self.send(method, f"/v2/members{path}", data, "application/json" if data is not None else "")
        if answer.status in told:
            raise ApiError((answer.document or {}).get("message", ""))
        _expect(answer, *good)
        return answer.document

    def auth(self, method: str, path: str, document: dict[str, Any] | None = None, told: bool = True) -> Any:
        """Send a request to the auth API. Raises ApiError, with the server's message if `told`, else the status."""
        data = json.dumps(document).encode() if document is not None else None
        answer = self.send(
            method, f"/v2/auth/{urllib.parse.quote(path)}", data, "application/json" if data is not None else ""
        )
        if not told:
            _expect(answer, 200)
        if answer.status not in (200, 201):
            if answer.document is None:
                raise ApiError(_json_complaint(answer.text))
            raise ApiError(answer.document.get("message", ""))
        return answer.document


def _json_complaint(text: str) -> str:
    """Return Go's error message for text that is not JSON, such as Go's own "404 page not found"."""
    if not text.strip():
        return "unexpected end of JSON input"
    number = re.match(r"\d+\s*", text)
    return (
        f"invalid character '{text[number.end()]}' after top-level value"
        if number
        else f"invalid character '{text[0]}' looking for beginning of value"
    )


def canonical(path: str) -> str:
    """Return the shortest absolute form of a path, but keep a trailing slash (upstream's CanonicalURLPath)."""
    parts: list[str] = []
    for part in path.split("/"):
        if part == "..":
            del parts[-1:]
        elif part not in ("", "."):
            parts.append(part)
    clean = "/" + "/".join(parts)
    return clean + "/" if path.endswith("/") and clean != "/" else clean


def _answer(status: int, body: bytes, headers: dict[str, str]) -> Answer:
    text = body.decode("utf-8", "replace")
    try:
        return Answer(status, json.loads(text), text, headers)
    except ValueError:
        return Answer(status, None, text, headers)


def _expect(answer: Answer, *good: int) -> None:
    if answer.status not in good:
        raise ApiError(f"unexpected status code {answer.status}")


def problem_with(endpoint: str, error: Exception) -> str:
    """Describe why an endpoint did not respond, in Go's words."""
    if isinstance(error, TimeoutError):
        return "client: endpoint " + endpoint + " exceeded header timeout"
    if isinstance(error, OSError) and error.errno and not isinstance(error, ssl.SSLError):
        return f"dial tcp {go_urls.parse_or_empty(endpoint).netloc}: connect: {system_errors.by_number(error)}"
    return str(error)


def _tls(options: Parsed) -> ssl.SSLContext | None:
    ca = options["ca-file"] or os.environ.get("ETCDCTL_CA_FILE", "")
    cert = options["cert-file"] or os.environ.get("ETCDCTL_CERT_FILE", "")
    key = options["key-file"] or os.environ.get("ETCDCTL_KEY_FILE", "")
    if not ca and not cert:
        return None
    try:
        context = trusting(ca)
        if cert:
            context.load_cert_chain(cert, key or None)
    except FileNotFoundError as error:
        missing = next((each for each in (ca, cert, key) if each and not os.path.exists(each)), ca)
        raise FailureError(f"open {missing}: no such file or directory") from error
    except (OSError, ssl.SSLError) as error:
        raise FailureError(str(error)) from error
    return context


def _authorization(options: Parsed) -> dict[str, str]:
    user = options["username"] or os.environ.get("ETCDCTL_USERNAME", "")
    if not user:
        return {}
    if ":" not in user:
        user = f"{user}:{ask_password('Password: ')}"
    return {"Authorization": http_client.basic(*user.split(":", 1))}


def ask_password(prompt: str) -> str:
    """Prompt for a password. Raises FailureError."""
    from kubette.etcdctl import context
    from kubette.etcdctl.errors import CommandError

    try:
        return context.ask_password(prompt)
    except CommandError as error:
        raise FailureError(str(error)) from error
