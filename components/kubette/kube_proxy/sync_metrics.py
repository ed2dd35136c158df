"""Measures the latency of rule changes, pending changes and Services without local endpoints (pkg/proxy/metrics)."""

from collections.abc import Sequence

from kubette.apimachinery import k8s, meta, timestamps
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy.change_tracker import ServicePort
from kubette.stdx import ip_family
from kubette.stdx.clock import Clock
from kubette.stdx.ip_family import IPV4, Family

_TRIGGER_TIME = "endpoints.kubernetes.io/last-change-trigger-time"
_SYNC_BUCKETS = tuple(0.001 * 2**n for n in range(15))
_PROGRAMMING_BUCKETS = (0.25, 0.5, *range(1, 60), *range(60, 120, 5), *range(120, 301, 30))


class SyncMetrics:
    """Records every change and every sync of the rules."""

    def __init__(self, registry: Registry, clock: Clock, families: Sequence[Family] = (IPV4,)) -> None:
        self._families = families
        self._clock = clock
        prefix = "kubeproxy_sync_proxy_rules"
        family = ("ip_family",)
        self._duration = registry.histogram(
            f"{prefix}_duration_seconds", "Seconds that one update of the forwarding rules took.", family, _SYNC_BUCKETS
        )
        self._programming = registry.histogram(
            "kubeproxy_network_programming_duration_seconds",
            "Seconds from a change of a pod or Service until this node's rules reflected it.",
            family,
            _PROGRAMMING_BUCKETS,
        )
        self._queued = registry.gauge(
            f"{prefix}_last_queued_timestamp_seconds",
            "When a change last called for new rules, as a Unix time.",
            family,
        )
        self._last = registry.gauge(
            f"{prefix}_last_timestamp_seconds", "When the rules were last brought up to date, as a Unix time.", family
        )
        self._nowhere = registry.gauge(
            f"{prefix}_no_local_endpoints_total",
            "Services that want their traffic to stay on this node, but have no pod here.",
            ("ip_family", "traffic_policy"),
        )
        self._changes = {
            what: (
                registry.counter(f"{prefix}_{what}_changes_total", f"{what.title()} changes that kube-proxy has seen."),
                registry.gauge(
                    f"{prefix}_{what}_changes_pending", f"{what.title()} changes that are not in the rules yet."
                ),
            )
            for what in ("service", "endpoint")
        }
        self._triggered: list[float] = []

    def service_changed(self, _: k8s.Service) -> None:
        self._count("service")

    def endpoints_changed(self, old: k8s.EndpointSlice | None, new: k8s.EndpointSlice | None) -> None:
        """Record that a slice was added, updated or deleted. Only a new trigger time has a programming latency."""
        self._count("endpoint")
        moment = _trigger_time(new)
        if moment and moment != _trigger_time(old):
            self._triggered.append(timestamps.parse_time(moment))

    def _count(self, what: str) -> None:
        total, pending = self._changes[what]
        total.inc()
        pending.inc()

    def queued(self) -> None:
        for family in self._families:
            self._queued.set(self._clock.wall(), family.name)

    def synced(self, duration_s: float, ports: Sequence[ServicePort], is_first: bool) -> None:
        """Record a sync. The first has no programming latency, because its changes are older than this process."""
        if is_first:
            self._triggered.clear()
        for family in self._families:
            self._record(family.name, duration_s, [port for port in ports if ip_family.of(port.cluster_ip) == family])
        self._triggered.clear()
        for _, pending in self._changes.values():
            pending.set(0)

    def _record(self, family: str, duration_s: float, ports: Sequence[ServicePort]) -> None:
        now = self._clock.wall()
        self._duration.observe(duration_s, family)
        self._last.set(now, family)
        for moment in self._triggered:
            self._programming.observe(max(0.0, now - moment), family)
        internal = sum(
            port.internal_local and not port.local_endpoints and bool(port.cluster_endpoints) for port in ports
        )
        external = sum(
            port.external_local and not port.local_endpoints and bool(port.cluster_endpoints) for port in ports
        )
        self._nowhere.set(internal, family, "internal")
        self._nowhere.set(external, family, "external")


def _trigger_time(each: k8s.EndpointSlice | None) -> str:
    return meta.annotations(each).get(_TRIGGER_TIME, "") if each else ""
