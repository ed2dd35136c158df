"""Pure: an audit.k8s.io Policy, and what it says of a request: at which level it is recorded, and which stages are left
out.

Counterpart upstream: apis/audit/validation and audit/policy. Rules are in order and the first that matches decides;
without one nothing is recorded.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import ShapeError, Struct
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes

GROUP = "audit.k8s.io"
API_VERSION = f"{GROUP}/v1"
REQUEST_RECEIVED = "RequestReceived"
RESPONSE_STARTED = "ResponseStarted"
RESPONSE_COMPLETE = "ResponseComplete"
PANIC = "Panic"
STAGES = (REQUEST_RECEIVED, RESPONSE_STARTED, RESPONSE_COMPLETE, PANIC)
ANY_GROUP = "*"
_ANY_GROUP_SINCE = 36


class Level(IntEnum):
    """How much of a request is written down; the names are the API's."""

    NONE = 0
    METADATA = 1
    REQUEST = 2
    REQUEST_RESPONSE = 3

    @property
    def text(self) -> str:
        return _LEVEL_NAMES[self]


_LEVEL_NAMES = ("None", "Metadata", "Request", "RequestResponse")
_LEVELS = {name: Level(number) for number, name in enumerate(_LEVEL_NAMES)}
_RESOURCES = Struct("GroupResources", {"group": str, "resources": [str], "resourceNames": [str]})
_LISTS = {name: [str] for name in ("users", "userGroups", "verbs", "namespaces", "nonResourceURLs", "omitStages")}
_RULE = Struct("PolicyRule", {"level": str, "resources": [_RESOURCES], "omitManagedFields": bool, **_LISTS})
_POLICY = Struct("Policy", {"metadata": object, "rules": [_RULE], "omitStages": [str], "omitManagedFields": bool})


