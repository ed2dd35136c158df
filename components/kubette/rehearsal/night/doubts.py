"""Says what a simulation cannot know about the pods that it has moved, and what else their owners should hear."""

import dataclasses
from collections.abc import Iterator, Mapping

from kubette.api import admission_rules, caveats
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.gvk import GroupVersionResource
from kubette.importer import conduct, guesses, operated, original_flags, pinning, siblings
from kubette.importer.gaps import Gaps
from kubette.importer.survey import Survey
from kubette.importer.takeover import Takeover
from kubette.kubelet.hollow.adopted import needs
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night import workloads
from kubette.rehearsal.simulation.staging import STOP_S_MAX

_PODS = GroupVersionResource("", "v1", "pods")


def has_autoscaler(survey: Survey) -> bool:
    has_status = any(one.name == "cluster-autoscaler-status" for one in survey.entries("configmaps"))
    return has_status or bool(survey.entries("nodepools.karpenter.sh"))


def of_moves(survey: Survey, gaps: Gaps, moved: Mapping[str, k8s.Pod], is_drain: bool) -> Iterator[Finding]:
    """Yield the doubts and the notes. `moved` has one pod of each workload that had to leave its node."""
    live = {name: pod for name, pod in sorted(moved.items()) if not conduct.is_finished(pod)}
    if not live:
        return
    guessed = [*_of_unseen_needs(survey, gaps, live), *_of_settings(survey)]
    for workload, pod in live.items():
        guessed += _of_replacement(workload, pod)
    yield from _of_operators(live)
    if is_drain:
        yield from (*guessed, *_of_unknown_pins(survey, live), *_of_webhooks(survey), *_of_evictions(live))
    else:  # What is down in an outage is decided in its first moment. A guess can only change what comes back.
        yield from (dataclasses.replace(one, severity=Severity.NOTE) for one in guessed)


def _of_unseen_needs(survey: Survey, gaps: Gaps, moved: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    """A running pod does not show whether the Secret that it has started with is still there."""
    for resource in sorted({"configmaps", "secrets"}.intersection(gaps.resources)):
        known = {f"{one.namespace}/{one.name}" for one in survey.entries(resource)}
        known |= {one.name for one in survey.contents.left_out if one.resource == resource}
        unseen = []
        for pod in moved.values():
            unseen += [f"{meta.namespace(pod)}/{one.name}" for one in needs.of(pod) if one.resource == resource]
        if unseen := [name for name in unseen if name not in known]:
            text = f"Replacements need {caveats.abridged(unseen)}, which the input does not have."
            yield Finding(Severity.UNDECIDED, "not-seen", resource, text, "Check that they exist.")


def _of_settings(survey: Survey) -> Iterator[Finding]:
    if "config" in original_flags.of(survey, "kube-scheduler").flags:
        text = "The scheduler has a configuration file, so it may put replicas together that are spread here."
        yield Finding(Severity.UNDECIDED, "scheduler-differs", "kube-scheduler", text, "Read that file.")
    if dropped := [one for one in Takeover(survey).dropped if one.startswith("the admission configuration")]:
        text = f"A replacement may be refused by what the rehearsal lacks: {'; '.join(dropped)}."
        change = "Add an archive of a control plane's /etc/kubernetes with --from."
        yield Finding(Severity.UNDECIDED, "admission-differs", "kube-apiserver", text, change)


def _of_unknown_pins(survey: Survey, moved: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    doubtful = {owner.lower().replace(" ", "/") for owner in pinning.doubtful_owners(survey)}
    for workload in sorted(doubtful & moved.keys()):
        text = "The input does not show whether its operator ties each pod to a node."
        yield Finding(Severity.UNDECIDED, "pin-not-seen", workload, text, "Dump with --show-managed-fields.")


def _of_replacement(workload: str, pod: k8s.Pod) -> Iterator[Finding]:
    if workloads.kind_of(workload) == "pod":
        return
    if assumed := siblings.needs_of_node(pod):
        yield Finding(Severity.UNDECIDED, "needs-of-node", workload, " ".join(assumed), "Check that on your nodes.")
    scheduler = pod["spec"].get("schedulerName", "default-scheduler")
    if scheduler != "default-scheduler":
        text = f"The default scheduler has placed its replacements here, and {scheduler} may decide otherwise."
        yield Finding(Severity.UNDECIDED, "scheduler-differs", workload, text, "Check that scheduler's rules.")


def _of_operators(moved: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    owners = {name: meta.controller_of(pod) for name, pod in moved.items()}
    if names := [name for name, owner in owners.items() if owner and not operated.has_controller(owner)]:
        text = f"No operator runs here. It is assumed to replace the pods of {caveats.abridged(names)} as they were."
        yield Finding(Severity.NOTE, "operator-guessed", "pods", text, "Read what the operator does in a drain.")


def _of_webhooks(survey: Survey) -> Iterator[Finding]:
    """Webhooks have admitted the pods that exist, so they will admit their like. But none has seen an eviction."""
    configurations = [one for resource in guesses.WEBHOOKS for one in survey.objects(resource)]
    for hook in (hook for one in configurations for hook in one.get("webhooks") or ()):
        if any(map(_covers_evictions, hook.get("rules") or ())):
            text = "It judges evictions, and is not called here. It may hold the drain."
            change = "Ask it with kubectl drain --dry-run=server."
            yield Finding(Severity.UNDECIDED, "webhook-not-called", f"webhook/{hook['name']}", text, change)


def _covers_evictions(rule: admission_rules.Rule) -> bool:
    return admission_rules.covers_some_version(rule, "CREATE", _PODS, "eviction", is_namespaced=True)


def _of_evictions(moved: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    if with_data := [name for name, pod in moved.items() if _has_empty_dir(pod)]:
        text = f"These lose what is in their emptyDir, and kubectl refuses that unasked: {caveats.abridged(with_data)}."
        yield Finding(Severity.NOTE, "empty-dir", "pods", text, "Save what you need, and pass --delete-emptydir-data.")
    for workload, pod in moved.items():
        grace_s = pod["spec"].get("terminationGracePeriodSeconds", 0)
        if grace_s > STOP_S_MAX:
            text = f"Each pod may take {timestamps.human_duration(grace_s)} to stop, which the times here leave out."
            yield Finding(Severity.NOTE, "long-grace", workload, text, "Plan for that time.")
        if workloads.kind_of(workload) == "job":
            yield Finding(Severity.NOTE, "job-evicted", workload, "Its running pod loses its work.", "Let it finish.")


def _has_empty_dir(pod: k8s.Pod) -> bool:
    return any("emptyDir" in volume for volume in pod["spec"].get("volumes") or ())
