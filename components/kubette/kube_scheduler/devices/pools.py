"""Pure: the devices that ResourceSlices offer, grouped into pools."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from kubette.api import device_claims, node_selectors
from kubette.apimachinery import k8s, meta, quantity
from kubette.stdx.mappings import get_in

Placement = k8s.ResourceSliceSpec | k8s.Device
DeviceId = tuple[str, str, str]  # The driver, the pool and the device.
Counters = dict[tuple[str, str], int]  # Billionths, by the names of the counter set and the counter.


@dataclass(slots=True, eq=False)
class Device:
    """One device that a slice offers.

    `placement` is the object that says which nodes reach the device: its slice's spec, or its own entry.
    """

    id: DeviceId
    spec: k8s.Device
    placement: Placement
    taints: list[k8s.DeviceTaint]
    counters: Counters
    is_shareable: bool
    skipped_operations: list[str]  # The kubelet does not call the driver for these.
    verdicts: dict[str, bool] = field(default_factory=dict)  # Cached selector results, by expression.

    def values(self, qualified: str) -> set[tuple[str, object]]:
        """Return an attribute's values, each with its type. A single value equals a list of one."""
        attributes: dict[str, k8s.DeviceAttribute] = self.spec.get("attributes") or {}
        attribute = attributes.get(qualified) or attributes.get(qualified.removeprefix(f"{self.id[0]}/")) or {}
        found: set[tuple[str, object]] = set()
        for kind, value in attribute.items():
            found.update((kind.removesuffix("s"), one) for one in (value if isinstance(value, list) else [value]))
        return found


@dataclass(frozen=True, slots=True)
class Pool:
    """The newest generation of a pool. `problem` says why nothing can be allocated from it."""

    driver: str
    name: str
    placements: list[Placement]
    devices: list[Device]
    counters: Counters
    problem: str
    needs_binding: bool


INCOMPLETE = "being updated"
INVALID = "invalid"


def can_skip_operations(node: k8s.Node) -> bool:
    return "DRAOptionalNodeOperations" in (get_in(node, "status", "declaredFeatures") or ())


def reaches(placement: Placement, node: str, labels: Mapping[str, str]) -> bool:
    if placement.get("nodeName"):
        return placement["nodeName"] == node
    if placement.get("nodeSelector"):
        terms = placement["nodeSelector"].get("nodeSelectorTerms") or ()
        return any(node_selectors.term_matches(term, labels, node) for term in terms)
    return bool(placement.get("allNodes"))


def build(slices: Collection[k8s.ResourceSlice], taint_rules: Collection[k8s.DeviceTaintRule]) -> Pool:
    """Build a pool from its newest generation. `slices` are all of its slices, of any generation."""
    generation = max(one["spec"]["pool"].get("generation", 0) for one in slices)
    specs = [one["spec"] for one in sorted(slices, key=meta.name)]
    specs = [spec for spec in specs if spec["pool"].get("generation", 0) == generation]
    devices: list[Device] = []
    placements: list[Placement] = []
    counter_sets: list[k8s.CounterSet] = []
    for spec in specs:
        entries = spec.get("devices") or []
        devices += [_device(spec, entry, taint_rules) for entry in entries]
        placements += entries if spec.get("perDeviceNodeSelection") else [spec]
        counter_sets += spec.get("sharedCounters") or []
    counters = _counters((one["name"], one.get("counters")) for one in counter_sets)
    problem = ""
    if len(specs) != specs[0]["pool"].get("resourceSliceCount"):
        problem = INCOMPLETE
    elif not _is_valid(devices, counter_sets, counters):
        problem = INVALID
    needs_binding = any(device.spec.get("bindingConditions") for device in devices)
    return Pool(specs[0]["driver"], specs[0]["pool"]["name"], placements, devices, counters, problem, needs_binding)


def _device(spec: k8s.ResourceSliceSpec, entry: k8s.Device, taint_rules: Collection[k8s.DeviceTaintRule]) -> Device:
    identity = (spec["driver"], spec["pool"]["name"], entry["name"])
    taints = [*(entry.get("taints") or ()), *device_claims.rule_taints(taint_rules, *identity)]
    return Device(
        id=identity,
        spec=entry,
        placement=entry if spec.get("perDeviceNodeSelection") else spec,
        taints=[taint for taint in taints if taint.get("effect") in ("NoSchedule", "NoExecute")],
        counters=_counters((one["counterSet"], one.get("counters")) for one in entry.get("consumesCounters") or ()),
        is_shareable=bool(entry.get("allowMultipleAllocations")),
        skipped_operations=spec.get("skipNodeOperations") or [],
    )


def _counters(sets: Iterable[tuple[str, Mapping[str, k8s.Counter | k8s.CounterRequirement] | None]]) -> Counters:
    counters = {}
    for set_name, members in sets:
        for name, counter in (members or {}).items():
            counters[set_name, name] = quantity.parse(counter["value"]).nanos
    return counters


def _is_valid(devices: list[Device], counter_sets: list[k8s.CounterSet], counters: Counters) -> bool:
    """Check a pool for the mistakes that span several slices, which the API server cannot find."""
    if len({device.id for device in devices}) < len(devices):
        return False
    if len({one["name"] for one in counter_sets}) < len(counter_sets):
        return False
    return all(device.counters.keys() <= counters.keys() for device in devices)
