"""Bound service-account tokens: JWTs that the API server signs and later recognises (KEP-1205, RFC 7519).

A token is bound to its ServiceAccount and, if asked, to a Pod, Secret or Node: it ends with the object it is bound to.
"""

import base64
import contextlib
import hashlib
import uuid
from collections.abc import Sequence
from typing import Any

from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.go_values import quoted_list
from kubette.component_base.crypto import private_keys, tls
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.auth.authenticators import bearer_token
from kubette.kube_apiserver.auth.interfaces import Credentials, Unauthorized, UserInfo
from kubette.kube_apiserver.auth.legacy_tokens import LegacyTokens, is_legacy
from kubette.kube_apiserver.lister import Lister
from kubette.stdx import derived, go_pem
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

_LEEWAY_S = 60  # As in go-jose. The clocks of two API servers may differ.
MIN_EXPIRATION_S = 600
MAX_EXPIRATION_S = 1 << 32
# The lifetime that every pod's token volume requests, and the extended lifetime that it may get instead.
_PROJECTED_S = 3607
_EXTENDED_S = 365 * 24 * 3600
_CACHED_TOKENS = 1024  # verifying a signature costs more than most requests


def _load_keys(paths: Sequence[str]) -> list[Any]:
    """Load the public keys from PEM files of certificates, public keys or private keys."""
    from cryptography.hazmat.primitives.asymmetric import ec, rsa

    keys = []
    for path in paths:
        found = []
        for block in go_pem.blocks(tls.read_pem(path).encode()):
            with contextlib.suppress(ValueError):  # As upstream, a block that is no key is passed over.
                found.append(private_keys.public_key_in(block))
        usable = [key for key in found if isinstance(key, rsa.RSAPublicKey | ec.EllipticCurvePublicKey)]
        if not usable:
            problem = "data does not contain any valid RSA or ECDSA public keys"
            raise StartupError(f"error reading public key file {path}: {problem}")
        keys += usable
    return keys


def key_id(key: Any) -> str:
    """Return the `kid` upstream gives a key: base64url of the SHA-256 of its DER form."""
    from cryptography.hazmat.primitives import serialization

    der = key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    return base64.urlsafe_b64encode(hashlib.sha256(der).digest()).rstrip(b"=").decode()


def _algorithm(key: Any) -> str:
    from cryptography.hazmat.primitives.asymmetric import ec

    if isinstance(key, ec.EllipticCurvePublicKey):
        return {256: "ES256", 384: "ES384", 521: "ES512"}[key.curve.key_size]
    return "RS256"


class TokenIssuer:
    """Signs tokens with --service-account-signing-key-file.

    A pod's token for the `extended` audiences stays valid beyond its reported expiry.
    """

    def __init__(
        self, issuer: str, signing_key_file: str, extended: Sequence[str] = (), lifetime_s_max: int = 0
    ) -> None:
        self.lifetime_s_max = lifetime_s_max or MAX_EXPIRATION_S
        self.issuer = issuer
        self._extended = frozenset(extended)
        try:
            self._key = tls.read_private_key(signing_key_file)
        except StartupError as error:
            raise StartupError(f"failed to parse service-account-issuer-key-file: {error}") from error
        public = self._key.public_key()
        self._kid = key_id(public)
        self._alg = _algorithm(public)

    def issue(
        self,
        namespace: str,
        account: k8s.ServiceAccount,
        audiences: Sequence[str],
        lifetime_s: int,
        bound: dict[str, dict[str, str]],
    ) -> tuple[str, float]:
        """Return a new token and its Unix expiry time. `bound` is like {"pod": {"name": …, "uid": …}, "node": {…}}."""
        import jwt

        now = int(SYSTEM_CLOCK.wall())
        metadata = account["metadata"]
        private = {
            "namespace": namespace,
            "serviceaccount": {"name": metadata["name"], "uid": metadata["uid"]},
            **bound,
        }
        is_extended = lifetime_s == _PROJECTED_S and "pod" in bound and self._extended.issuperset(audiences)
        claims = {
            "aud": list(audiences),
            "exp": now + (_EXTENDED_S if is_extended else lifetime_s),
            "iat": now,
            "iss": self.issuer,
            "jti": str(uuid.uuid4()),
            "kubernetes.io": private | ({"warnafter": now + lifetime_s} if is_extended else {}),
            "nbf": now,
            "sub": f"system:serviceaccount:{namespace}:{metadata['name']}",
        }
        return jwt.encode(claims, self._key, algorithm=self._alg, headers={"kid": self._kid}), float(now + lifetime_s)  # type: ignore[arg-type]


