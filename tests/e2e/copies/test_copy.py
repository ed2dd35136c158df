"""A copy tells the truth about its original, or says what it guesses.

Most tests share one copy, in which the node `drained` is drained once. Each looks at another workload.
"""

import contextlib
import hashlib
import http.client
import json
import re
import ssl
import stat
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.kube_api import api
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.samples import originals
from harness.samples.originals import CRASHING, GATE, UNPULLED, UNREADY, Original, claimed, container, pod_spec
from kubette.apimachinery import meta

pytestmark = pytest.mark.timeout(600)

STATE = "hollow.kubette.io/state"
PODS = "/api/v1/namespaces/default/pods"


def add_troubles(original: Original) -> None:
    for name, state in (("unready", UNREADY), ("crashing", CRASHING), ("typo", UNPULLED)):
        original.deployment(name, ["drained", "other"], state)
    original.deployment("held", ["drained", "other"], UNREADY)
    original.budget("held", minAvailable=1)
    mounting = container(volumeMounts=[{"name": "settings", "mountPath": "/etc/app"}])
    volume = {"name": "settings", "configMap": {"name": "gone"}}
    original.deployment("configured", ["drained"], spec={"containers": [mounting], "volumes": [volume]})
    original.add("v1", "ConfigMap", "present")
    # Without tolerations, these would be evicted from their nodes at once.
    patient = pod_spec(tolerations=[{"operator": "Exists"}])
    for node in ("silent", "sick"):
        pod = original.pod(f"on-{node}", node, spec=patient)
        meta.condition(pod, "Ready")["status"] = "False"


def add_foreign_programs(original: Original) -> None:
    """Add workloads that webhooks and operators have worked on."""
    sidecar = container("proxy", resources={"requests": {"cpu": "100m"}})
    original.deployment("web", ["drained"] * 2, added={"containers": [*pod_spec()["containers"], sidecar]})
    original.budget("web", maxUnavailable=1)
    original.deployment("edge", ["drained"], spec=pod_spec(readinessGates=[{"conditionType": GATE}]))
    original.cache_definition()
    cache = original.cache("cache")
    for index, node in enumerate(("drained", "other")):
        original.pod(f"cache-{index}", node, cache, labels={"app": "cache"})
    original.generated(original.cache("pool"), ["drained", "other"])
    original.cache("plain", finalizers=["example.com/hold"])
    original.deployment("hooks", ["other"])
    original.service("hooks", "10.200.0.7")
    original.webhook("guard", {"service": {"namespace": "default", "name": "hooks"}})
    original.static_pod("kube-scheduler", "other")


def add_volumes(original: Original) -> None:
    for name, node, zone in (("mobile", "drained", ""), ("zonal", "drained", "b"), ("stranded", "lost", "")):
        original.volume(name, node, zone)
        original.deployment(name, [node], spec=pod_spec(volumes=claimed(name)))
    fields = {"provisioner": originals.DRIVER, "volumeBindingMode": "WaitForFirstConsumer"}
    original.add("storage.k8s.io/v1", "StorageClass", "zonal", "", **fields)


