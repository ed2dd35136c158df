"""Hashes passwords with bcrypt, as etcd does. The library is imported only if passwords are used."""

COST = 10  # upstream's default --bcrypt-cost


def hash_password(password: str, cost: int = COST) -> bytes:
    """Hash a password. This is slow on purpose, so call it outside the event loop where possible."""
    import bcrypt

    return bcrypt.hashpw(_bytes(password), bcrypt.gensalt(cost, prefix=b"2a"))


def matches(password: str, hashed: bytes) -> bool:
    import bcrypt

    try:
        return bcrypt.checkpw(_bytes(password), hashed)
    except ValueError:
        return False


def _bytes(password: str) -> bytes:
    # bcrypt uses only the first 72 bytes.
    return password.encode()[:72]
