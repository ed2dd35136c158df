"""Blocking API requests. The caller may be inside its own event loop, so they use neither a loop nor a thread."""

import contextlib
import itertools
import json
import socket
import urllib.parse
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import kubeconfig, rest
from kubette.client.resources import Resource
from kubette.client.transport import Transport
from kubette.cluster.errors import ClusterError
from kubette.component_base.http import http_client
from kubette.library.timeouts import WaitTimeoutError
from kubette.stdx import polling
from kubette.stdx.mappings import get_in

TIMEOUT_S = 60.0
SILENCE_S = 10.0  # After this time another connection is tried, because the server behind this one may be paused.
WRITE_SILENCE_S = 35.0  # An admission webhook may take 30 seconds.
PAUSE_S = 0.1
DISCOVERY_LAG_S = 5.0  # one API server of several may hear of a new kind later than the others
LOST = http_client.FAILURES
_JSON = "application/json"
_AGGREGATED_DISCOVERY = f"{_JSON};g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,{_JSON}"


def is_passing(error: Exception) -> bool:
    return not isinstance(error, ApiError) or error.code >= 500 or error.code == 429


def is_called(name: str, group: str, resource: k8s.APIResource) -> bool:
    """Match a name as kubectl does: plural, singular, kind or short name, with or without the group."""
    own, _, wanted_group = name.lower().partition(".")
    known = (
        resource["name"],
        resource.get("singularName"),
        resource["kind"].lower(),
        *(resource.get("shortNames") or ()),
    )
    return "/" not in resource["name"] and own in known and wanted_group in ("", group)


def items_of(listed: Object) -> list[Object]:
    """Return the objects of a list, each with the `apiVersion` and `kind` that the server leaves out there."""
    kind = {"apiVersion": listed["apiVersion"], "kind": listed["kind"].removesuffix("List")}
    return [{**kind, **item} for item in listed["items"] or ()]


def _resources_of(group: Object) -> Iterator[tuple[str, str, k8s.APIResource]]:
    """Yield the resources of a group in aggregated discovery, which has the preferred version first."""
    for version in group.get("versions") or ():
        for one in version.get("resources") or ():
            if kind := get_in(one, "responseKind", "kind"):
                found: k8s.APIResource = {
                    "name": one["resource"],
                    "singularName": one.get("singularResource", ""),
                    "shortNames": one.get("shortNames", []),
                    "kind": kind,
                    "namespaced": one["scope"] == "Namespaced",
                }
                yield group["metadata"]["name"], version["version"], found


class Answer(NamedTuple):
    """A response whose body has not been read yet."""

    sock: socket.socket
    response: http_client.Response

    def line(self, silence_s: float) -> bytes:
        if self.response.isclosed():  # The end of the body has closed the socket too.
            return b""
        self.sock.settimeout(silence_s)
        return self.response.readline()

    def close(self) -> None:
        self.response.close()
        self.sock.close()


class Api:
    """Uses the API as the administrator, and retries a read while a part of the cluster is down."""

    def __init__(self, path: Path) -> None:
        config = kubeconfig.from_file(str(path))
        self.server = config.server
        self._context = Transport(config).tls_context()
        self._core_resources: list[k8s.APIResource] = []

    def get(
        self, path: str, params: Mapping[str, str] | None = None, timeout_s: float = TIMEOUT_S, accept: str = _JSON
    ) -> Object:
        """Return the JSON at a path. Raises ApiError or TimeoutError."""
        for _ in polling.Attempts(timeout_s, PAUSE_S):
            try:
                with contextlib.closing(self.open(path, params or {}, SILENCE_S, accept)) as answer:
                    return dict(json.loads(answer.response.read()))
            except (ApiError, *LOST) as error:
                if not is_passing(error):
                    raise
                cause = str(error)
        raise WaitTimeoutError(f"no response to GET {path} within {timeout_s:g} s: {cause}")

    def open(self, path: str, params: Mapping[str, str], silence_s: float, accept: str = _JSON) -> Answer:
        """Send a request once. The caller closes the response. Raises ApiError, or one of LOST."""
        return self._send("GET", f"{path}?{urllib.parse.urlencode(params)}", {"Accept": accept}, None, silence_s)

    def write(
        self, method: str, target: str, body: bytes = b"", content_type: str = _JSON, silence_s: float = WRITE_SILENCE_S
    ) -> Object:
        """Send a request once, and return the response's JSON. `target` is a path, and may have a query.

        Raises ApiError, or one of LOST. After one of LOST or a 5xx, the write may still have taken effect.
        """
        headers = {"Accept": _JSON, "Content-Type": content_type}
        with contextlib.closing(self._send(method, target, headers, body, silence_s)) as answer:
            return dict(json.loads(answer.response.read() or b"{}"))

    def _send(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes | None, silence_s: float
    ) -> Answer:
        headers = {**headers, "User-Agent": "kubette-pytest"}
        url = self.server + target
        response = http_client.send(url, silence_s, method=method, headers=headers, body=body, tls=self._context)
        if response.status >= 300:
            with response:
                raise rest.api_error(response.status, response.read())
        return Answer(response.sock, response)

    def resource(self, name: str, timeout_s: float = TIMEOUT_S) -> Resource:
        """Return the resource that kubectl would take this name for. Raises ClusterError."""
        if not (isinstance(name, str) and name):
            raise ClusterError(f'expected a resource type such as "pods", got {name!r}')
        # One turn must begin after the lag, even if the first has taken all that time.
        for _ in itertools.chain(polling.Attempts(DISCOVERY_LAG_S, PAUSE_S), ["last"]):
            for group, version, found in self._discovered(timeout_s):
                if is_called(name, group, found):
                    return Resource(group, version, found["name"], found["kind"], found["namespaced"])
        raise ClusterError(f'the server doesn\'t have a resource type "{name}"')

    def _discovered(self, timeout_s: float) -> Iterator[tuple[str, str, k8s.APIResource]]:
        """Only the core group is cached, because it never changes. All other groups together cost one request."""
        self._core_resources = self._core_resources or self.get("/api/v1", timeout_s=timeout_s)["resources"]
        yield from (("", "v1", found) for found in self._core_resources)
        document = self.get("/apis", timeout_s=timeout_s, accept=_AGGREGATED_DISCOVERY)
        for group in document.get("items") or ():
            yield from _resources_of(group)
        for group in document.get("groups") or ():  # This server has no aggregated discovery.
            for version in [
                group["preferredVersion"],
                *(other for other in group["versions"] if other != group["preferredVersion"]),
            ]:
                try:
                    listed = self.get(f"/apis/{version['groupVersion']}", timeout_s=0)
                except (ApiError, TimeoutError):
                    continue  # An aggregated API server is unavailable.
                yield from ((group["name"], version["version"], found) for found in listed["resources"])
