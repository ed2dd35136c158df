"""Measures the volume manager's work under upstream's names (volumemanager/metrics, volume/util/metrics.go)."""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping

from kubette.apimachinery import k8s
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.kubelet.volumes.persistent import READ_ONLY, Claimed

PLUGINS = {
    "configMap": "kubernetes.io/configmap",
    "csi": "kubernetes.io/csi",
    "downwardAPI": "kubernetes.io/downward-api",
    "emptyDir": "kubernetes.io/empty-dir",
    "hostPath": "kubernetes.io/host-path",
    "local": "kubernetes.io/local-volume",
    "projected": "kubernetes.io/projected",
    "secret": "kubernetes.io/secret",
}
OPERATION_BUCKETS = (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600)


def plugin_of(source: k8s.Volume | k8s.PersistentVolumeSpec) -> str | None:
    """Return the plugin of a pod's volume or a PersistentVolume's spec. A claim has none of its own."""
    return next((PLUGINS[kind] for kind in source if kind in PLUGINS), None)


class VolumeMeasures:
    """The metrics of volumes.

    `now` is a monotonic clock. `claimed(uid, name)` returns the claim behind a pod's volume, once it is known.
    """

    def __init__(
        self, registry: Registry, now: Callable[[], float], claimed: Callable[[str, str], Claimed | None]
    ) -> None:
        self._now = now
        self._claimed = claimed
        # By pod, then by the volume's name in it: its plugin, and whether it is there.
        self._volumes: dict[str, dict[str, tuple[str, bool]]] = {}
        self._mounts = registry.histogram(
            "storage_operation_duration_seconds",
            "[ALPHA] Seconds that an operation on a volume, such as mounting it, took.",
            ("migrated", "operation_name", "status", "volume_plugin"),
            OPERATION_BUCKETS,
        )
        registry.add(
            Table(
                "volume_manager_total_volumes",
                "[ALPHA] Volumes that the node's pods need, and volumes that are set up.",
                ("plugin_name", "state"),
                "gauge",
                self._count,
            )
        )

    def _count(self) -> Mapping[tuple[str, ...], float]:
        found: Counter[tuple[str, ...]] = Counter()
        for plugin, is_there in (one for pod in self._volumes.values() for one in pod.values()):
            found[plugin, "desired_state_of_world"] += 1
            found[plugin, "actual_state_of_world"] += is_there
        return found

    @contextlib.contextmanager
    def mounting(self, uid: str, volume: k8s.Volume) -> Iterator[None]:
        """Measure the set-up of a volume. An existing one counts again only if its files come from API objects."""
        began = self._now()
        name = str(volume["name"])
        was_there = self._volumes.get(uid, {}).get(name, ("", False))[1]
        status = "fail-unknown"
        try:
            yield
            status = "success"
        finally:
            held = self._claimed(uid, name)
            plugin = plugin_of(held.volume["spec"] if held else volume)
            if plugin is not None:
                self._volumes.setdefault(uid, {})[name] = (plugin, was_there or status == "success")
                if not was_there or any(kind in volume for kind in READ_ONLY):
                    self._mounts.observe(self._now() - began, "false", "volume_mount", status, plugin)

    def gone(self, uid: str) -> None:
        self._volumes.pop(uid, None)
