"""Decides whether a new pod may run, and which pods must make room for it (kubelet's admit handlers).

A restarted kubelet checks its running pods again, as upstream's does.
"""

from dataclasses import dataclass, field, replace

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
    waived: Rejection | None = None  # Upstream would reject the pod for this, but it is static and runs here.


def judge(node: NodeState, pod: k8s.Pod, active: list[k8s.Pod], now: float) -> Verdict:
    """Decide whether to admit a pod. Pods carry their allocated resources. `now` is the cluster's monotonic time."""
    verdict = _judge(node, pod, active, now)
    if not pod_spec.is_static(pod):
        return verdict
    # An edited manifest gives a new pod, which may arrive while the one that it replaces is still there.
    others = [one for one in active if one not in verdict.victims and pod_spec.key(one) != pod_spec.key(pod)]
    return replace(verdict, waived=node.misfit(pod, others))


def _judge(node: NodeState, pod: k8s.Pod, active: list[k8s.Pod], now: float) -> Verdict:
    if pod_spec.is_deleted(pod):
        return Verdict()
    if not pod_spec.has_begun(pod) and (rejection := _first_start(node, pod, now)):
        return Verdict(rejection)
    others = [other for other in active if pod_spec.uid(other) != pod_spec.uid(pod)]
    shortages = admission.shortages(pod, others, node.allocatable()) if pod_spec.is_critical(pod) else []
    if not shortages:
        return Verdict(node.admit(pod, others))
    try:
        victims = preemption.victims(pod, others, shortages)
    except preemption.NoVictims as error:
        # A static pod runs all the same, because the control plane must come up on a small host too.
        return Verdict() if pod_spec.is_static(pod) else Verdict(Rejection("UnexpectedAdmissionError", str(error)))
    if rejection := node.admit(pod, [other for other in others if other not in victims]):
        return Verdict(rejection)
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
