"""Pure: decides what an input that is not whole means for each job."""

import dataclasses
from collections.abc import Sequence

from kubette.importer.reading.contents import KMS_KEY, Cause, Contents
from kubette.importer.wholeness import Shortcoming
from kubette.rehearsal.findings import Finding, Severity

_HIDING_ANYTHING = ("unreadable-file", "partial-dump", "failed-backup", "damaged-backup", "filtered-backup")
# A night judges a missing Secret only where a pod needs one.
_HARMLESS_TO_PODS = ("no-secrets", "foreign-objects", "changed-meanwhile")
# With one of these, pods may fail in the copy that would not in the original.
_MISLEADING = ("no-budgets", "no-pods", "missing-nodes", "missing-volumes")
_NO_BUDGETS = "The input does not show all PodDisruptionBudgets, so it was assumed that there are no others."


def combined(job: str, contents: Contents, lacking: Sequence[Shortcoming], found: Sequence[Finding]) -> list[Finding]:
    """Return the findings about the input, and then those of the job."""
    own = []
    for one in lacking:
        severity = _of_restore(one, contents) if job == "restore" else _of_other(job, one)
        cause = _NO_BUDGETS if one.rule == "no-budgets" and job == "drain" else one.cause
        if severity:
            own.append(Finding(severity, one.rule, one.subject, cause, one.change))
    if job in ("drain", "outage") and any(one.rule in _MISLEADING for one in own):
        found = [_as_doubt(one) for one in found]
    return [*own, *found]


def _as_doubt(finding: Finding) -> Finding:
    return dataclasses.replace(finding, severity=Severity.UNDECIDED) if finding.severity is Severity.FAILS else finding


def _of_other(job: str, one: Shortcoming) -> Severity | None:
    if one.rule in _HIDING_ANYTHING:
        return Severity.UNDECIDED
    if job == "upgrade":  # Each of its checks says itself what it has not seen.
        return None
    if one.rule == "no-budgets" and job == "outage":  # A lost node asks no budget.
        return None
    is_of_data = one.rule != "missing-resources" and one.subject in ("configmaps", "events", "secrets")
    is_harmless = is_of_data or one.rule in _HARMLESS_TO_PODS
    return Severity.NOTE if is_harmless else Severity.UNDECIDED


def _of_restore(one: Shortcoming, contents: Contents) -> Severity:
    if one.rule in ("unserved", "foreign-objects"):  # The backup has them, although a copy cannot.
        return Severity.NOTE
    if one.rule == "undecrypted":
        details = [each.detail for each in contents.left_out if each.cause is Cause.UNDECRYPTED]
        needs_only_kms = all(detail.startswith(KMS_KEY) for detail in details)
        is_wrong_key = contents.encryption_configurations and not needs_only_kms
        return Severity.FAILS if is_wrong_key else Severity.UNDECIDED
    return (
        Severity.UNDECIDED if one.rule in ("unverified-database", "unknown-outcome", "missing-log") else Severity.FAILS
    )
