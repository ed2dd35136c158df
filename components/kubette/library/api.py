"""Blocking reads of the API. The caller may be inside its own event loop, so they use neither a loop nor a thread."""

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
from kubette.stdx import polling

TIMEOUT_S = 60.0
SILENCE_S = 10.0  # after which another connection is tried: the server behind this one may be paused
PAUSE_S = 0.1
DISCOVERY_LAG_S = 5.0  # one API server of several may hear of a new kind later than the others
LOST = http_client.FAILURES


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
    """Reads the API as the administrator, and retries while a part of the cluster is down."""

    def __init__(self, path: Path) -> None:
        config = kubeconfig.from_file(str(path))
        self.server = config.server
        self._context = Transport(config).tls_context()

    def get(self, path: str, params: Mapping[str, str] | None = None, timeout_s: float = TIMEOUT_S) -> Object:
        """Return the JSON at a path. Raises ApiError or TimeoutError."""
        for _ in polling.Attempts(timeout_s, PAUSE_S):
            try:
                with contextlib.closing(self.open(path, params or {}, SILENCE_S)) as answer:
                    return dict(json.loads(answer.response.read()))
            except (ApiError, *LOST) as error:
                if not is_passing(error):
                    raise
                cause = str(error)
        raise TimeoutError(f"no response to GET {path} within {timeout_s:g} s: {cause}")

    def open(self, path: str, params: Mapping[str, str], silence_s: float) -> Answer:
        """Send a request once. The caller closes the response. Raises ApiError, or one of LOST."""
        url = f"{self.server}{path}?{urllib.parse.urlencode(params)}"
        headers = {"Accept": "application/json", "User-Agent": "kubette-pytest"}
        response = http_client.send(url, silence_s, headers=headers, tls=self._context)
        if response.status >= 300:
            with response:
                raise rest.api_error(response.status, response.read())
        return Answer(response.sock, response)

    def resource(self, name: str) -> Resource:
        """Return the resource that kubectl would take this name for. Raises ClusterError."""
        # One turn must begin after the lag, even if the first has taken all that time.
        for _ in itertools.chain(polling.Attempts(DISCOVERY_LAG_S, PAUSE_S), ["last"]):
            for group, version, found in self._discovered():
                if is_called(name, group, found):
                    return Resource(group, version, found["name"], found["kind"], found["namespaced"])
        raise ClusterError(f'the server doesn\'t have a resource type "{name}"')

    def _discovered(self) -> Iterator[tuple[str, str, k8s.APIResource]]:
        yield from (("", "v1", found) for found in self.get("/api/v1")["resources"])
        for group in self.get("/apis")["groups"]:
            for version in [
                group["preferredVersion"],
                *(other for other in group["versions"] if other != group["preferredVersion"]),
            ]:
                try:
                    listed = self.get(f"/apis/{version['groupVersion']}", timeout_s=0)
                except (ApiError, TimeoutError):
                    continue  # an aggregated server that is away
                yield from ((group["name"], version["version"], found) for found in listed["resources"])
