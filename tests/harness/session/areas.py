"""The tests of each area of the source, for `scripts/test --area NAME`. Every file is in at least one area.

A pattern is a path below `tests/` in which `*` matches any text. The `.py` is left out.
"""

import fnmatch
from collections.abc import Collection

AREAS = {
    "etcd": """
        unit/etcd* unit/raft/* simulation/* unit/test_planted_bugs component/test_etcd* component/test_bench
        component/test_real_apiserver e2e/test_ha e2e/course/test_etcd* e2e/course/test_backup* e2e/course/test_ha
        e2e/test_broken_boots e2e/test_broken_copies e2e/test_maintenance e2e/test_rolling_restart
    """,
    "apiserver": """
        unit/api/* unit/apimachinery/* unit/kube_apiserver/* component/auth/* component/guards/*
        component/test_api* component/test_audit component/test_custom_*
        component/test_encryption_at_rest component/test_extensions_beside_upstream component/test_feature_gates
        component/test_judge_api component/test_output_templates component/test_service_cidrs
        component/test_service_repair e2e/test_admission e2e/test_broken_connections e2e/test_clients
        e2e/test_refused_fields e2e/test_security e2e/test_streams e2e/test_webhook_in_a_pod e2e/course/test_apiserver
        e2e/test_newest_apis e2e/test_rolling_restart
    """,
    "controllers": """
        unit/client/* unit/kube_controller_manager/* component/test_client_transport component/test_controllers
        component/test_judge_controllers e2e/test_real_components e2e/test_volumes e2e/test_workloads
        e2e/course/test_controllers e2e/course/test_drain e2e/course/test_lost_* e2e/course/test_managers
    """,
    "scheduler": """
        unit/kube_scheduler/* component/test_scheduler_* component/test_devices_beside_upstream e2e/test_devices
        e2e/test_hollow_nodes e2e/test_real_components e2e/course/test_managers e2e/course/test_scheduling
    """,
    "kubelet": """
        unit/kubelet/* component/test_kubelet e2e/test_containerd e2e/test_csi e2e/test_devices e2e/test_hollow_nodes
        e2e/test_limits e2e/test_node_* e2e/test_pod_fields e2e/test_resource_* e2e/test_streams e2e/test_survival
        e2e/test_volumes e2e/test_workloads e2e/course/test_kubelet_proxy e2e/test_caveats
    """,
    "runtime": """
        unit/oci/* unit/runtime/* component/test_host_ports component/test_image_pull component/test_runtime
        e2e/test_broken_connections e2e/test_cni e2e/test_*containerd e2e/test_images e2e/test_limits
        e2e/test_node_restarts e2e/test_pod_fields e2e/test_security e2e/test_streams e2e/test_survival
        e2e/test_clients e2e/test_stand_in_commands
    """,
    "network": """
        unit/cluster_dns/* unit/kube_proxy/* unit/machines/gateway/* component/test_corefile
        component/test_firewall_flush component/test_host_* component/test_kube_proxy* component/test_*polic*
        e2e/test_broken_connections e2e/test_cni e2e/test_egress e2e/test_ip_families e2e/test_network_plugins
        e2e/test_load_balancers_and_addons e2e/test_services e2e/course/test_kubelet_proxy
    """,
    "kubeadm": """
        unit/kubeadm/* component/test_real_apiserver e2e/test_kubeadm_* e2e/test_company_ca e2e/course/test_kubeadm
        e2e/course/test_releases e2e/course/test_upgrade* component/test_kubeadm_refusals
        component/test_kubeadm_external_ca
        e2e/main/test_three_control_planes
    """,
    "machines": """
        unit/init/* unit/machines/* unit/test_kernel component/test_init component/test_machines
        component/test_init_like_systemd component/test_init_for_tools e2e/test_server_daemons e2e/test_shell
        component/test_systemd_units e2e/test_machines e2e/test_other_hosts e2e/test_rootless e2e/test_server_commands
        e2e/test_ansible e2e/test_host_guard e2e/test_host_ssh e2e/test_package_tools
        e2e/course/test_machines e2e/course/test_units e2e/main/test_units e2e/test_own_boot
    """,
    "lifecycle": """
        unit/cli/* unit/cluster/* unit/tools/test_snapshots e2e/test_cluster_shape e2e/test_down e2e/test_fork
        e2e/test_formats e2e/test_ha e2e/test_interruptions e2e/test_kind_shim e2e/test_mission e2e/test_rootless
        e2e/test_unfinished_operations e2e/test_up e2e/test_upstream* e2e/course/test_backup* e2e/course/test_ha
        e2e/test_broken_boots e2e/test_broken_copies e2e/test_maintenance unit/tools/test_snapshot_origin
        e2e/test_foreign_snapshot unit/importer/* component/test_importer_database
    """,
    "library": """
        unit/checkpoints/* unit/library/* unit/testing/* component/test_envtest e2e/test_fork e2e/test_library
        e2e/test_pytest_plugin e2e/test_rollback* e2e/test_go_package e2e/test_go_projects
        component/test_process_tree e2e/test_spawn* e2e/test_temporary unit/test_caveats
    """,
    "copies": """
        unit/importer/* unit/api/test_copy_* unit/kubelet/test_adopted unit/cluster/test_copy_* e2e/test_copy*
    """,
    "explorer": """
        unit/explorer/* unit/tools/chaos/* e2e/test_client_faults e2e/test_explore* e2e/main/test_finding
    """,
    "faults": """
        unit/tools/chaos/* unit/tools/check/* unit/cli/test_clock component/test_check e2e/test_chaos e2e/test_check
        e2e/test_pod_faults component/test_faketime component/test_go_clock e2e/test_go_clock
        e2e/test_client_faults e2e/test_clock e2e/test_ha e2e/test_fault_table component/test_tracer
        component/test_former_tracer
        e2e/test_disk_faults e2e/test_lost_writes* component/test_ext4_power_cut e2e/test_every_frame e2e/test_peer_view
        e2e/test_power_cut_after_commands
    """,
    "tools": """
        unit/tools/addons/* unit/tools/doctor/* unit/tools/trace/* unit/tools/ui/* unit/tools/test_*
        component/test_the_past component/test_ui_server e2e/test_audit e2e/test_export e2e/test_labs
        e2e/test_lab_* e2e/test_outages e2e/test_export_data e2e/test_move
        e2e/test_load_balancers_and_addons e2e/test_ui e2e/test_ui_verdict e2e/course/test_mistakes
        e2e/course/test_trace
        e2e/test_broken_boots e2e/test_doctor* e2e/test_maintenance e2e/test_copy_tools
    """,
    "base": """
        unit/component_base/* unit/stdx/* unit/test_* component/test_feature_gates component/test_wrong_starts
        component/test_awkward_values component/test_own_words e2e/test_leaks e2e/test_metrics e2e/test_prometheus
    """,
    "manual": """
        unit/*/test_reference unit/harness/test_documentation unit/test_tidy e2e/test_documentation
    """,
    "scripts": """
        unit/harness/* unit/tools/test_log_check component/test_bench component/test_github component/test_judge_*
        component/test_install_script
        e2e/test_conformance_script e2e/test_installation e2e/test_judge_breakages e2e/test_planted_faults
        e2e/test_reference_servers e2e/test_user_network e2e/main/test_new_user e2e/main/test_wheel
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
