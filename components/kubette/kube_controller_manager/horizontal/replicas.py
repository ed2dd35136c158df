"""Pure: how many replicas one metric asks for (upstream: replica_calculator.go).

Pods that are not ready yet, or whose value is missing, are counted against the direction of the change. They count as
idle in a scale-up and as fully loaded in a scale-down, so that a starting pod causes no scaling.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from kubette.api import changes, pod_resources
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta, quantity, timestamps
from kubette.kube_controller_manager.objects import spec, status
from kubette.kube_controller_manager.pods import sidecars
from kubette.stdx.mappings import get_in

NO_PODS = "no pods returned by selector while calculating replica count"


class NoMetrics(Exception):
    """The metric is unavailable. The message is upstream's."""


@dataclass(frozen=True, slots=True)
class Value:
    """A pod's metric in milli-units, taken over the `window` that ended at `at`."""

    milli: int
    at: float = 0.0
    window_s: float = 60.0


@dataclass(frozen=True, slots=True)
class Tolerance:
    """How far a metric may be below or above its target, as a fraction of the target, before the count changes."""

    down: float
    up: float


def tolerance_of(hpa_spec: k8s.HorizontalPodAutoscalerSpec, default: float) -> Tolerance:
    rules = hpa_spec.get("behavior") or {}

    def of(direction: str) -> float:
        given = get_in(rules, direction, "tolerance")
        return default if given is None else quantity.parse(given).nanos / 10**9

    return Tolerance(down=of("scaleDown"), up=of("scaleUp"))


@dataclass(frozen=True, slots=True)
class Settings:
    """These are the current time, the release, and the values of three `--horizontal-pod-autoscaler-*` flags."""

    now: float = 0.0
    cpu_initialization_s: float = 300.0
    initial_readiness_s: float = 30.0
    tolerance: float | Tolerance = 0.1
    minor: int = NEWEST_MINOR


@dataclass(slots=True)
class Groups:
    """The names of the pods, grouped by how their metrics may be used."""

    ready: int = 0
    unready: set[str] = field(default_factory=set)
    missing: set[str] = field(default_factory=set)
    ignored: set[str] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class Proposal:
    """A proposed replica count, and the metric's current value as a percentage of the requests and per pod."""

    replicas: int
    utilization: int = 0
    average_milli: int = 0


def group(pods: Iterable[k8s.Pod], values: Mapping[str, Value], resource: str, settings: Settings) -> Groups:
    found = Groups()
    for pod in pods:
        name = meta.name(pod)
        phase = status(pod).get("phase")
        if meta.is_being_deleted(pod) or phase == "Failed":
            found.ignored.add(name)
        elif phase == "Pending":
            found.unready.add(name)
        elif name not in values:
            found.missing.add(name)
        elif resource == "cpu" and _starts(pod, values[name], settings):
            found.unready.add(name)
        else:
            found.ready += 1
    return found


def _starts(pod: k8s.Pod, value: Value, settings: Settings) -> bool:
    """Return whether the pod was still starting when measured. Its CPU usage then says nothing about its load."""
    condition = meta.condition(pod, "Ready")
    started = status(pod).get("startTime")
    if condition is None or started is None:
        return True
    began = timestamps.parse_time(started)
    changed = timestamps.parse_time(condition.get("lastTransitionTime") or started)
    if began + settings.cpu_initialization_s > settings.now:
        return condition.get("status") == "False" or value.at < changed + value.window_s
    return condition.get("status") == "False" and began + settings.initial_readiness_s > changed


def requests_of(
    pods: Iterable[k8s.Pod], resource: str, container: str = "", minor: int = NEWEST_MINOR
) -> dict[str, int]:
    """Return each pod's request in milli-units. Raises NoMetrics for a pod without a request."""
    return {meta.name(pod): _request(pod, resource, container, minor) for pod in pods}


def _request(pod: k8s.Pod, resource: str, container: str, minor: int) -> int:
    pod_level = {} if container else get_in(spec(pod), "resources", "requests") or {}
    if resource in pod_level and changes.AUTOSCALER_IGNORES_OVERHEAD.is_in(minor):
        return pod_resources.total(spec(pod), "requests", with_overhead=False)[resource].milli_value
    if pod_level and not changes.AUTOSCALER_IGNORES_OVERHEAD.is_in(minor):
        whole = pod_resources.total(spec(pod), "requests").get(resource)
        if whole is None:
            raise NoMetrics(f"missing pod-level request for {resource} in Pod {meta.name(pod)}")
        return whole.milli_value
    counted = [one for one in [*spec(pod)["containers"], *sidecars(pod)] if container in ("", one["name"])]
    if not counted:
        raise NoMetrics(f"container {container} not found in Pod {meta.name(pod)}")
    total = 0
    for one in counted:
        amount = get_in(one, "resources", "requests", resource)
        if amount is None:
            raise NoMetrics(f"missing request for {resource} in container {one['name']} of Pod {meta.name(pod)}")
        total += quantity.parse(amount).milli_value
    return total