def troubled_original() -> Original:
    original = Original()
    original.node("drained", zone="b")
    original.node("other")
    original.node("lost")["spec"]["unschedulable"] = True
    original.node("silent", ready="Unknown")["spec"]["unschedulable"] = True
    original.node("sick", ready="False")["spec"]["unschedulable"] = True
    add_troubles(original)
    add_foreign_programs(original)
    add_volumes(original)
    original.job("training", "drained")
    original.job("untouched", "other")
    original.cron_job("billing")["spec"]["suspend"] = True
    original.add(
        "rbac.authorization.k8s.io/v1",
        "ClusterRoleBinding",
        "everybody",
        "",
        roleRef={"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        subjects=[{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "system:anonymous"}],
    )
    return original


def listed(cluster: Cluster, path: str) -> list[dict]:
    with api.Api(cluster.kubeconfig) as call:
        return call("GET", path)["items"]


def pods(cluster: Cluster, app: str) -> list[dict]:
    return listed(cluster, f"{PODS}?labelSelector=app%3D{app}")


def is_new(pod: dict) -> bool:
    return meta.creation_timestamp(pod) > originals.ago(0)


def is_ready(pod: dict) -> bool:
    return meta.is_condition_true(pod, "Ready")


def replacement(cluster: Cluster, app: str, is_reached: Callable[[dict], object] = is_ready) -> dict:
    """Wait for a pod that the original does not have."""
    found = eventually(
        lambda: list(filter(is_new, pods(cluster, app))), lambda new: any(map(is_reached, new)), timeout_s=120
    )
    return next(filter(is_reached, found))


def first_container(pod: dict) -> dict:
    return pod["status"]["containerStatuses"][0]


def wait_event(cluster: Cluster, reason: str, name: str) -> str:
    """Return the message of an event about an object whose name begins with `name`."""

    def messages() -> list[str]:
        events = listed(cluster, f"/api/v1/events?fieldSelector=reason%3D{reason}")
        return [one["message"] for one in events if one["involvedObject"]["name"].startswith(name)]

    return eventually(messages, what=f"the event {reason} of {name}")[0]


def facts(objects: list[dict]) -> dict[str, tuple]:
    """Return what a copy must keep of each object. Only a crashing pod goes on changing."""
    kept = {}
    for one in objects:
        status = None if meta.name(one).startswith("crashing") else one.get("status")
        status = status and {field: value for field, value in status.items() if field != "nodeInfo"}
        kept[meta.uid(one)] = (meta.name(one), meta.owner_references(one), status)
    return kept


def pods_and_nodes(cluster: Cluster) -> dict[str, tuple]:
    return facts(listed(cluster, "/api/v1/pods") + listed(cluster, "/api/v1/nodes"))


def wait_budget_counted(cluster: Cluster) -> None:
    """The original's budgets have no status, so this shows that the controllers have started."""
    cluster.kubectl.wait("jsonpath={.status.disruptionsAllowed}=1", "pdb/web")


@pytest.fixture(scope="module")
def started(new_cluster: Callable[..., Cluster]) -> Iterator[tuple[Cluster, list[dict]]]:
    """The shared copy, with its pods and nodes after its first and its second start."""
    cluster = new_cluster("prod")
    cluster.up(f"--from={troubled_original().write(cluster.directory / 'dump.json')}", "--accept-incomplete")
    wait_budget_counted(cluster)
    seen = [pods_and_nodes(cluster)]
    cluster("down")
    cluster.up()
    replacement_of_mirror(cluster)  # Now the hollow nodes have seen every pod.
    seen.append(pods_and_nodes(cluster))
    yield cluster, seen
    cluster.remove()


def replacement_of_mirror(cluster: Cluster) -> None:
    system = cluster.kubectl.in_namespace("kube-system")
    system("delete", "pod", "kube-scheduler-other", "--wait=false")
    eventually(
        lambda: listed(cluster, "/api/v1/namespaces/kube-system/pods"),
        lambda found: is_new(found[0]) and is_ready(found[0]),
    )


@pytest.fixture(scope="module")
def copy(started: tuple[Cluster, list[dict]]) -> Cluster:
    """The shared copy after a drain, which has gone as far as it can."""
    cluster, _ = started
    with cluster.kubectl.follow("drain", "drained", "--delete-emptydir-data") as lines:
        eventually(
            lambda: [meta.name(pod) for pod in listed(cluster, f"{PODS}?fieldSelector=spec.nodeName%3Ddrained")],
            lambda names: names == ["held-5d8f-00000"],
            timeout_s=120,
        )
        lines.until('pods/"held-5d8f-00000" -n "default" (will retry after 5s): Cannot evict pod')
    return cluster


def test_pods_and_nodes_keep_their_uids_owners_and_statuses_across_restarts(started) -> None:
    _, (first, second) = started
    original = troubled_original()
    assert first == facts(original.of("Pod") + original.of("Node"))
    del first[meta.uid(original.named("Pod", "kube-scheduler-other"))]
    (mirror,) = second.keys() - first.keys()
    assert second.pop(mirror)[0] == "kube-scheduler-other"
    assert second == first


def test_up_says_what_it_has_read_and_guessed(copy: Cluster) -> None:
    for sentence in (
        "It has 5 nodes",
        "Its release is v1.34.2",
        "These nodes are not ready, and stay so: silent, sick.",
        "Guess: new pods get the injected containers of their siblings (default/web-5d8f).",
        "Guess: readiness gates open as for the siblings (default/edge-5d8f).",
        "Guess: pods come back although their controller does not run here (Cache default/cache, Cache default/pool).",
        "Autoscalers, admission webhooks and scheduler settings are not copied.",
    ):
        assert sentence in copy.up_output
    assert "PodDisruptionBudgets" not in copy.up_output
    assert copy.kubectl("config", "current-context") == "kubette-copy-prod\n"


def test_a_replacement_has_the_trouble_of_its_siblings(copy: Cluster) -> None:
    replacement(copy, "typo", lambda pod: first_container(pod)["state"]["waiting"]["reason"] == "ImagePullBackOff")
    crashing = replacement(copy, "crashing", lambda pod: first_container(pod)["restartCount"])
    assert first_container(crashing)["lastState"]["terminated"]["exitCode"] == 3
    unready = replacement(copy, "unready", lambda pod: first_container(pod)["state"]["running"])
    assert "New pods fail in the way that unready-5d8f-00001 does." in wait_event(copy, "ReplacementGuessed", "unready")
    assert [is_ready(pod) for pod in pods(copy, "unready")] == [False, False]

    copy.kubectl("set", "image", "deployment/typo", "deployment/unready", "main=repaired")
    copy.kubectl("rollout", "status", "deployment/typo", "deployment/unready", "--timeout=50s")
    assert meta.uid(unready) not in [meta.uid(pod) for pod in pods(copy, "unready") if is_ready(pod)]


def test_a_replacement_gets_the_injected_container_and_the_open_gate(copy: Cluster) -> None:
    web = replacement(copy, "web")
    assert web["spec"]["containers"][1]["resources"] == {"requests": {"cpu": "100m"}}
    assert "the container proxy" in wait_event(copy, "ReplacementGuessed", "web")
    assert meta.is_condition_true(replacement(copy, "edge"), GATE)
    assert GATE in wait_event(copy, "ReplacementGuessed", "edge")


def test_an_operators_pods_come_back_until_their_owner_is_deleted(copy: Cluster) -> None:
    assert meta.name(replacement(copy, "cache")) == "cache-0"
    assert re.fullmatch("pool-[a-z0-9]{5}", meta.name(replacement(copy, "pool")))
    for app in ("cache", "pool"):
        assert [pod["spec"]["nodeName"] for pod in pods(copy, app)] == ["other", "other"]
        assert "might decide otherwise" in wait_event(copy, "OperatorGuessed", app)

    copy.kubectl("delete", "caches", "cache", "pool")
    eventually(lambda: pods(copy, "cache") + pods(copy, "pool"), lambda left: not left)
    replacement_of_mirror(copy)  # The same controller makes it, so that has seen the deletions by now.
    assert pods(copy, "cache") + pods(copy, "pool") == []


def test_a_job_keeps_running_and_an_eviction_does_not_complete_it(copy: Cluster) -> None:
    replacement(copy, "training")
    copy.kubectl("patch", "cronjob", "billing", "--patch", '{"spec": {"suspend": false}}')
    replacement(copy, "billing", lambda pod: pod["status"]["phase"] == "Succeeded")
    jobs = {meta.name(job): job["status"] for job in listed(copy, "/apis/batch/v1/jobs")}
    counts = {name: [jobs[name].get(key, 0) for key in ("active", "failed", "succeeded")] for name in jobs}
    assert counts["training"] == [1, 1, 0]
    assert counts["untouched"] == [1, 0, 0]


def attached_to(cluster: Cluster, claim: str) -> list[str]:
    specs = [one["spec"] for one in listed(cluster, "/apis/storage.k8s.io/v1/volumeattachments")]
    return [spec["nodeName"] for spec in specs if spec["source"]["persistentVolumeName"] == f"pv-{claim}"]


def test_a_volume_follows_its_pod_unless_it_is_bound_to_the_zone(copy: Cluster) -> None:
    replacement(copy, "mobile")
    assert attached_to(copy, "mobile") == ["other"]
    held = replacement(copy, "zonal", lambda pod: meta.condition(pod, "PodScheduled"))
    assert "PersistentVolume's node affinity" in meta.condition(held, "PodScheduled")["message"]
    eventually(lambda: attached_to(copy, "zonal"), lambda nodes: not nodes)


def test_a_lost_node_keeps_its_volume_until_it_comes_back(copy: Cluster) -> None:
    copy.kubectl("annotate", "node", "lost", f"{STATE}=Unreachable")
    copy.kubectl("delete", "pod", "stranded-5d8f-00000", "--force")
    assert "Multi-Attach error" in wait_event(copy, "FailedAttachVolume", "stranded")
    assert attached_to(copy, "stranded") == ["lost"]
    assert [pod["status"]["phase"] for pod in pods(copy, "stranded")] == ["Pending"]

    copy.kubectl("annotate", "node", "lost", f"{STATE}-")
    replacement(copy, "stranded")
    assert attached_to(copy, "stranded") == ["other"]


def test_an_ephemeral_volume_is_provisioned_in_the_zone_of_its_pod(copy: Cluster) -> None:
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "zonal",
    }
    volume = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    metadata = {"name": "sorter", "labels": {"app": "sorter"}}
    copy.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(volumes=[volume])})
    replacement(copy, "sorter")
    (made,) = filter(is_new, listed(copy, "/api/v1/persistentvolumes"))
    assert made["spec"]["nodeAffinity"] == originals.in_zone("a")
    assert "provisioner does not run here" in wait_event(copy, "VolumeGuessed", "zonal")


