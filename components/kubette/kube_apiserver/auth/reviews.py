"""Handles TokenReview, SelfSubjectReview and the access reviews (groups authentication and authorization).

Each handler takes a posted object that has passed `check`, and returns it with its status filled in.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from kubette.api.changes import Change
from kubette.api.policy_rules import Rule
from kubette.apimachinery import field_errors, go_structs, k8s, object_meta, selectors, status
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.auth import request_selectors
from kubette.kube_apiserver.auth.interfaces import (
    Authorizer,
    AuthzAttributes,
    Credentials,
    Decision,
    Unauthorized,
    UserInfo,
    Verdict,
)
from kubette.kube_apiserver.auth.modes import Chain, RuleList
from kubette.kube_apiserver.auth.rbac import Rbac
from kubette.stdx.mappings import get_in

_BLAMES_THE_SPEC = Change(37)
_ATTRIBUTES_ARE_A_UNION = Change(38)
_ATTRIBUTES = ("resourceAttributes", "nonResourceAttributes")
Authenticate = Callable[[Credentials, Sequence[str]], Awaitable[tuple[UserInfo | None, list[str]]]]


def check(obj: Object, namespace: str, minor: int) -> None:
    """Validate a review of any kind that was posted to this namespace. Raises BadRequest or Invalid."""
    match obj["kind"]:
        case "TokenReview" if not get_in(obj, "spec", "token"):
            raise status.bad_request("token is required for TokenReview in authentication")
        case "SelfSubjectRulesReview" if not get_in(obj, "spec", "namespace"):
            raise status.bad_request("no namespace on request")
        case "SelfSubjectAccessReview":
            _check(obj, minor, has_user=False)
        case "SubjectAccessReview" | "LocalSubjectAccessReview":
            _check(obj, minor, has_user=True, namespace=namespace)


async def token_review(obj: Object, authenticate: Authenticate, api_audiences: Sequence[str]) -> Object:
    """Handle a TokenReview. `authenticate(credentials, audiences)` returns the user and the matching audiences."""
    token = get_in(obj, "spec", "token") or ""
    audiences = get_in(obj, "spec", "audiences") or []
    try:
        user, shared = await authenticate(Credentials({"Authorization": f"Bearer {token}"}), audiences or api_audiences)
    except Unauthorized as error:
        return obj | {"status": {"user": {}, "error": str(Unauthorized("invalid bearer token", *error.args))}}
    if user is None or "system:unauthenticated" in user.groups:
        return obj | {"status": {"user": {}, "error": "invalid bearer token"}}
    return obj | {"status": {"authenticated": True, "user": user.as_dict(), "audiences": shared}}


def self_subject_review(obj: Object, user: UserInfo) -> Object:
    return obj | {"status": {"userInfo": user.as_dict()}}


def _attributes(user: UserInfo, spec: k8s.SelfSubjectAccessReviewSpec) -> AuthzAttributes:
    resource = spec.get("resourceAttributes")
    if resource is not None:
        return AuthzAttributes(
            user,
            resource.get("verb", ""),
            resource.get("group", ""),
            resource.get("version") or "*",
            resource.get("resource", ""),
            resource.get("subresource", ""),
            resource.get("namespace", ""),
            resource.get("name", ""),
            field_selector=request_selectors.of_review(resource.get("fieldSelector") or {}, is_of_fields=True),
            label_selector=request_selectors.of_review(resource.get("labelSelector") or {}, is_of_fields=False),
        )
    path = spec["nonResourceAttributes"]
    return AuthzAttributes(user, path.get("verb", ""), path=path.get("path", ""), is_resource=False)


def _status(decision: Decision, spec: k8s.SelfSubjectAccessReviewSpec) -> k8s.SubjectAccessReviewStatus:
    answer: k8s.SubjectAccessReviewStatus = {"allowed": decision.allowed}
    if decision.verdict is Verdict.deny:
        answer["denied"] = True
    if decision.reason:
        answer["reason"] = decision.reason
    errors = [decision.error] if decision.error else []
    errors += _ignored_selectors(spec)
    if errors:
        answer["evaluationError"] = "; ".join(errors)
    return answer


def _ignored_selectors(spec: k8s.SelfSubjectAccessReviewSpec) -> list[str]:
    """Return a message for each unparsable selector. It can be ignored, since a selector only narrows a review."""
    messages = []
    for name, of_fields in (("fieldSelector", True), ("labelSelector", False)):
        selector = get_in(spec, "resourceAttributes", name, default={})
        if not _is_readable(selector, of_fields=of_fields):
            how = "partially ignored" if request_selectors.of_review(selector, is_of_fields=of_fields) else "ignored"
            messages.append(f"spec.resourceAttributes.{name} {how} due to parse error")
    return messages


def _is_readable(selector: k8s.FieldSelectorAttributes | k8s.LabelSelectorAttributes, *, of_fields: bool) -> bool:
    requirements = selector.get("requirements", ())
    try:
        (selectors.parse_field_selector if of_fields else selectors.parse_label_selector)(
            selector.get("rawSelector", "")
        )
    except ValueError:
        return False
    if of_fields:
        return all(one.get("operator") in ("In", "NotIn") and len(one["values"]) == 1 for one in requirements)
    return all(one.get("operator") in ("In", "NotIn", "Exists", "DoesNotExist") for one in requirements)


def _check(obj: Object, minor: int, *, has_user: bool, namespace: str = "") -> None:
    """Validate an access review. Raises Invalid. Upstream's errors name the group and no kind."""
    spec = obj.get("spec") or {}
    metadata = {name: value for name, value in (obj.get("metadata") or {}).items() if name != "managedFields"}
    resource = spec.get("resourceAttributes")
    path = spec.get("nonResourceAttributes")
    narrowed = (
        {name: resource[name] for name in ("fieldSelector", "labelSelector") if name in resource} if resource else {}
    )
    errors = [] if _ATTRIBUTES_ARE_A_UNION.is_in(minor) else _one_kind_of_attributes(resource, path, minor)
    if has_user and not spec.get("user") and not spec.get("groups"):
        errors.append(field_errors.invalid("spec.user", "", "at least one of user or group must be specified"))
    for name, selector in narrowed.items():
        errors += _selector_errors(selector, f"spec.resourceAttributes.{name}")
    if metadata != ({"namespace": namespace} if namespace else {}):
        errors.append(
            field_errors.invalid(
                "metadata", obj.get("metadata"), "must be empty except for namespace" if namespace else "must be empty"
            )
        )
    if namespace and resource is not None and resource.get("namespace") != namespace:
        errors.append(
            field_errors.invalid(
                "spec.resourceAttributes.namespace", resource.get("namespace") or "", "must match metadata.namespace"
            )
        )
    if namespace and path is not None:
        errors.append(field_errors.invalid("spec.nonResourceAttributes", path, "disallowed on this kind of request"))
    if _ATTRIBUTES_ARE_A_UNION.is_in(minor):
        errors += field_errors.one_of_union("spec", [name for name in _ATTRIBUTES if name in spec], _ATTRIBUTES)
    if errors:
        raise status.invalid(
            ".authorization.k8s.io",
            "",
            go_structs.with_printed_values(errors, obj, "authorization.SubjectAccessReview", minor),
        )


