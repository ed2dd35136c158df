"""Pure: where a pod may run: tolerations, affinity, node selectors, topology spread."""

from collections.abc import Mapping
from typing import Any, Final, Literal

from kubette.api.validation import rules
from kubette.apimachinery import field_errors, k8s, names, object_meta, repeated_parts
from kubette.apimachinery.field_errors import Errors, child

_TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


@repeated_parts.skips_known_valid
def tolerations(found: list[k8s.Toleration], path: str) -> Errors:
    errors: Errors = []
    for index, toleration in enumerate(found):
        where = child(path, index)
        name = toleration.get("key")
        operator = toleration.get("operator")
        effect = toleration.get("effect")
        if name:
            errors += field_errors.malformed(child(where, "key"), name, names.qualified_name)
        elif operator != "Exists":
            text = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
            errors.append(field_errors.invalid(child(where, "operator"), operator or "", text))
        if toleration.get("tolerationSeconds") is not None and effect != "NoExecute":
            text = "effect must be 'NoExecute' when `tolerationSeconds` is set"
            errors.append(field_errors.invalid(child(where, "effect"), effect or "", text))
        match operator:
            case None | "" | "Equal":
                problems = names.label_value(toleration.get("value") or "")
                if problems:
                    errors.append(
                        field_errors.invalid(child(where, "operator"), toleration.get("value"), ";".join(problems))
                    )
            case "Exists":
                if toleration.get("value"):
                    text = "value must be empty when `operator` is 'Exists'"
                    errors.append(field_errors.invalid(child(where, "operator"), toleration["value"], text))
            case "Lt" | "Gt":
                # Upstream lists them as supported, even while it refuses them because their alpha feature is off.
                supported = ("Equal", "Exists", "Lt", "Gt")
                errors.append(field_errors.not_supported(child(where, "operator"), operator, supported))
            case _:
                errors.append(field_errors.not_supported(child(where, "operator"), operator, ("Equal", "Exists")))
        if effect and effect not in _TAINT_EFFECTS:
            errors.append(field_errors.not_supported(child(where, "effect"), effect, _TAINT_EFFECTS))
    return errors


@repeated_parts.skips_known_valid
def affinity(affinity: k8s.Affinity, path: str) -> Errors:
    errors: Errors = []
    node = affinity.get("nodeAffinity") or {}
    where = child(path, "nodeAffinity")
    required: Final = "requiredDuringSchedulingIgnoredDuringExecution"
    preferred: Final = "preferredDuringSchedulingIgnoredDuringExecution"
    if node.get(required) is not None:
        errors += node_selector(node[required], child(where, required))
    for index, term in enumerate(node.get(preferred) or []):
        at = child(child(where, preferred), index)
        errors += _weight(term.get("weight"), child(at, "weight"))
        errors += _node_selector_term(term.get("preference") or {}, child(at, "preference"))
    kind: Literal["podAffinity", "podAntiAffinity"]
    for kind in ("podAffinity", "podAntiAffinity"):
        found = affinity.get(kind) or {}
        where = child(path, kind)
        for index, demand in enumerate(found.get(required) or []):
            errors += _pod_affinity_term(demand, child(child(where, required), index))
        for index, weighted in enumerate(found.get(preferred) or []):
            at = child(child(where, preferred), index)
            errors += _weight(weighted.get("weight"), child(at, "weight"))
            errors += _pod_affinity_term(weighted.get("podAffinityTerm") or {}, child(at, "podAffinityTerm"))
    return errors


def _weight(weight: int | None, path: str) -> Errors:
    return (
        []
        if isinstance(weight, int) and 1 <= weight <= 100
        else [field_errors.invalid(path, weight or 0, "must be in the range 1-100")]
    )


def node_selector(selector: k8s.NodeSelector, path: str) -> Errors:
    terms = selector.get("nodeSelectorTerms") or []
    where = child(path, "nodeSelectorTerms")
    if not terms:
        return [field_errors.required(where, "must have at least one node selector term")]
    return [error for index, term in enumerate(terms) for error in _node_selector_term(term, child(where, index))]


