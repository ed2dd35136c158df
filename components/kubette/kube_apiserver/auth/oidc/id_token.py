"""Pure: reads an ID token and checks its registered claims (OpenID Connect Core §3.1.3.7)."""

import datetime
import json
import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from kubette.kube_apiserver.auth.interfaces import Unauthorized
from kubette.kube_apiserver.auth.oidc import claims as claim_values
from kubette.stdx import go_base64
from kubette.stdx.go_quoting import quoted

_NOT_BEFORE_LEEWAY_S = 60
_GO_ZERO_TIME = -62135596800
_YEAR_9999 = 253402300799
_MALFORMED = "oidc: failed to unmarshal claims"


@dataclass(frozen=True, slots=True)
class IdToken:
    """A parsed ID token. Nothing in it may be trusted before its signature has been verified."""

    text: str
    claims: dict[str, Any]

    @property
    def issuer(self) -> str:
        issuer: str = self.claims["iss"]
        # Google's tokens may name their issuer without the scheme.
        return "https://accounts.google.com" if issuer == "accounts.google.com" else issuer

    def header(self) -> dict[str, Any]:
        """Return the token's header. Raises Unauthorized."""
        header = _json_object(self.text.partition(".")[0])
        if header is None:
            raise Unauthorized("oidc: malformed jwt: the header is not a JSON object")
        return header


def parse(text: str) -> IdToken | None:
    """Parse a token. Return None unless it is a compact JWT with an issuer."""
    parts = text.split(".")
    claims = _json_object(parts[1]) if len(parts) == 3 else None
    if claims is None or not isinstance(claims.get("iss"), str):
        return None
    return IdToken(text, claims)


def _json_object(segment: str) -> dict[str, Any] | None:
    try:
        content = go_base64.decode(segment, go_base64.RAW_URL)
        # Every number is a double, as in upstream's CEL expressions.
        value = json.loads(content.decode(), parse_int=float, parse_constant=_refuse_constant)
        json.dumps(value, ensure_ascii=False).encode()  # refuses half a surrogate pair, which no response could hold
    except (ValueError, RecursionError):
        return None
    return value if isinstance(value, dict) else None


def _refuse_constant(word: str) -> None:
    raise ValueError(f"{word} is not JSON")


def go_list(items: Sequence[str]) -> str:
    return f"[{' '.join(map(quoted, items))}]"


def check(token: IdToken, audiences: Sequence[str], now: float) -> float:
    """Check the audience and the period of validity, and return the expiry. Raises Unauthorized."""
    claims = token.claims
    given = claim_values.string_list(claims.get("aud"), _MALFORMED)
    expiry = _time(claims, "exp")
    not_before = _time(claims, "nbf")
    if len(audiences) == 1 and audiences[0] not in given:
        raise Unauthorized(f"oidc: expected audience {quoted(audiences[0])} got {go_list(given)}")
    if expiry < now:
        raise Unauthorized(f"oidc: token is expired (Token Expiry: {_go_time(expiry)})")
    if now + _NOT_BEFORE_LEEWAY_S < not_before:
        raise Unauthorized(
            f"oidc: current time {_go_time(now)} before the nbf (not before) time: {_go_time(not_before)}"
        )
    if not set(audiences) & set(given):
        raise Unauthorized(f"oidc: expected audience in {go_list(sorted(audiences))} got {go_list(given)}")
    return expiry


def _time(claims: dict[str, Any], name: str) -> float:
    """Read a time, which some providers write as a string. A missing one is Go's zero time, which is long past."""
    value = claims.get(name)
    if value is None:
        return _GO_ZERO_TIME
    if isinstance(value, str) and re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", value):
        value = float(value)
    if not isinstance(value, float) or not math.isfinite(value):
        raise Unauthorized(f"{_MALFORMED}: {claim_values.wrong_type(value, 'json.Number')}")
    return value


def _go_time(seconds: float) -> str:
    bounded = int(min(max(seconds, _GO_ZERO_TIME), _YEAR_9999))
    moment = datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=bounded)
    return f"{moment.isoformat(' ')} +0000 UTC"
