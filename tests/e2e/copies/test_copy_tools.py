"""The doctor, rollbacks and the other tools on a copy of a cluster with two small nodes."""

import json
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from playwright.sync_api import expect

import kubette
from harness.clusters.cluster import Cluster
from harness.documents import page as pages
from harness.processes.eventually import eventually
from harness.samples.originals import Original, container

CREATED = "2024-01-01T00:00:00Z"
LABELS = {"app": "web"}
# Each node has room for one pod, so the replacement of an evicted one stays Pending.
CONTAINERS = [{"name": "main", "image": "example.com/web:1", "resources": {"requests": {"cpu": "600m"}}}]


def thing(api_version: str, kind: str, name: str, **fields: Any) -> dict[str, Any]:
    metadata = {"name": name, "uid": f"uid-{kind}-{name}", "creationTimestamp": CREATED, "generation": 1}
    metadata |= fields.pop("metadata", {})
    if kind != "Node":
        metadata["namespace"] = "default"
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def node(name: str) -> dict[str, Any]:
    room = {"cpu": "1", "memory": "1Gi", "pods": "10"}
    status = {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]}
    return thing("v1", "Node", name, spec={}, status=status | {"nodeInfo": {"kubeletVersion": "v1.34.3"}})


def pod(node_name: str) -> dict[str, Any]:
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "uid-ReplicaSet-web"}
    metadata = {"labels": LABELS, "ownerReferences": [owner | {"controller": True}]}
    running = {
        "name": "main",
        "image": "example.com/web:1",
        "ready": True,
        "state": {"running": {"startedAt": CREATED}},
    }
    conditions = [{"type": kind, "status": "True"} for kind in ("PodScheduled", "ContainersReady", "Ready")]
    status = {"phase": "Running", "startTime": CREATED, "conditions": conditions}
    status["containerStatuses"] = [running]
    spec = {"nodeName": node_name, "containers": CONTAINERS}
    return thing("v1", "Pod", f"web-{node_name}", metadata=metadata, spec=spec, status=status)


def dump() -> str:
    selector = {"matchLabels": LABELS}
    template = {"metadata": {"labels": LABELS}, "spec": {"containers": CONTAINERS}}
    items = [
        *map(node, "ab"),
        *map(pod, "ab"),
        thing("apps/v1", "ReplicaSet", "web", spec={"replicas": 2, "selector": selector, "template": template}),
        thing("policy/v1", "PodDisruptionBudget", "web", spec={"minAvailable": 1, "selector": selector}),
    ]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})


@pytest.fixture(scope="module")
def copy(new_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    file = tmp_path_factory.mktemp("input") / "dump.json"
    file.write_text(dump())
    made = new_cluster("copy-tools")
    made.up(f"--from={file}", "--accept-incomplete")
    yield made
    made.remove()


def test_a_copy_of_a_healthy_cluster_gets_a_clean_report(copy: Cluster) -> None:
    report = json.loads(copy("doctor", "-o", "json"))
    assert report["findings"] == []
    assert {probe["need"] for probe in report["probes"]} == {"lists", "credentials"}
    assert copy.status()["copiedFrom"][0].endswith("dump.json")


def test_a_hanging_drain_is_explained_and_rolled_back_in_place_again_and_again(copy: Cluster) -> None:
    opened = kubette.Cluster.open(copy.name, home=copy.home)
    assert opened.config.from_[0].endswith("dump.json")

    def uids() -> list[str]:
        return [each["metadata"]["uid"] for each in opened.kubectl.json("get", "pods")["items"]]

    def first_finding() -> dict[str, str]:
        return json.loads(copy.run("doctor", "-o", "json").stdout)["findings"][0]

    opened.kubectl("wait", "pdb/web", "--for=jsonpath={.status.disruptionsAllowed}=1")
    opened.checkpoint()
    for drained, held in ("ab", "ba"):
        opened.kubectl("drain", drained, "--timeout=30s")
        assert "disruption budget" in opened.kubectl.run("drain", held, "--timeout=1s").stderr
        eventually(lambda: "0/2 nodes are available" in first_finding()["why"])
        first = first_finding()
        assert first["id"] == "budget-blocks-drain"
        assert f"web-{held} stays on its cordoned node {held}; the replacement web-" in first["why"]
        assert f"kubectl --context kubette-copy-{copy.name} describe pod/web-" in first["remedy"]
        assert opened.rollback() == ""
        assert uids() == ["uid-Pod-web-a", "uid-Pod-web-b"]


@pytest.mark.needs("chromium")
def test_the_page_follows_a_drain_until_a_budget_holds_it(copy: Cluster) -> None:
    copy("checkpoint", "undrained")
    with pages.served(copy) as served, pages.chromium() as browser, pages.opened(browser, served.url) as page:
        expect(pages.region(page, "Whether the cluster works")).to_contain_text("The cluster works.")
        copy.kubectl("drain", "a", "--timeout=60s", timeout_s=90)
        copy.kubectl("cordon", "b")
        expect(pages.region(page, "Drain of a")).to_contain_text("1 of 1 pod evicted")
        expect(pages.region(page, "Drain of a")).to_contain_text("Replacements, 0 of 1 ready")
        pages.region(page, "Drain of b").get_by_role("button", name="web-b held by the budget web").click()
        pages.region(page, "Details").get_by_role("button", name="web allows 0").click()
        expect(pages.region(page, "Details")).to_contain_text("A drain may evict none of its healthy pods now")
        pages.judge_looks(page, "drain")
    copy("rollback", "undrained")


@pytest.mark.parametrize("line", ["machine kill a", "ssh a", "logs a"])
def test_a_user_who_takes_a_node_for_a_machine_learns_how_to_lose_it(copy: Cluster, line: str) -> None:
    assert "annotate node NAME hollow.kubette.io/state=Unreachable" in copy.run(*line.split()).stderr


@pytest.mark.parametrize(
    "line", ["load --from=docker nginx", "addon enable ingress", "lab start", "audit cis", "chaos dns app=web fail"]
)
def test_a_command_that_needs_real_pods_is_refused(copy: Cluster, line: str) -> None:
    done = copy.run(*line.split())
    assert done.returncode == 1
    assert "is a copy, which runs no pods" in done.stderr


def reminder(name: str) -> str:
    return f'Warning: this is kubette\'s copy "{name}", and not the original cluster\n'


def test_every_change_through_kubectl_is_told_that_this_is_the_copy(copy: Cluster) -> None:
    settings = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}})
    # The second of two equal commands finds nothing to do, and sends no write.
    lines = [
        *["cordon a"] * 2,
        "drain a --dry-run=server",
        *["drain a --timeout=30s"] * 2,
        *["apply --validate=false -f -"] * 2,
        "replace --validate=false -f -",
        "create --validate=false -f -",  # It exists.
        "create configmap other --as=nobody",
        "patch replicaset web --subresource=status --type=merge -p {}",
        "scale replicaset web --replicas=3",
        "delete configmap settings",
        "delete configmap --selector=app=none",
        "delete --raw /api/v1/namespaces/default/configmaps",
    ]
    copy("checkpoint", "unchanged")
    for line in lines:
        assert copy.kubectl.run(*line.split(), stdin=settings).stderr.count(reminder(copy.name)) == 1, line
    editing = copy.kubectl.command("edit", "node/b")
    edited = subprocess.run(editing, env={**copy.environment, "KUBE_EDITOR": "true"}, capture_output=True, text=True)
    assert reminder(copy.name) in edited.stderr
    assert copy.kubectl.run("get", "nodes").stderr == ""
    assert "not the original" not in copy("logs", "controlplane")
    copy("rollback", "unchanged")
    assert copy.kubectl.run("uncordon", "a").stderr == reminder(copy.name)


