"""The binder's metrics, under upstream's names (pkg/controller/volume/persistentvolume/metrics)."""

from collections import Counter
from collections.abc import Callable
from functools import partial

from kubette.api import changes, volumes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.client.informer import Informer
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.stdx.mappings import get_in

Labels = tuple[str, ...]

NO_PLUGIN = "N/A"
# Upstream's binder knows only the plugins that can provision, delete or recycle a volume.
_PLUGINS = {"hostPath": "kubernetes.io/host-path", "nfs": "kubernetes.io/nfs"}
_OPERATION_BUCKETS = (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600)


def register_counts(
    registry: Registry, persistent_volumes: Informer[k8s.PersistentVolume], claims: Informer[k8s.PersistentVolumeClaim]
) -> None:
    """Add the gauges `pv_collector_*`, which count the cached objects at each scrape."""

    def add(name: str, what: str, label_names: Labels, count: Callable[[], Counter[Labels]]) -> None:
        registry.add(
            Table(f"pv_collector_{name}_count", f"[ALPHA] How many {what} exist.", label_names, "gauge", count)
        )

    add("total_pv", "persistent volumes", ("plugin_name", "volume_mode"), partial(_count_kinds, persistent_volumes))
    claim_label_names = ("namespace", "storage_class", "volume_attributes_class")
    for state, is_bound in (("bound", True), ("unbound", False)):
        count_volumes = partial(_count, persistent_volumes, is_bound, _volume_labels)
        count_claims = partial(_count, claims, is_bound, _claim_labels)
        add(f"{state}_pv", f"{state} persistent volumes", ("storage_class",), count_volumes)
        add(f"{state}_pvc", f"{state} persistent volume claims", claim_label_names, count_claims)


def plugin_of(volume: k8s.PersistentVolume) -> str:
    return next((name for source, name in _PLUGINS.items() if source in volume["spec"]), NO_PLUGIN)


def _count_kinds(cache: Informer[k8s.PersistentVolume]) -> Counter[Labels]:
    return Counter((_counted_plugin(volume), volume["spec"]["volumeMode"]) for volume in cache.list())


def _counted_plugin(volume: k8s.PersistentVolume) -> str:
    if "csi" in volume["spec"] and changes.COUNTS_VOLUMES_BY_DRIVER.is_in(version.minor()):
        return f"kubernetes.io/csi:{volume['spec']['csi']['driver']}"
    return plugin_of(volume)


def _count(cache: Informer[Kind], is_bound: bool, labels_of: Callable[[Kind], Labels]) -> Counter[Labels]:
    return Counter(labels_of(one) for one in cache.list() if (get_in(one, "status", "phase") == "Bound") == is_bound)


def _volume_labels(volume: k8s.PersistentVolume) -> Labels:
    return (volume["spec"].get("storageClassName", ""),)


def _claim_labels(claim: k8s.PersistentVolumeClaim) -> Labels:
    return meta.namespace(claim), volumes.class_of(claim), claim["spec"].get("volumeAttributesClassName", "")


class Operations:
    """Times a provisioning until its claim is bound, and a deletion until its volume is gone."""

    def __init__(self, registry: Registry, now: Callable[[], float]) -> None:
        self._now = now
        self._begun: dict[str, tuple[float, Labels]] = {}
        self._durations = registry.histogram(
            "volume_operation_total_seconds",
            "[ALPHA] Seconds that provisioning or deleting a volume took, including all waits.",
            ("operation_name", "plugin_name"),
            _OPERATION_BUCKETS,
        )

    def begin(self, subject: k8s.KubeObject, operation: str, plugin: str) -> None:
        """Start timing an operation. A retry does not restart the timer."""
        self._begun.setdefault(meta.key(subject), (self._now(), (operation, plugin)))

    def finish(self, subject: k8s.KubeObject) -> None:
        if begun := self._begun.pop(meta.key(subject), None):
            started, labels = begun
            self._durations.observe(self._now() - started, *labels)

    def abandon(self, subject: k8s.KubeObject) -> None:
        self._begun.pop(meta.key(subject), None)
