"""Volumes of every kind, from the API's objects to the files that a container mounts."""

import base64
import errno
import json
import os
import time
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from harness.nodes.kubelet_in_process import GIB, api_object, container, node_without_kubelet, pod
from harness.nodes.memory_plugin import MemoryPlugin
from kubette.api import csi
from kubette.apimachinery import timestamps
from kubette.component_base import version
from kubette.kernel import syscalls
from kubette.kubelet.csi import csi_pb2
from kubette.stdx import id_maps

pytestmark = pytest.mark.slow


def mounting(volumes, name="web", **spec):
    """Return a pod that mounts each volume at /NAME."""
    main = container(volumeMounts=[{"name": one, "mountPath": f"/{one}"} for one in volumes])
    return pod(main, name=name, volumes=[{"name": one, **source} for one, source in volumes.items()], **spec)


def bound(node, name, phase="Bound", **spec):
    """Create a claim and its volume, and return the source for a pod."""
    size = {"storage": "1Gi"}
    modes = {"accessModes": spec.pop("accessModes", ["ReadWriteOnce"])}
    wanted = modes | {"resources": {"requests": size}, "volumeName": f"pv-{name}"}
    uid = node.create(api_object("PersistentVolumeClaim", name, spec=wanted))
    node.patch("PersistentVolumeClaim", f"{name}/status", status={"phase": phase, "capacity": size})
    anywhere = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}
    given = modes | {"capacity": size, "claimRef": {"uid": uid}, "nodeAffinity": {"required": anywhere}}
    node.create(api_object("PersistentVolume", f"pv-{name}", spec=given | spec))
    return {"persistentVolumeClaim": {"claimName": name}}


def sync(node):
    node.patch("Pod", "web", metadata={"labels": {"at": str(time.time())}})


def mode(path):
    return path.stat().st_mode & 0o7777


def test_a_config_map_volume_waits_for_its_source_follows_it_and_outlives_it(node):
    body = mounting({"conf": {"configMap": {"name": "c"}}})
    body["spec"]["volumes"] += [{"name": "unused", "secret": {"secretName": "none"}}, {"name": "inner"}]
    body["spec"]["containers"][0]["volumeMounts"] += [
        {"name": "conf", "mountPath": "/file", "subPath": "k"},
        {"name": "inner", "mountPath": "/conf/a/b", "subPath": "new"},
    ]
    uid = node.create(body)
    node.advance(4)
    assert node.events(count=4) == ['FailedMount: MountVolume.SetUp failed for volume "conf" : configmap "c" not found']
    node.create(api_object("ConfigMap", "c", data={"k": "1"}))
    assert [one.readonly for one in node.config().mounts] == [True, True, False, False, False]
    assert (node.mounted("/conf") / "a/b").is_dir()
    assert node.mounted("/conf/a/b").is_dir()
    assert node.mounted("/file") == node.root / f"pods/{uid}/volume-subpaths/conf/main/1"
    assert node.mounted("/file").is_file()
    node.patch("ConfigMap", "c", data={"k": "2"})
    node.delete("c", kind="ConfigMap")
    node.exit(1)
    assert node.states() == {"main": "running"}
    assert (node.mounted("/conf") / "k").read_text() == Path(node.mounts[node.mounted("/file")]).read_text() == "2"