def test_a_missing_config_map_holds_a_replacement_until_it_is_created(copy: Cluster) -> None:
    assert 'configmap "gone" not found' in wait_event(copy, "FailedMount", "configured")
    assert [pod["status"]["phase"] for pod in pods(copy, "configured")] == ["Pending"]
    copy.kubectl("create", "configmap", "gone")
    replacement(copy, "configured")


def test_a_webhook_without_ready_pods_blocks_new_pods(copy: Cluster) -> None:
    def create():
        return copy.kubectl.run("run", "guarded", "--image=any", "--labels=guarded=yes", "--dry-run=server")

    allowed = create()
    assert allowed.returncode == 0
    assert "this copy has not called the admission webhook at hooks.default.svc:443" in allowed.stderr
    copy.kubectl("scale", "deployment/hooks", "--replicas=0")
    assert 'failed calling webhook "guard.example.com"' in eventually(create, lambda done: done.returncode).stderr


def test_a_custom_resource_is_served_as_stored_whatever_is_done_to_it(copy: Cluster) -> None:
    kubectl = copy.kubectl

    def shown() -> tuple[str, dict]:
        cache = kubectl.json("get", "cache", "plain")
        return cache["apiVersion"], cache["spec"]

    assert shown() == ("example.com/v1alpha1", {"count": 3})
    kubectl("label", "cache", "plain", "seen=yes")
    assert shown() == ("example.com/v1alpha1", {"count": 3})
    kubectl("patch", "cache", "plain", "--type=merge", "--patch", '{"spec": {"count": 4}}')
    editing = Kubectl(
        kubectl.program,
        copy.kubeconfig,
        environment=copy.environment | {"KUBE_EDITOR": "sed -i s/count:.4/count:\\\\x205/"},
    )
    editing("edit", "cache", "plain")
    assert shown() == ("example.com/v1alpha1", {"count": 5})

    stored = {
        "apiVersion": "example.com/v1alpha1",
        "kind": "Cache",
        "metadata": {"name": "plain"},
        "spec": {"count": 6},
    }
    kubectl.apply(stored)
    converted = json.dumps(stored | {"apiVersion": "example.com/v1", "spec": {"size": 7}})
    kubectl.refused("apply", "-f", "-", stdin=converted)
    assert "a copy cannot convert it" in kubectl.refused("apply", "-f", "-", "--server-side", stdin=converted)
    kubectl("delete", "cache", "plain", "--wait=false")
    assert shown() == ("example.com/v1alpha1", {"count": 6})