def _node_selector_term(term: k8s.NodeSelectorTerm, path: str) -> Errors:
    errors: Errors = []
    for index, requirement in enumerate(term.get("matchExpressions") or []):
        where = child(child(path, "matchExpressions"), index)
        operator = requirement.get("operator")
        values = requirement.get("values") or []
        match operator:
            case "In" | "NotIn":
                if not values:
                    errors.append(
                        field_errors.required(
                            child(where, "values"), "must be specified when `operator` is 'In' or 'NotIn'"
                        )
                    )
            case "Exists" | "DoesNotExist":
                if values:
                    text = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
                    errors.append(field_errors.forbidden(child(where, "values"), text))
            case "Gt" | "Lt":
                if len(values) != 1:
                    text = "must be specified single value when `operator` is 'Lt' or 'Gt'"
                    errors.append(field_errors.required(child(where, "values"), text))
            case _:
                errors.append(
                    field_errors.invalid(child(where, "operator"), operator or "", "not a valid selector operator")
                )
        problems = names.qualified_name(requirement.get("key") or "")
        errors += [field_errors.invalid(child(where, "key"), requirement.get("key") or "", text) for text in problems]
    for index, requirement in enumerate(term.get("matchFields") or []):
        where = child(child(path, "matchFields"), index)
        if requirement.get("operator") not in ("In", "NotIn"):
            errors.append(
                field_errors.invalid(
                    child(where, "operator"), requirement.get("operator") or "", "not a valid selector operator"
                )
            )
        elif len(requirement.get("values") or []) != 1:
            text = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
            errors.append(field_errors.required(child(where, "values"), text))
        if requirement.get("key") != "metadata.name":
            errors.append(
                field_errors.invalid(
                    child(where, "key"), requirement.get("key") or "", "not a valid field selector key"
                )
            )
        else:
            errors += rules.each(rules.SUBDOMAIN)(requirement.get("values"), child(where, "values"))
    return errors


def _pod_affinity_term(term: k8s.PodAffinityTerm, path: str) -> Errors:
    errors = object_meta.label_selector(term.get("labelSelector"), child(path, "labelSelector"))
    errors += object_meta.label_selector(term.get("namespaceSelector"), child(path, "namespaceSelector"))
    for namespace in term.get("namespaces") or []:
        errors += field_errors.malformed(child(path, "namespace"), namespace, names.dns1123_label)
    errors += _label_keys(term, path)
    topology = term.get("topologyKey") or ""
    if not topology:
        errors.append(field_errors.required(child(path, "topologyKey"), "can not be empty"))
    return errors + field_errors.malformed(child(path, "topologyKey"), topology, names.qualified_name)


def _label_keys(term: Mapping[str, Any], path: str) -> Errors:
    """Validate a term's `matchLabelKeys` and `mismatchLabelKeys`."""
    errors: Errors = []
    matched = term.get("matchLabelKeys") or []
    mismatched = term.get("mismatchLabelKeys") or []
    for field, keys in (("matchLabelKeys", matched), ("mismatchLabelKeys", mismatched)):
        where = child(path, field)
        if keys and term.get("labelSelector") is None:
            errors.append(field_errors.forbidden(where, "must not be specified when labelSelector is not set"))
            continue
        for index, name in enumerate(keys):
            errors += field_errors.malformed(child(where, index), name, names.qualified_name)
    both = [index for index, name in enumerate(matched) if name in mismatched]
    return errors + [
        field_errors.invalid(
            child(child(path, "matchLabelKeys"), index),
            matched[index],
            "exists in both matchLabelKeys and mismatchLabelKeys",
        )
        for index in both
    ]


def topology_spread(constraints: list[k8s.TopologySpreadConstraint], path: str) -> Errors:
    errors: Errors = []
    for index, constraint in enumerate(constraints):
        where = child(path, index)
        skew = constraint.get("maxSkew") or 0
        if skew <= 0:
            errors.append(field_errors.invalid(child(where, "maxSkew"), skew, "must be greater than zero"))
        if not constraint.get("topologyKey"):
            errors.append(field_errors.required(child(where, "topologyKey"), "can not be empty"))
        policy = constraint.get("whenUnsatisfiable", "")
        if policy not in ("DoNotSchedule", "ScheduleAnyway"):
            errors.append(
                field_errors.not_supported(
                    child(where, "whenUnsatisfiable"), policy, ("DoNotSchedule", "ScheduleAnyway")
                )
            )
        pair = (constraint.get("topologyKey"), policy)
        if any(
            pair == (later.get("topologyKey"), later.get("whenUnsatisfiable", "")) for later in constraints[index + 1 :]
        ):
            errors.append(
                field_errors.duplicate(child(where, "{topologyKey, whenUnsatisfiable}"), f"{{{pair[0]}, {pair[1]}}}")
            )
        minimum = constraint.get("minDomains")
        if minimum is not None:
            if minimum <= 0:
                errors.append(field_errors.invalid(child(where, "minDomains"), minimum, "must be greater than zero"))
            if policy != "DoNotSchedule":
                text = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {policy}"
                errors.append(field_errors.invalid(child(where, "minDomains"), minimum, text))
        for name in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
            if constraint.get(name) not in (None, "Honor", "Ignore"):
                errors.append(field_errors.not_supported(child(where, name), constraint[name], ("Honor", "Ignore")))
        errors += _label_keys(constraint, where)
        errors += object_meta.label_selector(constraint.get("labelSelector"), child(where, "labelSelector"))
    return errors
