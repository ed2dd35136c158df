"""Decides whether a new pod may run, and which pods must make room for it (kubelet's admit handlers).

A restarted kubelet checks its running pods again, as upstream's does.
"""

from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.kubelet.decisions import admission, app_armor, preemption
from kubette.kubelet.decisions.admission import Rejection
from kubette.kubelet.node import machine
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

NO_STRICT_GROUPS = Rejection(
    "SupplementalGroupsPolicyNotSupported", "SupplementalGroupsPolicy=Strict is not supported in this node"
)
NO_APP_ARMOR = Rejection("AppArmor", "Cannot enforce AppArmor: AppArmor is not enabled on the host")


@dataclass(frozen=True, slots=True)
class Verdict:
    """Without a rejection the pod is admitted, and the `victims` are preempted for the lack of `resource`."""

    rejection: Rejection | None = None
    victims: list[k8s.Pod] = field(default_factory=list)
    resource: str = ""


def judge(node: NodeState, pod: k8s.Pod, active: list[k8s.Pod], now: float) -> Verdict:
    """Decide whether to admit a pod. Pods carry their allocated resources. `now` is the cluster's monotonic time."""
    if pod_spec.is_deleted(pod):
        return Verdict()
    if not pod_spec.has_begun(pod) and (rejection := _first_start(node, pod, now)):
        return Verdict(rejection)
    others = [other for other in active if pod_spec.uid(other) != pod_spec.uid(pod)]
    # A critical pod preempts others only if resources are all that it lacks.
    is_critical = pod_spec.is_critical(pod)
    if rejection := node.admit(pod, others, counts_resources=not is_critical):
        return Verdict(rejection)
    lacking = admission.shortages(pod, others, node.allocatable()) if is_critical else []
    shortages = [shortage for shortage in lacking if not admission.is_excused(pod, shortage)]
    if not shortages:
        return Verdict()
    try:
        victims = preemption.victims(pod, others, shortages)
    except preemption.NoVictims as error:
        return Verdict(Rejection("UnexpectedAdmissionError", str(error)))
    return Verdict(None, victims, shortages[0].resource)


def _first_start(node: NodeState, pod: k8s.Pod, now: float) -> Rejection | None:
    """Check for the reasons that keep a pod from starting, but do not stop a running pod."""
    if app_armor.is_required(pod) and not machine.has_app_armor():
        return NO_APP_ARMOR
    is_strict = get_in(pod["spec"], "securityContext", "supplementalGroupsPolicy") == "Strict"
    # Until the runtime has answered, nothing is known of its abilities.
    lacks_strict_groups = node.runtime_conditions and not node.abilities.strict_groups
    if is_strict and lacks_strict_groups and changes.REFUSES_UNSUPPORTED_STRICT_GROUPS.is_in(version.minor()):
        return NO_STRICT_GROUPS
    return admission.under_pressure(pod, node.evicting.conditions(now))
