"""What a kubelet does in the background when it is configured to. A failure of these is only logged."""

import json
from collections.abc import Callable, Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.long

NODE = "node01"
SETTINGS = {
    "containerLogMaxSize": "1Ki",
    "containerLogMonitorInterval": "3s",
    "serverTLSBootstrap": "true",
    "shutdownGracePeriod": "30s",
}


@pytest.fixture(scope="module")
def own(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("upkeep")
    cluster.boot_prepared(workers=1)
    for name, value in SETTINGS.items():
        cluster.on(NODE, "sed", "-i", "-e", f"1a {name}: {value}", "-e", f"/^{name}:/d", "/var/lib/kubelet/config.yaml")
    cluster.on(NODE, "systemctl", "restart", "kubelet")
    yield cluster
    cluster.remove()


def run(cluster: Cluster, name: str, script: str) -> None:
    overrides = json.dumps({"spec": {"nodeName": NODE}})
    cluster.kubectl("run", name, "--image=busybox", f"--overrides={overrides}", "--", "sh", "-c", script)
    cluster.kubectl.wait("condition=Ready", f"pod/{name}", timeout_s=120)


def test_the_kubelet_serves_with_a_certificate_that_the_cluster_has_signed(own: Cluster) -> None:
    selector = "--field-selector=spec.signerName=kubernetes.io/kubelet-serving"
    requests = eventually(lambda: own.kubectl("get", "csr", selector, "-o", "name").split())
    own.kubectl("certificate", "approve", *requests)
    connect = "openssl s_client -connect 127.0.0.1:10250 -CAfile /etc/kubernetes/pki/ca.crt < /dev/null"
    eventually(lambda: own.typed(NODE, connect), lambda said: "Verify return code: 0 (ok)" in said)


def test_a_log_is_rotated_and_compressed_while_its_container_writes_on(own: Cluster) -> None:
    run(own, "talker", "trap exit TERM; while true; do seq 100; sleep 0.5; done")
    eventually(lambda: own.typed(NODE, "ls /var/log/pods/default_talker_*/talker/0.log.*.gz"))
    eventually(lambda: own.typed(NODE, "cat /var/log/pods/default_talker_*/talker/0.log"))


def test_a_shutdown_waits_until_the_kubelet_has_ended_its_pods(own: Cluster) -> None:
    run(own, "slow", "trap 'sleep 2; exit 7' TERM; sleep 1000 & wait")
    own("machine", "stop", NODE)
    status = own.kubectl.json("get", "pod", "slow")["status"]
    assert (status["phase"], status["reason"]) == ("Failed", "Terminated")
    assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 7
