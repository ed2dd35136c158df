"""Pure: when a node counts as silent, which taints its conditions cause, and how fast a zone may be evicted."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager.objects import spec
from kubette.stdx.mappings import get_in

PREFIX = "node.kubernetes.io/"
NOT_READY = PREFIX + "not-ready"
UNREACHABLE = PREFIX + "unreachable"
UNSCHEDULABLE = PREFIX + "unschedulable"

# Maps a condition and its status to a NoSchedule taint.
CONDITION_TAINTS = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): PREFIX + "memory-pressure",
    ("DiskPressure", "True"): PREFIX + "disk-pressure",
    ("NetworkUnavailable", "True"): PREFIX + "network-unavailable",
    ("PIDPressure", "True"): PREFIX + "pid-pressure",
}
_NO_SCHEDULE_KEYS = frozenset(CONDITION_TAINTS.values()) | {UNSCHEDULABLE}
_NO_EXECUTE_KEYS = frozenset({NOT_READY, UNREACHABLE})
EXCLUDE_DISRUPTION_LABEL = PREFIX + "exclude-disruption"
_BETA_LABELS = {"kubernetes.io/os": "beta.kubernetes.io/os", "kubernetes.io/arch": "beta.kubernetes.io/arch"}
_MONITORED = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


@dataclass(slots=True)
class Health:
    """Records a node's last heartbeats, and when the controller saw them change, by its own clock.

    `probed_at` is real time, and `lead_s` is how far the cluster's clock was ahead at that moment.
    """

    ready_heartbeat: str = ""
    lease_renewed: str = ""
    probed_at: float = 0.0
    lead_s: float = 0.0


def observe(
    health: Health | None, node: k8s.Node, lease: k8s.Lease | None, now: float, wall: float, lead_s: float = 0.0
) -> Health:
    """Update a node's health. `now` is monotonic.

    Another heartbeat in its Ready condition is a sign of life, and so is a later renewal of its lease. As upstream, the
    renewals of a node whose clock was set back do not count until its status changes.
    """
    ready = meta.condition(node, "Ready")
    heartbeat = (ready.get("lastHeartbeatTime") or "none") if ready else ""
    renewed = get_in(lease, "spec", "renewTime") or ""
    if health is None:
        # The grace period counts from the node's creation if it has never given a sign of life, or else from now.
        created = meta.creation_timestamp(node)
        has_reported = ready is not None or lease is not None
        age_s = max(0.0, wall - timestamps.parse_time(created)) if created and not has_reported else 0.0
        return Health(heartbeat, renewed, now - age_s, lead_s)
    if renewed > health.lease_renewed:
        return Health(heartbeat, renewed, now, lead_s)
    if ready is not None and ready_status(node) == "Unknown":
        # This controller has set Unknown, so it is not a heartbeat from the node.
        return Health(heartbeat, renewed, health.probed_at, health.lead_s)
    if heartbeat != health.ready_heartbeat:
        return Health(heartbeat, renewed, now, lead_s)
    return health


def silent_conditions(node: k8s.Node, wall: float) -> list[k8s.NodeCondition]:
    """Return the conditions of a silent node. All that the kubelet reports become Unknown."""
    stamp = timestamps.format_time(wall)
    found = {c["type"]: c for c in get_in(node, "status", "conditions") or []}
    for kind in _MONITORED:
        if kind not in found:
            found[kind] = {
                "type": kind,
                "status": "Unknown",
                "reason": "NodeStatusNeverUpdated",
                "message": "Kubelet never posted node status.",
                "lastHeartbeatTime": meta.creation_timestamp(node) or stamp,
                "lastTransitionTime": stamp,
            }
        elif found[kind].get("status") != "Unknown":
            message = "Kubelet stopped posting node status."
            found[kind] = {
                **found[kind],
                "status": "Unknown",
                "reason": "NodeStatusUnknown",
                "message": message,
                "lastTransitionTime": stamp,
            }
    return list(found.values())


def stale_beta_labels(node: k8s.Node) -> dict[str, str]:
    """Return the beta labels for operating system and architecture that differ from their stable counterparts."""
    labels = meta.labels(node)
    return {
        beta: labels[stable]
        for stable, beta in _BETA_LABELS.items()
        if stable in labels and labels.get(beta) != labels[stable]
    }


def is_silent(
    node: k8s.Node, health: Health, grace_s: float, startup_grace_s: float, now: float, skipped_s: float = 0.0
) -> bool:
    """Return whether the node's grace period is over. `skipped_s` is cluster time that counts as silence too."""
    grace = grace_s if meta.condition(node, "Ready") is not None else startup_grace_s
    return now + skipped_s > health.probed_at + grace


