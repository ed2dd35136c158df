"""Pure: turns the claims of a verified ID token into a user, and applies the validation rules."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubette.kube_apiserver.auth.interfaces import Unauthorized, UserInfo
from kubette.kube_apiserver.auth.oidc import expressions
from kubette.kube_apiserver.auth.oidc.expressions import Expression

Claims = Mapping[str, Any]

_CREDENTIAL_ID = "authentication.kubernetes.io/credential-id"
_JSON_TYPES = {str: "string", bool: "bool", float: "number", list: "array", dict: "object"}


@dataclass(frozen=True, slots=True)
class Origin:
    """The source of one user attribute: a claim with a prefix, an expression, or neither."""

    claim: str = ""
    prefix: str = ""
    expression: Expression | None = None


@dataclass(frozen=True, slots=True)
class ClaimRules:
    username: Origin
    groups: Origin = Origin()
    uid: Origin = Origin()
    extra: Mapping[str, Expression] = field(default_factory=dict)
    required_claims: Mapping[str, str] = field(default_factory=dict)
    claim_rules: Sequence[Expression] = ()
    user_rules: Sequence[Expression] = ()


def user_of(claims: Claims, rules: ClaimRules) -> UserInfo:
    """Return the user that these claims describe. Raises Unauthorized."""
    name = _username(claims, rules.username)
    groups = _groups(claims, rules.groups)
    uid = _uid(claims, rules.uid)
    user = UserInfo(name, uid, groups, _extra(claims, rules.extra))
    for claim, wanted in rules.required_claims.items():
        if claim not in claims:
            raise Unauthorized(f"oidc: required claim {claim} not present in ID token")
        value = _string_claim(claims, claim, f"oidc: parse claim {claim}")
        if value != wanted:
            raise Unauthorized(f"oidc: required claim {claim} value does not match. Got = {value}, want = {wanted}")
    _validate(rules.claim_rules, {"claims": claims}, "oidc: error evaluating claim validation expression: ")
    _validate(rules.user_rules, expressions.user_variable(user), "oidc: error evaluating user info validation rule: ")
    return user


def wrong_type(value: object, go_type: str) -> str:
    return f"json: cannot unmarshal {_JSON_TYPES[type(value)]} into Go value of type {go_type}"


def string_list(value: object, context: str) -> list[str]:
    """Read a claim that may be a string or a list of strings. Raises Unauthorized."""
    if value is None:
        return []
    if isinstance(value, str):
        return [value]
    if isinstance(value, list) and all(item is None or isinstance(item, str) for item in value):
        return [item or "" for item in value]
    raise Unauthorized(f"{context}: {wrong_type(value, 'string')}")


def _string_claim(claims: Claims, name: str, context: str) -> str:
    if name not in claims:
        raise Unauthorized(f"{context}: claim not present")
    value = claims[name]
    if value is not None and not isinstance(value, str):
        raise Unauthorized(f"{context}: {wrong_type(value, 'string')}")
    return value or ""


def _username(claims: Claims, origin: Origin) -> str:
    if origin.expression is not None:
        prefix = "oidc: error evaluating username claim expression: "
        value = origin.expression.evaluate({"claims": claims}, prefix)
        if not isinstance(value, str):
            raise Unauthorized(f"{prefix}username claim expression must return a string")
        if not value:
            raise Unauthorized("oidc: empty username via CEL expression is not allowed")
        return value
    name = _string_claim(claims, origin.claim, f'oidc: parse username claims "{origin.claim}"')
    if origin.claim == "email":
        verified = claims.get("email_verified", True)
        if verified is not None and not isinstance(verified, bool):
            raise Unauthorized(f"oidc: parse 'email_verified' claim: {wrong_type(verified, 'bool')}")
        if not verified:
            raise Unauthorized("oidc: email not verified")
    return origin.prefix + name


def _groups(claims: Claims, origin: Origin) -> tuple[str, ...]:
    if origin.expression is not None:
        prefix = "oidc: error evaluating group claim expression: "
        return _strings_of_result(origin.expression, origin.expression.evaluate({"claims": claims}, prefix), prefix)
    if not origin.claim:
        return ()
    names = string_list(claims.get(origin.claim), f'oidc: parse groups claim "{origin.claim}"')
    return tuple(origin.prefix + name for name in names)


def _uid(claims: Claims, origin: Origin) -> str:
    if origin.claim:
        return _string_claim(claims, origin.claim, f'oidc: parse uid claim "{origin.claim}"')
    if origin.expression is None:
        return ""
    prefix = "oidc: error evaluating uid claim expression: "
    value = origin.expression.evaluate({"claims": claims}, prefix)
    if not isinstance(value, str):
        raise Unauthorized(f"{prefix}uid claim expression must return a string")
    return value


def _extra(claims: Claims, mappings: Mapping[str, Expression]) -> dict[str, tuple[str, ...]]:
    extra: dict[str, tuple[str, ...]] = {}
    token_id = claims.get("jti")
    if token_id and isinstance(token_id, str):
        extra[_CREDENTIAL_ID] = (f"JTI={token_id}",)
    for key, expression in mappings.items():
        result = expression.evaluate({"claims": claims}, "")
        prefix = f"oidc: error evaluating extra claim expression: {expression.text}: "
        values = _strings_of_result(expression, result, prefix)
        if values:
            extra[key] = values
    return extra


def _strings_of_result(expression: Expression, result: Any, error_prefix: str) -> tuple[str, ...]:
    """Convert an expression's result to strings. Null and empty strings count as no value."""
    if result is None:
        return ()
    items = result if isinstance(result, list) else [result]
    # Upstream does not recognise the kind of list that `split` returns. What works here must work there too.
    if expression.ends_with_split or not all(isinstance(item, str) for item in items):
        raise Unauthorized(f"{error_prefix}expression must return a string or a list of strings")
    return tuple(item for item in items if item)


def _validate(rules: Sequence[Expression], variables: Mapping[str, object], error_prefix: str) -> None:
    # Upstream evaluates all rules first, so an error in a later rule is reported before an earlier rule's failure.
    results = [rule.evaluate(variables, error_prefix) for rule in rules]
    for rule, result in zip(rules, results, strict=True):
        if result is not True:
            raise Unauthorized(f"{error_prefix}validation expression '{rule.text}' failed: {rule.message}")