def test_secrets_stay_in_memory_and_files_belong_to_the_pods_group(node):
    limit = {"path": "cpus", "resourceFieldRef": {"containerName": "main", "resource": "limits.cpu"}}
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 600}},
        {"downwardAPI": {"items": [limit]}},
    ]
    volumes = {
        "disk": {},
        "ram": {"emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}},
        "all": {"projected": {"sources": sources}},
        "host": {"hostPath": {"path": str(node.directory)}},
        "image": {"image": {"reference": "data:1"}},
    }
    spec = {"securityContext": {"fsGroup": os.getegid()}, "resources": {"limits": {"memory": "1Gi"}}}
    node.create(mounting(volumes, serviceAccountName="default", **spec))
    sizes = {"/ram": 1 << 20, "/all": GIB}
    assert node.mounts == {node.mounted(path): f"tmpfs size={size},noswap" for path, size in sizes.items()}
    token = node.mounted("/all") / "token"
    assert [mode(path) for path in (node.mounted("/disk"), token.parent, token)] == [0o2777, 0o2777, 0o640]
    assert {one.parent.name for one in node.root.glob("pods/*/plugins/*/*/ready")} == {"disk", "ram", "wrapped_all"}
    assert token.with_name("cpus").read_text() == "4"
    assert node.mounted("/host") == node.directory
    assert (node.config().mounts[4].image.image, node.config().mounts[4].readonly) == ("sha256:data:1", True)
    node.mounted("/disk").chmod(0o700)
    sync(node)
    assert mode(node.mounted("/disk")) == 0o700


def test_a_token_is_renewed_late_in_its_life_and_kept_while_that_fails(node):
    def token_after(seconds):
        node.loop.skip(seconds)
        sync(node)
        return (node.mounted("/v") / "token").read_text()

    source = {"serviceAccountToken": {"path": "token", "expirationSeconds": 1000}}
    node.create(mounting({"v": {"projected": {"sources": [source]}}}, serviceAccountName="default"))
    first = token_after(0)
    assert token_after(790) == first
    second = token_after(20)
    node.refused = ["/token"]
    assert token_after(990) == second != first
    assert node.warnings() == []
    token_after(20)
    assert "failed to fetch token" in node.warnings()[0]


def test_each_volume_says_why_it_cannot_be_mounted(node):
    host = {"hostPath": {"path": str(node.directory)}}
    template = {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}}
    cases = {
        "was not created for pod": {"ephemeral": {"volumeClaimTemplate": template}},
        "no volume plugin matched": {"nfs": {"server": "nfs.test", "path": "/"}},
        "hugepages are not available": {"emptyDir": {"medium": "HugePages"}},
        "failed to fetch PVC from API server": {"persistentVolumeClaim": {"claimName": "none"}},
        "PVC is not bound": bound(node, "unbound", "Pending", **host),
        "PVC is being deleted": bound(node, "deleted", **host),
        "claimRef does not point to this claim": bound(node, "taken", claimRef={"uid": "other"}, **host),
        '"pv-options" : Mount options are not supported': bound(node, "options", mountOptions=["ro"], **host),
        'none" does not exist': bound(node, "lost", local={"path": f"{node.directory}/none"}),
        'volume mode "Ephemeral" not supported by driver d (no CSIDriver object)': {"csi": {"driver": "d"}},
    }
    bound(node, "web-v0", **host)  # It has the name of the ephemeral volume's claim.
    node.delete("deleted", kind="PersistentVolumeClaim")
    node.create(mounting({f"v{number}": source for number, source in enumerate(cases.values())}))
    assert [text for words, text in zip(cases, node.warnings(), strict=True) if words not in text] == []
    assert node.states() == {"main": "ContainerCreating"}


def test_a_local_volume_is_bound_measured_expanded_and_left_intact(node):
    data = node.directory / "data"
    data.mkdir()
    volumes = {"v": bound(node, "c", local={"path": str(data)}), "h": bound(node, "h", hostPath={"path": str(data)})}
    node.create(mounting(volumes, securityContext={"fsGroup": os.getegid()}))
    assert mode(node.mounted("/v")) == 0o2770
    assert node.mounted("/h") == data
    node.create(mounting({"v": {"persistentVolumeClaim": {"claimName": "c", "readOnly": True}}}, "reader"))
    assert list(node.mounts.values()) == [str(data), f"{data} ro"]
    metric = "kubelet_volume_stats_capacity_bytes"
    assert list(node.metrics(metric)) == [metric + '{namespace="default",persistentvolumeclaim="c"}']
    assert [one["pvcRef"]["name"] for one in json.loads(node.ask("/stats/summary")[1])["pods"][1]["volume"]] == ["c"]
    node.patch("PersistentVolume", "pv-c", spec={"capacity": {"storage": "2Gi"}})
    node.exit(1)
    node.delete("c", kind="PersistentVolumeClaim")
    sync(node)
    assert node.get("PersistentVolumeClaim", "c")["status"]["capacity"] == {"storage": "2Gi"}
    assert [one.partition(":")[0] for one in node.events("c")] == [
        "FileSystemResizeFailed",
        "FileSystemResizeSuccessful",
    ]
    assert node.warnings() == []
    node.delete()
    node.delete("reader")
    assert node.mounts == node.metrics(metric, "volume_manager") == {}
    assert data.is_dir()


