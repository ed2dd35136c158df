"""Pure: `url(…)`: absolute URLs and absolute paths, as Go's net/url takes them."""

import re
from dataclasses import dataclass
from typing import ClassVar
from urllib.parse import parse_qs, quote, unquote, unquote_to_bytes

from kubette.api.cel.library.addresses import parse_address
from kubette.api.cel.library.overload import COPY, overload
from kubette.api.cel.values import EvaluationError
from kubette.stdx._go_quoting import quoted

_BAD_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2}).{0,2}")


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


def _split(text: str, fragment: str = "") -> Url:
    named = re.match(r"([A-Za-z][A-Za-z0-9+.-]*):", text)
    scheme = named[1].lower() if named else ""
    path, _, query = text[named.end() if named else 0 :].partition("?")
    if scheme and not path.startswith("/"):
        return Url(scheme, "", "", "", path, query, fragment)
    authority = ""
    if path.startswith("//") and (scheme or not path.startswith("///")):
        authority, slash, below = path[2:].partition("/")
        path = slash + below
    user, _, host = authority.rpartition("@")
    return Url(scheme, user, host, path, "", query, fragment)


def _host_problem(host: str) -> str:
    if host.startswith("["):
        if "]" not in host:
            return "missing ']' in host"
        address, _, port = host[1:].rpartition("]")
        try:
            if parse_address(unquote(address), "invalid host: ").version == 4:
                return "invalid IP-literal"
        except EvaluationError as error:
            return str(error)
    else:
        port = host[host.rfind(":") :] if ":" in host else ""
    if not re.fullmatch(r"(:[0-9]*)?", port):
        return f"invalid port {quoted(port)} after host"
    if escape := re.search(r"%(?!25|[89A-Fa-f][0-9A-Fa-f]).{0,2}", host):
        return f"invalid URL escape {quoted(escape[0])}"
    letter = re.search(r"[ #\\^`{|}]", host)
    return f"invalid character {quoted(letter[0])} in host name" if letter else ""


def _problem(text: str) -> str:
    if re.search(r"[\x00-\x1f\x7f]", text):
        return "net/url: invalid control character in URL"
    if not text:
        return "empty url"
    if text[0] == ":":
        return "missing protocol scheme"
    url = _split(text)
    if not url.scheme and text[0] != "/" and text != "*":
        return "invalid URI for request"
    if url.scheme and (problem := _host_problem(url.host)):
        return problem
    if url.scheme and re.search(r"[^\w.:~!$&'()*+,;=%@-]", url.user, re.ASCII):
        return "net/url: invalid userinfo"
    escape = _BAD_ESCAPE.search(url.user) or _BAD_ESCAPE.search(url.path)
    return f"invalid URL escape {quoted(escape[0])}" if escape else ""


def problems(text: str) -> list[str]:
    return [f"parse {quoted(text)}: {problem}"] if (problem := _problem(text)) else []


def _parse(text: str) -> Url:
    if found := problems(text):
        raise EvaluationError(f"URL parse error during conversion from string: {found[0]}")
    located, _, fragment = text.partition("#")
    return _split(located, fragment)


def _name_and_port(url: Url) -> tuple[str, str]:
    host = unquote(url.host)
    parts = re.fullmatch(r"(.*):([0-9]*)", host)
    return (parts[1] if parts else host).removeprefix("[").removesuffix("]"), parts[2] if parts else ""


def _escaped_path(url: Url) -> str:
    is_escaped = re.fullmatch(r"[\w.~!$&'()*+,;=:@\[\]%/-]*", url.path, re.ASCII)
    return url.path if is_escaped else quote(unquote_to_bytes(url.path), safe="$&+,/:;=@")


def _query(url: Url) -> dict[str, list[str]]:
    return parse_qs(
        "&".join(pair for pair in url.query.split("&") if ";" not in pair and not _BAD_ESCAPE.search(pair)),
        keep_blank_values=True,
    )


OVERLOADS = [
    overload("url(string) kubernetes.URL", _parse, COPY),
    overload("isURL(string) bool", lambda text: not _problem(text)),
    overload(".getScheme(kubernetes.URL) string", lambda url: url.scheme),
    overload(".getHost(kubernetes.URL) string", lambda url: unquote(url.host)),
    overload(".getHostname(kubernetes.URL) string", lambda url: _name_and_port(url)[0]),
    overload(".getPort(kubernetes.URL) string", lambda url: _name_and_port(url)[1]),
    overload(".getEscapedPath(kubernetes.URL) string", _escaped_path),
    overload(".getQuery(kubernetes.URL) map(string, list(string))", _query),
]
