"""Paths that are not objects: discovery, OpenAPI, health, version, metrics, the issuer's keys."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

import orjson
from aiohttp import web

from kubette.api.changes import Change
from kubette.apimachinery import status
from kubette.apimachinery.request_info import RequestInfo
from kubette.component_base import version
from kubette.component_base.monitoring import slis
from kubette.kube_apiserver.auth.interfaces import UserInfo
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.filters import answer
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.healthz import Health

_NO_PAGE_IS_A_STATUS = Change(38)
Page = Callable[[web.BaseRequest], Awaitable[Answer]]
NO_PAGE = "404 page not found\n"  # the words of Go's own handler, as plain text
JSON_INDENTED = orjson.OPT_INDENT_2
_COMPATIBILITY_SHOWN_SINCE_MINOR = 33


class Delegate(Protocol):
    """Handles requests for the group-versions of other servers. The aggregator implements it."""

    async def forward(
        self, request: web.BaseRequest, group: str, version: str, user: UserInfo
    ) -> Answer | web.StreamResponse: ...


class NonResources:
    """Serves the paths that are not objects. `pages` are further exact paths (`/openid/v1/jwks`)."""

    def __init__(self, core: Core, health: Health, pages: Mapping[str, Page], delegate: Delegate) -> None:
        self._core = core
        self._health = health
        self._pages = pages
        self._delegate = delegate

    async def answer(self, request: web.BaseRequest, info: RequestInfo, user: UserInfo) -> Answer | web.StreamResponse:
        """Return the response for a non-resource path, or 404 if the path is unknown."""
        path = info.path
        first, *rest = path.strip("/").split("/")
        if first in ("healthz", "livez", "readyz"):
            return await self._health.answer(path, request.query, frozenset(request.query.getall("exclude", [])))
        if first == "apis" and len(rest) == 2 and self._core.resources.remote(*rest) is not None:
            return await self._delegate.forward(request, rest[0], rest[1], user)
        if request.method not in ("GET", "HEAD"):
            raise status.method_not_allowed()
        if first in ("api", "apis"):
            return self._discover(request, path)
        if first == "openapi":
            return self._open_api(request, path)
        if path == "/version" or path == "/version/":
            return Answer(orjson.dumps(_version_info(), option=JSON_INDENTED))
        if path == slis.PATH:
            return Answer(self._health.slis.render().encode(), content_type=slis.CONTENT_TYPE)
        if path == "/":
            return Answer(orjson.dumps({"paths": self.paths()}, option=JSON_INDENTED))
        page = self._pages.get(path)
        return await page(request) if page is not None else self._no_page()

    async def unknown_resource(
        self, request: web.BaseRequest, info: RequestInfo, user: UserInfo
    ) -> Answer | web.StreamResponse:
        """Forward a request for an unknown resource to its aggregated server, or respond with 404."""
        if self._core.resources.remote(info.group, info.version) is not None:
            return await self._delegate.forward(request, info.group, info.version, user)
        # Below a built-in group, upstream also responds with a Status for a version that it has removed.
        version_of_group = "v1" if info.group else info.version
        if not self._core.resources.is_built_in(info.group, version_of_group):
            return self._no_page()
        raise status.path_not_found()

    def _no_page(self) -> Answer:
        """Respond to a path that no handler has. Raises the Status for that in the releases that have one."""
        if _NO_PAGE_IS_A_STATUS.is_in(self._core.release.minor):
            raise status.ApiError(404, "NotFound", NO_PAGE.strip())
        return answer.text(NO_PAGE, 404)

    def paths(self) -> list[str]:
        """Return the paths that `/` lists."""
        out = ["/.well-known/openid-configuration", "/api", "/api/v1", "/apis", "/apis/"]
        for group, versions in self._core.resources.discovery.groups.items():
            if group:
                out.append(f"/apis/{group}")
                out += [f"/apis/{group}/{one}" for one in versions]
        out += [
            "/healthz",
            "/livez",
            "/metrics",
            slis.PATH,
            "/openapi/v2",
            "/openapi/v3",
            "/openid/v1/jwks",
            "/readyz",
            "/version",
        ]
        return sorted(out)

    def _discover(self, request: web.BaseRequest, path: str) -> Answer:
        found = self._core.resources.discovery.document(path, request.headers.get("Accept", ""))
        if found is None:
            _, root, *rest = path.split("/")
            if root == "apis" and not any(
                kind.group in rest[:1] and not kind.is_custom for kind in self._core.resources.table.kinds
            ):
                return self._no_page()
            raise status.path_not_found()
        headers = {"Vary": "Accept"}
        if found.etag:
            headers["ETag"] = found.etag
            if request.headers.get("If-None-Match") == found.etag:
                return Answer(b"", 304, found.content_type, headers)
        return Answer(found.body, 200, found.content_type, headers)

    def _open_api(self, request: web.BaseRequest, path: str) -> Answer:
        parts = path.strip("/").split("/")
        if parts[1:] == ["v2"]:
            found = self._core.resources.openapi.v2(request.headers.get("Accept", ""))
        elif parts[1:] == ["v3"]:
            found = self._core.resources.openapi.index()
        elif parts[1:2] == ["v3"]:
            document = self._core.resources.openapi.v3("/".join(parts[2:]))
            if document is None:
                return Answer(b"", 404, content_type="")
            found = document
        else:
            return self._no_page()
        headers = {"ETag": found.etag, "Vary": "Accept-Encoding,Accept"}
        if "hash" in request.query:
            # the index names the hash, so the document behind it never changes
            headers["Cache-Control"] = "public, immutable"
        if request.headers.get("If-None-Match") == found.etag:
            return Answer(b"", 304, found.content_type, headers)
        if "gzip" in request.headers.get("Accept-Encoding", ""):
            return Answer(found.gzipped, 200, found.content_type, {**headers, "Content-Encoding": "gzip"})
        return Answer(found.body, 200, found.content_type, headers)


def _version_info() -> dict[str, str]:
    """Return the body of `/version`. The server emulates no other release, and stays compatible with the one before."""
    major, minor = version.major_minor()
    if minor < _COMPATIBILITY_SHOWN_SINCE_MINOR:
        return version.version_info()
    numbers = {
        "major": major,
        "minor": minor,
        "emulationMajor": major,
        "emulationMinor": minor,
        "minCompatibilityMajor": major,
        "minCompatibilityMinor": minor - 1,
    }
    return {name: str(number) for name, number in numbers.items()} | version.version_info()
