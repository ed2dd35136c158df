"""Pure: `url(…)`: absolute URLs and absolute paths, as Go's net/url takes them."""

from dataclasses import dataclass
from typing import ClassVar
from urllib.parse import parse_qs

from kubette.api.cel.library.overload import COPY, overload
from kubette.api.cel.values import EvaluationError
from kubette.stdx import go_urls


@dataclass(frozen=True, slots=True)
class Url:
    cel_type: ClassVar[str] = "kubernetes.URL"
    scheme: str
    user: str
    host: str
    path: str
    opaque: str
    query: str
    fragment: str


def problems(text: str) -> list[str]:
    try:
        go_urls.parse_request_uri(text)
    except ValueError as error:
        return [str(error)]
    return []


def _parse(text: str) -> Url:
    try:
        go_urls.parse_request_uri(text)
        url = go_urls.parse(text)  # Only this reader knows fragments.
    except ValueError as error:
        raise EvaluationError(f"URL parse error during conversion from string: {error}") from None
    opaque = url.path if url.is_opaque else ""
    return Url(url.scheme, url.user or "", url.host, url.escaped_path, opaque, url.query, url.fragment)


def _query(url: Url) -> dict[str, list[str]]:
    pairs = [pair for pair in url.query.split("&") if ";" not in pair and not go_urls.has_bad_escape(pair)]
    return parse_qs("&".join(pairs), keep_blank_values=True)


OVERLOADS = [
    overload("url(string) kubernetes.URL", _parse, COPY),
    overload("isURL(string) bool", lambda text: not problems(text)),
    overload(".getScheme(kubernetes.URL) string", lambda url: url.scheme),
    overload(".getHost(kubernetes.URL) string", lambda url: url.host),
    overload(".getHostname(kubernetes.URL) string", lambda url: go_urls.split_host(url.host)[0]),
    overload(".getPort(kubernetes.URL) string", lambda url: go_urls.split_host(url.host)[1]),
    overload(".getEscapedPath(kubernetes.URL) string", lambda url: url.path),
    overload(".getQuery(kubernetes.URL) map(string, list(string))", _query),
]
