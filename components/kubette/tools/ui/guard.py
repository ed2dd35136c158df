"""Pure: decides which requests the web server accepts.

The page can do everything that the user can, and any site in the user's browser can send requests to loopback.
"""

import hmac
import re

# Any port is allowed, because a tunnel may use another one. Other names that resolve to this host are refused, to
# prevent DNS rebinding.
_OWN_HOST = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]{1,5})?")
HEADERS = {
    # The terminal and the editor need inline styles. Inline scripts and all traffic with other origins are forbidden.
    "Content-Security-Policy": (
        "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; object-src 'none'; base-uri "
        "'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


def refusal(token: str, path: str, host: str, origin: str | None) -> str:
    """Return why a request is refused, or an empty string.

    The token is the first part of every path: a cookie would go to all ports of this host.
    """
    if not _OWN_HOST.fullmatch(host):
        return "this page is served as 127.0.0.1 and localhost only"
    if origin is not None and origin != f"http://{host}":
        return "requests from other origins are refused"
    if not hmac.compare_digest(path.removeprefix("/").partition("/")[0].encode(errors="replace"), token.encode()):
        return "the token is missing or wrong: open the whole address that kubette ui has printed"
    return ""