def _usable(pods: Sequence[k8s.Pod], values: Mapping[str, Value], groups: Groups) -> dict[str, int]:
    """Return the values of the pods that are neither starting nor ending. Raises NoMetrics if there is none."""
    if not pods:
        raise NoMetrics(NO_PODS)
    left_out = groups.unready | groups.ignored
    found = {name: value.milli for name, value in values.items() if name not in left_out}
    if not found:
        raise NoMetrics("did not receive metrics for targeted pods (pods might be unready)")
    return found


def by_utilization(
    current: int,
    target_percent: int,
    pods: Iterable[k8s.Pod],
    values: Mapping[str, Value],
    resource: str,
    settings: Settings,
    container: str = "",
) -> Proposal:
    """Propose a count from the pods' usage as a percentage of their requests. Raises NoMetrics."""
    pods = list(pods)
    groups = group(pods, values, resource, settings)
    usable = _usable(pods, values, groups)
    requests = requests_of(pods, resource, container, settings.minor)
    utilization, average = _utilization(usable, requests)
    ratio = utilization / target_percent
    fallback = max(100, target_percent)
    for name in groups.missing if ratio != 1 else ():
        usable[name] = 0 if ratio > 1 else requests[name] * fallback // 100
    if ratio > 1:
        usable.update(dict.fromkeys(groups.unready, 0))
    adjusted = _utilization(usable, requests)[0] / target_percent
    return Proposal(_decide(current, ratio, adjusted, groups, len(usable), settings.tolerance), utilization, average)


def by_average(
    current: int,
    target_milli: int,
    pods: Iterable[k8s.Pod],
    values: Mapping[str, Value],
    resource: str,
    settings: Settings,
) -> Proposal:
    """Propose a count from the average value of the pods. Raises NoMetrics."""
    pods = list(pods)
    groups = group(pods, values, resource, settings)
    usable = _usable(pods, values, groups)
    average = sum(usable.values()) // len(usable)
    ratio = average / target_milli
    for name in groups.missing if ratio != 1 else ():
        usable[name] = 0 if ratio > 1 else target_milli
    if ratio > 1:
        usable.update(dict.fromkeys(groups.unready, 0))
    adjusted = sum(usable.values()) // len(usable) / target_milli
    return Proposal(_decide(current, ratio, adjusted, groups, len(usable), settings.tolerance), average_milli=average)


def by_total(current: int, ready: int, value_milli: int, target_milli: int, tolerance: float | Tolerance) -> Proposal:
    """Propose a count from one value for the whole target, which is an object metric or an external one."""
    ratio = value_milli / target_milli
    if current == 0:
        return Proposal(math.ceil(ratio), average_milli=value_milli)
    return Proposal(current if _is_close(ratio, tolerance) else math.ceil(ratio * ready), average_milli=value_milli)


def by_total_average(current: int, value_milli: int, target_milli: int, tolerance: float | Tolerance) -> Proposal:
    """Propose a count from one value that the replicas share equally."""
    share = value_milli / max(current, 1)
    replicas = (
        current if current and _is_close(share / target_milli, tolerance) else math.ceil(value_milli / target_milli)
    )
    return Proposal(replicas, average_milli=math.ceil(share))


def _decide(
    current: int, ratio: float, adjusted: float, groups: Groups, count: int, tolerance: float | Tolerance
) -> int:
    if not groups.missing and not (groups.unready and ratio > 1):
        return current if _is_close(ratio, tolerance) else math.ceil(ratio * groups.ready)
    if _is_close(adjusted, tolerance) or (ratio < 1) != (adjusted < 1):
        return current
    wanted = math.ceil(adjusted * count)
    # The values assumed for missing pods must not reverse the change.
    return current if (adjusted < 1) == (wanted > current) else wanted


def _is_close(ratio: float, tolerance: float | Tolerance) -> bool:
    if isinstance(tolerance, Tolerance):
        return 1 - tolerance.down <= ratio <= 1 + tolerance.up
    return 1 - tolerance <= ratio <= 1 + tolerance


def _utilization(values: Mapping[str, int], requests: Mapping[str, int]) -> tuple[int, int]:
    """Return the usage as a percentage of the requests, and the average in milli-units."""
    known = {name: milli for name, milli in values.items() if name in requests}
    requested = sum(requests[name] for name in known)
    if not requested:
        raise NoMetrics("no metrics returned matched known pods")
    return sum(known.values()) * 100 // requested, sum(known.values()) // len(known)
