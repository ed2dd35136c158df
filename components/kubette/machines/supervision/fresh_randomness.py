"""Keeps forked processes from drawing the same random numbers from OpenSSL.

OpenSSL notices a fork only by a changed process ID. Each machine and each container counts its IDs from 1, so a child
can have the ID of the ancestor that seeded the generator. Two such children would generate the same keys.
"""

import os

from kubette.machines.errors import ClusterError
from kubette.stdx import forking

_SEED_BYTES = 48


def after_every_fork() -> None:
    """Make each future descendant of this process reseed OpenSSL if one of its ancestors had its process ID.

    A descendant that fails to reseed exits. Raises ClusterError if reseeding is impossible.
    """
    import ssl

    try:
        # The package cryptography has its own copy of OpenSSL, and no public way to seed it.
        from cryptography.hazmat.bindings.openssl.binding import Binding

        add_seed = Binding.lib.RAND_add
    except (ImportError, AttributeError) as error:
        raise ClusterError(f"cannot generate keys safely with this release of cryptography: {error}") from error
    ancestors = {os.getpid()}

    def in_child() -> None:
        if os.getpid() in ancestors:
            ssl.RAND_add(os.urandom(_SEED_BYTES), _SEED_BYTES)
            add_seed(os.urandom(_SEED_BYTES), _SEED_BYTES, _SEED_BYTES)
        ancestors.add(os.getpid())

    forking.require_in_children(in_child, "seed OpenSSL")
