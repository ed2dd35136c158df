"""Pure: draws a trial from a seed. A trial has labels and taints for the nodes, workloads, and an action.

The scheduler may place the pods anywhere before the snapshot, but the outcome of the action must not be a race. So all
large pods of a trial request the same, and the small ones always fit beside them. A large workload has a budget or
constraints only if no rival of its priority can take its room. One worker always stays open to every pod.
"""

import dataclasses
import random
from collections.abc import Mapping, Sequence
from typing import TypeVar

from judging.copies import manifests
from judging.copies.manifests import Fault, Kind, Placement, Workload
from kubette.apimachinery.objects import Object

T = TypeVar("T")

NAMES = ("api", "auth", "cart", "feed", "index", "ledger", "mail", "media", "orders", "queue", "search", "web")
# The control plane is in zone a, which is never lost.
ZONES_OF_WORKERS = ("abc", "abc", "abb", "bbc", "bcc")
# The large pods leave this share of a node to the small ones.
SHARE_OF_LARGE_PODS = 0.9
KINDS = {
    Kind.DEPLOYMENT: 10,
    Kind.LOCAL_SET: 2,
    Kind.ZONAL_SET: 2,
    Kind.CACHE: 2,
    Kind.JOB: 2,
    Kind.BARE_PODS: 1,
    Kind.DAEMON_SET: 1.5,
    Kind.CRON_JOB: 1.5,
}
PLACEMENTS = {
    Placement.ANYWHERE: 5,
    Placement.PREFERS_POOL: 6,
    Placement.ONE_PER_NODE: 2,
    Placement.ONE_PER_ZONE: 1,
    Placement.SPREAD: 2,
    Placement.NEEDS_SSD: 2,
    Placement.HOST_PORT: 1.5,
}
FAULTS = {
    None: 9,
    Fault.UNREADY: 1,
    Fault.CRASHES: 1,
    Fault.CANNOT_PULL: 1,
    Fault.ONE_IS_SICK: 1,
    Fault.STUCK_ROLLOUT: 1,
    Fault.LOST_CONFIG_VOLUME: 0.7,
    Fault.LOST_CONFIG_ENV: 0.7,
    Fault.OVER_QUOTA: 1,
}


@dataclasses.dataclass(frozen=True, slots=True)
class Hardware:
    """The names of the servers, and what each of them can allocate."""

    control_plane: str
    workers: Sequence[str]
    cpu_millis: int
    memory_mib: int


@dataclasses.dataclass(frozen=True, slots=True)
class Action:
    """Either a drain of the one node in `nodes`, or the loss of `zone`, which has these nodes."""

    nodes: list[str]
    zone: str | None = None

    def __str__(self) -> str:
        return f"lose zone {self.zone}" if self.zone else f"drain {self.nodes[0]}"


@dataclasses.dataclass(frozen=True, slots=True)
class Trial:
    """`later` has the kubectl commands that run once the workloads have started, and before the snapshot.

    `next_nodes` are drained after the node of the action. Their outcomes may be races.
    """

    action: Action
    node_labels: dict[str, dict[str, str]]
    tainted: str | None
    workloads: list[Workload]
    later: list[list[str]]
    next_nodes: list[str]

    @property
    def objects(self) -> list[Object]:
        return [each for workload in self.workloads for each in manifests.objects(workload, self.node_labels)]

    @property
    def faults(self) -> dict[str, str]:
        return {each.name: each.fault for each in self.workloads if each.fault}


def generate(seed: int, hardware: Hardware) -> Trial:
    rng = random.Random(seed)
    zones = dict(zip(hardware.workers, rng.choice(ZONES_OF_WORKERS), strict=True))
    action = _draw_action(rng, zones)
    survivors = [name for name in hardware.workers if name not in action.nodes]
    spared = rng.choice(survivors)
    others = [name for name in hardware.workers if name != spared]
    # A taint on a node of the action would keep it nearly empty.
    tainted = rng.choice(others) if rng.random() < 0.5 else None
    if tainted in action.nodes:
        tainted = None
    cordoned = rng.choice(others) if rng.random() < 0.25 else None

    labels = {name: {manifests.ZONE: zone} for name, zone in zones.items()}
    labels[hardware.control_plane] = {manifests.ZONE: "a"}
    labels[action.nodes[0]][manifests.POOL] = "primary"
    for name in rng.sample(hardware.workers, rng.randint(1, 2)):
        labels[name][manifests.DISK] = "ssd"

    drawing = _Drawing(rng, are_budgets_strict=rng.random() < 0.6)
    workloads = []
    if rng.random() < 0.65:
        open_nodes = [name for name in survivors if name not in (tainted, cordoned)]
        workloads += drawing.large_workloads(hardware, open_nodes)
    workloads += [drawing.small_workload() for _ in range(rng.randint(2, 3) if workloads else rng.randint(4, 5))]
    later = [command for each in workloads for command in manifests.later_commands(each)]
    if cordoned:
        later.append(["cordon", cordoned])
    remaining = [] if action.zone else [name for name in survivors if name != cordoned]
    next_nodes = rng.sample(remaining, rng.randint(0, len(remaining)))
    return Trial(action, labels, tainted, workloads, later, next_nodes)


def _draw_action(rng: random.Random, zones: Mapping[str, str]) -> Action:
    if rng.random() < 2 / 3:
        return Action([rng.choice(list(zones))])
    lost = rng.choice(sorted(set(zones.values()) - {"a"}))
    return Action([name for name, zone in zones.items() if zone == lost], lost)


