"""The log check reports a missing RBAC rule, an invalid object and a leaked task, and passes the cluster without them.

`Cluster.surprises` is what the harness calls after every test.
"""

import json
import sys
from collections.abc import Callable, Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

NODE = "controlplane"
ROLE = "clusterrole/system:controller:deployment-controller"
CONTROLLER = "system:serviceaccount:kube-system:deployment-controller"
# The controller's last errors may be judged after a fault has been taken away.
LATE_ERRORS = 'key="default/(refused|invalid)"'
API_VERSION = "admissionregistration.k8s.io/v1"
REPLICA_SETS = {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["replicasets"]}
BAD_FIELD = '[JSONPatch{op: "add", path: "/spec/minReadySeconds", value: -1}]'
POLICY = {
    "apiVersion": API_VERSION,
    "kind": "MutatingAdmissionPolicy",
    "metadata": {"name": "planted"},
    "spec": {
        "matchConstraints": {"resourceRules": [REPLICA_SETS]},
        "matchConditions": [{"name": "planted", "expression": 'object.metadata.name.startsWith("invalid")'}],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": BAD_FIELD}}],
        "reinvocationPolicy": "Never",
    },
}
BINDING = {
    "apiVersion": API_VERSION,
    "kind": "MutatingAdmissionPolicyBinding",
    "metadata": {"name": "planted"},
    "spec": {"policyName": "planted"},
}
TEMPLATE = {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [{"name": "x", "image": "nginx"}]}}
REPLICA_SET = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {"name": "invalid"},
    "spec": {"selector": {"matchLabels": {"app": "x"}}, "template": TEMPLATE},
}
LEAKY_KUBELET = """
import asyncio, gc, sys
from kubette.kubelet import __main__, app

async def fail():
    raise KeyError("planted")

async def wait_for_ever():
    await asyncio.Event().wait()

async def serve(*args, serve=app.serve):
    asyncio.ensure_future(fail())
    asyncio.ensure_future(wait_for_ever())
    await serve(*args)

gc.disable()  # A quiet program may not collect its garbage for hours.
app.serve = serve
sys.exit(__main__.main())
"""
DROP_IN = f"""
[Service]
ExecStart=
ExecStart={sys.executable} /root/leaky.py $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS
"""

pytestmark = pytest.mark.logs(LATE_ERRORS)


@pytest.fixture(scope="module")
def planted(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("planted")
    cluster.boot_prepared(workers=0)
    yield cluster
    cluster.remove()


def deploy(cluster: Cluster, name: str) -> None:
    cluster.kubectl("create", "deployment", name, "--image=nginx", "--replicas=0")


def assert_that_a_deployment_is_no_surprise(cluster: Cluster, name: str) -> None:
    deploy(cluster, name)
    cluster.kubectl.wait("condition=Progressing", f"deployment/{name}")
    assert cluster.surprises([LATE_ERRORS]) == []


def test_an_invalid_object_from_a_controller_is_reported(planted: Cluster) -> None:
    assert_that_a_deployment_is_no_surprise(planted, "valid")
    planted.kubectl.apply(POLICY, BINDING)
    eventually(lambda: planted.kubectl.refused("create", "--dry-run=server", "-f-", stdin=json.dumps(REPLICA_SET)))
    deploy(planted, "invalid")
    (surprise,) = eventually(planted.surprises)
    assert surprise.startswith(f"kube-controller-manager on {NODE} logged an error")
    assert "is invalid: spec.minReadySeconds" in surprise
    planted.kubectl("delete", "deployment/invalid")


def test_a_missing_rule_is_reported(planted: Cluster) -> None:
    def set_rules(rules: list[dict[str, list[str]]], answer: str) -> None:
        planted.kubectl("patch", ROLE, f"--patch={json.dumps({'rules': rules})}")
        question = ("auth", "can-i", "create", "replicasets", f"--as={CONTROLLER}")
        eventually(lambda: planted.kubectl.run(*question).stdout.startswith(answer))

    rules = planted.kubectl.json("get", ROLE)["rules"]
    set_rules([rule for rule in rules if "replicasets" not in rule["resources"]], "no")
    deploy(planted, "refused")
    # The boot excuses the first refusals, and the controller's back-off doubles.
    (surprise,) = eventually(lambda: planted.surprises(["default/invalid"]), timeout_s=200)
    assert f'forbidden: User \\"{CONTROLLER}\\" cannot create resource \\"replicasets\\"' in surprise
    set_rules(rules, "yes")
    assert_that_a_deployment_is_no_surprise(planted, "allowed")


def test_a_leaked_task_is_reported(planted: Cluster) -> None:
    def restart_kubelet() -> None:
        planted.typed(NODE, "systemctl daemon-reload && systemctl restart kubelet")
        eventually(lambda: planted.typed(NODE, "curl -sf http://127.0.0.1:10248/healthz"))

    restart_kubelet()
    assert planted.surprises([LATE_ERRORS]) == []
    planted("ssh", NODE, "--", "tee", "/root/leaky.py", stdin=LEAKY_KUBELET)
    directory = "/etc/systemd/system/kubelet.service.d"
    planted("ssh", NODE, "--", "install", "-D", "/dev/stdin", f"{directory}/leaky.conf", stdin=DROP_IN)
    restart_kubelet()
    planted.stop()
    surprises = "\n".join(planted.surprises([LATE_ERRORS]))
    assert f"kubelet on {NODE} logged a warning of Python: Task exception was never retrieved" in surprises
    assert f"kubelet on {NODE} logged a warning of Python: Task was destroyed but it is pending" in surprises
