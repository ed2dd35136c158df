"""Pure: a Job's successPolicy: which indexes are enough (success_policy.go)."""

from kubette.apimachinery import k8s
from kubette.kube_controller_manager.job import indexes
from kubette.kube_controller_manager.objects import spec
from kubette.stdx.mappings import get_in


def met(job: k8s.Job, succeeded: set[int]) -> str:
    """Return upstream's text for the first rule that is met, else empty."""
    completions = spec(job).get("completions") or 0
    for number, rule in enumerate(get_in(spec(job), "successPolicy", "rules") or []):
        wanted = rule.get("succeededCount")
        if rule.get("succeededIndexes"):
            named = indexes.parse(rule["succeededIndexes"], completions)
            needed = len(named) if wanted is None else min(len(named), int(wanted))
            reached = bool(named) and len(named & succeeded) >= needed
        else:
            reached = wanted is not None and len(succeeded) >= int(wanted)
        if reached and succeeded:
            return f"Matched rules at index {number}"
    return ""
