"""Makes a TLS context prefer the key exchanges that Go prefers, whatever order the host's openssl.cnf gives them.

Some hosts put P-384 first, which more than doubles the CPU time of a handshake. Before Python 3.15 the `ssl` module can
set only one group, and that would lock out every peer that lacks it. So the list is given to OpenSSL directly.
"""

import contextlib
import ssl

_CLASSIC = "X25519:P-256:P-384:P-521"
# Like Go, send key shares for the post-quantum hybrid and for X25519. OpenSSL has the hybrid and this syntax from 3.5.
_WITH_POST_QUANTUM = "*X25519MLKEM768/*X25519:P-256:P-384:P-521"


def prefer_as_go_does(context: ssl.SSLContext) -> None:
    """Give a context Go's order of key exchange groups.

    The host's order stays where OpenSSL cannot be reached, or refuses one of the groups (as in FIPS mode).
    """
    groups = _WITH_POST_QUANTUM if ssl.OPENSSL_VERSION_INFO >= (3, 5) else _CLASSIC
    if set_groups := getattr(context, "set_groups", None):
        with contextlib.suppress(ssl.SSLError):
            set_groups(groups)
    else:
        from kubette.kernel import openssl_library

        openssl_library.set_groups(context, groups)
