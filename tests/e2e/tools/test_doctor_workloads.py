"""The doctor names the everyday mistakes in workloads and in a node's firewall, and is quiet after their cure."""

import json

import pytest

from harness.processes.eventually import eventually

WORKER = "node01"


@pytest.fixture(scope="module")
def patient(new_cluster):
    cluster = new_cluster("workloads")
    cluster.boot_prepared(workers=1)
    yield cluster
    cluster.remove()


def findings(cluster):
    found = json.loads(cluster.run("doctor", "--output=json").stdout)["findings"]
    return [" ".join(map(str, each.values())) for each in found]


def wait_for_findings(cluster, wanted):
    """Wait until each place has had a finding with its words."""
    left = dict(wanted)

    def has_all(found):
        for place, words in list(left.items()):
            if any(place in each and words in each for each in found):
                del left[place]
        return not left

    eventually(lambda: findings(cluster), has_all, timeout_s=120)


def pod(name, script, node=WORKER, **container):
    main = {"name": "main", "image": "python", "command": ["sh", "-c", script], **container}
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [main]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


def test_each_of_several_mistakes_gets_its_own_cause(patient):
    kubectl = patient.kubectl
    kubectl.apply(
        pod("crashing", r"printf '\033[31mError: no licence\033[0m\n  at main\n'; exit 2"),
        pod("slow", "sleep 600", livenessProbe={"tcpSocket": {"port": 80}, "periodSeconds": 1}),
        pod("shy", "exec python3 -m http.server -b 127.0.0.1 8000"),
    )
    kubectl("expose", "pod/shy", "--port=80", "--target-port=8000")
    kubectl("create", "ingress", "shop", "--rule=/=shy:8000")
    kubectl("create", "quota", "small", "--hard=limits.cpu=1")
    kubectl("create", "job", "unlimited", "--image=busybox", "--", "true")
    for name in ("one", "two"):
        kubectl("create", "poddisruptionbudget", name, "--selector=app=shy", "--min-available=0")
    wanted = {
        "pod/crashing": "its log says: Error: no licence kubectl logs",
        "pod/slow": "Liveness probe failed",
        "service/shy": "listens on 127.0.0.1:8000",
        "ingress/shop": "no port 8000, but only 80",
        "job/unlimited": "must specify limits.cpu",
        "poddisruptionbudget/one, two": "cannot be drained",
    }
    wait_for_findings(patient, wanted)
    kubectl("delete", "service/shy")
    kubectl("delete", "pods,ingresses,jobs,quota,poddisruptionbudgets", "--all")
    eventually(lambda: findings(patient), lambda found: not found)


@pytest.mark.needs("iptables")
def test_a_node_that_does_not_forward_is_named_alone(patient):
    patient.kubectl.apply(pod("here", "sleep 600"), pod("there", "sleep 600", node="controlplane"))
    patient.kubectl.wait("condition=Ready", "pod/here", "pod/there")
    for command, broken, whole, words in (
        ("sysctl -w net.ipv4.ip_forward=", "0", "1", "net.ipv4.ip_forward = 0"),
        ("iptables -P FORWARD ", "DROP", "ACCEPT", "-P FORWARD DROP"),
    ):
        patient.typed(WORKER, command + broken)
        (found,) = eventually(lambda: findings(patient), lambda found: len(found) == 1 and "blocked" in found[0])
        assert found.startswith(f"pod-traffic-blocked error {WORKER}")
        assert words in found
        patient.typed(WORKER, command + whole)
        eventually(lambda: findings(patient), lambda found: not found)
