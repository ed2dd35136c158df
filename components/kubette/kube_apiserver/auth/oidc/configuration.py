"""The AuthenticationConfiguration: its fields, its validation, and how the --oidc-* flags translate to it."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Unusable, field_error
from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, duplicate, forbidden, invalid, required, too_many
from kubette.apimachinery.objects import Object
from kubette.apimachinery.prefixed_paths import domain_prefixed_path
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import Struct
from kubette.component_base.configuration.versioned_config import Source
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.auth.oidc import expressions
from kubette.kube_apiserver.auth.oidc.claims import ClaimRules, Origin
from kubette.kube_apiserver.auth.oidc.expressions import Expression
from kubette.program_options.kube_apiserver.auth_options import AuthOptions
from kubette.stdx import go_urls

_ISSUERS_MAX = 64
_V1_SINCE = 34
_ANONYMOUS_SINCE = 31
_EGRESS_SELECTOR_SINCE = 34
_BOTH_SET = "claim and expression can't both be set"


@dataclass(frozen=True, slots=True)
class Issuer:
    url: str
    discovery_url: str
    certificate_authority: str
    audiences: Sequence[str]
    rules: ClaimRules


def decode(source: Source, minor: int) -> Object:
    """Decode a configuration, in any version that the release knows. Raises ConfigError."""
    if not source.content:
        raise source.error("empty config data")
    versions = ["v1alpha1", "v1beta1", "v1"] if minor >= _V1_SINCE else ["v1alpha1", "v1beta1"]
    return versioned_config.decode(source, _shape(minor), [f"apiserver.config.k8s.io/{one}" for one in versions])


def _shape(minor: int) -> Struct:
    issuer: dict[str, Any] = {
        "url": str,
        "discoveryURL": str,
        "certificateAuthority": str,
        "audiences": [str],
        "audienceMatchPolicy": str,
    }
    if minor >= _EGRESS_SELECTOR_SINCE:
        issuer["egressSelectorType"] = str
    prefixed = Struct("PrefixedClaimOrExpression", {"claim": str, "prefix": str, "expression": str})
    mappings = {
        "username": prefixed,
        "groups": prefixed,
        "uid": Struct("ClaimOrExpression", {"claim": str, "expression": str}),
        "extra": [Struct("ExtraMapping", {"key": str, "valueExpression": str})],
    }
    claim_rule = {"claim": str, "requiredValue": str, "expression": str, "message": str}
    authenticator = {
        "issuer": Struct("Issuer", issuer),
        "claimValidationRules": [Struct("ClaimValidationRule", claim_rule)],
        "claimMappings": Struct("ClaimMappings", mappings),
        "userValidationRules": [Struct("UserValidationRule", {"expression": str, "message": str})],
    }
    fields: dict[str, Any] = {"jwt": [Struct("JWTAuthenticator", authenticator)]}
    if minor >= _ANONYMOUS_SINCE:
        condition = Struct("AnonymousAuthCondition", {"path": str})
        fields["anonymous"] = Struct("AnonymousAuthConfig", {"enabled": bool, "conditions": [condition]})
    return Struct("AuthenticationConfiguration", fields)


def from_flags(options: AuthOptions, certificate_authority: str) -> Object:
    """Return the configuration that says what the --oidc-* flags say."""
    prefix = options.oidc_username_prefix
    if prefix == "-":
        prefix = ""
    elif not prefix and options.oidc_username_claim != "email":
        prefix = f"{options.oidc_issuer_url}#"
    required_claims = {}
    for pair in options.oidc_required_claim:
        claim, _, value = pair.partition("=")
        required_claims[claim.strip()] = value.strip()
    authenticator = {
        "issuer": {
            "url": options.oidc_issuer_url,
            "audiences": [options.oidc_client_id],
            "certificateAuthority": certificate_authority,
        },
        "claimMappings": {
            "username": {"claim": options.oidc_username_claim, "prefix": prefix},
            "groups": {"claim": options.oidc_groups_claim, "prefix": options.oidc_groups_prefix},
        },
        "claimValidationRules": [{"claim": claim, "requiredValue": value} for claim, value in required_claims.items()],
    }
    return {"jwt": [authenticator]}


def issuers_of(document: Object, source: Source, reserved_urls: Collection[str], gates: FeatureGates) -> list[Issuer]:
    """Validate the document and compile its expressions. Raises ConfigError.

    `reserved_urls` are the issuers of service account tokens.
    """
    validation = _Validation(reserved_urls)
    issuers = validation.issuers(document.get("jwt", []))
    errors = validation.errors + _anonymous_errors(document.get("anonymous"), gates)
    if errors:
        message = f"invalid authentication configuration: {versioned_config.aggregate(errors)}"
        raise source.error(message, [error.field for error in errors])
    for index, authenticator in enumerate(document.get("jwt", [])):
        # An egress selector needs --egress-selector-config-file, which this server does not have.
        if selector := authenticator["issuer"].get("egressSelectorType"):
            message = f'oidc: egress lookup required with egress selector type "{selector}"'
            raise source.error(message, [f"jwt[{index}].issuer.egressSelectorType"])
    return issuers


def _anonymous_errors(anonymous: Object | None, gates: FeatureGates) -> list[FieldError]:
    if anonymous is None:
        return []
    errors = []
    if not gates["AnonymousAuthConfigurableEndpoints"]:
        detail = "anonymous is not supported when AnonymousAuthConfigurableEndpoints feature gate is disabled"
        errors.append(forbidden("anonymous", detail))
    if anonymous.get("conditions") and not anonymous.get("enabled"):
        shown = [field_errors.Struct(Path=one.get("path", "")) for one in anonymous["conditions"]]
        detail = "enabled should be set to true when conditions are defined"
        errors.append(invalid("anonymous.conditions", shown, detail))
    return errors


class _Validation:
    """Collects the errors in upstream's order. What it returns may only be used if there are no errors."""

    def __init__(self, reserved_urls: Collection[str]) -> None:
        self._reserved_urls = reserved_urls
        self.errors: list[FieldError] = []

    def issuers(self, authenticators: Sequence[Object]) -> list[Issuer]:
        if len(authenticators) > _ISSUERS_MAX:
            self.errors.append(too_many("jwt", len(authenticators), _ISSUERS_MAX))
            return []
        found: list[Issuer] = []
        for index, authenticator in enumerate(authenticators):
            path = f"jwt[{index}]"
            issuer = self._issuer(authenticator, path)
            if any(issuer.url == earlier.url for earlier in found):
                self.errors.append(duplicate(f"{path}.issuer.url", issuer.url))
            if issuer.discovery_url and any(issuer.discovery_url == earlier.discovery_url for earlier in found):
                self.errors.append(duplicate(f"{path}.issuer.discoveryURL", issuer.discovery_url))
            found.append(issuer)
        return found

    def _issuer(self, authenticator: Object, path: str) -> Issuer:
        given = authenticator.get("issuer", {})
        self._urls(given, f"{path}.issuer")
        self._audiences(given, f"{path}.issuer")
        authority = given.get("certificateAuthority", "")
        if authority and (problem := _bundle_problem(authority)):
            self.errors.append(invalid(f"{path}.issuer.certificateAuthority", "<omitted>", problem))
        selector = given.get("egressSelectorType", "")
        if selector not in ("", "controlplane", "cluster"):
            detail = "egress selector must be either controlplane or cluster"
            self.errors.append(invalid(f"{path}.issuer.egressSelectorType", selector, detail))
        rules = self._rules(authenticator, path)
        return Issuer(given.get("url", ""), given.get("discoveryURL", ""), authority, given.get("audiences", []), rules)

    def _urls(self, issuer: Object, path: str) -> None:
        url = issuer.get("url", "")
        problems = _url_problems(url) if url else []
        if not url:
            self.errors.append(required(f"{path}.url"))
        elif url in self._reserved_urls:
            problems.insert(0, f"URL must not overlap with disallowed issuers: [{' '.join(self._reserved_urls)}]")
        self.errors += [invalid(f"{path}.url", url, problem) for problem in problems]
        discovery_url = issuer.get("discoveryURL")
        if not discovery_url:
            return
        problems = _url_problems(discovery_url)
        if url and url.rstrip("/") == discovery_url.rstrip("/"):
            problems.insert(0, "discoveryURL must be different from URL")
        self.errors += [invalid(f"{path}.discoveryURL", discovery_url, problem) for problem in problems]

    def _audiences(self, issuer: Object, path: str) -> None:
        audiences = issuer.get("audiences", [])
        if not audiences:
            self.errors.append(required(f"{path}.audiences", f"at least one {path}.audiences is required"))
            return
        for index, audience in enumerate(audiences):
            if not audience:
                self.errors.append(required(f"{path}.audiences[{index}]"))
            if audience in audiences[:index]:
                self.errors.append(duplicate(f"{path}.audiences[{index}]", audience))
        policy = issuer.get("audienceMatchPolicy", "")
        if len(audiences) > 1 and policy != "MatchAny":
            detail = "audienceMatchPolicy must be MatchAny for multiple audiences"
            self.errors.append(invalid(f"{path}.audienceMatchPolicy", policy, detail))
        elif policy not in ("", "MatchAny"):
            detail = "audienceMatchPolicy must be empty or MatchAny for single audience"
            self.errors.append(invalid(f"{path}.audienceMatchPolicy", policy, detail))

    def _rules(self, authenticator: Object, path: str) -> ClaimRules:
        given_rules = authenticator.get("claimValidationRules", [])
        required_claims, claim_rules = self._claim_rules(given_rules, f"{path}.claimValidationRules")
        mappings = authenticator.get("claimMappings", {})
        at = f"{path}.claimMappings"
        given_username = mappings.get("username", {})
        if not given_username.get("claim") and not given_username.get("expression"):
            self.errors.append(required(f"{at}.username", "claim or expression is required"))
        username = self._origin(given_username, f"{at}.username", has_prefix=True)
        groups = self._origin(mappings.get("groups", {}), f"{at}.groups", has_prefix=True)
        uid = self._origin(mappings.get("uid", {}), f"{at}.uid", has_prefix=False)
        extra = self._extra(mappings.get("extra", []), f"{at}.extra")
        if username.expression is not None:
            self._email_is_verified(username.expression, [*claim_rules, *extra.values()], f"{at}.username.expression")
        user_rules = self._user_rules(authenticator.get("userValidationRules", []), f"{path}.userValidationRules")
        return ClaimRules(username, groups, uid, extra, required_claims, claim_rules, user_rules)

    def _email_is_verified(self, username: Expression, others: Sequence[Expression], path: str) -> None:
        if username.uses_claim("email") and not any(one.uses_claim("email_verified") for one in (username, *others)):
            detail = (
                "claims.email_verified must be used in claimMappings.username.expression or "
                "claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is "
                "used in claimMappings.username.expression"
            )
            self.errors.append(invalid(path, username.text, detail))

    def _claim_rules(self, rules: Sequence[Object], path: str) -> tuple[dict[str, str], list[Expression]]:
        """Return the required claims with their values, and the rules that are expressions."""
        required_claims: dict[str, str] = {}
        compiled: list[Expression] = []
        for index, rule in enumerate(rules):
            at = f"{path}[{index}]"
            claim = rule.get("claim")
            text = rule.get("expression")
            if claim and text:
                self.errors.append(invalid(at, claim, _BOTH_SET))
            elif claim:
                if message := rule.get("message"):
                    self.errors.append(invalid(f"{at}.message", message, "may not be specified when claim is set"))
                if claim in required_claims:
                    self.errors.append(duplicate(f"{at}.claim", claim))
                required_claims[claim] = rule.get("requiredValue", "")
            elif text:
                if value := rule.get("requiredValue"):
                    detail = "may not be specified when expression is set"
                    self.errors.append(invalid(f"{at}.requiredValue", value, detail))
                self._add_rule(compiled, rule, expressions.CLAIMS, f"{at}.expression")
            else:
                self.errors.append(required(at, "claim or expression is required"))
        return required_claims, compiled

    def _user_rules(self, rules: Sequence[Object], path: str) -> list[Expression]:
        compiled: list[Expression] = []
        for index, rule in enumerate(rules):
            if rule.get("expression"):
                self._add_rule(compiled, rule, expressions.USER, f"{path}[{index}].expression")
            else:
                self.errors.append(required(f"{path}[{index}].expression"))
        return compiled

    def _add_rule(self, compiled: list[Expression], rule: Object, environment: Environment, path: str) -> None:
        text = rule["expression"]
        if any(text == earlier.text for earlier in compiled):
            self.errors.append(duplicate(path, text))
            return
        try:
            compiled.append(expressions.compile_rule(text, rule.get("message", ""), environment))
        except Unusable as error:
            self.errors.append(field_error(path, text, str(error)))

    def _mapping(self, text: str, path: str) -> Expression | None:
        try:
            return expressions.compile_mapping(text)
        except Unusable as error:
            self.errors.append(field_error(path, text, str(error)))
            return None

    def _origin(self, given: Object, path: str, *, has_prefix: bool) -> Origin:
        claim = given.get("claim", "")
        text = given.get("expression")
        if claim and text:
            self.errors.append(invalid(path, "", _BOTH_SET))
        elif text:
            if "prefix" in given:
                detail = "may not be specified when expression is set"
                self.errors.append(invalid(f"{path}.prefix", given["prefix"], detail))
            return Origin(expression=self._mapping(text, f"{path}.expression"))
        elif claim and has_prefix and "prefix" not in given:
            detail = "prefix is required when claim is set. It can be set to an empty string to disable prefixing"
            self.errors.append(required(f"{path}.prefix", detail))
        return Origin(claim, given.get("prefix", ""))

    def _extra(self, mappings: Sequence[Object], path: str) -> dict[str, Expression]:
        compiled = {}
        seen = set()
        for index, mapping in enumerate(mappings):
            at = f"{path}[{index}]"
            key = mapping.get("key", "")
            self.errors += _extra_key_errors(key, f"{at}.key")
            if key in seen:
                self.errors.append(duplicate(f"{at}.key", key))
            elif not mapping.get("valueExpression"):
                self.errors.append(required(f"{at}.valueExpression"))
            elif expression := self._mapping(mapping["valueExpression"], f"{at}.valueExpression"):
                compiled[key] = expression
            seen.add(key)
        return compiled


def _extra_key_errors(key: str, path: str) -> list[FieldError]:
    errors = domain_prefixed_path(key, path)
    domain, slash, _ = key.partition("/")
    if key != key.lower():
        errors.append(invalid(path, key, "must be lowercase"))
    if slash and f".{domain}".endswith((".k8s.io", ".kubernetes.io")):
        errors.append(invalid(path, key, "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use"))
    return errors


def _url_problems(url: str) -> list[str]:
    try:
        parts = go_urls.parse(url)
    except ValueError as error:
        return [str(error)]
    problems = []
    if parts.scheme != "https":
        problems.append("URL scheme must be https")
    if parts.user is not None:
        problems.append("URL must not contain a username or password")
    if parts.query:
        problems.append("URL must not contain a query")
    if parts.fragment:
        problems.append("URL must not contain a fragment")
    return problems


def _bundle_problem(bundle: str) -> str:
    try:
        certificates.parse_pem(ascii_only(bundle).encode())
    except ValueError as error:
        return str(error)
    return ""


def ascii_only(bundle: str) -> str:
    """Reduce a PEM text to ASCII. Other characters are never part of a certificate."""
    return bundle.encode("ascii", "replace").decode()