class PolicyError(ValueError):
    """The policy cannot be used; the text is upstream's. `fields` are the paths of the fields at fault."""

    def __init__(self, message: str, fields: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.fields = fields


@dataclass(frozen=True, slots=True)
class Outcome:
    """The audit policy's decision about one request."""

    level: Level
    omit_stages: frozenset[str]
    omit_managed_fields: bool = False


@dataclass(frozen=True, slots=True)
class GroupResources:
    group: str
    resources: tuple[str, ...]
    names: tuple[str, ...]

    def matches(self, attrs: AuthzAttributes) -> bool:
        if self.group not in (attrs.group, ANY_GROUP):
            return False
        if not self.resources:
            return True
        if self.names and attrs.name not in self.names:
            return False
        combined = f"{attrs.resource}/{attrs.subresource}" if attrs.subresource else attrs.resource
        return any(
            pattern in ("*", combined, f"{attrs.resource}/*")
            or (attrs.subresource and pattern == f"*/{attrs.subresource}")
            for pattern in self.resources
        )


@dataclass(frozen=True, slots=True)
class Rule:
    """One rule of an audit policy. An empty collection matches everything."""

    outcome: Outcome
    users: frozenset[str]
    groups: frozenset[str]
    verbs: frozenset[str]
    namespaces: frozenset[str]
    resources: tuple[GroupResources, ...]
    urls: tuple[str, ...]

    def matches(self, attrs: AuthzAttributes, is_known: bool) -> bool:
        """Return whether this rule matches the request.

        `is_known` says whether the user was authenticated. If not, none of the rule's users or groups match.
        """
        if self.verbs and attrs.verb not in self.verbs:
            return False
        if self.users and not (is_known and attrs.user.name in self.users):
            return False
        if self.groups and not (is_known and not self.groups.isdisjoint(attrs.user.groups)):
            return False
        if self.namespaces or self.resources:
            if not attrs.is_resource or (self.namespaces and attrs.namespace not in self.namespaces):
                return False
            return not self.resources or any(one.matches(attrs) for one in self.resources)
        if self.urls:
            return not attrs.is_resource and any(_path_matches(attrs.path, pattern) for pattern in self.urls)
        return True


@dataclass(frozen=True, slots=True)
class Policy:
    rules: tuple[Rule, ...]
    otherwise: Outcome

    def evaluate(self, attrs: AuthzAttributes, is_known: bool = True) -> Outcome:
        """Return the outcome of the first matching rule. A request that matches no rule is not recorded."""
        for rule in self.rules:
            if rule.matches(attrs, is_known):
                return rule.outcome
        return self.otherwise


def _path_matches(path: str, pattern: str) -> bool:
    return pattern in ("*", path) or (pattern.endswith("*") and path.startswith(pattern.rstrip("*")))


def load(document: object, minor: int = _ANY_GROUP_SINCE) -> tuple[Policy, list[str]]:
    """Return the policy that a document describes, and the document's unknown fields. Raises PolicyError.

    `minor` is the release whose rules apply. By default, everything that any release allows is accepted.
    """
    if not isinstance(document, dict):
        raise PolicyError("loaded illegal policy with 0 rules")
    api_version = document.get("apiVersion")
    kind = document.get("kind")
    if not (api_version and kind):
        raise PolicyError(f"unknown group version field {GROUP}/__internal, Kind=Policy in policy")
    if api_version != API_VERSION or kind != "Policy":
        raise PolicyError(
            f'failed decoding: no kind "{kind}" is registered for version "{api_version}" in scheme '
            '"pkg/audit/scheme.go:30"'
        )
    try:
        document, unknown = versioned_config.unmarshal(document, _POLICY, "v1")
    except ShapeError as error:
        raise PolicyError(f"failed decoding: {error}", error.fields) from None
    errors = [
        error
        for number, rule in enumerate(document.get("rules") or ())
        for error in _validate(rule, child("rules", number), minor)
    ]
    if errors:
        raise PolicyError(versioned_config.aggregate(errors), [error.field for error in errors])
    if not document.get("rules"):
        raise PolicyError("loaded illegal policy with 0 rules")
    omitted = frozenset(document.get("omitStages") or ())
    no_managed = bool(document.get("omitManagedFields"))
    rules = tuple(_rule(rule, omitted, no_managed) for rule in document["rules"])
    return Policy(rules, Outcome(Level.NONE, omitted)), unknown


def _rule(rule: dict[str, Any], omitted: frozenset[str], no_managed: bool) -> Rule:
    own = rule.get("omitManagedFields")
    outcome = Outcome(
        _LEVELS[rule["level"]], omitted | frozenset(rule.get("omitStages") or ()), no_managed if own is None else own
    )
    resources = tuple(
        GroupResources(one.get("group") or "", tuple(one.get("resources") or ()), tuple(one.get("resourceNames") or ()))
        for one in rule.get("resources") or ()
    )
    users = frozenset(rule.get("users") or ())
    groups = frozenset(rule.get("userGroups") or ())
    verbs = frozenset(rule.get("verbs") or ())
    namespaces = frozenset(rule.get("namespaces") or ())
    return Rule(outcome, users, groups, verbs, namespaces, resources, tuple(rule.get("nonResourceURLs") or ()))


def _validate(rule: dict[str, Any], path: str, minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    level = rule.get("level") or ""
    if not level:
        errors.append(field_errors.required(child(path, "level")))
    elif level not in _LEVELS:
        errors.append(field_errors.not_supported(child(path, "level"), level, _LEVEL_NAMES))
    urls = rule.get("nonResourceURLs") or []
    errors += _validate_urls(urls, child(path, "nonResourceURLs"))
    errors += _validate_resources(rule.get("resources") or [], child(path, "resources"), minor)
    stages = child(path, "omitStages")
    for number, stage in enumerate(rule.get("omitStages") or ()):
        if stage not in STAGES:
            errors.append(field_errors.invalid(child(stages, number), stage, "allowed stages are " + ",".join(STAGES)))
    if urls and (rule.get("resources") or rule.get("namespaces")):
        errors.append(
            field_errors.invalid(
                child(path, "nonResourceURLs"),
                urls,
                "rules cannot apply to both regular resources and non-resource URLs",
            )
        )
    return errors


def _validate_urls(urls: Sequence[str], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for number, url in enumerate(urls):
        if url == "*":
            continue
        if not url.startswith("/"):
            errors.append(
                field_errors.invalid(child(path, number), url, "non-resource URL rules must begin with a '/' character")
            )
        if "*" in url[:-1]:
            errors.append(
                field_errors.invalid(
                    child(path, number), url, "non-resource URL wildcards '*' must be the final character of the rule"
                )
            )
    return errors


def _validate_resources(resources: Sequence[dict[str, Any]], path: str, minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    for one in resources:  # upstream names the field without the number of its entry
        group = one.get("group") or ""
        is_any = group == ANY_GROUP and minor >= _ANY_GROUP_SINCE
        complaints = names.dns1123_subdomain(group) if group and not is_any else []
        if complaints:
            errors.append(field_errors.invalid(child(path, "group"), group, ",".join(complaints)))
        if one.get("resourceNames") and not one.get("resources"):
            errors.append(
                field_errors.invalid(
                    child(path, "resourceNames"),
                    one["resourceNames"],
                    "using resourceNames requires at least one resource",
                )
            )
    return errors


def lenient_warning(unknown: Sequence[str]) -> str:
    """Return the warning about unknown fields. The policy is used without them."""
    text = versioned_config.strict_decoding_error(unknown)
    return f"Audit policy contains errors, falling back to lenient decoding: {text}"
