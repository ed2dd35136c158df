"""Pure: a Job's podFailurePolicy: what a failed pod means for the job."""

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

FAIL_JOB = "FailJob"
IGNORE = "Ignore"
COUNT = "Count"
FAIL_INDEX = "FailIndex"


def _matches_exit_code(rule: k8s.PodFailurePolicyOnExitCodesRequirement, pod: k8s.Pod) -> tuple[str, int] | None:
    """Return the name and the exit code of a terminated container that the rule matches."""
    for statuses in (status(pod).get("containerStatuses"), status(pod).get("initContainerStatuses")):
        for container in statuses or ():
            terminated = get_in(container, "state", "terminated")
            if not terminated or (terminated.get("exitCode") or 0) == 0:
                continue
            if rule.get("containerName") and rule["containerName"] != container["name"]:
                continue
            inside = terminated["exitCode"] in rule.get("values", [])
            if inside == (rule["operator"] == "In"):
                return container["name"], terminated["exitCode"]
    return None


def _matches_condition(pattern: k8s.PodFailurePolicyOnPodConditionsPattern, pod: k8s.Pod) -> bool:
    condition = meta.condition(pod, pattern["type"])
    return condition is not None and condition.get("status") == pattern.get("status", "True")


def _first_match(job: k8s.Job, pod: k8s.Pod) -> tuple[int, k8s.PodFailurePolicyRule] | None:
    for index, rule in enumerate(get_in(spec(job), "podFailurePolicy", "rules") or []):
        if "onExitCodes" in rule and _matches_exit_code(rule["onExitCodes"], pod):
            return index, rule
        if any(_matches_condition(p, pod) for p in rule.get("onPodConditions") or []):
            return index, rule
    return None


def action(job: k8s.Job, pod: k8s.Pod) -> str:
    """Return the action of the first matching rule. If no rule matches, the failure is counted."""
    found = _first_match(job, pod)
    return found[1]["action"] if found is not None else COUNT


def failure_message(job: k8s.Job, pod: k8s.Pod) -> str:
    """Return upstream's text when the pod fails the whole job, else empty."""
    found = _first_match(job, pod)
    if found is None or found[1]["action"] != FAIL_JOB:
        return ""
    index, rule = found
    name = meta.key(pod)
    exit_code = _matches_exit_code(rule["onExitCodes"], pod) if "onExitCodes" in rule else None
    if exit_code is not None:
        return (
            f"Container {exit_code[0]} for pod {name} failed with exit code {exit_code[1]} matching FailJob rule "
            f"at index {index}"
        )
    matched = next(p for p in rule.get("onPodConditions") or [] if _matches_condition(p, pod))
    return f"Pod {name} has condition {matched['type']} matching FailJob rule at index {index}"
