"""Pure: the quality of service of a pod, by what it asks for (pkg/apis/core/v1/helper/qos)."""

from kubette.api import changes
from kubette.api.pod_containers import without_ephemeral
from kubette.apimachinery import k8s, quantity
from kubette.stdx.mappings import get_in

GUARANTEED = "Guaranteed"
BURSTABLE = "Burstable"
BEST_EFFORT = "BestEffort"


def qos_class(pod: k8s.Pod, minor: int = 0) -> str:
    """Compute `status.qosClass` from the CPU and memory of the pod as a whole, or else of its containers.

    From 1.37 on, empty resources of the pod do not hide those of its containers. Only a new pod needs `minor`, because
    a stored pod's class shows which rule it was created under.
    """
    spec = pod.get("spec") or {}
    pod_level = spec.get("resources")
    is_empty = pod_level is not None and not (pod_level.get("requests") or pod_level.get("limits"))
    has_class = get_in(pod, "status", "qosClass") in (GUARANTEED, BURSTABLE)
    if is_empty and (changes.QOS_IGNORES_EMPTY_RESOURCES.is_in(minor) or has_class):
        pod_level = None
    sources = [pod_level] if pod_level is not None else [one.get("resources") or {} for one in without_ephemeral(spec)]
    requests: dict[str, quantity.Quantity] = {}
    limits: dict[str, quantity.Quantity] = {}
    guaranteed = True
    for resources in sources:
        limited = set()
        for given, totals in ((resources.get("requests"), requests), (resources.get("limits"), limits)):
            for name, amount in (given or {}).items():
                parsed = quantity.parse(amount)
                if name in ("cpu", "memory") and parsed:
                    totals[name] = totals[name] + parsed if name in totals else parsed
                    if totals is limits:
                        limited.add(name)
        guaranteed = guaranteed and limited == {"cpu", "memory"}
    if not requests and not limits:
        return BEST_EFFORT
    if (
        guaranteed
        and all(requests.get(name) in (None, limits[name]) for name in limits)
        and len(requests) == len(limits)
    ):
        return GUARANTEED
    return BURSTABLE