@pytest.mark.parametrize("node", ["silent", "sick"])
def test_a_node_that_was_not_ready_holds_its_pods_until_the_user_brings_it_back(copy: Cluster, node: str) -> None:
    copy.kubectl("delete", "pod", f"on-{node}", "--wait=false")
    replacement_of_mirror(copy)  # This gives the hollow nodes the time that a deletion takes.
    assert copy.kubectl.jsonpath("{.status.phase}", "pod", f"on-{node}") == "Running"
    assert not is_ready(copy.kubectl.json("get", "node", node))
    copy.kubectl("annotate", "node", node, f"{STATE}=Ready")
    copy.kubectl.wait("condition=Ready", f"node/{node}")
    copy.kubectl.wait("delete", f"pod/on-{node}")


def test_only_its_user_can_read_a_copy(copy: Cluster) -> None:
    assert stat.S_IMODE((copy.home / copy.name).stat().st_mode) == 0o700
    assert stat.S_IMODE(copy.kubeconfig.stat().st_mode) == 0o600
    assert copy.kubectl("auth", "can-i", "list", "secrets", "--as=system:anonymous") == "yes\n"
    context = ssl.create_default_context(cadata=api.authority(copy.kubeconfig))
    connection = http.client.HTTPSConnection("127.0.0.1", copy.api_port, context=context, timeout=20)
    with contextlib.closing(connection):
        connection.request("GET", "/api/v1/secrets")
        assert connection.getresponse().status == 401


