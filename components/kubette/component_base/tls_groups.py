"""Makes a TLS context prefer the key exchanges that Go prefers, whatever order the host's openssl.cnf gives them.

Some hosts put P-384 first, which more than doubles the CPU time of a handshake. Before Python 3.15 the `ssl` module can
set only one group, and that would lock out every peer that lacks it. So the list is given to OpenSSL directly.
"""

import contextlib
import functools
import ssl
import sys
from collections.abc import Callable

_CLASSIC = "X25519:P-256:P-384:P-521"
# Like Go, send key shares for the post-quantum hybrid and for X25519. OpenSSL has the hybrid and this syntax from 3.5.
_WITH_POST_QUANTUM = "*X25519MLKEM768/*X25519:P-256:P-384:P-521"
_SSL_CTRL_SET_GROUPS_LIST = 92


def prefer_as_go_does(context: ssl.SSLContext) -> None:
    """The host's order stays where OpenSSL cannot be reached, or refuses one of the groups (as in FIPS mode)."""
    groups = _WITH_POST_QUANTUM if ssl.OPENSSL_VERSION_INFO >= (3, 5) else _CLASSIC
    if set_groups := getattr(context, "set_groups", None):
        with contextlib.suppress(ssl.SSLError):
            set_groups(groups)
    elif set_by_library := _library_setter():
        set_by_library(context, groups)


@functools.cache
def _library_setter() -> Callable[[ssl.SSLContext, str], None] | None:
    if sys.implementation.name != "cpython" or sys.version_info >= (3, 15):
        return None
    import _ssl
    import ctypes

    try:
        # Symbols are also looked up in the module's dependencies, so this finds the very OpenSSL that it uses.
        library = ctypes.PyDLL(_ssl.__file__)
        control = library.SSL_CTX_ctrl
        clear_errors = library.ERR_clear_error
    except (OSError, AttributeError):  # OpenSSL is linked into the interpreter
        return None
    control.argtypes = (ctypes.c_void_p, ctypes.c_int, ctypes.c_long, ctypes.c_char_p)
    control.restype = ctypes.c_long

    def set_groups(context: ssl.SSLContext, groups: str) -> None:
        # In CPython up to 3.14, the pointer to the SSL_CTX is the first field after the object's header.
        pointer = ctypes.c_void_p.from_address(id(context) + object.__basicsize__)
        if not control(pointer, _SSL_CTRL_SET_GROUPS_LIST, 0, groups.encode()):
            clear_errors()

    return set_groups
