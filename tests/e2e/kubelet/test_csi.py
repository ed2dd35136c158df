"""A small CSI driver of our own on one node. The test does the work of the driver's attacher and resizer."""

import json
from collections.abc import Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.nodes.node_plugins import CSI_DRIVER as DRIVER
from harness.nodes.node_plugins import csi_driver_pod
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.api import csi
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.any_style

NODE = "node02"
SOCKET = f"/var/lib/kubelet/plugins_registry/{DRIVER}.sock"
FAULTS = ("error", "lie", "hang")


def made(kind: str, name: str, **fields: object) -> Object:
    version = "storage.k8s.io/v1" if kind == "CSIDriver" else "v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def pod(name: str, **sources: Object) -> Object:
    mounts = [{"name": volume, "mountPath": f"/{volume}"} for volume in sources]
    spec = {
        "nodeSelector": {DRIVER: "r1"},
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"fsGroup": 2000},
        "containers": [{"name": "main", "image": "busybox", "command": ["sleep", "1000"], "volumeMounts": mounts}],
        "volumes": [{"name": volume, **source} for volume, source in sources.items()],
    }
    return made("Pod", name, spec=spec)


def volume_and_claim(name: str, namespace: str) -> list[Object]:
    secret = {"name": "for-stage", "namespace": namespace}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    volume = {
        "capacity": {"storage": "1Gi"},
        "claimRef": {"name": name, "namespace": namespace},
        "csi": {"driver": DRIVER, "volumeHandle": name, "fsType": "ext4", "nodeStageSecretRef": secret},
    }
    claim = {"resources": {"requests": {"storage": "1Gi"}}, "volumeName": name}
    return [
        made("PersistentVolume", name, spec=common | volume),
        made("PersistentVolumeClaim", name, spec=common | claim),
    ]


def calls(kubectl: Kubectl, name: str, volume: str) -> list[Object]:
    lines = [json.loads(line) for line in kubectl("logs", "driver").splitlines() if line.startswith("{")]
    return [line for line in lines if line["call"] == name and line["volume_id"].startswith(volume)]


def wait_for_event(kubectl: Kubectl, *texts: str) -> None:
    eventually(lambda: kubectl("get", "events"), lambda events: all(text in events for text in texts))


def patch_status(kubectl: Kubectl, name: str, status: Object) -> None:
    kubectl("patch", name, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))


@pytest.fixture
def driver(cluster: Cluster, kubectl: Kubectl) -> Iterator[None]:
    spec = {
        "podInfoOnMount": True,
        "volumeLifecycleModes": ["Persistent", "Ephemeral"],
        "tokenRequests": [{"audience": "vault"}],
    }
    secrets = [made("Secret", f"for-{use}", stringData={"key": use}) for use in ("stage", "inline")]
    kubectl.apply(made("CSIDriver", DRIVER, spec=spec), csi_driver_pod(NODE), *secrets)
    yield
    kubectl("delete", "pods", "--field-selector=metadata.name!=driver", timeout_s=120)
    kubectl("delete", "pod/driver", f"csidriver/{DRIVER}", "pv/csi-one", "pv/csi-two", "--wait=false")
    cluster.on(NODE, "rm", "-rf", SOCKET, "/var/lib/small-csi")
    eventually(lambda: DRIVER not in kubectl("get", "csinode", NODE, "-o", "json"))
    kubectl("label", "node", NODE, f"{DRIVER}-")