def ready_status(node: k8s.Node) -> str:
    """Return the status of the Ready condition: True, False or Unknown. A node without the condition is Unknown."""
    ready = meta.condition(node, "Ready")
    return str(ready.get("status")) if ready else "Unknown"


def no_schedule_keys(node: k8s.Node) -> list[str]:
    """Return the keys of the NoSchedule taints that this controller should give the node."""
    keys = [
        CONDITION_TAINTS[c["type"], c["status"]]
        for c in get_in(node, "status", "conditions") or []
        if (c["type"], c.get("status")) in CONDITION_TAINTS
    ]
    if spec(node).get("unschedulable"):
        keys.append(UNSCHEDULABLE)
    return keys


def no_execute_key(node: k8s.Node) -> str | None:
    """Return the key of the NoExecute taint that the node should have. It gets none in its startup grace period."""
    if meta.condition(node, "Ready") is None:
        return None
    return {"False": NOT_READY, "Unknown": UNREACHABLE}.get(ready_status(node))


def with_taints(
    node: k8s.Node, no_schedule: Sequence[str], no_execute: str | None, wall: float
) -> list[k8s.Taint] | None:
    """Return the node's taints with this controller's updated, or None if they need no change."""
    stamp = timestamps.format_time(wall)
    current = spec(node).get("taints") or []
    wanted = {(key, "NoSchedule") for key in no_schedule} | ({(no_execute, "NoExecute")} if no_execute else set())
    kept = [t for t in current if not _is_ours(t) or (t["key"], t["effect"]) in wanted]
    present = {(t["key"], t["effect"]) for t in kept}
    added: list[k8s.Taint] = [{"key": k, "effect": e, "timeAdded": stamp} for k, e in sorted(wanted - present)]
    return [*kept, *added] if added or len(kept) != len(current) else None


def has_no_execute(node: k8s.Node, key: str) -> bool:
    return any(t["key"] == key and t.get("effect") == "NoExecute" for t in spec(node).get("taints") or [])


def _is_ours(taint: k8s.Taint) -> bool:
    effect = taint.get("effect")
    return (effect == "NoSchedule" and taint["key"] in _NO_SCHEDULE_KEYS) or (
        effect == "NoExecute" and taint["key"] in _NO_EXECUTE_KEYS
    )


class ZoneState(StrEnum):
    """How a zone is doing; it decides how fast its nodes may be tainted."""

    INITIAL = "Initial"
    NORMAL = "Normal"
    PARTIAL = "PartialDisruption"
    FULL = "FullDisruption"


def zone_of(node: k8s.Node) -> str:
    labels = meta.labels(node)
    region = labels.get("topology.kubernetes.io/region") or labels.get("failure-domain.beta.kubernetes.io/region") or ""
    zone = labels.get("topology.kubernetes.io/zone") or labels.get("failure-domain.beta.kubernetes.io/zone") or ""
    return f"{region}:\0:{zone}" if region or zone else ""


def zone_state(ready: Sequence[bool], unhealthy_threshold: float) -> ZoneState:
    """Return the disruption state of a zone. `ready` has the readiness of each of its nodes."""
    not_ready = sum(1 for r in ready if not r)
    if ready and not_ready == len(ready):
        return ZoneState.FULL
    if not_ready > 2 and not_ready / len(ready) >= unhealthy_threshold:
        return ZoneState.PARTIAL
    return ZoneState.NORMAL


@dataclass(frozen=True, slots=True)
class Rates:
    """The eviction rates from the flags, in nodes per second."""

    normal: float
    secondary: float
    large_cluster_size: int

    def of(self, state: ZoneState, size: int, all_full: bool) -> float:
        """Return the rate for a zone. If all zones are down, the control plane is probably cut off, so it is zero."""
        if all_full:
            return 0.0
        if state is ZoneState.PARTIAL:
            return self.secondary if size > self.large_cluster_size else 0.0
        return self.normal


@dataclass(slots=True)
class Limiter:
    """A token bucket of size one. The first token is available at once, and the next after 1/rate seconds."""

    rate: float = 0.1
    ready_at: float = field(default=float("-inf"))

    def change_rate(self, rate: float, now: float) -> None:
        """Go on at another rate. If no token is available now, the next one takes the whole new interval."""
        if rate == self.rate:
            return
        has_token = self.rate > 0 and now >= self.ready_at
        self.rate = rate
        if rate > 0 and not has_token:
            self.ready_at = now + 1 / rate

    def wait_s(self, now: float) -> float:
        """Return the seconds until there is a token."""
        return max(0.0, self.ready_at - now) if self.rate > 0 else 10.0

    def take(self, wanted_at: float) -> float:
        """Take the token, and return the moment at which one who came at `wanted_at` would have got it."""
        taken_at = max(wanted_at, self.ready_at)
        self.ready_at = taken_at + 1 / self.rate
        return taken_at