class _Drawing:
    """Draws the workloads of one trial. Lenient budgets allow a first eviction, and strict ones may allow none."""

    def __init__(self, rng: random.Random, are_budgets_strict: bool) -> None:
        self._rng = rng
        self._are_budgets_strict = are_budgets_strict
        self._names = rng.sample(NAMES, len(NAMES))

    def small_workload(self) -> Workload:
        kind = self._pick(KINDS)
        workload = self._new(kind, self._rng.randint(2, 4), {"cpu": "5m", "memory": "16Mi"})
        if kind in (Kind.DAEMON_SET, Kind.CRON_JOB):
            return workload
        workload.tolerates_dedicated = self._happens(0.4)
        workload.sidecar = "small" if self._happens(0.2) else None
        workload.has_gate = self._happens(0.25)
        if kind in (Kind.JOB, Kind.BARE_PODS):
            workload.replicas = self._rng.randint(1, 2)
        if kind is Kind.DEPLOYMENT:
            workload.fault = self._pick(FAULTS)
        if workload.fault is Fault.OVER_QUOTA:
            # A quota covers a whole namespace.
            workload.namespace = f"team-{workload.name}"
        workload.placement = self._pick(PLACEMENTS)
        if workload.placement in (Placement.ONE_PER_NODE, Placement.ONE_PER_ZONE, Placement.HOST_PORT):
            workload.replicas = min(workload.replicas, self._rng.randint(2, 3))
        if workload.fault is Fault.OVER_QUOTA:
            # When a quota stops counting the pods of a lost node is a matter of chance, so their successors must fit.
            workload.placement = Placement.PREFERS_POOL
        workload.budgets = self._budgets(workload)
        return workload

    def large_workloads(self, hardware: Hardware, open_nodes: Sequence[str]) -> list[Workload]:
        """Return workloads that need about as much room as the action leaves."""
        pods_per_node = self._rng.choice((2, 2, 3))
        share = SHARE_OF_LARGE_PODS / pods_per_node
        cpu_millis = int(hardware.cpu_millis * share)
        is_cpu_scarce = self._happens(0.7)
        requests = {"cpu": f"{cpu_millis}m"} if is_cpu_scarce else {"memory": f"{int(hardware.memory_mib * share)}Mi"}
        count = max(2, pods_per_node * len(open_nodes) + self._rng.choice((-1, 0, 0, 1, 1, 2)))

        main = self._new(self._pick({Kind.DEPLOYMENT: 4, Kind.CACHE: 1}), count, requests)
        if is_cpu_scarce and self._happens(0.5):
            main.sidecar = "large"
            main.requests = {"cpu": f"{cpu_millis - manifests.LARGE_SIDECAR_CPU_MILLIS}m"}
        main.has_gate = self._happens(0.2)
        main.placement = self._pick({Placement.ANYWHERE: 2, Placement.PREFERS_POOL: 3})
        company = self._pick({"none": 2, "pinned": 2, "rival": 2, "preemptible": 3})
        if company == "none":
            main.budgets = self._budgets(main)
            return [main]

        other = self._new(Kind.DEPLOYMENT, self._rng.randint(1, max(1, count // 2)), requests)
        main.replicas = max(2, count - other.replicas)
        if company == "pinned":
            other.node = self._rng.choice(open_nodes)
            other.replicas = min(other.replicas, pods_per_node)
        if company == "preemptible":
            main.priority_class = self._rng.choice(("important", None))
            other.priority_class = "spare"
            other.replicas += 1
        if company != "rival":
            main.budgets = self._budgets(main)
        return [other, main]

    def _new(self, kind: Kind, replicas: int, requests: dict[str, str]) -> Workload:
        return Workload(
            name=self._names.pop(),
            namespace=self._rng.choice(manifests.NAMESPACES),
            kind=kind,
            replicas=replicas,
            requests=requests,
            port=8000 + len(self._names),
            has_probe=self._happens(0.25),
            has_scratch_volume=self._happens(0.2),
            is_parallel=self._happens(0.5),
            max_skew=self._rng.choice((1, 1, 2)),
            backoff_limit=self._rng.choice((0, 6, 6)),
            schedule=self._rng.choice(("* * * * *", "*/10 * * * *", "0 3 * * *")),
        )

    def _budgets(self, workload: Workload) -> list[Object]:
        if self._happens(0.2):
            return []
        limits: list[Object] = [{"minAvailable": workload.replicas - 1}]
        # The other forms need an owner with a scale. Without one, they allow no eviction.
        if workload.kind in manifests.SCALABLE or (self._are_budgets_strict and self._happens(0.3)):
            limits += [{"maxUnavailable": 1}, {"maxUnavailable": "25%"}, {"minAvailable": "50%"}]
        if not self._are_budgets_strict:
            limits += [{"minAvailable": min(1, workload.replicas - 1)}] * 2
        elif self._happens(0.2):
            limits = [{"minAvailable": workload.replicas}, {"maxUnavailable": 0}, {"minAvailable": "80%"}]
        budget = dict(self._rng.choice(limits))
        if workload.fault and self._happens(0.3 if self._are_budgets_strict else 0.8):
            budget["unhealthyPodEvictionPolicy"] = "AlwaysAllow"
        if self._are_budgets_strict and self._happens(0.1):
            return [budget, {"maxUnavailable": "50%"}]
        return [budget]

    def _happens(self, probability: float) -> bool:
        return self._rng.random() < probability

    def _pick(self, weights: Mapping[T, float]) -> T:
        return self._rng.choices(list(weights), list(weights.values()))[0]
