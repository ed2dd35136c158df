"""Pure: decides which signals are below their thresholds, and which pod to evict first (upstream's eviction).

A condition set by pressure stays for `transition_s` after the signal is good again, so that it does not flap.
"""

import dataclasses
import re
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field

from kubette.api import pod_resources
from kubette.apimachinery import k8s, quantity
from kubette.component_base.cli.flags import parse_duration
from kubette.kubelet.pods import pod_spec
from kubette.stdx import derived
from kubette.stdx.mappings import get_in

HARD_DEFAULTS = {
    "memory.available": "100Mi",
    "nodefs.available": "10%",
    "nodefs.inodesFree": "5%",
    "imagefs.available": "15%",
    "imagefs.inodesFree": "5%",
}
CONDITION_OF = {
    "memory.available": "MemoryPressure",
    "nodefs.available": "DiskPressure",
    "nodefs.inodesFree": "DiskPressure",
    "imagefs.available": "DiskPressure",
    "imagefs.inodesFree": "DiskPressure",
    "containerfs.available": "DiskPressure",
    "containerfs.inodesFree": "DiskPressure",
    "pid.available": "PIDPressure",
    "allocatableMemory.available": "MemoryPressure",
}
RESOURCE_OF = {"MemoryPressure": "memory", "DiskPressure": "ephemeral-storage", "PIDPressure": "pids"}
EVICTED = "Evicted"


@dataclass(frozen=True, slots=True)
class Signal:
    """Holds the available amount of a resource, and its capacity."""

    available: int
    capacity: int


@dataclass(frozen=True, slots=True)
class Threshold:
    """An eviction threshold. It is met below `limit`, which is a quantity or a percentage.

    A soft threshold must stay met for `grace_s`.
    """

    signal: str
    limit: str
    grace_s: float | None = None  # None means a hard threshold.
    reclaim: str = ""  # how much an eviction must free beyond the limit
    evicts: bool = True  # False: it only sets the node's condition

    @property
    def resource(self) -> str:
        """Return the resource that an eviction for this threshold frees."""
        return "inodes" if "inodesFree" in self.signal else RESOURCE_OF[CONDITION_OF[self.signal]]

    def value(self, capacity: int) -> int:
        return threshold_value(self.limit, capacity)


@dataclass(frozen=True, slots=True)
class Use:
    """How much a pod uses of one resource, in all and by container. Its volumes count only in the total."""

    total: int
    containers: Mapping[str, int] = field(default_factory=dict)


def as_default(threshold: Threshold) -> Threshold:
    """Adjust a threshold that the user has not set, so that a hard disk threshold evicts no pods.

    A machine shares the host's disk, and nobody should lose pods because that disk is full.
    """
    return dataclasses.replace(
        threshold, evicts=threshold.grace_s is not None or CONDITION_OF[threshold.signal] != "DiskPressure"
    )


def parse_thresholds(
    hard: Mapping[str, str], soft: Mapping[str, str], grace_periods: Mapping[str, str], reclaims: Mapping[str, str]
) -> tuple[Threshold, ...]:
    """Combine the configuration's four tables into thresholds. Raises ValueError in upstream's words."""
    for signal in (*soft, *grace_periods, *reclaims):
        _check_signal(signal)
    for signal, amount in reclaims.items():
        _check_reclaim(signal, amount)
    found = [
        Threshold(signal, limit, None, reclaims.get(signal, ""))
        for signal, limit in hard.items()
        if _checked(signal, limit)
    ]
    for signal, limit in soft.items():
        if not _checked(signal, limit):
            continue
        if signal not in grace_periods:
            raise ValueError(f"grace period must be specified for the soft eviction threshold {signal}")
        grace_s = parse_duration(grace_periods[signal])
        if grace_s < 0:
            raise ValueError(
                f"invalid eviction grace period specified: {grace_periods[signal]}, must be a positive value"
            )
        found.append(Threshold(signal, limit, grace_s, reclaims.get(signal, "")))
    return tuple(found)


def _check_signal(signal: str) -> None:
    if signal not in CONDITION_OF:
        raise ValueError(f"unsupported eviction signal {signal}")


def _percentage(text: str) -> float:
    if not re.fullmatch(r"[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?%", text, re.ASCII):
        raise ValueError(f'strconv.ParseFloat: parsing "{text[:-1]}": invalid syntax')
    return float(text[:-1])


def _check_reclaim(signal: str, amount: str) -> None:
    if amount.endswith("%"):
        if _percentage(amount) <= 0:
            raise ValueError(f"eviction percentage minimum reclaim {signal} must be positive: {amount}")
    elif quantity.parse(amount).value < 0:
        raise ValueError(f"negative eviction minimum reclaim specified for {signal}")