class ServiceAccountToken:
    """Recognises tokens signed by any of --service-account-key-file."""

    def __init__(
        self,
        issuers: Sequence[str],
        key_files: Sequence[str],
        audiences: Sequence[str],
        lister: Lister,
        looks_up: bool = True,
    ) -> None:
        self._issuers = tuple(issuers)
        self._audiences = tuple(audiences)
        self._lister = lister
        self._keys = {key_id(key): key for key in _load_keys(key_files)}
        self._verified = derived.Dict[str, dict[str, Any]]()
        self.legacy = LegacyTokens(lister, looks_up)

    def jwks(self) -> dict[str, Any]:
        """Return the body of `/openid/v1/jwks` (RFC 7517)."""
        import json

        from jwt.algorithms import ECAlgorithm, RSAAlgorithm

        keys = []
        for kid, key in self._keys.items():
            algorithm = _algorithm(key)
            shown = json.loads((RSAAlgorithm if algorithm == "RS256" else ECAlgorithm).to_jwk(key))
            keys.append(
                {"use": "sig", "kid": kid, "alg": algorithm} | {k: v for k, v in shown.items() if k not in ("key_ops",)}
            )
        return {"keys": keys}

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        token = bearer_token(request)
        return await self.authenticate_token(token, self._audiences) if token.count(".") == 2 else None

    async def authenticate_token(self, token: str, audiences: Sequence[str]) -> UserInfo | None:
        """Return the account of a token for one of the audiences, or None for a foreign token. Raises Unauthorized."""
        claims = self._claims(token)
        if claims is None:
            return None
        if not self.audiences_of(token, audiences):
            raise Unauthorized(
                f"token audiences {quoted_list(self._audiences_in(claims))} is invalid for the target audiences "
                f"{quoted_list(audiences)}"
            )
        if is_legacy(claims):
            return await self.legacy.account(token, claims)
        private = claims.get("kubernetes.io") or {}
        # A step of the clock leaves a pod no time to read its next token, as it would have during the skipped time.
        now = SYSTEM_CLOCK.unmoved_wall() if "warnafter" in private else SYSTEM_CLOCK.wall()
        if claims["exp"] < now - _LEEWAY_S:
            raise Unauthorized("service account token has expired")
        if claims.get("nbf", 0) > SYSTEM_CLOCK.wall() + _LEEWAY_S:
            raise Unauthorized("service account token is not valid yet")
        if claims.get("iat", 0) > SYSTEM_CLOCK.wall() + _LEEWAY_S:
            raise Unauthorized("service account token is issued in the future")
        namespace = private.get("namespace", "")
        account = private.get("serviceaccount") or {}
        if not account:
            raise Unauthorized("service account token names no service account")
        await self._check_bound(namespace, private)
        groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}")
        extra = {}
        if claims.get("jti"):
            extra["authentication.kubernetes.io/credential-id"] = (f"JTI={claims['jti']}",)
        for kind in ("pod", "node"):
            for field in ("name", "uid"):
                if value := get_in(private, kind, field):
                    extra[f"authentication.kubernetes.io/{kind}-{field}"] = (value,)
        return UserInfo(
            f"system:serviceaccount:{namespace}:{account.get('name', '')}", account.get("uid", ""), groups, extra
        )

    def audiences_of(self, token: str, wanted: Sequence[str]) -> list[str]:
        """Return the wanted audiences for which the token is valid (TokenReview's status.audiences)."""
        return [audience for audience in self._audiences_in(self._claims(token) or {}) if audience in wanted]

    def _audiences_in(self, claims: dict[str, Any]) -> Sequence[str]:
        """Return a token's audiences. One that names none, as those in Secrets, is good for the API server."""
        audiences = claims.get("aud") or self._audiences
        return [audiences] if isinstance(audiences, str) else audiences  # RFC 7519 §4.1.3

    def _claims(self, token: str) -> dict[str, Any] | None:
        known = self._verified.get(token)
        if known is not None:
            return known
        import jwt

        try:
            header = jwt.get_unverified_header(token)
            candidates = [key for kid, key in self._keys.items() if header.get("kid") in (kid, None, "")]
            claims = self._verify(token, candidates)
        except (jwt.PyJWTError, UnicodeError):
            return None
        if claims is None or not (is_legacy(claims) or (claims["iss"] in self._issuers and "exp" in claims)):
            return None
        if len(self._verified) >= _CACHED_TOKENS:
            self._verified.clear()
        self._verified[token] = claims
        return claims

    def _verify(self, token: str, candidates: Sequence[Any]) -> dict[str, Any] | None:
        import jwt

        for key in candidates:
            try:
                # Audience and expiry are checked by the caller: their failure is a refusal, not "not one of ours".
                checks: Any = {
                    "verify_aud": False,
                    "verify_exp": False,
                    "verify_nbf": False,
                    "verify_iat": False,
                    "require": ["iss", "sub"],
                }
                return dict(jwt.decode(token, key, algorithms=[_algorithm(key)], options=checks))
            except jwt.InvalidSignatureError:
                continue
        return None

    async def _check_bound(self, namespace: str, private: dict[str, Any]) -> None:
        """Check that the account and the objects to which the token is bound still exist with the same uid."""
        claimed = private["serviceaccount"]
        name = claimed.get("name", "")
        account = await self._lister.get("", "serviceaccounts", namespace, name)
        if account is None:
            raise Unauthorized(f'serviceaccounts "{name}" not found')
        if meta.uid(account) != claimed.get("uid"):
            raise Unauthorized(f"service account UID ({meta.uid(account)}) does not match claim ({claimed.get('uid')})")
        if _is_past_deletion(account):
            raise Unauthorized(f"service account {namespace}/{name} has been deleted")
        # The token of a pod names its node only as information.
        for kind in ("secret", "pod" if "pod" in private else "node"):
            if claimed := private.get(kind):
                await self._check_object(kind, "" if kind == "node" else namespace, claimed)

    async def _check_object(self, kind: str, namespace: str, claimed: dict[str, str]) -> None:
        found = await self._lister.get("", f"{kind}s", namespace, claimed["name"])
        uid = claimed.get("uid", "")
        if found is not None and meta.uid(found) != uid:
            raise Unauthorized(
                f"{kind} UID ({meta.uid(found)}) does not match service account {kind} ref claim ({uid})"
            )
        if found is None or _is_past_deletion(found):
            raise Unauthorized("service account token has been invalidated")


def _is_past_deletion(obj: k8s.KubeObject) -> bool:
    """Return whether the object should be gone by now. A finalizer must not keep its tokens alive."""
    deleted = meta.deletion_timestamp(obj)
    return bool(deleted) and timestamps.parse_time(deleted) < SYSTEM_CLOCK.wall() - _LEEWAY_S
