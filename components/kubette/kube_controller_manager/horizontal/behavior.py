"""Pure: the stabilization windows and policies that limit how fast a workload scales (KEP-853, horizontal.go)."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s

IN_RANGE = ("DesiredWithinRange", "the desired count is within the acceptable range")
TOO_FEW = ("TooFewReplicas", "the desired replica count is less than the minimum replica count")
TOO_MANY = ("TooManyReplicas", "the desired replica count is more than the maximum replica count")
_UP_LIMIT = ("ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate")
_DOWN_LIMIT = ("ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate")

_UP: k8s.HPAScalingRules = {
    "stabilizationWindowSeconds": 0,
    "selectPolicy": "Max",
    "policies": [
        {"type": "Pods", "value": 4, "periodSeconds": 15},
        {"type": "Percent", "value": 100, "periodSeconds": 15},
    ],
}
_DOWN: k8s.HPAScalingRules = {
    "selectPolicy": "Max",
    "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}],
}


@dataclass(slots=True)
class History:
    """Records past recommendations as (time, replicas), and past scaling as (time, change)."""

    recommended: list[tuple[float, int]] = field(default_factory=list)
    changes: list[tuple[float, int]] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The number of replicas that the limits allow.

    `limit` has the reason and message of the ScalingLimited condition.
    """

    replicas: int
    limited: bool
    limit: tuple[str, str]
    stabilized: str = ""  # "ScaleUpStabilized" and the like, when the window decided


def normalize(
    hpa_spec: k8s.HorizontalPodAutoscalerSpec,
    history: History,
    current: int,
    desired: int,
    now: float,
    downscale_stabilization_s: float,
) -> Outcome:
    """Return the desired count after windows and policies; remembers the recommendation."""
    low = hpa_spec.get("minReplicas", 1)
    high = hpa_spec["maxReplicas"]
    rules = hpa_spec.get("behavior")
    if rules is None:
        # Without `behavior`, the highest recent recommendation holds, and one step at most doubles the count or raises
        # it to four.
        stable = _remember(history, desired, now, 0, downscale_stabilization_s)[1]
        stabilized = "" if stable == desired else "ScaleDownStabilized"
        floor = 0
        ceiling = max(2 * current, 4)
    else:
        up = _UP | (rules.get("scaleUp") or {})
        down = _DOWN | (rules.get("scaleDown") or {})
        window_up_s = up.get("stabilizationWindowSeconds") or 0
        window_down_s = down.get("stabilizationWindowSeconds", downscale_stabilization_s)
        least, most = _remember(history, desired, now, window_up_s, window_down_s)
        stable = min(max(current, least), most)
        direction = "ScaleUpStabilized" if desired >= current else "ScaleDownStabilized"
        stabilized = "" if stable == desired else direction
        # A policy that is used up holds the count where it is. It never reverses the change.
        floor = min(current, _floor(down, history.changes, current, now))
        ceiling = max(current, _ceiling(up, history.changes, current, now))
    if stable > min(ceiling, high):
        return Outcome(min(ceiling, high), True, _UP_LIMIT if ceiling < high else TOO_MANY, stabilized)
    if stable < max(floor, low):
        return Outcome(max(floor, low), True, _DOWN_LIMIT if floor > low else TOO_FEW, stabilized)
    return Outcome(stable, False, IN_RANGE, stabilized)


def _remember(history: History, desired: int, now: float, window_up: float, window_down: float) -> tuple[int, int]:
    """Record a recommendation. Return the lowest of the scale-up window and the highest of the scale-down window."""
    least = desired
    most = desired
    keep = max(window_up, window_down)
    history.recommended = [(at, count) for at, count in history.recommended if at > now - keep]
    for at, count in history.recommended:
        if at > now - window_up:
            least = min(least, count)
        if at > now - window_down:
            most = max(most, count)
    history.recommended.append((now, desired))
    return least, most


def _ceiling(rules: k8s.HPAScalingRules, changes: Sequence[tuple[float, int]], current: int, now: float) -> int:
    if rules.get("selectPolicy") == "Disabled":
        return current
    limits: list[int] = []
    for policy in rules["policies"]:
        begun_with = current - _recent(changes, now, policy["periodSeconds"])
        value = policy["value"]
        limits.append(begun_with + value if policy["type"] == "Pods" else math.ceil(begun_with * (1 + value / 100)))
    return min(limits) if rules.get("selectPolicy") == "Min" else max(limits)


def _floor(rules: k8s.HPAScalingRules, changes: Sequence[tuple[float, int]], current: int, now: float) -> int:
    if rules.get("selectPolicy") == "Disabled":
        return current
    limits: list[int] = []
    for policy in rules["policies"]:
        begun_with = current - _recent(changes, now, policy["periodSeconds"])
        value = policy["value"]
        limits.append(begun_with - value if policy["type"] == "Pods" else int(begun_with * (1 - value / 100)))
    return max(limits) if rules.get("selectPolicy") == "Min" else min(limits)


def _recent(changes: Sequence[tuple[float, int]], now: float, period_s: float) -> int:
    return sum(change for at, change in changes if at > now - period_s)
