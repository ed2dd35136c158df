"""Pure: computes a CRD's status: its accepted names, whether it is established, approved and structural, and the
progress of its deletion.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple, cast

from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.custom_schemas import keywords, structure
from kubette.kube_apiserver.kinds.apiextensions import authorities

CLEANUP_FINALIZER = "customresourcecleanup.apiextensions.k8s.io"
APPROVAL_ANNOTATION = "api-approved.kubernetes.io"
_APPROVAL_POLICY = "see https://github.com/kubernetes/enhancements/pull/1111"
# Names must be unique within a group. Resource names conflict with each other, and so do kind names.
_NAME_POOLS = (("plural", "singular", "shortNames"), ("kind", "listKind"))


class Condition(NamedTuple):
    type: str
    holds: bool
    reason: str
    message: str


DELETION_PENDING = Condition(
    "Terminating",
    True,
    "InstanceDeletionPending",
    "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon",
)
DELETION_IN_PROGRESS = Condition(
    "Terminating", True, "InstanceDeletionInProgress", "CustomResource deletion is in progress"
)
DELETION_COMPLETED = Condition("Terminating", False, "InstanceDeletionCompleted", "removed all instances")
NEVER_ESTABLISHED = Condition("Terminating", False, "NeverEstablished", "resource was never established")
OVERLAPPING = Condition(
    "Terminating", False, "OverlappingBuiltInResource", "instances overlap with built-in resources in storage"
)


def deletion_failed(why: str) -> Condition:
    return Condition("Terminating", True, "InstanceDeletionFailed", f"could not issue all deletes: {why}")


def put(status: k8s.CustomResourceDefinitionStatus, condition: Condition, now: str) -> None:
    """Set a condition. Its `lastTransitionTime` changes only when its status does."""
    status["conditions"] = entries = status.get("conditions") or []
    entry = next((one for one in entries if one.get("type") == condition.type), None)
    if entry is None:
        entry = {"type": condition.type}
        entries.append(entry)
    if entry.get("status") != str(condition.holds):
        entry |= {"status": str(condition.holds), "lastTransitionTime": now}
    entry |= {"reason": condition.reason, "message": condition.message}


def begin_deletion(crd: k8s.CustomResourceDefinition, now: str) -> None:
    """Mark a definition as deleted and add the cleanup finalizer, because its objects must be deleted first."""
    meta.metadata(crd).update(
        deletionTimestamp=now, finalizers=list(dict.fromkeys([*meta.finalizers(crd), CLEANUP_FINALIZER]))
    )
    put(crd.setdefault("status", {}), DELETION_PENDING, now)


def plan_status(
    crd: k8s.CustomResourceDefinition, group: Iterable[k8s.CustomResourceDefinition], now: str
) -> k8s.CustomResourceDefinitionStatus:
    """Compute the status of a definition. `group` are the other definitions in its API group."""
    status: k8s.CustomResourceDefinitionStatus = copy(crd["status"])
    if approved := approval(crd):
        put(status, approved, now)
    if crd["spec"].get("preserveUnknownFields"):
        put(status, _non_structural(crd), now)
    else:
        status["conditions"] = [
            one for one in status.get("conditions") or () if one.get("type") != "NonStructuralSchema"
        ]
    status["acceptedNames"], accepted = _claim_names(crd, [accepted_names(other) for other in group])
    put(status, accepted, now)
    if not meta.is_condition_true(crd, "Established"):
        put(status, _established(crd, accepted.holds), now)
    return status


def accepted_names(crd: k8s.CustomResourceDefinition) -> k8s.CustomResourceDefinitionNames:
    return crd["status"].get("acceptedNames") or {}


def _spelled(names: Mapping[str, Any], field: str) -> list[str]:
    found = names.get(field) or []
    return found if isinstance(found, list) else [found]


def _claim_names(
    crd: k8s.CustomResourceDefinition, of_others: list[k8s.CustomResourceDefinitionNames]
) -> tuple[k8s.CustomResourceDefinitionNames, Condition]:
    """Return the accepted names and the last conflict. A field whose name is taken keeps its accepted value."""
    wanted = crd["spec"]["names"]
    before = accepted_names(crd)
    outcome = Condition("NamesAccepted", True, "NoConflicts", "no conflicts found")
    accepted: Object = {}
    for pool in _NAME_POOLS:
        used = {name for names in of_others for field in pool for name in _spelled(names, field)}
        for field in pool:
            taken = [name for name in _spelled(wanted, field) if name in used and name not in _spelled(before, field)]
            accepted[field] = (before if taken else wanted).get(field, "")
            if taken:
                message = keywords.listed(f'"{name}" is already in use' for name in taken)
                outcome = Condition("NamesAccepted", False, f"{field[0].upper()}{field[1:]}Conflict", message)
    accepted["categories"] = wanted.get("categories")
    kept = {field: value for field, value in accepted.items() if value or field in ("plural", "kind")}
    return cast(k8s.CustomResourceDefinitionNames, kept), outcome


def _established(crd: k8s.CustomResourceDefinition, has_names: bool) -> Condition:
    if not has_names:
        return Condition("Established", False, "NotAccepted", "not all names are accepted")
    if authorities.fault(crd):
        return Condition("Established", False, "InvalidCABundle", "The conversion webhook CABundle is invalid")
    return Condition("Established", True, "InitialNamesAccepted", "the initial names have been accepted")


def _non_structural(crd: k8s.CustomResourceDefinition) -> Condition:
    """Return the NonStructuralSchema condition. Only a definition stored in the days of v1beta1 can need it."""

    def violations() -> Iterator[field_errors.FieldError]:
        spec = Field(crd)["spec"]
        yield from spec["preserveUnknownFields"].showing(True).invalid("must be false")
        for version in spec["versions"]:
            if (schema := version["schema"]["openAPIV3Schema"]).is_set:
                yield from schema.check(structure.violations)

    return Condition("NonStructuralSchema", True, "Violations", keywords.listed(violations()))


def approval(crd: k8s.CustomResourceDefinition) -> Condition | None:
    """Return the approval condition for a group of the Kubernetes project, or None for any other group."""
    if not f".{crd['spec'].get('group', '')}".endswith((".k8s.io", ".kubernetes.io")):
        return None
    said = meta.annotations(crd).get(APPROVAL_ANNOTATION, "")
    demand = f'protected groups must have approval annotation "{APPROVAL_ANNOTATION}"'
    if not said:
        state = "Missing"
        message = f"{demand}, {_APPROVAL_POLICY}"
    elif said.startswith("unapproved"):
        state = "Unapproved"
        message = f"not approved: {field_errors.show(said)}"
    elif re.match(r"[a-zA-Z][a-zA-Z0-9+.-]*://[^/\s?]+($|[/?])", said):
        state = "Approved"
        message = f"approved in {said}"
    else:
        state = "Invalid"
        message = f'{demand} with either a URL or a reason starting with "unapproved", {_APPROVAL_POLICY}'
    return Condition("KubernetesAPIApprovalPolicyConformant", state == "Approved", f"{state}Annotation", message)