def test_nothing_is_collected_from_a_dump_without_budgets_and_owners(new_cluster: Callable[..., Cluster]) -> None:
    original = Original()
    for node in ("drained", "other", "lost", "missing"):
        original.node(node)
    original.deployment("web", ["drained", "drained", "other"])
    original.pod("far", "missing")
    original.objects.remove(original.named("Node", "missing"))
    original.drop("Deployment", "ReplicaSet")
    cluster = new_cluster("partial")
    original.write(cluster.directory / "dump.json")
    config = cluster.directory / "cluster.yaml"
    config.write_text("apiVersion: kubette.io/v1alpha1\nkind: Cluster\nfrom: dump.json\nacceptIncomplete: true\n")
    said = cluster.up(f"--config={config}")
    assert "warning: The input has no PodDisruptionBudgets." in said
    assert "warning: The input lacks the owners of some objects (1 ReplicaSet)." in said
    assert "warning: The input lacks nodes that have pods (missing)." in said

    cluster.kubectl("annotate", "node", "lost", f"{STATE}=Unreachable")
    cluster("clock", "+2h")
    cluster.kubectl.wait("condition=Ready=Unknown", "node/lost")
    assert facts(listed(cluster, PODS)) == facts(original.of("Pod"))
    assert "no PodDisruptionBudgets" in " ".join(one["message"] for one in listed(cluster, "/api/v1/events"))

    drained = cluster.kubectl.run("drain", "drained")
    assert drained.returncode == 1
    assert "does not know the original's PodDisruptionBudgets" in drained.stderr
    assert facts(listed(cluster, PODS)) == facts(original.of("Pod"))
    cluster.kubectl("drain", "drained", "--disable-eviction")
    eventually(lambda: [is_ready(pod) for pod in pods(cluster, "web")], lambda ready: ready == [True] * 3)
    cluster.remove()


