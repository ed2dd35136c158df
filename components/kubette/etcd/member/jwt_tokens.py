"""`--auth-token=jwt,…`: signed tokens that carry their user and auth revision.

Any member with the public key can verify them.

Options, as upstream's: `sign-method` (needed), `pub-key` (a file with a key or a certificate), `priv-key` (which is
also the secret for HMAC), `ttl`.
"""

import functools
from typing import Any

from kubette.component_base.cli.flags import FlagError, parse_duration
from kubette.etcd.state.auth import Caller
from kubette.etcd_api import errors
from kubette.stdx import input_files
from kubette.stdx.clock import Clock

_METHODS = (
    "RS256",
    "RS384",
    "RS512",
    "PS256",
    "PS384",
    "PS512",
    "ES256",
    "ES384",
    "ES512",
    "HS256",
    "HS384",
    "HS512",
    "EdDSA",
)
_OPTIONS = {"sign-method", "pub-key", "priv-key", "ttl"}
_TTL_S = 300.0


class JwtTokens:
    """Verifies JWTs, and also signs them if it has the private key."""

    def __init__(self, method: str, public_key: bytes, private_key: bytes, ttl_s: float, clock: Clock) -> None:
        self._method = method
        self._public_key = public_key
        self._private_key = private_key
        self._ttl_s = ttl_s
        self._clock = clock

    @functools.cached_property
    def _signing_key(self) -> Any:
        """The parsed private key. Checking an RSA key takes far longer than signing, and it blocks the member."""
        import jwt

        return jwt.get_algorithm_by_name(self._method).prepare_key(self._private_key)

    def sign(self, caller: Caller) -> str:
        """Return a new token for a user. Raises RpcError when this member can only verify."""
        if not self._private_key:
            raise errors.error(errors.AUTH_FAILED)
        import jwt

        key = self._signing_key  # This comes first, so that it does not shorten the token's life.
        claims = {"username": caller.name, "revision": caller.revision, "exp": int(self._clock.wall() + self._ttl_s)}
        return jwt.encode(claims, key, algorithm=self._method)

    def caller_of(self, token: str) -> Caller:
        """Return whose token this is. Raises RpcError for a token that is invalid or has expired."""
        import jwt

        try:
            # The library would judge the expiry by the kernel's clock.
            claims = jwt.decode(
                token, self._public_key, algorithms=[self._method], options={"require": ["exp"], "verify_exp": False}
            )
            if int(claims["exp"]) <= self._clock.wall():
                raise jwt.ExpiredSignatureError
            return Caller(str(claims["username"]), int(claims["revision"]))
        except (jwt.PyJWTError, KeyError, TypeError, ValueError):
            raise errors.error(errors.INVALID_AUTH_TOKEN) from None


def _public_key_in(pem: bytes) -> bytes:
    """Return the public key of a file that holds either the key or a certificate for it. Raises ValueError."""
    if b"BEGIN CERTIFICATE" not in pem:
        return pem
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    key = x509.load_pem_x509_certificate(pem).public_key()
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)


def parse(text: str, clock: Clock) -> JwtTokens | None:
    """Parse the value of --auth-token. Return None for simple tokens. Raises FlagError."""
    kind, *options = text.split(",")
    if kind == "simple":
        return None
    if kind != "jwt":
        raise FlagError(f'unknown auth-token "{text}": must be one of simple, jwt')
    given = dict(option.partition("=")[::2] for option in options)
    method = given.get("sign-method", "")
    if set(given) - _OPTIONS or method not in _METHODS:
        raise FlagError(f'invalid auth-token options "{text}"')
    try:
        private_key = input_files.read(given["priv-key"]) if given.get("priv-key") else b""
        public_key = _public_key_in(input_files.read(given["pub-key"])) if given.get("pub-key") else b""
        ttl_s = parse_duration(given["ttl"]) if given.get("ttl") else _TTL_S
    except (OSError, ValueError) as error:
        raise FlagError(f'invalid auth-token options "{text}": {error}') from None
    if method.startswith("HS"):
        public_key = private_key
    if not public_key or ttl_s <= 0:
        raise FlagError(f'invalid auth-token options "{text}": a key to verify with and a positive ttl are needed')
    return JwtTokens(method, public_key, private_key, ttl_s, clock)