def test_a_fork_gives_its_own_name_also_after_a_restart_and_a_rollback_that_boots(copy: Cluster) -> None:
    fork = Cluster("copy-fork", copy.directory, copy.as_user)
    # The fork would take kubectl's context from the other tests.
    context = copy.kubectl("config", "current-context").strip()

    def said(cluster: Cluster) -> str:
        return kubette.Cluster.open(cluster.name, home=cluster.home).kubectl.run("uncordon", "a").stderr

    try:
        copy("fork", fork.name, timeout_s=240)
        assert [said(copy), said(fork)] == [reminder(copy.name), reminder(fork.name)]
        fork("checkpoint", "forked")
        fork("down")
        # Earlier releases have stored this file without the name.
        (fork.home / fork.name / "replacements/controlplane/copy").write_text("")
        fork.up()
        assert said(fork) == reminder(fork.name)
        fork.on("controlplane", "systemctl", "stop", "kube-apiserver")
        assert json.loads(fork("rollback", "forked", "-o", "json"))["rebooted"]
        assert said(fork) == reminder(fork.name)
    finally:
        fork.run("down", "--purge")
        copy.kubectl("config", "use-context", context)


def test_a_copy_enforces_the_originals_pod_security_defaults_and_hardens_replacements_as_it_did(new_cluster) -> None:
    original = Original()
    original.node("a1")
    limited = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    hardened = {
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container(securityContext=limited)],
    }
    original.deployment("web", ["a1"], spec={"containers": [container()]}, added=hardened)
    original.budget("web", maxUnavailable=1)
    original.add("v1", "Secret", "password")
    original.add("v1", "ConfigMap", "settings")
    flags = (
        "--admission-control-config-file=/etc/kubernetes/admission.yaml",
        "--disable-admission-plugins=LimitRanger",
        "--feature-gates=ContainerStopSignals=true,OfVendor=true",
    )
    original.static_pod("kube-apiserver", "a1", *flags)
    defaults = {
        "apiVersion": "pod-security.admission.config.k8s.io/v1",
        "kind": "PodSecurityConfiguration",
        "defaults": {"enforce": "restricted"},
    }
    admission = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration"}
    cluster = new_cluster("strict")
    file = cluster.directory / "admission.yaml"
    file.write_text(json.dumps(admission | {"plugins": [{"name": "PodSecurity", "configuration": defaults}]}))
    dump = original.write(cluster.directory / "dump.json")
    cluster.up(f"--from={dump}", f"--from={file}", "--accept-incomplete")
    assert "are not copied: the feature gate OfVendor=true." in cluster.up_output
    cluster("down")
    cluster.up()

    assert 'name="ContainerStopSignals",stage="ALPHA"} 1' in cluster.kubectl("get", "--raw=/metrics")
    assert 'violates PodSecurity "restricted' in cluster.kubectl.run("run", "plain", "--image=nginx").stderr
    cluster.kubectl("scale", "deployment/web", "--replicas=2")
    cluster.kubectl.wait("jsonpath={.status.readyReplicas}=2", "deployment/web")
    cluster.remove()
