"""What a dashboard is told about changes."""

from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy.proxier import Proxier
from kubette.kube_proxy.sync_metrics import SyncMetrics
from kubette.program_options.kube_proxy import config


class Clock:
    def wall(self) -> float:
        return 1_800_000_010.0

    def monotonic(self) -> float:
        return 0.0


def test_a_change_is_pending_until_it_is_in_the_rules_and_its_way_is_measured() -> None:
    registry = Registry()
    metrics = SyncMetrics(registry, Clock())

    def changed(moment: str) -> dict[str, object]:
        return {
            "metadata": {"name": "web-1", "annotations": {"endpoints.kubernetes.io/last-change-trigger-time": moment}}
        }

    metrics.endpoints_changed(None, changed("2027-01-15T07:00:00Z"))
    metrics.synced(0.1, [], is_first=True)  # from before this process followed
    metrics.endpoints_changed(changed("2027-01-15T07:00:00Z"), changed("2027-01-15T08:00:07Z"))
    assert "kubeproxy_sync_proxy_rules_endpoint_changes_pending 1" in registry.render()
    metrics.synced(0.1, [], is_first=False)
    text = registry.render()
    for line in (
        "kubeproxy_sync_proxy_rules_endpoint_changes_pending 0",
        "kubeproxy_sync_proxy_rules_endpoint_changes_total 2",
        'kubeproxy_network_programming_duration_seconds_bucket{ip_family="IPv4",le="2"} 0',
        'kubeproxy_network_programming_duration_seconds_bucket{ip_family="IPv4",le="3"} 1',
        'kubeproxy_sync_proxy_rules_duration_seconds_count{ip_family="IPv4"} 2',
    ):
        assert line in text


def test_a_slice_is_measured_once_and_forgotten_when_it_is_deleted() -> None:
    proxy = Proxier(None, None, config.load(config.flag_set().parse_as(config.Options, [])), Clock(), Registry())
    annotations = {"endpoints.kubernetes.io/last-change-trigger-time": "2027-01-15T07:00:00Z"}
    for version, kind in enumerate(("ADDED", "MODIFIED", "DELETED")):
        metadata = {"name": "web-1", "resourceVersion": str(version), "annotations": annotations}
        proxy._slices.apply(kind, {"metadata": metadata})
    assert len(proxy._metrics._triggered) == 1
    assert "web-1" not in repr(vars(proxy._metrics))
