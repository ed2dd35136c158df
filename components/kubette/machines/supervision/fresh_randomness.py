"""Keeps forked processes from drawing the same random numbers from OpenSSL.

OpenSSL remembers the ID of the process that last drew from its generator, and seeds it again when another ID draws.
But each machine and each container counts its IDs from 1, so a child can have the ID of the distant ancestor that drew
last. Two such children would generate the same keys.

So every process draws once before it forks, and the remembered ID is always the parent's. A child can have that ID only
if the parent has just entered another PID namespace. Such a parent is a go-between, which has a fresh seed of its own,
forks once, and never uses a random number.
"""

from kubette.stdx import forking


def after_every_fork() -> None:
    """Make OpenSSL seed itself again in each future descendant of this process, or else end that descendant."""
    import ssl

    from cryptography.hazmat.primitives.asymmetric import ec

    def draw() -> None:
        ssl.RAND_bytes(1)
        # The package cryptography has its own copy of OpenSSL. A small key is the public way to draw from that one.
        ec.generate_private_key(ec.SECP256R1())

    forking.require_before_forks(draw, "seed OpenSSL")
