"""Pure: the scheduling framework: plugins filter nodes, score the rest, and explain a refusal.

Counterpart upstream: pkg/scheduler/framework. A plugin's `pre_filter` and `pre_score` compute once per pod what every
node needs. `Profile` asks them node by node, as upstream defines it; `arrays/` gives the same answers for all nodes at
once.
"""

import enum
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.apimachinery.selectors import Selector
from kubette.kube_scheduler.node_info import NodeInfo

if TYPE_CHECKING:
    from kubette.kube_scheduler.devices.inventory import Inventory

MAX_SCORE = 100


class Skip(enum.Enum):
    """A plugin returns SKIP from `pre_filter` or `pre_score` if it has nothing to say about the pod."""

    SKIP = enum.auto()


SKIP: Final = Skip.SKIP


@dataclass(frozen=True, slots=True)
class Rejection:
    """Why a node does not fit. `resolvable` is False when evicting other pods could not help."""

    reasons: tuple[str, ...]
    resolvable: bool
    plugin: str = ""

    def by(self, plugin: str) -> "Rejection":
        return Rejection(self.reasons, self.resolvable, plugin)


def unschedulable(*reasons: str) -> Rejection:
    return Rejection(reasons, resolvable=True)


def unresolvable(*reasons: str) -> Rejection:
    return Rejection(reasons, resolvable=False)


