"""Pure: reads URLs as Go's `net/url` does, and fails in its words.

Python's `urlsplit` checks almost nothing, drops spaces and line ends, and refuses some hosts that Go takes. What it
makes of brackets depends on its patch release.

Go's releases differ too. We follow 1.26, with which Kubernetes 1.36 is built. It allows brackets only around a whole
IPv6 address, and no second colon in the host of an HTTP URL.
"""

import re
from urllib.parse import SplitResult, quote, unquote, unquote_to_bytes, urljoin

from kubette.stdx import go_addresses
from kubette.stdx.go_quoting import as_bytes, quoted

_SCHEME = re.compile("([A-Za-z][A-Za-z0-9+.-]*):")
_CONTROL = re.compile("[\x00-\x1f\x7f]")
_OPTIONAL_PORT = re.compile("(:[0-9]*)?")
_USER = re.compile(r"[\w.:~!$&'()*+,;=%@-]*", re.ASCII)
_ESCAPED_PATH = re.compile(r"[\w.~!$&'()*+,;=:@\[\]%/-]*", re.ASCII)
_BAD_ESCAPE = re.compile("%(?![0-9A-Fa-f]{2})")
_NOT_IN_HOST = r"[\x00-\x20\x7f#/?@\\^`{|}]"
# A host may escape only the percent sign, and bytes outside ASCII.
_BAD_IN_HOST = re.compile(rf"%(?!25|[89A-Fa-f][0-9A-Fa-f])|{_NOT_IN_HOST}")
_ODD_IN_ZONE = re.compile(rf"%([0-9A-Fa-f]{{2}})?|{_NOT_IN_HOST}")


class Url(SplitResult):
    """A URL that Go takes. Its five fields are those of `urlsplit`, so they keep their escapes."""

    __slots__ = ()

    @property
    def user(self) -> str | None:
        """Return the user and the password, escaped as Go prints them, or None if the URL has no `@`."""
        user, at, _ = self.netloc.rpartition("@")
        parts = [quote(unquote_to_bytes(part), safe="$&+,;=") for part in user.split(":", 1)]
        return ":".join(parts) if at else None

    @property
    def host(self) -> str:
        """Return the host with its brackets and its port, as Go's field Host has it."""
        return unescaped(self.netloc.rpartition("@")[2])

    @property
    def hostname(self) -> str:
        """Return the host without its brackets and its port, in lower case. A zone keeps its case."""
        name, percent, zone = split_host(self.host)[0].partition("%")
        return name.lower() + percent + zone

    @property
    def port(self) -> int | None:
        """Return the port, if there is one. Raises ValueError above 65535, which Go finds only when it dials."""
        digits = split_host(self.host)[1]
        return go_addresses.parse_port(digits) if digits else None

    @property
    def is_opaque(self) -> bool:
        """Return whether no slash follows the scheme, as in `localhost:80`. Go sees no path in such a URL."""
        return bool(self.scheme and self.path) and not self.path.startswith("/")

    @property
    def escaped_path(self) -> str:
        """Return what Go's method EscapedPath does."""
        if self.is_opaque:
            return ""
        if _ESCAPED_PATH.fullmatch(self.path):
            return self.path
        return quote(unquote_to_bytes(as_bytes(self.path)), safe="$&+,/:;=@")


def parse(text: str) -> Url:
    """Read a URL or a relative reference, as url.Parse does. Raises ValueError."""
    located, _, fragment = text.partition("#")
    url = _parse(located, is_request=False)
    if flaw := _escape_flaw(fragment):
        raise ValueError(f"parse {quoted(text)}: {flaw}")
    return url._replace(fragment=fragment)


def parse_request_uri(text: str) -> Url:
    """Read an absolute URL or path, as url.ParseRequestURI does. A `#` begins no fragment. Raises ValueError."""
    return _parse(text, is_request=True)


def parse_or_empty(text: str) -> Url:
    """Read a URL that another program has to judge. All parts of a malformed one are empty."""
    try:
        return parse(text)
    except ValueError:
        return Url("", "", "", "", "")


def resolve(base: str, reference: str) -> str:
    """Return the URL to which a reference leads, such as that of a redirect. Raises ValueError."""
    parse(reference)
    return urljoin(base, reference)


