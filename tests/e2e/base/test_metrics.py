"""What the dashboards and alerts of kube-prometheus ask the components for is there, and true."""

import re

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

PROCESS = {"process_cpu_seconds_total", "process_resident_memory_bytes", "kubernetes_build_info"}
CALLS = {"rest_client_requests_total", "rest_client_request_duration_seconds_bucket"}
CONTAINERS = {f"container_{one}" for one in ("cpu_usage_seconds_total", "fs_usage_bytes")} | {
    f"container_memory_{one}" for one in ("cache", "rss", "swap", "usage_bytes", "working_set_bytes")
}
TRAFFIC = {
    f"container_network_{way}_{what}_total"
    for way in ("receive", "transmit")
    for what in ("bytes", "packets", "packets_dropped")
}
ASKED = {
    "kube-apiserver": PROCESS
    | {
        "aggregator_unavailable_apiservice",
        "apiserver_client_certificate_expiration_seconds_bucket",
        "apiserver_current_inflight_requests",
        "apiserver_request_sli_duration_seconds_bucket",
        "apiserver_request_total",
        "apiserver_resource_objects",
    },
    "kube-controller-manager": PROCESS
    | CALLS
    | {"workqueue_adds_total", "workqueue_depth", "workqueue_queue_duration_seconds_bucket"},
    "kube-scheduler": PROCESS
    | CALLS
    | {
        "scheduler_pending_pods",
        "scheduler_schedule_attempts_total",
        "scheduler_scheduling_attempt_duration_seconds_bucket",
    },
    "kube-proxy": PROCESS
    | CALLS
    | {"kubeproxy_network_programming_duration_seconds_bucket", "kubeproxy_sync_proxy_rules_duration_seconds_bucket"},
    "kubelet": PROCESS
    | CALLS
    | {
        "kubelet_certificate_manager_client_ttl_seconds",
        "kubelet_node_name",
        "kubelet_pleg_relist_duration_seconds_bucket",
        "kubelet_pleg_relist_interval_seconds_bucket",
        "kubelet_pod_start_duration_seconds_bucket",
        "kubelet_pod_worker_duration_seconds_bucket",
        "kubelet_running_containers",
        "kubelet_running_pods",
        "kubelet_runtime_operations_duration_seconds_bucket",
        "kubelet_runtime_operations_total",
        "storage_operation_duration_seconds_count",
        "volume_manager_total_volumes",
    },
    "cadvisor": CONTAINERS | TRAFFIC | {"machine_cpu_cores", "machine_memory_bytes"},
}


@pytest.mark.style("kubeadm")
def test_every_component_has_what_dashboards_ask_for(cluster: Cluster, kubectl: Kubectl) -> None:
    node = {"spec": {"nodeName": "node01"}}
    kubectl("run", "web", "--image=nginx", "--port=80", "--expose", f"--overrides={node}".replace("'", '"'))
    kubectl(
        "run", "gated", "--image=nginx", '--overrides={"spec": {"schedulingGates": [{"name": "example.com/wait"}]}}'
    )
    kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s", timeout_s=70)
    binding = f"metrics-{kubectl.namespace}"
    kubectl(
        "create",
        "clusterrolebinding",
        binding,
        "--clusterrole=system:monitoring",
        f"--serviceaccount={kubectl.namespace}:default",
    )
    try:
        curl = f"curl -sk -H 'Authorization: Bearer {kubectl('create', 'token', 'default').strip()}'"

        def scraped() -> dict[str, str]:
            return {
                "kube-apiserver": kubectl("get", "--raw", "/metrics"),
                "kube-controller-manager": cluster.typed("controlplane", f"{curl} https://127.0.0.1:10257/metrics"),
                "kube-scheduler": cluster.typed("controlplane", f"{curl} https://127.0.0.1:10259/metrics"),
                "kube-proxy": cluster.typed("node01", f"{curl} http://127.0.0.1:10249/metrics"),
                "kubelet": kubectl("get", "--raw", "/api/v1/nodes/node01/proxy/metrics"),
                "cadvisor": kubectl("get", "--raw", "/api/v1/nodes/node01/proxy/metrics/cadvisor"),
            }

        def missing(texts: dict[str, str]) -> dict[str, set[str]]:
            return {
                name: lacking
                for name, text in texts.items()
                if (lacking := ASKED[name] - set(re.findall(r"^(\w+)", text, re.MULTILINE)))
            }

        # kube-proxy writes the new service's rules a moment after its pod is Ready.
        texts = eventually(scraped, lambda found: not missing(found))
    finally:
        kubectl("delete", "clusterrolebinding", binding)
    assert 'scheduler_pending_pods{queue="gated"} 1\n' in texts["kube-scheduler"]
    of_web = rf'{{container="web",[^}}]*namespace="{kubectl.namespace}",pod="web"}} (\d+)'
    (used,) = re.findall(f"^container_memory_usage_bytes{of_web}", texts["cadvisor"], re.MULTILINE)
    parts = [
        int(one)
        for part in ("rss", "cache")
        for one in re.findall(f"^container_memory_{part}{of_web}", texts["cadvisor"], re.MULTILINE)
    ]
    assert sum(parts) == int(used) > 0


@pytest.mark.style("kubeadm")
def test_the_scheduler_knows_clients_by_the_authority_that_the_cluster_publishes(cluster: Cluster) -> None:
    pair = "/etc/kubernetes/pki/apiserver-kubelet-client"
    asked = f"curl -sk --cert {pair}.crt --key {pair}.key https://127.0.0.1:10259/metrics"
    eventually(
        lambda: cluster.typed("controlplane", asked),
        lambda said: "scheduler_pending_pods" in said or "kube-apiserver-kubelet-client" in said,
    )


@pytest.mark.style("kubeadm")
def test_every_secure_port_tells_curl_that_it_speaks_tls(cluster: Cluster) -> None:
    said = cluster.typed("controlplane", "curl -s 'http://127.0.0.1:{6443,10250,10257,10259}/metrics'")
    assert said.count("Client sent an HTTP request to an HTTPS server.") == 4
