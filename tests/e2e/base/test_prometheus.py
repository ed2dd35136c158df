"""The real Prometheus scrapes every component with the manual's example, and its alert follows the cluster's clock."""

import json
import re
import urllib.parse
from collections.abc import Callable, Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from kubette.component_base.installation.shipped_files import MANIFESTS

pytestmark = pytest.mark.needs("prometheus")

# Each of these queries must have a result. Together they read every family that upstream marks as stable, except for
# that of webhooks, which the text cases compare with upstream's.
CLAIMS = """
count(up == 1) == 19
apiserver_admission_controller_admission_duration_seconds_count{name="ServiceAccount", operation="CREATE"} > 0
apiserver_admission_step_admission_duration_seconds_sum{type="validate", rejected="false"} > 0
apiserver_current_inflight_requests{request_kind="readOnly"} > 0
apiserver_longrunning_requests{verb="WATCH", resource="pods", scope="cluster"} > 2
apiserver_request_duration_seconds_count{verb="POST", resource="cronjobs", scope="resource"} == 1
apiserver_request_total{verb="WATCH", resource="deployments", code="200"} > 0
apiserver_requested_deprecated_apis{resource="componentstatuses"} == 1
apiserver_response_sizes_sum{verb="LIST", resource="componentstatuses"} > 100
apiserver_resource_objects{resource="nodes"} == 2
abs(apiserver_storage_size_bytes / on () etcd_mvcc_db_total_size_in_bytes - 1) < 0.5
etcd_request_duration_seconds_count{operation="create", group="batch", resource="cronjobs"} == 1
sum(grpc_server_started_total{grpc_method="Watch"}) - sum(grpc_server_handled_total{grpc_method="Watch"}) > 0
workqueue_queue_duration_seconds_count{job="apiserver"} > 0
cronjob_controller_job_creation_skew_duration_seconds_count > 0
job_controller_job_pods_finished_total{result="succeeded"} > 0
job_controller_job_sync_duration_seconds_count == job_controller_job_syncs_total
job_controller_jobs_finished_total{result="succeeded"} > 0
node_collector_evictions_total
kube_pod_resource_limit{pod="huge", resource="cpu", unit="cores", node=""} == 9000.5
kube_pod_resource_request{pod="etcd-controlplane", unit="bytes", node="controlplane"} == 100 * 1024 * 1024
scheduler_framework_extension_point_duration_seconds_sum{extension_point="Filter", status="Success"} > 0
scheduler_pod_scheduling_attempts_count == on () scheduler_schedule_attempts_total{result="scheduled"}
scheduler_preemption_attempts_total > scheduler_preemption_victims_count
scheduler_queue_incoming_pods_total{event="ScheduleAttemptFailure", queue="unschedulable"} > 0
scheduler_scheduling_attempt_duration_seconds_bucket{result="unschedulable", le="16.384"} > 0
count({job="kubelet-resource", __name__=~"node_(cpu_usage_seconds_total|memory_working_set_bytes)"} > 0) == 4
count({pod="etcd-controlplane", job="kubelet-resource", __name__=~"(pod|container)_(cpu|memory|start)_.*"} > 0) == 5
count(resource_scrape_error == 0) == 2
kubernetes_healthcheck == 1 and on (name) kubernetes_healthchecks_total
count(kubelet_certificate_manager_client_expiration_renew_errors) == 2
count(coredns_build_info and on (instance) coredns_plugin_enabled{name="kubernetes", zone="."}) == 2
count(coredns_cache_entries{type="denial"} and on (instance) coredns_panics_total == 0) == 2
count(process_resident_memory_bytes{job="kube-dns"} and go_goroutines) == 2
""".strip().splitlines()


@pytest.fixture
def monitored(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("monitored")
    cluster.up(f"--config={MANIFESTS / 'clusters/monitored.yaml'}", "--workers=1")
    # This stand-in has the host's programs.
    manifest = re.sub(r"image: \S+", "image: debian", (MANIFESTS / "examples/prometheus.yaml").read_text())
    cluster.kubectl.in_namespace("")("apply", "-f", "-", stdin=manifest.replace("interval: 5s", "interval: 3s"))
    cluster.kubectl("rollout", "status", "deployment/prometheus")
    yield cluster
    cluster.remove()


def query(cluster: Cluster, text: str) -> list[dict]:
    path = f"/api/v1/namespaces/default/services/prometheus:9090/proxy/api/v1/query?query={urllib.parse.quote(text)}"
    return json.loads(cluster.kubectl("get", "--raw", path))["data"]["result"]


def unmet_claims(cluster: Cluster) -> list[str]:
    parts = [f'label_replace(absent({claim}), "claim", "{index}", "", "")' for index, claim in enumerate(CLAIMS)]
    return [CLAIMS[int(one["metric"]["claim"])] for one in query(cluster, " or ".join(parts))]


def test_an_alert_fires_after_small_steps_and_every_stable_metric_is_measured(monitored: Cluster) -> None:
    kubectl = monitored.kubectl
    container = {"name": "huge", "image": "nginx", "resources": {"limits": {"cpu": "9000500m"}}}
    kubectl.apply(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "huge"}, "spec": {"containers": [container]}}
    )
    kubectl("create", "cronjob", "often", "--image=busybox", "--schedule=*/10 * * * *", "--", "true")
    kubectl("get", "componentstatuses")

    is_pending = 'count_over_time(ALERTS{alertname="PodFitsNowhere", alertstate="pending"}[1m])'
    is_scraped = "count_over_time(scheduler_pending_pods[1m])"
    for _ in range(4):
        eventually(lambda: query(monitored, f"{is_pending} and on () {is_scraped}"))
        monitored("clock", "+4m")

    eventually(lambda: query(monitored, 'ALERTS{alertname="PodFitsNowhere", alertstate="firing"}'))
    eventually(lambda: unmet_claims(monitored), lambda unmet: unmet == [])
