"""Pure: who is let in.

The page can do all that the user can, and every site that the user's browser shows can send requests to loopback.
"""

import hmac
import re

# Any port: a tunnel may end at another. A name that merely leads here (DNS rebinding) is none of these.
_OWN_HOST = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]{1,5})?")
HEADERS = {
    # The terminal and the editor write style sheets; no text ever becomes a script, and nothing comes from elsewhere or
    # goes there.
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
    """Return why a request is not served; empty when it is.

    The token is the first part of every path: a cookie would go to all ports of this host.
    """
    if not _OWN_HOST.fullmatch(host):
        return "this page is served as 127.0.0.1 and localhost only"
    if origin is not None and origin != f"http://{host}":
        return "requests from other origins are refused"
    if not hmac.compare_digest(path.removeprefix("/").partition("/")[0].encode(errors="replace"), token.encode()):
        return "the token is missing or wrong: open the whole address that kubette ui has printed"
    return ""