def split_host(host: str) -> tuple[str, str]:
    """Split a URL's host into what Go's methods Hostname and Port return."""
    found = re.fullmatch("(.*):([0-9]*)", host, re.DOTALL)
    name, port = found.groups() if found else (host, "")
    is_bracketed = name.startswith("[") and name.endswith("]")
    return name[1:-1] if is_bracketed else name, port


def unescaped(text: str) -> str:
    """Return a part of a URL without its escapes. Surrogates stand for bytes that are not UTF-8."""
    return unquote(text, errors="surrogateescape")


def has_bad_escape(text: str) -> bool:
    return _BAD_ESCAPE.search(text) is not None


def _parse(text: str, is_request: bool) -> Url:
    url = _split(text, is_request)
    if flaw := _flaw(text, url, is_request):
        raise ValueError(f"parse {quoted(text)}: {flaw}")
    return url


def _split(text: str, is_request: bool) -> Url:
    named = _SCHEME.match(text)
    scheme = named[1].lower() if named else ""
    path, _, query = text[named.end() if named else 0 :].partition("?")
    may_have_host = bool(scheme) or not (is_request or path.startswith("///"))
    if not (may_have_host and path.startswith("//")):
        return Url(scheme, "", path, query, "")
    authority, slash, below = path[2:].partition("/")
    return Url(scheme, authority, slash + below, query, "")


def _flaw(text: str, url: Url, is_request: bool) -> str:
    """Return the first thing that is wrong with a URL, in the order of Go's checks."""
    if _CONTROL.search(text):
        return "net/url: invalid control character in URL"
    if is_request and not text:
        return "empty url"
    if text.startswith(":"):
        return "missing protocol scheme"
    if text == "*" or url.is_opaque:
        return ""
    if not url.scheme and not text.startswith("/"):
        if is_request:
            return "invalid URI for request"
        if ":" in url.path.partition("/")[0]:
            return "first path segment in URL cannot contain colon"
    user, _, host = url.netloc.rpartition("@")
    return _host_flaw(host, url.scheme) or _user_flaw(user) or _escape_flaw(url.path)


def _user_flaw(user: str) -> str:
    if not _USER.fullmatch(user):
        return "net/url: invalid userinfo"
    name, _, password = user.partition(":")
    return _escape_flaw(name) or _escape_flaw(password)


def _host_flaw(host: str, scheme: str) -> str:
    if "[" in host[1:]:
        return "invalid IP-literal"
    if host.startswith("["):
        literal, bracket, port = host[1:].rpartition("]")
        return (_port_flaw(port) or _literal_flaw(literal)) if bracket else "missing ']' in host"
    _, colon, port = host.partition(":") if scheme in ("http", "https") else host.rpartition(":")
    return (_port_flaw(colon + port) if colon else "") or _name_flaw(host)


def _port_flaw(port: str) -> str:
    return "" if _OPTIONAL_PORT.fullmatch(port) else f"invalid port {quoted(port)} after host"


def _literal_flaw(literal: str) -> str:
    address, percent, zone = literal.partition("%25")
    if flaw := _name_flaw(address) or _zone_flaw(percent + zone):
        return flaw
    try:
        return "invalid IP-literal" if go_addresses.parse_addr(unescaped(literal)).version == 4 else ""
    except ValueError as error:
        return f"invalid host: {error}"


def _name_flaw(name: str) -> str:
    found = _BAD_IN_HOST.search(name)
    return _described(found) if found else ""


def _zone_flaw(zone: str) -> str:
    """Check a zone, which may escape a space, and any character of ASCII that it could also have plainly."""
    for found in _ODD_IN_ZONE.finditer(zone):
        if not found[1]:
            return _described(found)
        char = chr(int(found[1], 16))
        if char != " " and (not char.isascii() or re.match(_NOT_IN_HOST, char)):
            return _described(found)
    return ""


def _escape_flaw(text: str) -> str:
    found = _BAD_ESCAPE.search(text)
    return _described(found) if found else ""


def _described(found: re.Match[str]) -> str:
    if not found[0].startswith("%"):
        return f"invalid character {quoted(found[0])} in host name"
    escape = as_bytes(found.string[found.start() : found.start() + 3])[:3]
    return f"invalid URL escape {quoted(escape.decode(errors='surrogateescape'))}"