@dataclass(frozen=True, slots=True)
class Storage:
    """The storage objects. Claims and capacities are keyed by namespace/name, and all others by name."""

    claims: dict[str, k8s.PersistentVolumeClaim] = field(default_factory=dict)
    volumes: dict[str, k8s.PersistentVolume] = field(default_factory=dict)
    classes: dict[str, k8s.StorageClass] = field(default_factory=dict)
    drivers: dict[str, k8s.CSIDriver] = field(default_factory=dict)
    csi_nodes: dict[str, k8s.CSINode] = field(default_factory=dict)
    capacities: dict[str, k8s.CSIStorageCapacity] = field(default_factory=dict)
    attachments: dict[str, k8s.VolumeAttachment] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Holds the input of one scheduling cycle, such as all nodes and the namespace labels for affinity terms."""

    nodes: Sequence[NodeInfo]
    namespace_labels: dict[str, dict[str, str]] = field(default_factory=dict)
    # Selectors of the services and controllers that own a pod: what "replicas of the same thing" means for default
    # spreading.
    default_selector: Callable[[k8s.Pod], Selector] = lambda _pod: Selector()
    storage: Storage = field(default_factory=Storage)
    devices: "Inventory | None" = None  # None until a pod has asked for a device.
    now: float = 0.0


class Plugin:
    """Filters if it overrides `pre_filter` or `filter`, scores if it overrides `score`.

    `args` are those of its `pluginConfig`.
    """

    def __init__(self, args: Object | None = None) -> None:
        kind = type(self)
        self.name = kind.__name__
        self.args = args or {}
        self.is_filter = (kind.pre_filter, kind.filter) != (Plugin.pre_filter, Plugin.filter)
        self.is_scorer = kind.score is not Plugin.score

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> Any:
        """Return the `state` of `filter`, or SKIP; a Rejection refuses the pod on every node."""

    def filter(self, state: Any, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        return None

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> Any:
        """Return the `state` of `score`, or SKIP. `nodes` are those that fit."""

    def score(self, state: Any, pod: k8s.Pod, node: NodeInfo) -> int:
        return 0

    def normalize(self, state: Any, scores: dict[str, int]) -> dict[str, int]:
        """Scale the scores, which are by node name, to the range from 0 to MAX_SCORE."""
        return scores


class SchedulingError(Exception):
    """A plugin or an extender failed: nothing is known about the pod, which is tried again."""


@dataclass(slots=True)
class FitError(Exception):
    """No node fits. `rejections` has one entry per node."""

    node_count: int
    rejections: dict[str, Rejection]
    pre_filter: str = ""
    post_filter: str = ""
    ends_nomination: bool = False  # preemption was tried, and it can make no room for the pod

    def __str__(self) -> str:
        """Return a message such as `0/4 nodes are available: 4 Insufficient cpu.`"""
        text = f"0/{self.node_count} nodes are available"
        if self.pre_filter:
            text += f": {self.pre_filter}."
        else:
            text += (": " + explain(self.rejections) + ".") if self.rejections else "."
            if not self.node_count:
                return "no nodes available to schedule pods"
        return f"{text} {self.post_filter}" if self.post_filter else text


def explain(rejections: dict[str, Rejection]) -> str:
    """Count the nodes for each reason, sorted as text: `1 node(s) were unschedulable, 2 Insufficient cpu`."""
    counts = Counter(reason for rejection in rejections.values() for reason in rejection.reasons)
    return ", ".join(sorted(f"{count} {reason}" for reason, count in counts.items()))


def refused_everywhere(rejection: Rejection, snapshot: Snapshot) -> FitError:
    return FitError(
        len(snapshot.nodes),
        dict.fromkeys((node.name for node in snapshot.nodes), rejection),
        ", ".join(rejection.reasons),
    )


def scores_of(plugin: Plugin, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[str, int] | None:
    state = plugin.pre_score(pod, snapshot, nodes)
    return (
        None
        if state is SKIP
        else plugin.normalize(state, {node.name: plugin.score(state, pod, node) for node in nodes})
    )


@dataclass(frozen=True)
class Profile:
    """The filters and scorers of one scheduler name; scorers with their weights."""

    filters: Sequence[Plugin]
    scorers: Sequence[tuple[Plugin, int]]

    def rejections(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[str, Rejection]:
        """Return the first rejection of each node that has one. Raises FitError if a pre-filter refuses the pod."""
        asked = []
        for plugin in self.filters:
            state = plugin.pre_filter(pod, snapshot)
            if isinstance(state, Rejection):
                raise refused_everywhere(state.by(plugin.name), snapshot)
            if state is not SKIP:
                asked.append((plugin, state))
        found = {}
        for node in nodes:
            for plugin, state in asked:
                if (refused := plugin.filter(state, pod, node)) is not None:
                    found[node.name] = refused.by(plugin.name)
                    break
        return found

    def feasible(self, pod: k8s.Pod, snapshot: Snapshot) -> list[NodeInfo]:
        """Return the nodes that every filter accepts. Raises FitError when there is none."""
        return remaining(snapshot, self.rejections(pod, snapshot, snapshot.nodes))

    def rejection(self, pod: k8s.Pod, node: NodeInfo, snapshot: Snapshot) -> Rejection | None:
        try:
            return self.rejections(pod, snapshot, [node]).get(node.name)
        except FitError as failure:
            return failure.rejections[node.name]

    def scores(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[str, list[int]]:
        """Return each plugin's weighted scores, in the order of `nodes`."""
        weighted = {}
        for plugin, weight in self.scorers:
            scores = scores_of(plugin, pod, snapshot, nodes)
            if scores is not None:
                weighted[plugin.name] = [scores[node.name] * weight for node in nodes]
        return weighted

    def totals(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> list[int]:
        scores = self.scores(pod, snapshot, nodes).values()
        if not scores:
            return [0] * len(nodes)
        return [sum(of_node) for of_node in zip(*scores, strict=True)]

    def winner(self, pod: k8s.Pod, snapshot: Snapshot, refused: dict[str, Rejection], lot: float) -> NodeInfo:
        """Return the best node that was not refused.

        A sole candidate is not scored. Raises FitError if there is none.
        """
        nodes = remaining(snapshot, refused)
        return nodes[0] if len(nodes) == 1 else drawn(nodes, self.totals(pod, snapshot, nodes), lot)


def drawn(nodes: Sequence[NodeInfo], totals: Sequence[int], lot: float) -> NodeInfo:
    """Return the node with the highest total; `lot`, from 0 to below 1, decides between equals."""
    highest = max(totals)
    best = [node for node, total in zip(nodes, totals, strict=True) if total == highest]
    return best[int(lot * len(best))]


def remaining(snapshot: Snapshot, rejections: dict[str, Rejection]) -> list[NodeInfo]:
    """Return the nodes that were not refused. Raises FitError when there is none."""
    fitting = [node for node in snapshot.nodes if node.name not in rejections]
    if not fitting:
        raise FitError(len(snapshot.nodes), rejections)
    return fitting


def scaled(scores: dict[str, int], *, reverse: bool = False) -> dict[str, int]:
    """Scale the best score to MAX_SCORE (upstream's DefaultNormalizeScore). With `reverse`, a low score is best."""
    highest = max(scores.values(), default=0)
    if highest == 0:
        return dict.fromkeys(scores, MAX_SCORE if reverse else 0)
    result = {name: score * MAX_SCORE // highest for name, score in scores.items()}
    return {name: MAX_SCORE - score for name, score in result.items()} if reverse else result
