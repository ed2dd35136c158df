"""`--auth-token=jwt,…`: signed tokens that carry their user and auth revision.

Any member with the public key can verify them.

Options, as upstream's: `sign-method` (needed), `pub-key` (a file with a key or a certificate), `priv-key` (which is
also the secret for HMAC), `ttl`. The private key alone is enough, and the public key alone only verifies.
"""

import functools
import hashlib
from typing import Any

from kubette.component_base import logs
from kubette.component_base.cli.flags import FlagError, parse_duration
from kubette.component_base.crypto import private_keys
from kubette.etcd.state.auth import Caller
from kubette.etcd_api import errors
from kubette.stdx import go_pem, input_files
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
_VERIFY_ONLY = "auth: token signing attempted with verify-only key"

log = logs.logger(__name__)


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
        return _as_secret(self._method, self._private_key) or private_keys.load(self._private_key)

    def sign(self, caller: Caller) -> str:
        """Return a new token for a user. Raises RpcError when this member can only verify."""
        if not self._private_key:
            raise errors.RpcError(errors.Code.UNKNOWN, _VERIFY_ONLY)
        import jwt

        key = self._signing_key  # This comes first, so that it does not shorten the token's life.
        claims = {"username": caller.name, "revision": caller.revision, "exp": int(self._clock.wall() + self._ttl_s)}
        try:
            return jwt.encode(claims, key, algorithm=self._method)
        except jwt.InvalidKeyError as error:  # For example, its curve is not that of the method.
            raise errors.RpcError(errors.Code.UNKNOWN, f"key is invalid: {error}") from None

    def caller_of(self, token: str) -> Caller:
        """Return whose token this is. Raises RpcError for a token that is invalid or has expired."""
        import jwt

        try:
            # The library would judge the expiry by the kernel's clock.
            key = _as_secret(self._method, self._public_key) or self._public_key
            claims = jwt.decode(
                token, key, algorithms=[self._method], options={"require": ["exp"], "verify_exp": False}
            )
            if int(claims["exp"]) <= self._clock.wall():
                raise jwt.ExpiredSignatureError
            return Caller(str(claims["username"]), int(claims["revision"]))
        except (jwt.PyJWTError, KeyError, TypeError, ValueError):
            raise errors.error(errors.INVALID_AUTH_TOKEN) from None


def _as_secret(method: str, content: bytes) -> bytes | None:
    """Return the secret of an HMAC method. etcd takes any file, but the library refuses PEM and warns of a short one.

    HMAC itself hashes a long key and pads a short one (RFC 2104 §2), so doing that here changes no signature.
    """
    if not method.startswith("HS"):
        return None
    hashed = hashlib.new(f"sha{method[2:]}", content)
    secret = hashed.digest() if len(content) > hashed.block_size else content
    return secret.ljust(hashed.block_size, b"\0")


def _first_block(pem: bytes) -> go_pem.Block:
    if found := next(go_pem.blocks(pem), None):
        return found
    raise ValueError("the key is not in PEM")


def _verifying_key(method: str, public: bytes, private: bytes) -> bytes:
    """Return the key that verifies tokens, from the contents of either file or of both. Raises ValueError."""
    if not private and (method.startswith("HS") or not public):
        raise ValueError("auth: missing key data")
    if method.startswith("HS"):
        return private
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    keys = [private_keys.from_der(_first_block(private).content).public_key()] if private else []
    if public:
        keys.append(private_keys.public_key_in(_first_block(public)))
    kinds: dict[str, type] = {"ES": ec.EllipticCurvePublicKey, "Ed": ed25519.Ed25519PublicKey}
    if not all(isinstance(key, kinds.get(method[:2], rsa.RSAPublicKey)) for key in keys):
        raise ValueError(f"the key is not of the type that {method} needs")
    encoded = {key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo) for key in keys}
    if len(encoded) > 1:
        raise ValueError("auth: public and private keys don't match")
    return encoded.pop()


def parse(text: str, clock: Clock) -> JwtTokens | None:
    """Parse the value of --auth-token. Return None for simple tokens. Raises FlagError."""
    kind, *options = text.split(",")
    if kind == "simple":
        return None
    if kind != "jwt":
        raise FlagError(f'unknown auth-token "{text}": must be one of simple, jwt')
    given = dict(option.partition("=")[::2] for option in options)
    method = given.get("sign-method", "")
    if len(given) < len(options) or any(option.count("=") != 1 for option in options):
        raise FlagError(f'invalid auth-token options "{text}": give each option once, as NAME=VALUE')
    if method not in _METHODS:
        raise FlagError(f'invalid auth-token options "{text}": auth: invalid auth signature method')
    if unknown := sorted(set(given) - _OPTIONS):
        log.warning("unknown JWT options", keys=unknown)
    try:
        private_key = input_files.read(given["priv-key"]) if given.get("priv-key") else b""
        public = input_files.read(given["pub-key"]) if given.get("pub-key") else b""
        public_key = _verifying_key(method, public, private_key)
        ttl_s = parse_duration(given["ttl"]) if given.get("ttl") else _TTL_S
    except (OSError, ValueError) as error:
        raise FlagError(f'invalid auth-token options "{text}": {error}') from None
    if ttl_s <= 0:
        raise FlagError(f'invalid auth-token options "{text}": the ttl must be positive')
    return JwtTokens(method, public_key, private_key, ttl_s, clock)