def test_a_pod_waits_for_its_certificate_and_hears_of_a_denied_refresh(node):
    def respond(request, verdict, **status):
        condition = {
            "type": verdict,
            "status": "True",
            "reason": "R",
            "lastTransitionTime": timestamps.format_time(now),
        }
        node.patch(kind, f"{request['metadata']['name']}/status", status={"conditions": [condition], **status})

    kind = "PodCertificateRequest"
    anchor = Path(node.authority.cert).read_text()
    node.create(api_object("ClusterTrustBundle", "roots", spec={"trustBundle": anchor}))
    wanted = {"signerName": "a.test/s", "keyType": "ED25519", "maxExpirationSeconds": 3600}
    sources = [
        {"podCertificate": wanted | {"credentialBundlePath": "bundle", "userAnnotations": {"a.test/k": "v"}}},
        {"clusterTrustBundle": {"name": "roots", "path": "ca"}},
    ]
    node.create(mounting({"v": {"projected": {"sources": sources}}}, serviceAccountName="default"))
    assert node.warnings()[0].endswith("credential bundle is not issued yet")
    [first] = node.all(kind)
    assert (
        first["spec"].items() >= {"maxExpirationSeconds": 3600, "unverifiedUserAnnotations": {"a.test/k": "v"}}.items()
    )
    now = int(time.time())
    key = x509.load_der_x509_csr(base64.b64decode(first["spec"]["stubPKCS10Request"])).public_key()
    pem = node.certify(key, 3600).decode()
    ages = {"notBefore": 0, "beginRefreshAt": 1800, "notAfter": 3600}
    respond(first, "Issued", certificateChain=pem, **{name: timestamps.format_time(now + ages[name]) for name in ages})
    bundle = (node.mounted("/v") / "bundle").read_text()
    assert bundle.endswith(pem)
    assert serialization.load_pem_private_key(bundle.encode(), None).public_key() == key
    assert (node.mounted("/v") / "ca").read_text() == anchor
    assert node.metrics("kubelet_podcert") == {'kubelet_podcertificate_states{signer_name="a.test/s",state="fresh"}': 1}
    node.loop.skip(1800)
    sync(node)
    [second] = [one for one in node.all(kind) if not one["status"]]
    respond(second, "Denied")
    assert node.events(reason="Denied", count=1)[0].endswith('was denied, reason="R", message=""')
    node.delete()
    assert node.metrics("kubelet_podcert") == {}


class Disks(MemoryPlugin):
    def __init__(self, node_id="id-1", zone="a"):
        super().__init__("CSIPlugin", "disk.test", "1.0.0")
        self.node_info = csi_pb2.NodeGetInfoResponse(node_id=node_id, accessible_topology={"segments": {"zone": zone}})
        self.published = {}
        self.size = GIB

    async def NodeGetInfo(self, request, context):
        return self.node_info

    async def NodeGetCapabilities(self, request, context):
        capabilities = [{"rpc": {"type": name}} for name in ("GET_VOLUME_STATS", "EXPAND_VOLUME")]
        return csi_pb2.NodeGetCapabilitiesResponse(capabilities=capabilities)

    async def NodePublishVolume(self, request, context):
        Path(request.target_path).mkdir(mode=0o700, exist_ok=True)
        self.published[request.target_path] = request
        return csi_pb2.NodePublishVolumeResponse()

    async def NodeUnpublishVolume(self, request, context):
        Path(self.published.pop(request.target_path).target_path).rmdir()
        return csi_pb2.NodeUnpublishVolumeResponse()

    async def NodeExpandVolume(self, request, context):
        self.size = request.capacity_range.required_bytes
        return csi_pb2.NodeExpandVolumeResponse()

    async def NodeGetVolumeStats(self, request, context):
        return csi_pb2.NodeGetVolumeStatsResponse(usage=[{"unit": "BYTES", "used": 7}])