def _one_kind_of_attributes(resource: Object | None, path: Object | None, minor: int) -> list[FieldError]:
    if (resource is None) != (path is None):
        return []
    text = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
    if _BLAMES_THE_SPEC.is_in(minor):
        return [field_errors.invalid("spec", path, text)]
    if path is None:
        return [field_errors.invalid("spec.resourceAttributes", None, text)]
    text = "cannot be specified in combination with resourceAttributes"
    return [field_errors.invalid("spec.nonResourceAttributes", path, text)]


def _selector_errors(
    selector: k8s.FieldSelectorAttributes | k8s.LabelSelectorAttributes, path: str
) -> list[FieldError]:
    raw = selector.get("rawSelector")
    requirements = selector.get("requirements") or []
    errors = []
    if raw and requirements:
        errors.append(
            field_errors.invalid(f"{path}.rawSelector", raw, "may not specified at the same time as requirements")
        )
    if not raw and not requirements:
        return [
            field_errors.required(
                f"{path}.requirements", f"when {path} is specified, requirements or rawSelector is required"
            )
        ]
    if path.endswith("fieldSelector"):
        return errors + _field_errors(requirements, f"{path}.requirements")
    found = object_meta.label_selector({"matchExpressions": requirements}, path)
    return errors + [
        replace(error, field=error.field.replace(".matchExpressions", ".requirements"))
        for error in found
        if not error.field.endswith(".operator")
    ]


def _field_errors(requirements: Sequence[k8s.FieldSelectorRequirement], path: str) -> list[FieldError]:
    """Validate the requirements of a field selector. An unknown operator is not an error."""
    errors = []
    for index, requirement in enumerate(requirements):
        where = f"{path}[{index}]"
        operator = requirement.get("operator")
        values = requirement.get("values")
        if not requirement.get("key"):
            errors.append(field_errors.required(f"{where}.key", "must be specified"))
        if operator in ("In", "NotIn") and not values:
            errors.append(
                field_errors.required(f"{where}.values", "must be specified when `operator` is 'In' or 'NotIn'")
            )
        elif operator in ("Exists", "DoesNotExist") and values:
            errors.append(
                field_errors.forbidden(
                    f"{where}.values", "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
                )
            )
    return errors


async def self_subject_access_review(obj: Object, user: UserInfo, authorizer: Authorizer) -> Object:
    return obj | {"status": _status(await authorizer.authorize(_attributes(user, obj["spec"])), obj["spec"])}


async def subject_access_review(obj: Object, authorizer: Authorizer, namespace: str = "") -> Object:
    """SubjectAccessReview; with `namespace` a LocalSubjectAccessReview of that namespace."""
    spec = obj["spec"]
    extra = {k: tuple(v) for k, v in (spec.get("extra") or {}).items()}
    user = UserInfo(spec.get("user") or "", spec.get("uid") or "", tuple(spec.get("groups") or ()), extra)
    return obj | {"status": _status(await authorizer.authorize(_attributes(user, spec)), spec)}


async def self_subject_rules_review(obj: Object, user: UserInfo, rbac: Chain | Rbac | None) -> Object:
    """List the rules that the authorizers give the user in a namespace, for `kubectl auth can-i --list`."""
    namespace = get_in(obj, "spec", "namespace") or ""
    if isinstance(rbac, Chain):
        found = await rbac.rules_of(user, namespace)
    else:
        found = RuleList(await rbac.rules_of(user, namespace) if rbac is not None else [])
    rules = found.rules
    resource_rules = [
        _shown(rule, ("apiGroups", "resources", "resourceNames")) for rule in rules if rule.get("resources")
    ]
    other_rules = [_shown(rule, ("nonResourceURLs",)) for rule in rules if rule.get("nonResourceURLs")]
    answer: Object = {
        "resourceRules": resource_rules,
        "nonResourceRules": other_rules,
        "incomplete": found.is_incomplete,
    }
    if found.error:
        answer["evaluationError"] = found.error
    return {"kind": obj["kind"], "apiVersion": obj["apiVersion"], "metadata": {}, "spec": {}, "status": answer}


def _shown(rule: Rule, fields: Sequence[str]) -> Object:
    return {"verbs": rule["verbs"]} | {f: rule[f] for f in fields if rule.get(f)}
