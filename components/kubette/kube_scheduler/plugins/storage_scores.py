"""Pure: how VolumeBinding scores a node by the share of its storage that a pod would take."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.kube_scheduler.plugins.node_resources import SHAPE_SCORE_MAX, on_shape

# The node with the most room is the best, because a volume may have to grow there.
DEFAULT_SHAPE = ({"utilization": 0, "score": SHAPE_SCORE_MAX}, {"utilization": 100, "score": 0})


@dataclass(frozen=True, slots=True)
class Demand:
    """Describes what one claim requests of an existing volume, or of the capacity that a driver has published."""

    class_name: str
    requested_bytes: int
    capacity_bytes: int


def compute_score(demands: Sequence[Demand], shape: Sequence[dict[str, int]], *, shares_capacity: bool) -> int:
    """Return the mean score of the storage classes.

    Existing volumes add up. With `shares_capacity`, the claims of one class are provisioned from the same capacity.
    """
    requested: Counter[str] = Counter()
    capacity: Counter[str] = Counter()
    for demand in demands:
        requested[demand.class_name] += demand.requested_bytes
        if shares_capacity:
            capacity[demand.class_name] = demand.capacity_bytes
        else:
            capacity[demand.class_name] += demand.capacity_bytes
    if not requested:
        return 0
    total = 0
    for name, size in requested.items():
        percent = size * 100 // capacity[name] if size < capacity[name] else 100
        total += on_shape(list(shape), percent)
    return int(total / len(requested) + 0.5)
