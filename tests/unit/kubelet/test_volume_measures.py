"""What the volume manager counts of its own work."""

import pytest

from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.volumes.measures import VolumeMeasures
from kubette.kubelet.volumes.persistent import Claimed


class Clock:
    at = 0.0

    def __call__(self):
        return self.at


def samples(registry):
    return {
        line.rsplit(" ", 1)[0]: float(line.rsplit(" ", 1)[1])
        for line in registry.render().splitlines()
        if not line.startswith("#")
    }


def volumes(plugin, state):
    return f'volume_manager_total_volumes{{plugin_name="kubernetes.io/{plugin}",state="{state}_state_of_world"}}'


def mounts(plugin, status, part="count"):
    labels = f'migrated="false",operation_name="volume_mount",status="{status}",volume_plugin="kubernetes.io/{plugin}"'
    return f"storage_operation_duration_seconds_{part}{{{labels}}}"


def test_volumes_and_their_mounts_are_counted():
    registry, clock = Registry(), Clock()
    measures = VolumeMeasures(registry, clock, lambda uid, name: None)
    settings = {"name": "settings", "configMap": {"name": "settings"}}
    scratch = {"name": "scratch", "emptyDir": {}}

    with pytest.raises(OSError), measures.mounting("pod", settings):
        raise OSError("not found")
    shown = samples(registry)
    assert (shown[volumes("configmap", "desired")], shown[volumes("configmap", "actual")]) == (1, 0)
    assert shown[mounts("configmap", "fail-unknown")] == 1

    for _ in range(2):  # every sync of the pod: a ConfigMap is written again, an emptyDir stays as it is
        for volume in (settings, scratch):
            with measures.mounting("pod", volume):
                clock.at += 2
    shown = samples(registry)
    assert (shown[volumes("configmap", "desired")], shown[volumes("configmap", "actual")]) == (1, 1)
    assert (shown[mounts("configmap", "success")], shown[mounts("configmap", "success", "sum")]) == (2, 4)
    assert shown[mounts("empty-dir", "success")] == 1

    measures.gone("pod")
    assert volumes("configmap", "desired") not in samples(registry)


def test_a_claim_counts_as_the_volume_behind_it():
    registry, bound = Registry(), {}
    measures = VolumeMeasures(registry, Clock(), lambda uid, name: bound.get((uid, name)))
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    with pytest.raises(OSError), measures.mounting("pod", volume):
        raise OSError("not bound")
    assert not any(name.startswith("volume_manager") for name in samples(registry))
    with measures.mounting("pod", volume):
        bound["pod", "data"] = Claimed({}, {"spec": {"capacity": {"storage": "1Gi"}, "local": {"path": "/data"}}})
    assert samples(registry)[volumes("local-volume", "actual")] == 1
