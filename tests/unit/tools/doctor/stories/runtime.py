"""The runtime's settings keep pods from starting."""

from unit.tools.doctor.breaks import both, journal, on, without_api

START = "Starting containerd.service - containerd container runtime..."
FAILURE = 'level=warning msg="failed to load plugin" error="invalid plugin config: `default_runtime_name` is empty"'
NO_PAUSE = 'ERROR "Error syncing pod" err="failed to get sandbox image" pod="kube-system/etcd-controlplane" podUID="1"'

STORIES = [
    ("runtime-plugin-failed", on(1, journals={"containerd": (START, FAILURE)}), "`default_runtime_name` is empty"),
    (
        "static-pod-not-started",
        both(without_api, on(0, containers=()), journal(0, NO_PAUSE)),
        "failed to get sandbox image",
    ),
]
HARMLESS = [on(1, journals={"containerd": (START, FAILURE, START)})]
