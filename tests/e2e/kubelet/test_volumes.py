"""Volumes that outlive pods: claims, local volumes, and pods that go where their data is."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.any_style


def local_volume(name: str, node: str, storage_class: str) -> Object:
    expression = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "persistentVolumeReclaimPolicy": "Retain",
        "storageClassName": storage_class,
        "local": {"path": "/srv/data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def claim(name: str, storage_class: str) -> Object:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": storage_class,
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def storage_class(kubectl: Kubectl) -> Any:
    """One whose volumes are local, and chosen when the pod is."""
    name = kubectl.namespace
    kubectl.apply(
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": name},
            "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer",
        }
    )
    yield name
    kubectl("delete", "storageclass", name)
    kubectl("delete", "persistentvolumes", "-l", f"test={name}", "--wait=false")


def test_a_pod_goes_where_its_data_is_and_finds_it_again(
    cluster: Cluster, kubectl: Kubectl, storage_class: str
) -> None:
    cluster.on("node02", "mkdir", "-p", "/srv/data")
    volume = local_volume(storage_class, "node02", storage_class)
    volume["metadata"]["labels"] = {"test": storage_class}
    kubectl.apply(volume, claim("data", storage_class))
    eventually(lambda: "waiting for first consumer to be created before binding" in kubectl("describe", "pvc", "data"))
    mounts = [{"name": "data", "mountPath": "/data"}]
    container = {
        "name": "main",
        "image": "busybox",
        "command": ["sh", "-c", "date +%s%N >> /data/starts; sleep 1000"],
        "volumeMounts": mounts,
    }
    template = {
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]},
        "metadata": {"labels": {"app": "db"}},
    }
    template["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    kubectl.apply(
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": "db"},
            "spec": {"selector": {"matchLabels": {"app": "db"}}, "template": template},
        }
    )
    kubectl("rollout", "status", "deployment/db", "--timeout=60s")
    assert kubectl.jsonpath("{.items[0].spec.nodeName}", "pods") == "node02"
    assert kubectl("get", "pvc", "data", "--no-headers").split()[1:3] == ["Bound", storage_class]
    first = kubectl.jsonpath("{.items[0].metadata.name}", "pods")
    kubectl("delete", "pod", first)
    kubectl("rollout", "status", "deployment/db", "--timeout=60s")
    eventually(
        lambda: kubectl("exec", "deployment/db", "--", "wc", "-l", "/data/starts"), lambda said: said.split()[0] == "2"
    )
    assert kubectl.jsonpath("{.items[0].spec.nodeName}", "pods") == "node02"


def test_a_pod_without_its_volume_says_what_it_waits_for(kubectl: Kubectl, storage_class: str) -> None:
    container = {"name": "main", "image": "busybox", "command": ["sleep", "1000"]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "db"},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 0},
    }
    pod["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    kubectl.apply(pod)
    eventually(
        lambda: kubectl("describe", "pod", "db"),
        lambda said: '0/3 nodes are available: persistentvolumeclaim "data" not found.' in said,
    )
    kubectl.apply(claim("data", storage_class))
    eventually(
        lambda: kubectl("describe", "pod", "db"),
        lambda said: (
            "1 node(s) had untolerated taint" in said
            and "2 node(s) didn't find available persistent volumes to bind" in said
        ),
    )
    volume = local_volume(storage_class, "node01", storage_class)
    volume["metadata"]["labels"] = {"test": storage_class}
    volume["spec"]["hostPath"] = {"path": "/tmp", "type": "Directory"}
    del volume["spec"]["local"]
    kubectl.apply(volume)
    kubectl.wait("condition=Ready", "pod/db")
    assert kubectl.jsonpath("{.spec.nodeName}", "pod", "db") == "node01"


def test_a_stateful_set_has_storage_of_its_own(cluster: Cluster, kubectl: Kubectl) -> None:
    """With the default class, from the first claim to the last file."""
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", "date +%s%N >> /data/starts; sleep 1000"]}
    container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    template = {
        "metadata": {"labels": {"app": "db"}},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]},
    }
    storage = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    spec = {
        "serviceName": "db",
        "replicas": 2,
        "selector": {"matchLabels": {"app": "db"}},
        "template": template,
        "volumeClaimTemplates": [storage],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Delete"},
    }
    kubectl.apply({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec})
    kubectl("rollout", "status", "statefulset/db", "--timeout=60s")
    assert kubectl("get", "pvc", "data-db-0", "--no-headers").split()[1::2][:3] == ["Bound", "1Gi", "standard"]
    eventually(
        lambda: kubectl("describe", "pvc", "data-db-0"),
        lambda said: (
            "waiting for first consumer to be created before binding" in said
            and "Successfully provisioned volume pvc-" in said
        ),
    )

    node = kubectl.jsonpath("{.spec.nodeName}", "pod", "db-0")
    kubectl("delete", "pod", "db-0")
    kubectl("rollout", "status", "statefulset/db", "--timeout=60s")
    eventually(lambda: kubectl.exec("db-0", "wc -l < /data/starts").strip(), lambda count: count == "2")
    assert kubectl.jsonpath("{.spec.nodeName}", "pod", "db-0") == node

    kubectl("patch", "pvc", "data-db-0", "--patch", '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}')
    kubectl.wait("jsonpath={.status.capacity.storage}=2Gi", "pvc/data-db-0")

    volumes = {name: kubectl.json("get", "pvc", name)["spec"]["volumeName"] for name in ("data-db-0", "data-db-1")}
    kubectl("scale", "statefulset/db", "--replicas=1")
    kubectl.wait("delete", "pvc/data-db-1")
    kubectl("delete", "statefulset", "db")
    kubectl.wait("delete", "pod/db-0")
    assert kubectl("get", "pvc", "-o", "name").split() == ["persistentvolumeclaim/data-db-0"]
    folder = kubectl.jsonpath("{.spec.local.path}", "pv", volumes["data-db-0"])
    assert cluster.on(node, "ls", folder).split() == ["starts"]
    kubectl("delete", "pvc", "data-db-0")
    kubectl.wait("delete", *(f"pv/{name}" for name in volumes.values()))
    assert volumes["data-db-0"] not in cluster.on(node, "ls", "/var/local-path-provisioner")


def pod_on_node01(name: str, volumes: list[Object], **container: Any) -> Object:
    main = {"name": "main", "image": "busybox", "command": ["sleep", "1000"], **container}
    spec = {"nodeName": "node01", "terminationGracePeriodSeconds": 1, "containers": [main], "volumes": volumes}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def test_a_backup_tool_finds_each_volume_in_the_directory_of_its_pod(
    cluster: Cluster, kubectl: Kubectl, storage_class: str
) -> None:
    cluster.on("node01", "mkdir", "-p", "/srv/data")
    static = local_volume(storage_class, "node01", storage_class)
    static["metadata"]["labels"] = {"test": storage_class}
    static["spec"]["mountOptions"] = ["noexec"]
    kubectl.apply(static, claim("static", storage_class), claim("data", "standard"))
    kubectl("create", "configmap", "settings", "--from-literal=mode=fast")
    kubectl("create", "secret", "generic", "keys", "--from-literal=key=1")
    sources: dict[str, Object] = {
        "data": {"persistentVolumeClaim": {"claimName": "data"}},
        "static": {"persistentVolumeClaim": {"claimName": "static", "readOnly": True}},
        "scratch": {"emptyDir": {}},
        "settings": {"configMap": {"name": "settings"}},
        "keys": {"secret": {"secretName": "keys"}},
        "facts": {"downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}},
        "all": {"projected": {"sources": [{"configMap": {"name": "settings"}}]}},
    }
    mounts = [
        {"name": "data", "mountPath": "/part", "subPath": "part"},
        {"name": "settings", "mountPath": "/etc/mode", "subPath": "mode"},
        *({"name": name, "mountPath": f"/{name}"} for name in sources),
    ]
    script = "until rm /scratch/stop; do sleep 0.2; done 2>/dev/null"
    volumes = [{"name": name, **source} for name, source in sources.items()]
    app = pod_on_node01("app", volumes, volumeMounts=mounts, command=["sh", "-c", script])
    del app["spec"]["nodeName"]  # The claims wait for the scheduler.
    # The agent starts first, so it sees the other pod's mounts only if they propagate.
    pods = {"name": "pods", "hostPath": {"path": "/var/lib/kubelet/pods"}}
    seen = {"name": "pods", "mountPath": "/pods", "mountPropagation": "HostToContainer"}
    kubectl.apply(pod_on_node01("agent", [pods], volumeMounts=[seen]))
    kubectl.wait("condition=Ready", "pod/agent")
    kubectl.apply(app)
    kubectl.wait("condition=Ready", "pod/app")
    kubectl.exec("app", "echo kept > /part/note; touch /scratch/note")
    own = "/pods/" + kubectl.jsonpath("{.metadata.uid}", "pod", "app")
    volume = kubectl.jsonpath("{.spec.volumeName}", "pvc", "data")
    paths = [
        f"volumes/kubernetes.io~local-volume/{volume}/part/note",
        "volumes/kubernetes.io~empty-dir/scratch/note",
        "volumes/kubernetes.io~configmap/settings/mode",
        "volumes/kubernetes.io~secret/keys/key",
        "volumes/kubernetes.io~downward-api/facts/name",
        "volumes/kubernetes.io~projected/all/mode",
        f"volume-subpaths/{volume}/main/0/note",
        "volume-subpaths/settings/main/1",
        "plugins/kubernetes.io~empty-dir/scratch/ready",
        "plugins/kubernetes.io~empty-dir/wrapped_keys/ready",
        "etc-hosts",
    ]
    assert kubectl.exec("agent", f"cd {own} && ls {' '.join(paths)}").split() == sorted(paths)
    mounted = cluster.on("node01", "grep", f"local-volume/{storage_class}", "/proc/mounts").split()
    assert {"ro", "noexec"} <= set(mounted[3].split(","))

    # A new kubelet keeps the mounts, and a container that restarts gets the present file for its subPath.
    kubectl("patch", "configmap", "settings", "--patch", '{"data": {"mode": "safe"}}')
    cluster.on("node01", "systemctl", "restart", "kubelet")
    eventually(lambda: kubectl.exec("app", "cat /settings/mode /etc/mode"), lambda said: said == "safefast")
    kubectl.exec("app", "(sleep 0.5; touch /scratch/stop) >/dev/null 2>&1 &")
    eventually(lambda: kubectl.exec("app", "cat /etc/mode /part/note"), lambda said: said == "safekept\n")
    assert kubectl.exec("agent", f"grep -c 'local-volume/{volume} ' /proc/mounts") == "1\n"

    kubectl("delete", "pod", "app")
    eventually(lambda: own.removeprefix("/pods/") not in kubectl.exec("agent", "ls /pods; cat /proc/mounts"))
    directory = kubectl.jsonpath("{.spec.local.path}", "pv", volume)
    assert cluster.on("node01", "cat", f"{directory}/part/note") == "kept\n"


def test_host_paths_that_are_missing_below_usr_are_created_and_shared(cluster: Cluster, kubectl: Kubectl) -> None:
    volumes = [
        {"name": "directory", "hostPath": {"path": "/usr/no-such/directory", "type": "DirectoryOrCreate"}},
        {"name": "file", "hostPath": {"path": "/usr/no-such/directory/file", "type": "FileOrCreate"}},
    ]
    mounts = [{"name": "directory", "mountPath": "/directory"}, {"name": "file", "mountPath": "/file"}]
    kubectl.apply(pod_on_node01("missing", volumes, volumeMounts=mounts))
    kubectl.wait("condition=Ready", "pod/missing")
    assert kubectl.exec("missing", "echo shared > /file; cat /directory/file") == "shared\n"
    assert cluster.on("node01", "cat", "/usr/no-such/directory/file") == "shared\n"


@pytest.fixture
def disks(cluster: Cluster) -> Iterator[list[str]]:
    """Two empty loop devices on node01."""
    if not Path("/dev/loop-control").exists():
        pytest.skip("this host has no loop devices")
    attach = "file=$(mktemp) && truncate -s 20M $file && losetup --find --show $file && rm $file"
    devices: list[str] = []
    try:
        for _ in range(2):
            device = cluster.typed("node01", attach).strip()
            devices.append(device)
        yield devices
    finally:
        for device in devices:
            cluster.on("node01", "losetup", "--detach", device)


@pytest.mark.root
def test_a_disk_is_formatted_once_or_passed_on_as_a_device(
    cluster: Cluster, kubectl: Kubectl, storage_class: str, disks: list[str]
) -> None:
    kubectl("patch", "storageclass", storage_class, "--patch", '{"allowVolumeExpansion": true}')
    for name, mode, device in (("files", "Filesystem", disks[0]), ("raw", "Block", disks[1])):
        volume = local_volume(f"disk-{name}", "node01", storage_class)
        volume["metadata"]["labels"] = {"test": storage_class}
        volume["spec"] |= {"volumeMode": mode, "local": {"path": device}, "mountOptions": ["noatime"]}
        wanted = claim(name, storage_class)
        wanted["spec"] |= {"volumeMode": mode, "volumeName": f"disk-{name}"}
        kubectl.apply(volume, wanted)

    def start(name: str, *, read_only: bool) -> None:
        volumes = [
            {"name": one, "persistentVolumeClaim": {"claimName": one, "readOnly": read_only}}
            for one in ("files", "raw")
        ]
        mounts = [{"name": "files", "mountPath": "/files"}]
        devices = [{"name": "raw", "devicePath": "/mnt/raw"}]
        kubectl.apply(pod_on_node01(name, volumes, volumeMounts=mounts, volumeDevices=devices))
        kubectl.wait("condition=Ready", f"pod/{name}")

    start("writer", read_only=False)
    mounted = kubectl.exec("writer", "echo kept > /files/note; echo bytes > /mnt/raw; grep ' /files ' /proc/mounts")
    assert mounted.startswith(f"{disks[0]} /files ext4 rw,noatime")

    larger = {"spec": {"capacity": {"storage": "2Gi"}}}
    kubectl("patch", "pv", "disk-raw", "--patch", json.dumps(larger))
    kubectl("label", "pod", "writer", "sync=now")
    kubectl.wait("jsonpath={.status.capacity.storage}=2Gi", "pvc/raw")

    kubectl("delete", "pod", "writer")
    assert disks[0] + " " not in cluster.on("node01", "cat", "/proc/mounts")
    start("reader", read_only=True)
    assert kubectl.exec("reader", "cat /files/note; head -c 6 /mnt/raw").split() == ["kept", "bytes"]
    if json.loads(cluster.on("node01", "crictl", "info"))["info"]["config"]["enforcedLimits"]:
        assert (
            "Operation not permitted" in kubectl.run("exec", "reader", "--", "sh", "-c", "echo more > /mnt/raw").stderr
        )
    kubectl("delete", "pod", "reader")


@pytest.mark.batch
def test_pods_on_two_nodes_share_a_claim_and_a_fork_gets_its_own_copy(
    scratch_cluster: Callable[[str], Cluster],
) -> None:
    cluster = scratch_cluster("sharing")
    copy = scratch_cluster("shared-copy")
    cluster.boot_prepared(workers=1)
    kubectl = cluster.kubectl
    common = claim("common", "shared")
    common["spec"]["accessModes"] = ["ReadWriteMany"]
    kubectl.apply(common)
    for node in ("controlplane", "node01"):
        kubectl.apply(user_of("common", node))
    kubectl.wait("condition=Ready", "pod/common-controlplane", "pod/common-node01")
    kubectl.exec("common-node01", "echo hello > /data/note")
    assert kubectl.exec("common-controlplane", "cat /data/note") == "hello\n"
    volume = kubectl.jsonpath("{.spec.volumeName}", "pvc", "common")
    note = kubectl.jsonpath("{.spec.local.path}", "pv", volume) + "/note"

    cluster("fork", copy.name)
    kubectl("config", "use-context", f"kubette-{cluster.name}")
    kubectl("delete", "pods", "--all")
    kubectl("delete", "pvc", "common")
    kubectl.wait("delete", f"pv/{volume}")
    assert cluster.on("node01", "ls", "/var/shared-volumes") == ""
    assert copy.on("controlplane", "cat", note) == "hello\n"
    copy("down")

    # A rollback notices a change of a shared volume, and removes a newer one.
    cluster("checkpoint", "empty")
    kubectl.apply(common)
    kubectl.apply(user_of("common", "node01"))
    kubectl.wait("condition=Ready", "pod/common-node01")
    kubectl.exec("common-node01", "echo first > /data/note")
    cluster("checkpoint", "filled")
    kubectl.exec("common-node01", "echo second > /data/note")
    assert "/var/shared-volumes/" in cluster.run("rollback", "filled").stderr
    assert cluster.typed("controlplane", "cat /var/shared-volumes/*/note") == "first\n"
    cluster("rollback", "empty")
    assert cluster.on("node01", "ls", "/var/shared-volumes") == ""

    # This is how scripts for kind ask for shared volumes.
    settings = json.dumps({"data": {"config.json": json.dumps({"sharedFileSystemPath": "/srv/kind"})}})
    kubectl("-n", "local-path-storage", "patch", "cm", "local-path-config", "-p", settings)
    common["spec"]["storageClassName"] = "standard"
    kubectl.apply(common)
    kubectl.apply(user_of("common", "node01"))
    kubectl.wait("condition=Ready", "pod/common-node01")
    kubectl.exec("common-node01", "echo again > /data/note")
    assert cluster.typed("node01", "cat /srv/kind/*/note") == "again\n"


def test_the_default_class_refuses_many_nodes_and_an_older_cluster_gets_the_shared_class_once(
    scratch_cluster: Callable[[str], Cluster],
) -> None:
    cluster = scratch_cluster("classes")
    cluster.boot_prepared(workers=1)
    kubectl = cluster.kubectl
    refused = claim("refused", "standard")
    refused["spec"]["accessModes"] = ["ReadWriteMany"]
    kubectl.apply(refused, user_of("refused", "node01"))
    failures = ("events", "--field-selector=reason=ProvisioningFailed")
    eventually(lambda: "NodePath only supports ReadWriteOnce" in kubectl.jsonpath("{..message}", *failures))

    kubectl("delete", "storageclass", "shared")
    kubectl("annotate", "storageclass", "standard", "kubette.dev/shared-class-")
    cluster("down")
    cluster.up()
    assert kubectl.jsonpath("{.items[*].metadata.name}", "storageclasses") == "shared standard"
    assert kubectl.jsonpath("{.status.phase}", "pvc", "refused") == "Pending"

    kubectl("delete", "storageclass", "shared")
    cluster("down")
    cluster.up()
    assert kubectl.jsonpath("{.items[*].metadata.name}", "storageclasses") == "standard"


def user_of(claim_name: str, node: str) -> Object:
    """A pod that the scheduler places, because the default class waits for that."""
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": claim_name}}
    pod = pod_on_node01(f"{claim_name}-{node}", [volume], volumeMounts=[{"name": "data", "mountPath": "/data"}])
    del pod["spec"]["nodeName"]
    pod["spec"] |= {"nodeSelector": {"kubernetes.io/hostname": node}, "tolerations": [{"operator": "Exists"}]}
    return pod