def test_a_csi_driver_is_shown_on_its_node_while_it_is_registered(node):
    def node_ids():
        annotation = node.get("Node", "n1")["metadata"]["annotations"].get("csi.volume.kubernetes.io/nodeid", "{}")
        entries = node.get("CSINode", "n1")["spec"].get("drivers") or ()
        assert json.loads(annotation) == {one["name"]: one["nodeID"] for one in entries}
        assert not any("allocatable" in one for one in entries)
        return [one["nodeID"] for one in entries]

    assert node_ids() == []
    driver = Disks().install(node)
    assert node_ids() == ["id-1"]
    driver.node_info.node_id = "id-2"
    node.launch()
    rival = Disks("id-3", "b").install(node, "rival.sock")
    assert "is already registered" in rival.verdicts[0]
    assert node_ids() == ["id-2"]
    driver.socket.unlink()
    node.advance(1)
    assert "detected topology value collision" in rival.verdicts[-1]
    assert node_ids() == []


def test_an_inline_csi_volume_gets_the_pods_identity_and_secret(node):
    spec = {"volumeLifecycleModes": ["Ephemeral"], "podInfoOnMount": True, "tokenRequests": [{"audience": "vault"}]}
    node.create(api_object("CSIDriver", "disk.test", spec=spec), api_object("Secret", "s", stringData={"k": "v"}))
    source = {"driver": "disk.test", "nodePublishSecretRef": {"name": "s"}}
    volumes = {"typed": source | {"fsType": "xfs"}, "plain": source, "ro": source | {"fsType": "xfs", "readOnly": True}}
    node.create(
        mounting(
            {name: {"csi": one} for name, one in volumes.items()},
            securityContext={"fsGroup": os.getegid()},
            serviceAccountName="default",
        )
    )
    assert node.warnings()[0].endswith("not found in the list of registered CSI drivers")
    driver = Disks().install(node)
    assert [mode(node.mounted(f"/{name}")) for name in volumes] == [0o2770, 0o700, 0o700]
    request = driver.published[str(node.mounted("/ro"))]
    assert (request.readonly, request.secrets) == (True, {"k": "v"})
    context = {key.removeprefix("csi.storage.k8s.io/"): value for key, value in request.volume_context.items()}
    assert context.items() >= {"pod.name": "web", "ephemeral": "true", "serviceAccount.name": "default"}.items()
    assert json.loads(context["serviceAccount.tokens"])["vault"].keys() == {"token", "expirationTimestamp"}
    node.stop()
    node.delete(grace_s=0)
    driver.failures["NodeUnpublishVolume"] = ("INTERNAL", "busy")
    node.launch()
    assert node.events("n1", reason="FailedUnMount")
    driver.failures.clear()
    node.advance(11)
    assert (driver.published, list(node.root.glob("pods/*"))) == ({}, [])


