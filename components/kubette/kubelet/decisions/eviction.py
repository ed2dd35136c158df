"""Pure: pressure of the node: which signals are below their threshold, and which pod goes first (upstream's eviction).

A condition set by pressure stays for `transition_s` after the signal is good again, so that it does not flap.
"""

import re
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field

from kubette.api import pod_resources
from kubette.apimachinery import quantity
from kubette.component_base.flags import parse_duration
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_spec import Pod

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
    """What is left of what there is."""

    available: int
    capacity: int


@dataclass(frozen=True, slots=True)
class Threshold:
    """Less than `limit` (a quantity, or a percentage of what there is) is too little. A soft one has to be met for `grace_s`."""

    signal: str
    limit: str
    grace_s: float | None = None  # None: hard
    reclaim: str = ""  # how much more than the limit an eviction has to bring

    def value(self, capacity: int) -> int:
        return threshold_value(self.limit, capacity)


def parse_pairs(text: str) -> dict[str, str]:
    """`memory.available<100Mi,nodefs.available<10%`, as the flag has them. Raises ValueError in upstream's words."""
    pairs = [part.partition("<") for part in text.split(",") if part]
    if not all(angle for _, angle, _ in pairs):
        raise ValueError("malformed pair, expect string<string")
    return {name.strip(): limit.strip() for name, _, limit in pairs}


def parse_thresholds(
    hard: Mapping[str, str], soft: Mapping[str, str], grace_periods: Mapping[str, str], reclaims: Mapping[str, str]
) -> tuple[Threshold, ...]:
    """What the configuration's four tables mean together. Raises ValueError in upstream's words."""
    for signal in (*soft, *grace_periods, *reclaims):
        _check_signal(signal)
    found = [Threshold(signal, limit, None, reclaims.get(signal, "")) for signal, limit in hard.items() if _checked(signal, limit)]
    for signal, limit in soft.items():
        if not _checked(signal, limit):
            continue
        if signal not in grace_periods:
            raise ValueError(f"grace period must be specified for the soft eviction threshold {signal}")
        grace_s = parse_duration(grace_periods[signal])
        if grace_s < 0:
            raise ValueError(f"invalid eviction grace period specified: {grace_periods[signal]}, must be a positive value")
        found.append(Threshold(signal, limit, grace_s, reclaims.get(signal, "")))
    return tuple(found)


def _check_signal(signal: str) -> None:
    if signal not in CONDITION_OF:
        raise ValueError(f"unrecognized eviction signal {signal}")


def _checked(signal: str, limit: str) -> bool:
    """Whether there is a threshold: 0% and 100% are how one says that there is none. Raises ValueError."""
    _check_signal(signal)
    if limit in ("0%", "100%"):
        return False
    if limit.endswith("%"):
        if not re.fullmatch(r"[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?%", limit, re.ASCII):
            raise ValueError(f'strconv.ParseFloat: parsing "{limit[:-1]}": invalid syntax')
        share = float(limit[:-1])
        if share < 0:
            raise ValueError(f"eviction percentage threshold {signal} must be >= 0%: {limit}")
        if share > 100:
            raise ValueError(f"eviction percentage threshold {signal} must be <= 100%: {limit}")
    elif quantity.parse(limit).value <= 0:
        raise ValueError(f"eviction threshold {signal} must be positive: {limit}")
    return True


def threshold_value(text: str, capacity: int) -> int:
    """`100Mi` or a percentage of the capacity."""
    if text.endswith("%"):
        return int(capacity * float(text[:-1]) / 100)
    return quantity.parse(text).value


def thresholds_met(thresholds: Iterable[Threshold], signals: Mapping[str, Signal], before: Container[Threshold] = ()) -> list[Threshold]:
    """The thresholds that are met, memory first. One that was met `before` stays so until what it wants to reclaim is there as well."""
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
    last_seen: dict[str, float] = field(default_factory=dict)

    def observe(self, met: Iterable[Threshold], now: float) -> None:
        for threshold in met:
            self.last_seen[CONDITION_OF[threshold.signal]] = now

    def has(self, condition: str, now: float) -> bool:
        seen = self.last_seen.get(condition)
        return seen is not None and now - seen < self.transition_s


def rank_for_memory(pods: list[Pod], usage: Mapping[str, int]) -> list[Pod]:
    """Whom to evict first: those above their request, then by priority, then by how much they are above it. Critical pods never."""

    def order(pod: Pod) -> tuple[bool, int, int]:
        requests = pod_resources.total(pod["spec"], "requests")
        above = usage.get(pod_spec.uid(pod), 0) - (requests["memory"].value if "memory" in requests else 0)
        return above <= 0, int(pod["spec"].get("priority") or 0), -above

    return sorted((p for p in pods if not pod_spec.is_critical(p)), key=order)


def message(threshold: Threshold, available: int, pod: Pod, usage: Mapping[str, int]) -> str:
    """The message of the evicted pod's status; `usage` by container is what it had of the resource."""
    resource = RESOURCE_OF[CONDITION_OF[threshold.signal]]
    text = f"The node was low on resource: {resource}. Threshold quantity: {threshold.limit}, available: {_binary(available)}. "
    for container in pod_spec.containers(pod):
        used, request = usage.get(container["name"], 0), ((container.get("resources") or {}).get("requests") or {}).get(resource, "0")
        if used > quantity.parse(request).value:
            text += f"Container {container['name']} was using {_binary(used)}, request is {request}, has larger consumption of {resource}. "
    return text


def _binary(amount: int) -> str:
    return str(quantity.of(amount, quantity.BINARY_SI))