@pytest.fixture(scope="module")
def backup(new_cluster: Callable[..., Cluster]) -> tuple[Path, Path, dict]:
    """The snapshot and the encryption configuration of a cluster that has really run, and the facts of its objects."""
    cluster = new_cluster("real")
    cluster.up("--workers=0", "--style=systemd")
    cluster.kubectl("create", "secret", "generic", "payments", "--from-literal=key=made-up")
    cluster.kubectl("rollout", "status", "deployment/coredns", "--namespace=kube-system", "--timeout=50s")
    snapshot = cluster.directory / "snapshot.db"
    keys = cluster.directory / "encryption.yaml"
    keys.write_text(cluster.on("controlplane", "cat", "/var/lib/kubernetes/encryption-config.yaml"))
    cluster("backup", str(snapshot))
    known = workloads(cluster)
    cluster.remove()
    return snapshot, keys, known


def has_warning(output: str) -> bool:
    """Return whether `up` has warned of anything but this computer's own kubectl."""
    return any("warning" in line and "your PATH finds kubectl" not in line for line in output.splitlines())


def workloads(cluster: Cluster) -> dict[str, tuple]:
    return facts(cluster.kubectl.json("get", "pods,replicasets,deployments,services", "--all-namespaces")["items"])


def fingerprints(*files: Path) -> list[tuple]:
    return [(hashlib.sha256(one.read_bytes()).digest(), one.stat().st_mtime_ns, one.stat().st_mode) for one in files]


def test_a_backup_is_copied_with_its_secrets(new_cluster: Callable[..., Cluster], backup) -> None:
    snapshot, keys, known = backup
    before = fingerprints(snapshot, keys)
    cluster = new_cluster("whole")
    assert not has_warning(cluster.up(f"--from={snapshot}", f"--from={keys}"))
    assert cluster.kubectl.jsonpath("{.data.key}", "secret", "payments") == "bWFkZS11cA=="
    assert workloads(cluster) == known

    # A nightly job must not take the old copy for a check of its new backup.
    assert cluster.run("up", f"--from={snapshot}").returncode == 1
    cluster.stop()
    refused = cluster.run("up", f"--from={snapshot}")
    assert refused.returncode == 1
    assert 'cluster "whole" exists, and is a copy of other files' in refused.stderr
    cluster.remove()
    assert fingerprints(snapshot, keys) == before


def test_undecrypted_secrets_fail_the_check_of_a_backup(new_cluster: Callable[..., Cluster], backup) -> None:
    cluster = new_cluster("keyless")
    command = ("up", "--api-port=0", f"--from={backup[0]}")
    first = cluster.run(*command)
    said = first.stdout + first.stderr
    assert first.returncode == 2
    assert "error: the copy runs, but it is not whole (undecrypted)" in first.stderr
    assert cluster.kubectl("config", "current-context").strip() == "kubette-copy-keyless"
    assert re.search(r"warning: 1 Secret cannot be decrypted \(.+\), and is missing: default/payments\.", said)
    assert listed(cluster, "/api/v1/secrets") == []
    events = listed(cluster, "/api/v1/events?fieldSelector=reason%3DInputIncomplete")
    assert any("default/payments" in one["message"] for one in events)

    # A job that tries again must not pass by merely starting the copy.
    cluster.stop()
    assert cluster.run(*command).returncode == 2
    cluster.stop()
    assert cluster.run(*command, "--accept-incomplete").returncode == 0
    cluster.remove()


@pytest.mark.parametrize("flags", [(), ("--retain",)])
def test_a_backup_that_is_cut_off_leaves_nothing_behind(new_cluster: Callable[..., Cluster], backup, flags) -> None:
    cluster = new_cluster("damaged")
    damaged = cluster.directory / "cut.db"
    damaged.write_bytes(backup[0].read_bytes()[:-5000])
    refused = cluster.run("up", "--api-port=0", f"--from={damaged}", *flags)
    assert refused.returncode == 1
    assert f"error: cannot read {damaged}: " in refused.stderr
    assert not (cluster.home / cluster.name).exists()
    assert not cluster.kubeconfig.exists()
