"""The tests of each area of the source, for `scripts/test --area NAME`. Every file is in at least one area.

A pattern is a path below `tests/` in which `*` matches any text. The `.py` is left out.
"""

import fnmatch
from collections.abc import Collection

AREAS = {
    "etcd": """
        unit/etcd* unit/raft/* simulation/* unit/test_planted_bugs component/etcd/test_etcd*
        component/scripts/test_bench component/etcd/test_real_apiserver e2e/etcd/test_ha e2e/course/test_etcd*
        e2e/course/test_backup* e2e/course/test_ha e2e/lifecycle/test_broken_boots
        e2e/lifecycle/test_broken_copies e2e/lifecycle/test_maintenance e2e/apiserver/test_rolling_restart
    """,
    "apiserver": """
        unit/api/* unit/apimachinery/* unit/kube_apiserver/* component/apiserver/auth/* component/apiserver/guards/*
        component/apiserver/test_api* component/apiserver/test_audit component/apiserver/test_custom_*
        component/apiserver/test_encryption_at_rest component/apiserver/test_extensions_beside_upstream
        component/apiserver/test_feature_gates component/scripts/test_judge_api
        component/apiserver/test_output_templates component/apiserver/test_service_cidrs
        component/apiserver/test_service_repair e2e/apiserver/test_admission
        e2e/network/test_broken_connections e2e/apiserver/test_clients e2e/apiserver/test_refused_fields
        e2e/apiserver/test_security e2e/kubelet/test_streams e2e/apiserver/test_webhook_in_a_pod
        e2e/course/test_apiserver e2e/apiserver/test_newest_apis e2e/apiserver/test_rolling_restart
    """,
    "controllers": """
        unit/client/* unit/kube_controller_manager/* component/controllers/test_client_transport
        component/controllers/test_controllers component/scripts/test_judge_controllers
        e2e/controllers/test_real_components e2e/kubelet/test_volumes e2e/controllers/test_workloads
        e2e/course/test_controllers e2e/course/test_drain e2e/course/test_lost_* e2e/course/test_managers
    """,
    "scheduler": """
        unit/kube_scheduler/* component/scheduler/test_scheduler_*
        component/scheduler/test_devices_beside_upstream e2e/kubelet/test_devices
        e2e/kubelet/test_hollow_nodes e2e/controllers/test_real_components e2e/course/test_managers
        e2e/course/test_scheduling
    """,
    "kubelet": """
        unit/kubelet/* component/kubelet/test_kubelet e2e/runtime/test_containerd e2e/kubelet/test_csi
        e2e/kubelet/test_devices e2e/kubelet/test_hollow_nodes e2e/kubelet/test_limits e2e/kubelet/test_node_*
        e2e/kubelet/test_pod_fields e2e/kubelet/test_resource_* e2e/kubelet/test_streams
        e2e/kubelet/test_survival e2e/kubelet/test_volumes e2e/controllers/test_workloads
        e2e/course/test_kubelet_proxy e2e/kubelet/test_caveats
    """,
    "runtime": """
        unit/oci/* unit/runtime/* component/runtime/test_host_ports component/runtime/test_image_pull
        component/runtime/test_runtime e2e/network/test_broken_connections e2e/network/test_cni
        e2e/runtime/test_*containerd e2e/runtime/test_images e2e/kubelet/test_limits
        e2e/kubelet/test_node_restarts e2e/kubelet/test_pod_fields e2e/apiserver/test_security
        e2e/kubelet/test_streams e2e/kubelet/test_survival e2e/apiserver/test_clients
        e2e/runtime/test_stand_in_commands
    """,
    "network": """
        unit/cluster_dns/* unit/kube_proxy/* unit/machines/gateway/* component/network/test_corefile
        component/network/test_firewall_flush component/network/test_host_* component/runtime/test_host_*
        component/network/test_kube_proxy* component/network/test_*polic* e2e/network/test_broken_connections
        e2e/network/test_cni e2e/network/test_egress e2e/network/test_ip_families
        e2e/network/test_network_plugins e2e/network/test_load_balancers_and_addons e2e/network/test_services
        e2e/course/test_kubelet_proxy
    """,
    "kubeadm": """
        unit/kubeadm/* component/etcd/test_real_apiserver e2e/kubeadm/test_kubeadm_*
        e2e/kubeadm/test_company_ca e2e/course/test_kubeadm e2e/course/test_releases e2e/course/test_upgrade*
        component/kubeadm/test_kubeadm_refusals component/kubeadm/test_kubeadm_external_ca
        e2e/main/test_three_control_planes
    """,
    "machines": """
        unit/init/* unit/machines/* unit/test_kernel component/machines/test_init
        component/machines/test_machines component/machines/test_init_like_systemd
        component/machines/test_init_for_tools e2e/machines/test_server_daemons e2e/machines/test_shell
        component/machines/test_systemd_units e2e/machines/test_machines e2e/machines/test_other_hosts
        e2e/machines/test_rootless e2e/machines/test_server_commands e2e/machines/test_ansible
        e2e/machines/test_host_guard e2e/machines/test_host_ssh e2e/machines/test_package_tools
        e2e/course/test_machines e2e/course/test_units e2e/main/test_units e2e/machines/test_own_boot
    """,
    "lifecycle": """
        unit/cli/* unit/cluster/* unit/tools/test_snapshots e2e/lifecycle/test_cluster_shape
        e2e/lifecycle/test_down e2e/lifecycle/test_fork e2e/lifecycle/test_formats e2e/etcd/test_ha
        e2e/lifecycle/test_interruptions e2e/lifecycle/test_kind_shim e2e/lifecycle/test_mission
        e2e/machines/test_rootless e2e/lifecycle/test_unfinished_operations e2e/lifecycle/test_up
        e2e/lifecycle/test_upstream* e2e/course/test_backup* e2e/course/test_ha
        e2e/lifecycle/test_broken_boots e2e/lifecycle/test_broken_copies e2e/lifecycle/test_maintenance
        unit/tools/test_snapshot_origin e2e/lifecycle/test_foreign_snapshot unit/importer/*
        component/lifecycle/test_importer_database
    """,
    "library": """
        unit/checkpoints/* unit/library/* unit/testing/* component/library/test_envtest
        e2e/lifecycle/test_fork e2e/library/test_library e2e/library/test_pytest_plugin
        e2e/library/test_rollback* e2e/library/test_go_package e2e/library/test_go_projects
        component/library/test_process_tree e2e/library/test_spawn* e2e/library/test_temporary
        unit/test_caveats
    """,
    "copies": """
        unit/importer/* unit/api/test_copy_* unit/kubelet/test_adopted unit/cluster/test_copy_*
        e2e/copies/test_copy*
    """,
    "explorer": """
        unit/explorer/* unit/tools/chaos/* e2e/faults/test_client_faults e2e/explorer/test_explore*
        e2e/main/test_finding
    """,
    "faults": """
        unit/tools/chaos/* unit/tools/check/* unit/cli/test_clock component/faults/test_check
        e2e/faults/test_chaos e2e/faults/test_check e2e/faults/test_pod_faults component/faults/test_faketime
        component/faults/test_go_clock e2e/faults/test_go_clock e2e/faults/test_client_faults
        e2e/faults/test_clock e2e/etcd/test_ha e2e/faults/test_fault_table component/faults/test_tracer
        component/faults/test_former_tracer e2e/faults/test_disk_faults e2e/faults/test_lost_writes*
        component/faults/test_ext4_power_cut e2e/faults/test_every_frame e2e/faults/test_peer_view
        e2e/faults/test_power_cut_after_commands
    """,
    "tools": """
        unit/tools/addons/* unit/tools/doctor/* unit/tools/trace/* unit/tools/ui/* unit/tools/test_*
        component/tools/test_the_past component/tools/test_ui_server e2e/tools/test_audit
        e2e/tools/test_export e2e/tools/test_labs e2e/tools/test_lab_* e2e/tools/test_outages
        e2e/tools/test_export_data e2e/tools/test_move e2e/network/test_load_balancers_and_addons
        e2e/tools/test_ui e2e/tools/test_ui_verdict e2e/course/test_mistakes e2e/course/test_trace
        e2e/lifecycle/test_broken_boots e2e/tools/test_doctor* e2e/lifecycle/test_maintenance
        e2e/copies/test_copy_tools
    """,
    "base": """
        unit/component_base/* unit/stdx/* unit/test_* component/apiserver/test_feature_gates
        component/base/test_wrong_starts component/base/test_awkward_values component/base/test_own_words
        e2e/base/test_leaks e2e/base/test_metrics e2e/base/test_prometheus
    """,
    "manual": """
        unit/*/test_reference unit/harness/test_documentation unit/test_tidy e2e/manual/test_documentation
    """,
    "scripts": """
        unit/harness/* unit/tools/test_log_check component/scripts/test_bench component/scripts/test_github
        component/scripts/test_judge_* component/scripts/test_install_script
        e2e/scripts/test_conformance_script e2e/scripts/test_installation e2e/scripts/test_judge_breakages
        e2e/scripts/test_planted_faults e2e/scripts/test_reference_servers e2e/scripts/test_user_network
        e2e/main/test_new_user e2e/main/test_wheel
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
    "copies": "importer/ */copies/ kubelet/hollow/ */copy_ cluster/provision/importing systemd/copy/",
    "explorer": "explorer/ cli/explore testing/explor tools/chaos/clients/",
    "faults": "tools/chaos/ tools/check/ machines/go_clock/ machines/tracing/ cli/chaos cli/check.py cli/clock",
    "tools": "tools/ cli/doctor cli/lab",
    "base": "component_base/ former/ program_options/ stdx/",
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
    return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns(area))
