"""Pure: what a valid node is (upstream's `ValidateNode`)."""

import re

from kubette.api.validation import addresses, embedded_json, field_checks, rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import names
from kubette.apimachinery.field_errors import Errors, FieldError
from kubette.stdx.go_quoting import quoted

_TAINTS = "scheduler.alpha.kubernetes.io/taints"
_TAINT = {"key": str, "value": str, "effect": str}
_AVOID_PODS = "scheduler.alpha.kubernetes.io/preferAvoidPods"
_AVOIDED = {"preferAvoidPods": [{"podSignature": {"podController": {"controller": bool}}}]}
_FEATURE_NAME = "[A-Z][a-zA-Z0-9]*(/[a-zA-Z][a-zA-Z0-9]*)*"
_FEATURE_NAME_TEXT = (
    "must start with an UpperCamelCase segment, with subsequent segments separated by '/' "
    "(e.g., MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
)
_FEATURE_NAME_LENGTH_MAX = 253
_OWNERS_OF_POLICY = rules.each(rules.QUALIFIED_NAME, rules.at_most(20), rules.unique())


def whole(node: Field, minor: int) -> Errors:
    # Upstream reports the taints and the swap space below `metadata`.
    errors = _taints(node["spec"]["taints"].named_as(node["metadata"]["taints"])) + status_and_annotations(node)
    swap = node["status"]["nodeInfo"]["swap"].named_as(node["metadata"]["nodeSwapStatus"])["capacity"]
    if swap.is_set and swap.value <= 0:
        errors += swap.invalid("must be greater than zero")
    errors += node["spec"]["podPreemptionPolicy"]["disableResizePreemption"].check(_OWNERS_OF_POLICY)
    return errors + _pod_ranges(node["spec"]["podCIDRs"], minor)


def status_and_annotations(node: Field) -> Errors:
    """Validate what a write to the status can change too."""
    annotations = node["metadata"]["annotations"]
    errors = _annotated_taints(annotations) if annotations[_TAINTS] else []
    if annotations[_AVOID_PODS]:
        errors += _avoided_pods(annotations)
    for amounts in (node["status"]["capacity"], node["status"]["allocatable"]):
        for name, amount in (amounts.value or {}).items():
            errors += field_checks.resource_amount(name, amount, amounts[name].path)
    return errors + _declared_features(node["status"]["declaredFeatures"])


def repeated_addresses(node: Field) -> Errors:
    errors: Errors = []
    seen = set()
    for one in node["status"]["addresses"]:
        identity = (one["type"].value, one["address"].value)
        if identity in seen:
            errors += one.duplicate()
        seen.add(identity)
    return errors


def _taints(taints: Field) -> Errors:
    errors: Errors = []
    seen = set()
    for taint in taints:
        errors += taint["key"].text(names.qualified_name)
        if problems := names.label_value(taint["value"].value or ""):
            errors += taint["value"].invalid(";".join(problems))
        errors += taint["effect"].check(field_checks.one_of, ("NoSchedule", "PreferNoSchedule", "NoExecute"))
        pair = (taint["key"].value, taint["effect"].value)
        if pair in seen:
            why = "taints must be unique by key and effect pair"
            errors.append(FieldError("Duplicate value", taint.path, taint.value, why))
        seen.add(pair)
    return errors


def _annotated_taints(annotations: Field) -> Errors:
    written = annotations[_TAINTS]
    try:
        found = embedded_json.decode(written.value, [_TAINT], "[]core.Taint")
    except ValueError as error:
        return annotations.showing(_TAINTS).invalid(str(error))
    return _taints(written.showing(found))


def _avoided_pods(annotations: Field) -> Errors:
    written = annotations[_AVOID_PODS]
    try:
        found = embedded_json.decode(written.value, _AVOIDED, "v1.AvoidPods")
    except ValueError as error:
        return annotations["AvoidPods"].showing(_AVOID_PODS).invalid(str(error))
    errors: Errors = []
    for entry in written.showing(found.get("preferAvoidPods")):
        owner = entry["podSignature"]["podController"]
        shown = entry["PodSignature"]
        if not owner.is_set:
            errors += shown.required()
        elif not owner["controller"]:
            errors += shown["PodController"]["Controller"].showing(False).invalid("must point to a controller")
    return errors


def _declared_features(features: Field) -> Errors:
    errors: Errors = []
    previous = None
    for feature in features:
        if feature.value == previous:
            errors += feature.duplicate()
        elif previous is not None and feature.value < previous:
            errors += feature.invalid("list must be sorted alphabetically")
        if problem := _feature_name_problem(feature.value):
            errors += feature.invalid(f"invalid feature name {quoted(feature.value)}: {problem}")
        previous = feature.value
    return errors


def _feature_name_problem(name: str) -> str:
    if len(name) > _FEATURE_NAME_LENGTH_MAX:
        return f"must be no more than {_FEATURE_NAME_LENGTH_MAX} characters"
    return "" if re.fullmatch(_FEATURE_NAME, name) else _FEATURE_NAME_TEXT


def _pod_ranges(cidrs: Field, minor: int) -> Errors:
    errors = addresses.cidr_errors(cidrs, minor)
    versions = []
    for cidr in cidrs:
        network = field_checks.network(cidr.value)
        if network is None:
            errors += cidr.invalid(field_checks.NOT_A_CIDR)
        versions.append(0 if network is None else network.version)
    if len(versions) > 1 and 0 in versions:
        index = versions.index(0)
        why = f"invalid CIDR[{index}]: <nil> (invalid CIDR address: {cidrs[index].value})"
        why = f"invalid PodCIDRs. failed to check with dual stack with error:{why}"
        errors.append(FieldError("Internal error", cidrs.path, None, why))
    if len(versions) > 1 and sorted(versions) != [4, 6]:
        errors += cidrs.invalid("may specify no more than one CIDR for each IP family")
    return errors