def test_a_shared_block_device_waits_for_its_attachment_and_grows_with_its_claim(node):
    driver = Disks().install(node)
    source = bound(
        node, "c", csi={"driver": "disk.test", "volumeHandle": "h"}, volumeMode="Block", accessModes=["ReadWriteMany"]
    )
    attachment = csi.attachment_name("disk.test", "h", "n1")
    spec = {"attacher": "disk.test", "nodeName": "n1", "source": {"persistentVolumeName": "pv-c"}}
    node.create(api_object("VolumeAttachment", attachment, spec=spec))
    node.create(
        pod(container(volumeDevices=[{"name": "v", "devicePath": "/dev/v"}]), volumes=[{"name": "v", **source}])
    )
    [in_use] = node.get("Node", "n1")["status"]["volumesInUse"]
    node.patch("Node", "n1/status", status={"volumesAttached": [{"name": in_use, "devicePath": ""}]})
    assert node.warnings()[0].endswith("CSI driver disk.test is detaching the volume")
    node.patch(
        "VolumeAttachment", f"{attachment}/status", status={"attached": True, "attachmentMetadata": {"lun": "1"}}
    )
    node.advance(1)
    [device] = node.config().devices
    assert (device.container_path, device.permissions, len(node.config().mounts)) == ("/dev/v", "mrw", 2)
    assert driver.published[device.host_path].publish_context == {"lun": "1"}
    assert node.events(reason="SuccessfulMountVolume", count=1)
    assert list(node.metrics("kubelet_volume_stats_used_bytes").values()) == [7]
    node.patch("PersistentVolumeClaim", "c/status", status={"capacity": {"storage": "2Gi"}})
    sync(node)
    assert driver.size == 2 * GIB
    node.delete()
    assert "volumesInUse" not in node.get("Node", "n1")["status"]


@pytest.mark.root
def test_files_get_the_pods_user_and_group_but_a_shared_volume_keeps_its_group(node):
    data = node.directory / "data"
    data.mkdir()
    volumes = {"disk": {}, "local": bound(node, "c", local={"path": str(data)})}
    volumes["token"] = {"projected": {"sources": [{"serviceAccountToken": {"path": "a/b"}}]}}
    node.create(mounting(volumes, securityContext={"runAsUser": 7, "fsGroup": 8}, serviceAccountName="default"))
    token = node.mounted("/token") / "a/b"
    paths = (node.mounted("/disk"), node.mounted("/local"), token.parent, token)
    assert [(path.stat().st_uid, path.stat().st_gid) for path in paths] == [(0, 8), (0, 8), (0, 8), (7, 8)]
    assert mode(node.mounted("/dev/termination-log")) == 0o666
    node.create(mounting({"local": volumes["local"]}, "other", securityContext={"fsGroup": 9}))
    assert node.warnings("other")[0].startswith("AlreadyMountedVolume: The requested fsGroup is 9")


def test_a_local_volume_waits_after_a_failed_mount_and_needs_none_where_that_is_forbidden(node, monkeypatch):
    def fail(*_, **__):
        raise OSError(number, os.strerror(number))

    number = errno.EIO
    monkeypatch.setattr(syscalls, "bind", fail)
    node.create(mounting({"v": bound(node, "c", local={"path": str(node.directory)})}))
    assert "Input/output error" in node.warnings()[0]
    assert not list(node.root.glob("pods/*/volumes/*/*"))
    number = errno.EPERM
    node.advance(1)
    assert node.mounted("/v") == node.directory
    assert not list(node.root.glob("pods/*/volumes/*/*"))


def test_a_csi_volume_says_what_is_wrong_with_its_secret_and_a_busy_one_holds_up_the_deletion(node):
    spec = {"volumeLifecycleModes": ["Ephemeral"], "fsGroupPolicy": "File", "serviceAccountTokenInSecrets": True}
    node.create(api_object("CSIDriver", "disk.test", spec=spec | {"tokenRequests": [{"audience": "vault"}]}))
    driver = Disks().install(node)
    source = {"csi": {"driver": "disk.test", "nodePublishSecretRef": {"name": "s"}}}
    node.create(mounting({"v": source}, securityContext={"fsGroup": os.getegid()}, serviceAccountName="default"))
    assert "fetching NodePublishSecretRef default/s failed" in node.warnings()[-1]
    node.create(api_object("Secret", "s", data={"k": "/w=="}))
    sync(node)
    assert node.warnings()[-1].endswith("is not valid UTF-8")
    node.patch("Secret", "s", data={"k": ""})
    sync(node)
    [request] = driver.published.values()
    assert set(request.secrets) == {"k", "csi.storage.k8s.io/serviceAccount.tokens"}
    assert mode(node.mounted("/v")) == 0o2770
    assert json.loads(node.ask("/stats/summary")[1])["pods"][0]["volume"][0]["usedBytes"] == 7
    driver.failures["NodeUnpublishVolume"] = ("INTERNAL", "busy")
    node.delete()
    assert node.events(reason="FailedUnMount")
    assert "web" in node.phases()


