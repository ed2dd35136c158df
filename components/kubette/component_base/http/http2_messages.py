"""Translates between the header lists of HTTP/2 and aiohttp's requests and responses (RFC 9113 §8).

HTTP/2 can carry any bytes in a header, and a request may be passed on over HTTP/1.1. So everything that could change
its meaning there is refused here. The verdicts are those of Go's server, except that Go lets a method be any text and
overlooks an invalid Content-Length.
"""

import functools
import re
from collections.abc import Mapping

from aiohttp.http import HttpVersion, RawRequestMessage
from multidict import CIMultiDict, CIMultiDictProxy
from yarl import URL

from kubette.component_base.http import hpack
from kubette.component_base.http.hpack import Header

VERSION = HttpVersion(2, 0)

_PSEUDO = frozenset({":method", ":scheme", ":authority", ":path"})
_OF_CONNECTION = ("Connection", "Keep-Alive", "Proxy-Connection", "Transfer-Encoding", "Upgrade")  # §8.2.2
_NAME = re.compile(rb":?[-!#$%&'*+.^_`|~0-9a-z]+")
_METHOD = re.compile(r"[-!#$%&'*+.^_`|~0-9a-zA-Z]+")
_CONTROL = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")
_BAD_ESCAPE = re.compile(r"%(?![0-9a-fA-F]{2})")
_LENGTH = re.compile(r"[0-9]{1,18}")
_TOO_LARGE = "<h1>HTTP Error 431</h1><p>Request Header Field(s) Too Large</p>"
# Most fields repeat from request to request. Only short lists are cached, which bounds the cache's memory.
_CACHED_FIELDS = 256
_CACHED_LIST_BYTES_MAX = 4096


class Malformed(Exception):
    """The request gets no response, and its stream is reset (§8.1.1)."""


class Refused(Exception):
    """The request gets this response, and does not reach the handler."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


def request(fields: list[Header], bytes_max: int) -> RawRequestMessage:
    """Return the head of a request. Raises Malformed or Refused."""
    size = hpack.list_bytes(fields)
    if size > bytes_max:
        raise Refused(431, _TOO_LARGE)
    read = _read_cached if size <= _CACHED_LIST_BYTES_MAX else _read
    pseudo: dict[str, str] = {}
    headers: CIMultiDict[str] = CIMultiDict()
    for name, value in map(read, fields):
        if name[0] != ":":
            headers.add(name, value)
        elif headers or name in pseudo or name not in _PSEUDO:
            raise Malformed("misplaced pseudo-header")
        else:
            pseudo[name] = value
    _check_pseudo(pseudo)
    _check_headers(headers)
    if authority := pseudo.get(":authority"):
        headers["Host"] = authority
    if "Cookie" in headers:
        headers["Cookie"] = "; ".join(headers.getall("Cookie"))  # §8.2.3
    # HTTP/1.1 could carry neither character as a part of the target.
    target = pseudo.get(":path", "").replace(" ", "%20").replace("#", "%23")
    return RawRequestMessage(
        method=pseudo[":method"],
        path=target,
        version=VERSION,
        headers=CIMultiDictProxy(headers),
        raw_headers=tuple(fields[len(pseudo) :]),
        should_close=False,
        compression=None,
        upgrade=False,
        chunked=False,
        url=_url(target),
    )


def _read(field: Header) -> tuple[str, str]:
    """Check a field, and give its name the capitals that a backend would get from Go."""
    name, value = field
    if not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise Malformed("invalid header field")
    words = name.decode().split("-")
    return "-".join(map(str.capitalize, words)), value.decode(errors="surrogateescape")


_read_cached = functools.lru_cache(_CACHED_FIELDS)(_read)


def _check_pseudo(pseudo: Mapping[str, str]) -> None:
    method = pseudo.get(":method", "")
    if not _METHOD.fullmatch(method):
        raise Malformed("invalid method")
    if method == "CONNECT":
        if pseudo.keys() != {":method", ":authority"}:
            raise Malformed("invalid CONNECT")
        raise Refused(405, "Method Not Allowed\n")
    if pseudo.get(":scheme") not in ("http", "https"):
        raise Malformed("invalid scheme")
    if "@" in pseudo.get(":authority", ""):
        raise Malformed("user in the authority")


def _check_headers(headers: CIMultiDict[str]) -> None:
    for name in _OF_CONNECTION:
        if name in headers:
            raise Refused(400, f'request header "{name}" is not valid in HTTP/2\n')
    if "Te" in headers and headers.getall("Te") not in (["trailers"], [""]):
        raise Refused(400, 'request header "TE" may only be "trailers" in HTTP/2\n')
    if "Content-Length" in headers:
        lengths = headers.getall("Content-Length")
        if len(set(lengths)) > 1 or not _LENGTH.fullmatch(lengths[0]):
            raise Malformed("invalid content length")


def _url(target: str) -> URL:
    path, _, query = target.partition("?")
    if not path.startswith("/") and target != "*":
        raise Malformed("relative path")
    if "\t" in target or _BAD_ESCAPE.search(path):
        raise Malformed("invalid path")
    return URL.build(path=path, query_string=query, encoded=True)


def response_block(status: str, headers: Mapping[str, str]) -> bytes:
    """Encode the head of a response. As in Go, a header that HTTP/2 cannot carry is left out."""
    return _encoded((":status", status)) + b"".join(map(_encoded, headers.items()))


@functools.lru_cache(_CACHED_FIELDS)
def _encoded(field: tuple[str, str]) -> bytes:
    name, text = field
    value = text.encode(errors="replace").strip(b" \t")
    if name.title() in _OF_CONNECTION or _CONTROL.search(value):
        return b""
    return hpack.encode([(name.lower().encode(), value)])
