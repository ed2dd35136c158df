"""Keeps forked processes from drawing the same random numbers from OpenSSL.

OpenSSL notices a fork only by a changed process ID. Each machine and each container counts its IDs from 1, so a child
can have the ID of the ancestor that seeded the generator. Two such children would generate the same keys.
"""

import os

_SEED_BYTES = 48


def after_every_fork() -> None:
    """From now on, a descendant of this process seeds OpenSSL again if one of its ancestors had its process ID."""
    import ssl

    # The package cryptography has its own copy of OpenSSL.
    from cryptography.hazmat.bindings.openssl.binding import Binding

    ancestors = {os.getpid()}

    def in_child() -> None:
        if os.getpid() in ancestors:
            ssl.RAND_add(os.urandom(_SEED_BYTES), _SEED_BYTES)
            Binding.lib.RAND_add(os.urandom(_SEED_BYTES), _SEED_BYTES, _SEED_BYTES)
        ancestors.add(os.getpid())

    os.register_at_fork(after_in_child=in_child)