def test_a_pod_is_rejected_when_its_node_can_attach_no_more_volumes(node):
    node.create(api_object("CSIDriver", "disk.test", spec={"nodeAllocatableUpdatePeriodSeconds": 1000}))
    driver = Disks().install(node)
    driver.node_info.max_volumes_per_node = 3
    attachment = csi.attachment_name("disk.test", "h", "n1")
    spec = {"attacher": "disk.test", "nodeName": "n1", "source": {"persistentVolumeName": "pv-c"}}
    node.create(api_object("VolumeAttachment", attachment, spec=spec))
    node.patch("VolumeAttachment", f"{attachment}/status", status={"attachError": {"errorCode": 8}})
    node.create(mounting({"v": bound(node, "c", csi={"driver": "disk.test", "volumeHandle": "h"})}))
    node.advance(125)
    assert node.phases() == {"web": "VolumeAttachmentLimitExceeded"}
    assert node.events(reason="VolumeAttachmentLimitExceeded")
    assert list(node.metrics("kubelet_admission").values()) == [1]
    assert node.get("CSINode", "n1")["spec"]["drivers"][0]["allocatable"] == {"count": 3}


def test_an_orphans_directory_stays_while_a_csi_volume_may_have_data_in_it(bare):
    for uid, name in (("empty", "vol_data.json"), ("full", "data")):
        directory = bare.root / f"pods/{uid}/volumes/kubernetes.io~csi/v"
        directory.mkdir(parents=True)
        (directory / name).touch()
    bare.start()
    bare.advance(11)
    assert os.listdir(bare.root / "pods") == ["full"]


@pytest.fixture
def node_of_1_38(monkeypatch):
    monkeypatch.setenv(version.VARIABLE, "v1.38.0")
    with node_without_kubelet() as node:
        node.start()
        yield node


def test_volumes_have_the_modes_and_owners_that_they_ask_for(node_of_1_38, monkeypatch):
    node = node_of_1_38
    owners = {}
    monkeypatch.setattr(os, "chown", lambda path, user, _: owners.update({path.name: user}))
    monkeypatch.setattr(id_maps, "nearest", lambda number, *_: number)
    items = [{"key": "a", "path": "inherits"}, {"key": "a", "path": "own", "user": 1002}]
    node.create(api_object("ConfigMap", "settings", data={"a": "b"}))
    settings = {"configMap": {"name": "settings", "defaultUser": 1001, "items": items}}
    node.create(mounting({"private": {"emptyDir": {"mode": 0o1750}}, "settings": settings}))
    assert node.mounted("/private").stat().st_mode & 0o7777 == 0o1750
    assert owners == {"inherits": 1001, "own": 1002}


def test_a_memory_volume_is_resized_in_place_even_while_the_kubelet_is_away(node_of_1_38):
    node = node_of_1_38

    def resize(limit):
        volumes = [{"name": "cache", "emptyDir": {"medium": "Memory", "sizeLimit": limit}}]
        node.patch("Pod", "web/resize", spec={"volumes": volumes})

    node.create(mounting({"cache": {"emptyDir": {"medium": "Memory", "sizeLimit": "1Gi"}}}))
    node.runtime.history()
    resize("2Gi")
    assert f"size={2 * GIB}" in node.mounts[node.mounted("/cache")]
    assert '"sizeLimit":"2Gi"' in node.events(reason="ResizeCompleted")[0]
    node.stop()
    resize("3Gi")
    node.launch()
    assert f"size={3 * GIB}" in node.mounts[node.mounted("/cache")]
    assert node.runtime.history() == []
