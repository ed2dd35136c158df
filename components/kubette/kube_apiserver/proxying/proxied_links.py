"""Pure: rewrites a proxied page's links to lead through the proxy (apimachinery's proxy.Transport).

Behind `/api/v1/namespaces/default/services/web/proxy/` a page that links to `/style.css` means `…/proxy/style.css`.
Only addresses that begin at the root of the same server are changed; the rest of the page stays as it is, to the byte.
"""

import html
import re
from html.parser import HTMLParser
from urllib.parse import urlsplit, urlunsplit

# Attributes that hold an address, by element (HTML 4 and 5).
ADDRESSES = {
    "a": ("href",),
    "applet": ("codebase",),
    "area": ("href",),
    "audio": ("src",),
    "base": ("href",),
    "blockquote": ("cite",),
    "body": ("background",),
    "button": ("formaction",),
    "command": ("icon",),
    "del": ("cite",),
    "embed": ("src",),
    "form": ("action",),
    "frame": ("longdesc", "src"),
    "head": ("profile",),
    "html": ("manifest",),
    "iframe": ("longdesc", "src"),
    "img": ("longdesc", "src", "usemap"),
    "input": ("src", "usemap", "formaction"),
    "ins": ("cite",),
    "link": ("href",),
    "object": ("classid", "codebase", "data", "usemap"),
    "q": ("cite",),
    "script": ("src",),
    "source": ("src",),
    "track": ("src",),
    "video": ("poster", "src"),
}
_ATTRIBUTE = re.compile(r"""([^\s=/>"']+)(\s*=\s*)("[^"]*"|'[^']*'|[^\s>"']+)""")


def moved(address: str, host: str, prefix: str) -> str:
    """Rewrite a URL in a proxied page so that it leads through the proxy.

    `host` is the server's own host, and `prefix` is the path before the page's root.
    """
    try:
        scheme, netloc, path, query, fragment = urlsplit(address)
    except ValueError:
        return address
    if (
        (netloc and netloc != host)
        or not path.startswith("/")
        or scheme not in ("", "http", "https")
        or path.startswith(prefix + "/")
    ):
        return address
    return urlunsplit(("", "", prefix + path, query, fragment))


class _StartTags(HTMLParser):
    """Finds the HTML start tags that may contain URLs."""

    def __init__(self, text: str) -> None:
        super().__init__(convert_charrefs=False)
        self.found: list[tuple[int, str, str]] = []  # offset, element, the tag as written
        self._line_starts = [0, *(match.end() for match in re.finditer("\n", text))]
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in ADDRESSES and attrs:
            line, column = self.getpos()
            self.found.append((self._line_starts[line - 1] + column, tag, self.get_starttag_text() or ""))


def rewritten(page: bytes, host: str, prefix: str) -> bytes:
    """Return the page with its URLs rewritten to lead through the proxy."""
    text = page.decode("latin-1")  # Latin-1 preserves the bytes of any encoding, and markup and URLs are ASCII.
    parts = []
    position = 0
    for start, element, tag in _StartTags(text).found:

        def move(match: re.Match[str], names: tuple[str, ...] = ADDRESSES[element]) -> str:
            name, equals, value = match.groups()
            if name.lower() not in names:
                return match[0]
            plain = html.unescape(value.strip("\"'"))
            there = moved(plain, host, prefix)
            return match[0] if there == plain else f'{name}{equals}"{html.escape(there)}"'

        parts += [text[position:start], _ATTRIBUTE.sub(move, tag)]
        position = start + len(tag)
    return "".join([*parts, text[position:]]).encode("latin-1", errors="xmlcharrefreplace")