def _checked(signal: str, limit: str) -> bool:
    """Validate a threshold and return whether it is enabled. 0% and 100% disable it. Raises ValueError."""
    _check_signal(signal)
    if limit in ("0%", "100%"):
        return False
    if limit.endswith("%"):
        share = _percentage(limit)
        if share < 0:
            raise ValueError(f"eviction percentage threshold {signal} must be >= 0%: {limit}")
        if share > 100:
            raise ValueError(f"eviction percentage threshold {signal} must be <= 100%: {limit}")
    elif quantity.parse(limit).value <= 0:
        raise ValueError(f"eviction threshold {signal} must be positive: {limit}")
    return True


def threshold_value(text: str, capacity: int) -> int:
    """Convert a quantity such as `100Mi`, or a percentage of the capacity, to a number."""
    if text.endswith("%"):
        return int(capacity * float(text[:-1]) / 100)
    return quantity.parse(text).value


def thresholds_met(
    thresholds: Iterable[Threshold], signals: Mapping[str, Signal], before: Container[Threshold] = ()
) -> list[Threshold]:
    """Return the thresholds that are met, memory first.

    A threshold that was met `before` stays met until its minimum reclaim is available as well.
    """
    met = []
    for threshold in thresholds:
        signal = signals.get(threshold.signal)
        if signal is None:
            continue
        wanted = threshold.value(signal.capacity)
        if threshold.reclaim and threshold in before:
            wanted += threshold_value(threshold.reclaim, signal.capacity)
        if signal.available < wanted:
            met.append(threshold)
    return sorted(met, key=lambda one: (one.signal != "memory.available", one.signal))


@dataclass(slots=True)
class PressureState:
    """Remembers when each condition was last seen."""

    transition_s: float
    last_seen: dict[str, float] = field(default_factory=derived.Dict)

    def observe(self, met: Iterable[Threshold], now: float) -> None:
        for threshold in met:
            self.last_seen[CONDITION_OF[threshold.signal]] = now

    def has(self, condition: str, now: float) -> bool:
        seen = self.last_seen.get(condition)
        return seen is not None and now - seen < self.transition_s

    def conditions(self, now: float) -> list[str]:
        return [condition for condition in RESOURCE_OF if self.has(condition, now)]


def rank(pods: Iterable[k8s.Pod], resource: str, usage: Mapping[str, int]) -> list[k8s.Pod]:
    """Sort pods for eviction: by lack of statistics, by exceeding their request, by priority, and by the excess.

    `usage` is by uid. Critical pods are left out. Nobody can request inodes or process ids.
    """

    def order(pod: k8s.Pod) -> tuple[bool, bool, int, int]:
        uid = pod_spec.uid(pod)
        request = pod_resources.total(pod["spec"], "requests").get(resource, quantity.zero())
        above = usage.get(uid, 0) - request.value
        return uid in usage, above <= 0 and resource != "pids", pod_spec.priority(pod), -above

    return sorted((p for p in pods if not pod_spec.is_critical(p)), key=order)


def message(threshold: Threshold, available: int, pod: k8s.Pod, usage: Mapping[str, int], capacity: int = 0) -> str:
    """Return the status message of an evicted pod. `usage` says how much of the resource each container used."""
    resource = threshold.resource
    limit = quantity.of(threshold.value(capacity)) if threshold.limit.endswith("%") else quantity.parse(threshold.limit)
    left = quantity.of(available) if resource in ("inodes", "pids") else _binary(available)
    text = f"The node was low on resource: {resource}. Threshold quantity: {limit}, available: {left}. "
    if resource == "memory" and (request := _request(pod["spec"], resource)) != "0":
        used = _binary(sum(usage.values()))
        text += (
            f"Pod {pod_spec.name(pod)} was using {used}, request is {request}, has larger consumption of {resource}. "
        )
    for container in _offenders(pod, resource, usage):
        used = _binary(usage[container["name"]])
        request = _request(container, resource)
        text += (
            f"Container {container['name']} was using {used}, request is {request}, has larger "
            f"consumption of {resource}. "
        )
    return text


def annotations(pod: k8s.Pod, resource: str, usage: Mapping[str, int]) -> dict[str, str]:
    """Return the annotations of the Evicted event."""
    names = [container["name"] for container in _offenders(pod, resource, usage)]
    found = {
        "offending_containers": ",".join(names),
        "offending_containers_usage": ",".join(_binary(usage[name]) for name in names),
        "starved_resource": resource,
    }
    if resource == "memory" and _request(pod["spec"], resource) != "0":
        found["offending_pod"] = pod_spec.name(pod)
        found["offending_pod_usage"] = _binary(sum(usage.values()))
    return found


def _offenders(pod: k8s.Pod, resource: str, usage: Mapping[str, int]) -> list[k8s.Container]:
    if resource not in ("memory", "ephemeral-storage"):
        return []
    containers = [*pod_spec.containers(pod), *pod_spec.init_containers(pod)]
    return [c for c in containers if usage.get(c["name"], 0) > quantity.parse(_request(c, resource)).value]


def _request(owner: k8s.Container | k8s.PodSpec, resource: str) -> str:
    return str(get_in(owner, "resources", "requests", resource, default="0"))


def _binary(amount: int) -> str:
    return str(quantity.of(amount, quantity.BINARY_SI))
