"""The tests of each area of the source, for `scripts/test --area NAME`. Every file is in at least one area.

An area has the folders with its name in `tests/component/` and `tests/e2e/`, and the files that `AREAS` adds to them.
A pattern there is a path below `tests/` in which `*` matches any text. The `.py` is left out.
"""

import fnmatch
from collections.abc import Collection

AREAS = {
    "etcd": """
        unit/etcd* unit/raft/* unit/test_planted_bugs simulation/* component/scripts/test_bench
        e2e/apiserver/test_rolling_restart e2e/course/test_backup* e2e/course/test_etcd* e2e/course/test_ha
        e2e/lifecycle/test_broken_boots e2e/lifecycle/test_broken_copies e2e/lifecycle/test_maintenance
    """,
    "apiserver": """
        unit/api/* unit/apimachinery/* unit/kube_apiserver/* component/scripts/test_judge_api e2e/course/test_apiserver
        e2e/kubelet/test_streams e2e/network/test_broken_connections
    """,
    "controllers": """
        unit/client/* unit/kube_controller_manager/* component/scripts/test_judge_controllers
        e2e/course/test_controllers e2e/course/test_drain e2e/course/test_lost_* e2e/course/test_managers
        e2e/kubelet/test_volumes
    """,
    "scheduler": """
        unit/kube_scheduler/* e2e/controllers/test_real_components e2e/course/test_managers e2e/course/test_scheduling
        e2e/kubelet/test_devices e2e/kubelet/test_hollow_nodes
    """,
    "kubelet": """
        unit/kubelet/* e2e/controllers/test_workloads e2e/course/test_kubelet_proxy e2e/runtime/test_containerd
    """,
    "runtime": """
        unit/oci/* unit/runtime/* e2e/apiserver/test_clients e2e/apiserver/test_security e2e/kubelet/test_limits
        e2e/kubelet/test_node_restarts e2e/kubelet/test_pod_fields e2e/kubelet/test_streams e2e/kubelet/test_survival
        e2e/network/test_broken_connections e2e/network/test_cni
    """,
    "network": """
        unit/cluster_dns/* unit/kube_proxy/* unit/machines/gateway/* component/runtime/test_host_ports
        e2e/course/test_kubelet_proxy
    """,
    "kubeadm": """
        unit/kubeadm/* component/etcd/test_real_apiserver e2e/course/test_kubeadm e2e/course/test_releases
        e2e/course/test_upgrade* e2e/main/test_three_control_planes
    """,
    "machines": """
        unit/init/* unit/machines/* unit/test_kernel e2e/course/test_machines e2e/course/test_units e2e/main/test_units
    """,
    "lifecycle": """
        unit/cli/* unit/cluster/* unit/importer/* unit/tools/test_snapshot_origin unit/tools/test_snapshots
        e2e/course/test_backup* e2e/course/test_ha e2e/etcd/test_ha e2e/machines/test_rootless
    """,
    "library": """
        unit/checkpoints/* unit/library/* unit/test_caveats unit/testing/* e2e/lifecycle/test_fork
    """,
    "copies": """
        unit/api/test_copy_* unit/cluster/test_copy_* unit/importer/* unit/kubelet/test_adopted unit/rehearsal/*
    """,
    "explorer": """
        unit/explorer/* unit/tools/chaos/* e2e/faults/test_client_faults e2e/main/test_finding
    """,
    "faults": """
        unit/cli/test_clock unit/tools/chaos/* unit/tools/check/* e2e/etcd/test_ha
    """,
    "tools": """
        unit/tools/addons/* unit/tools/doctor/* unit/tools/test_* unit/tools/trace/* unit/tools/ui/*
        e2e/copies/test_copy_tools e2e/course/test_mistakes e2e/course/test_trace e2e/lifecycle/test_broken_boots
        e2e/lifecycle/test_maintenance e2e/network/test_load_balancers_and_addons
    """,
    "base": """
        unit/component_base/* unit/stdx/* unit/test_* component/apiserver/test_feature_gates
    """,
    "manual": """
        unit/*/test_reference unit/harness/test_documentation unit/test_tidy
    """,
    "scripts": """
        unit/harness/* unit/tools/test_log_check e2e/main/test_new_user e2e/main/test_wheel
    """,
}
# What each area tests. A pattern is the beginning of a path in the checkout or in components/kubette.
SOURCES = {
    "etcd": "etcd raft/",
    "apiserver": "api/ apimachinery/ kube_apiserver/ program_options/",
    "controllers": "client/ kube_controller_manager/",
    "scheduler": "kube_scheduler/",
    "kubelet": "kubelet/ cri/",
    "runtime": "runtime/ cri/ oci/",
    "network": "cluster_dns/ kube_proxy/ machines/gateway/",
    "kubeadm": "kubeadm/",
    "machines": "init/ kernel/ machines/ systemd/",
    "lifecycle": "cli/ cluster/ machines/host/ machines/supervision/ tools/snapshots/ tools/swap/ manifests/",
    "library": "__init__.py py.typed library/ testing/ tools/checkpoints/ go/ cli/spawn cli/temporary cli/report",
    "copies": "importer/ *rehears */copies/ kubelet/hollow/ */copy_ cluster/provision/importing systemd/copy/",
    "explorer": "explorer/ cli/explore testing/explor tools/chaos/clients/",
    "faults": "tools/chaos/ tools/check/ machines/go_clock/ machines/tracing/ cli/chaos cli/check.py cli/clock",
    "tools": "tools/ cli/doctor cli/lab",
    "base": "component_base/ program_options/ stdx/",
    "manual": "*.md manifests/examples/",
    "scripts": "scripts/ tests/harness/ .github/ pyproject.toml requirements/ components/wheel_contents.py",
}


def of_sources(paths: Collection[str]) -> list[str]:
    """Return the areas that test these files of the checkout."""
    names = [path.removeprefix("components/kubette/") for path in paths]
    found = []
    for area, beginnings in SOURCES.items():
        if any(fnmatch.filter(names, f"{beginning}*") for beginning in beginnings.split()):
            found.append(area)
    return found


def patterns(area: str) -> list[str]:
    return [f"tests/{pattern}.py" for pattern in AREAS[area].split()]


def has(area: str, path: str) -> bool:
    if path.startswith((f"tests/component/{area}/", f"tests/e2e/{area}/")):
        return True
    return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns(area))
