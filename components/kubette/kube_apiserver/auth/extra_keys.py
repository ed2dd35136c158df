"""Pure: keys of a user's extra as parts of header names, where not every character may stand (client-go's and
apiserver's headerKeyEscape).
"""

import re
from urllib.parse import unquote

_ILLEGAL = re.compile(rb"[^!#$&'*+\-.0-9A-Z^_`a-z|~]")  # RFC 7230's token, less the percent sign


def escape(key: str) -> str:
    """`example.com/project` → `example.com%2Fproject`."""
    return _ILLEGAL.sub(lambda found: b"%%%02X" % found[0][0], key.encode()).decode()


def unescape(name: str) -> str:
    """The key of a header's name.

    Names have no case, so keys are in lower case; one with a stray percent sign is taken as it is.
    """
    lowered = name.lower()
    return lowered if re.search(r"%(?![0-9a-f]{2})", lowered) else unquote(lowered)
