"""Pure: what follows from the QoS class of a pod: OOM score, CPU shares and quota (upstream's qos and cm helpers)."""

from kubette.api.qos import BEST_EFFORT, GUARANTEED, qos_class
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

SHARES_MIN = 2
SHARES_MAX = 262_144
SHARES_PER_CPU = 1024
QUOTA_US_MIN = 1000


def oom_score_adj(pod: k8s.Pod, container: k8s.Container, memory_capacity: int) -> int:
    """Return the score that decides how early the kernel kills the container when memory runs out."""
    if pod_spec.is_critical(pod) and pod["spec"].get("priorityClassName") == "system-node-critical":
        return -997
    cls = qos_class(pod)
    if cls == GUARANTEED:
        return -997
    if cls == BEST_EFFORT:
        return 1000
    request = _memory(container)
    if container in pod_spec.init_containers(pod) and pod_spec.is_sidecar(container):
        # A sidecar is not killed before the containers that need it.
        request = max(request, min(map(_memory, pod_spec.containers(pod))))
    if pod["spec"].get("resources"):
        # What the pod has beyond its containers' requests is shared by them.
        containers = pod_spec.long_running_containers(pod)
        request += max(0, _memory(pod["spec"]) - sum(map(_memory, containers))) // len(containers)
    score = 1000 - (1000 * request) // max(memory_capacity, 1)
    return max(3, min(999, score))


def _memory(owner: k8s.Container | k8s.PodSpec) -> int:
    return quantity.parse(get_in(owner, "resources", "requests", "memory", default="0")).value


def cpu_shares(milli_cpu: int) -> int:
    return max(SHARES_MIN, min(SHARES_MAX, milli_cpu * SHARES_PER_CPU // 1000)) if milli_cpu else SHARES_MIN


def cpu_quota_us(milli_cpu: int, period_us: int) -> int:
    """Return the CPU quota in microseconds per period, where 0 means no limit."""
    return max(QUOTA_US_MIN, milli_cpu * period_us // 1000) if milli_cpu else 0