@pytest.mark.usefixtures("driver")
def test_a_driver_serves_volumes_from_attaching_to_detaching(cluster: Cluster, kubectl: Kubectl) -> None:
    inline = {"csi": {"driver": DRIVER, "nodePublishSecretRef": {"name": "for-inline"}}}
    faulty = [pod(fault, v={"csi": {"driver": DRIVER, "volumeAttributes": {"fault": fault}}}) for fault in FAULTS]
    kubectl.apply(
        *volume_and_claim("csi-one", kubectl.namespace),
        *volume_and_claim("csi-two", kubectl.namespace),
        *faulty,
        pod("user", data={"persistentVolumeClaim": {"claimName": "csi-one"}}, scratch=inline),
    )

    # The driver registers, and its topology label lets the pods be scheduled.
    attachment = f"volumeattachment/{csi.attachment_name(DRIVER, 'csi-one', NODE)}"
    kubectl.wait("create", attachment, timeout_s=120)
    entry = {"name": DRIVER, "nodeID": "id-7", "topologyKeys": [DRIVER], "allocatable": {"count": 1}}
    eventually(lambda: kubectl.json("get", "csinode", NODE)["spec"]["drivers"] == [entry])
    patch_status(kubectl, attachment, {"attachError": {"message": "no free slot"}})
    kubectl.apply(pod("too-many", data={"persistentVolumeClaim": {"claimName": "csi-two"}}))
    wait_for_event(
        kubectl,
        f'AttachVolume.Attach failed for volume "csi-one" : no free slot (CSI driver {DRIVER})',
        "1 node(s) exceed max volume count",
        f"the disk is on fire (NodePublishVolume of CSI driver {DRIVER})",
        f"CSI driver {DRIVER} reported success, but did not create",
    )
    assert not calls(kubectl, "NodeStageVolume", "csi-one")

    # Once it is attached, the driver's mounts reach the pod, whatever becomes of the faulty volumes.
    patch_status(kubectl, attachment, {"attached": True, "attachError": None, "attachmentMetadata": {"lun": "3"}})
    kubectl.wait("condition=Ready", "pod/user")
    kubectl("delete", "pods", "too-many", *FAULTS)
    # Only a volume with an fsType is given to the fsGroup.
    assert kubectl.exec("user", "echo kept > /data/file; stat -c %A /data /scratch").split() == [
        "drwxrwsr-x",
        "drwxr-xr-x",
    ]
    (stage,) = calls(kubectl, "NodeStageVolume", "csi-one")
    assert (stage["secrets"], stage["publish_context"]) == ({"key": "stage"}, {"lun": "3"})
    (inline_call,) = (call for call in calls(kubectl, "NodePublishVolume", "csi-") if "secrets" in call)
    context = inline_call["volume_context"]
    assert inline_call["secrets"] == {"key": "inline"}
    assert (context["csi.storage.k8s.io/pod.name"], context["csi.storage.k8s.io/ephemeral"]) == ("user", "true")
    assert json.loads(context["csi.storage.k8s.io/serviceAccount.tokens"])["vault"]["token"]
    metric = 'persistentvolumeclaim="csi-one"} 4242'
    eventually(lambda: metric in kubectl("get", "--raw", f"/api/v1/nodes/{NODE}/proxy/metrics"))
    failed = f'driver_name="{DRIVER}",grpc_status_code="Internal",method_name="/csi.v1.Node/NodePublishVolume"'
    assert f"csi_operations_seconds_count{{{failed}" in kubectl("get", "--raw", f"/api/v1/nodes/{NODE}/proxy/metrics")

    # A restarted kubelet publishes the volume again, and finds that it has to grow.
    kubectl("patch", "pv/csi-one", "-p", json.dumps({"spec": {"capacity": {"storage": "2Gi"}}}))
    cluster.on(NODE, "systemctl", "restart", "kubelet")
    kubectl.wait("jsonpath={.status.capacity.storage}=2Gi", "pvc/csi-one")
    eventually(lambda: len(calls(kubectl, "NodePublishVolume", "csi-one")) == 2)
    assert calls(kubectl, "NodeExpandVolume", "csi-one")[0]["capacity_range"] == {"required_bytes": str(2 << 30)}
    assert not calls(kubectl, "NodeUnpublishVolume", "csi-one")

    # Without its driver the volume stays mounted and attached, even when the pod is gone.
    cluster.on(NODE, "mv", SOCKET, "/var/lib/kubelet/hidden.sock")
    eventually(lambda: not kubectl.json("get", "csinode", NODE)["spec"].get("drivers"))
    kubectl("delete", "pod", "user", "--force", "--grace-period=0")
    wait_for_event(kubectl, f'UnmountVolume.TearDown failed for volume "csi-one" of CSI driver {DRIVER}')
    status = kubectl.json("get", "node", NODE)["status"]
    assert status["volumesInUse"] == [f"kubernetes.io/csi/{DRIVER}^csi-one"]
    assert kubectl.json("get", attachment)["status"]["attached"]

    cluster.on(NODE, "mv", "/var/lib/kubelet/hidden.sock", SOCKET)
    kubectl.wait("delete", attachment)
    assert calls(kubectl, "NodeUnstageVolume", "csi-one")
    eventually(lambda: "kubernetes.io~csi" not in cluster.on(NODE, "cat", "/proc/mounts"))
    assert cluster.on(NODE, "cat", "/var/lib/small-csi/csi-one/file") == "kept\n"
