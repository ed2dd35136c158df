"""Pure: escapes the keys of a user's `extra` for use in header names (client-go's and apiserver's headerKeyEscape)."""

import re
from urllib.parse import unquote

_ILLEGAL = re.compile(rb"[^!#$&'*+\-.0-9A-Z^_`a-z|~]")  # RFC 7230's token, less the percent sign


def escape(key: str) -> str:
    """Percent-encode a key, so that `example.com/project` becomes `example.com%2Fproject`."""
    return _ILLEGAL.sub(lambda found: b"%%%02X" % found[0][0], key.encode()).decode()


def unescape(name: str) -> str:
    """Decode a key from a header name.

    Header names ignore case, so keys are in lower case. A key with a stray percent sign is not decoded.
    """
    lowered = name.lower()
    return lowered if re.search(r"%(?![0-9a-f]{2})", lowered) else unquote(lowered)
