"""One pod for each thing that a node has to set up and take down again, with a script that checks it."""

from collections.abc import Callable
from dataclasses import dataclass, field

from harness.nodes.device_driver import DRIVER, RESOURCE
from harness.nodes.node_plugins import CSI_DRIVER
from kubette.apimachinery.objects import Object

NODE = "node01"
SLEEP = "trap exit TERM; sleep 10000 & wait"
_CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
_MOUNT = {"name": "data", "mountPath": "/data"}


@dataclass(frozen=True)
class Place:
    """What no two pods may share. `disk` attaches an empty block device to the node, and returns its path."""

    name: str
    port: int
    disk: Callable[[], str]


@dataclass(frozen=True)
class Kind:
    """`check` succeeds in the main container of a pod that works. What is written to `note` must stay there."""

    check: str = "true"
    spec: Object = field(default_factory=dict)
    main: Object = field(default_factory=dict)
    objects: list[Object] = field(default_factory=list)
    note: str = ""
    is_note_in_memory: bool = False


def made(kind: str, name: str, version: str = "v1", **fields: object) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def shared_objects() -> list[Object]:
    """Return what the pods of all kinds refer to."""
    resources = "resource.k8s.io/v1"
    # A kubelet that starts deletes the slices that name its node, and this driver would not publish them again.
    selector = {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [NODE]}]}]}
    gpus = {
        "driver": DRIVER,
        "nodeSelector": selector,
        "pool": {"name": "pool", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": f"gpu-{index}"} for index in range(8)],
    }
    request = {"name": "r", "exactly": {"deviceClassName": "gpu"}}
    driver = {"attachRequired": False, "volumeLifecycleModes": ["Persistent", "Ephemeral"]}
    return [
        made("ConfigMap", "settings", data={"colour": "green"}),
        made("Secret", "password", stringData={"password": "swordfish"}),
        made("CSIDriver", CSI_DRIVER, "storage.k8s.io/v1", spec=driver),
        made("DeviceClass", "gpu", resources, spec={}),
        made("ResourceSlice", "gpus", resources, spec=gpus),
        made("ResourceClaimTemplate", "gpu", resources, spec={"spec": {"devices": {"requests": [request]}}}),
    ]


def _volume(source: Object, check: str = "", **more: object) -> Kind:
    """A volume without a check is one that the pod writes to."""
    spec = {"volumes": [{"name": "data", **source}], **more}
    return Kind(check or "touch /data/probe", spec, {"volumeMounts": [_MOUNT]}, note="" if check else "/data/note")


def _claimed(place: Place, source: Object | None, mode: str = "Filesystem", **spec: object) -> Kind:
    """Without a source, the default class provisions the volume."""
    claim: Object = {**_CLAIM_SPEC, "volumeMode": mode}
    objects = [made("PersistentVolumeClaim", place.name, spec=claim)]
    if source is not None:
        claim |= {"storageClassName": "", "volumeName": place.name}
        here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}]}
        volume = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Mi"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
            "volumeMode": mode,
        }
        objects.append(made("PersistentVolume", place.name, spec=volume | source))
    kind = _volume({"persistentVolumeClaim": {"claimName": place.name}}, **spec)
    if mode == "Block":
        devices = {"volumeDevices": [{"name": "data", "devicePath": "/mnt/raw"}]}
        return Kind("test -b /mnt/raw", kind.spec, devices, objects, "/mnt/raw")
    return Kind(kind.check, kind.spec, kind.main, objects, kind.note)


def _memory(place: Place) -> Kind:
    kind = _volume({"emptyDir": {"medium": "Memory"}})
    return Kind("grep -q '^tmpfs /data ' /proc/mounts", kind.spec, kind.main, note=kind.note, is_note_in_memory=True)


def _sub_path(place: Place) -> Kind:
    kind = _volume({"emptyDir": {}}, securityContext={"runAsUser": 1000, "fsGroup": 2000})
    return Kind(kind.check, kind.spec, {"volumeMounts": [{**_MOUNT, "subPath": "a/b"}]}, note=kind.note)


def _projected(place: Place) -> Kind:
    sources = [{"secret": {"name": "password"}}, {"serviceAccountToken": {"path": "token"}}]
    return _volume({"projected": {"sources": sources}}, "test -s /data/token && grep -q swordfish /data/password")


def _downward_api(place: Place) -> Kind:
    items = [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]
    return _volume({"downwardAPI": {"items": items}}, f"grep -q {place.name} /data/name")


def _host_port(place: Place) -> Kind:
    server = {"name": "web", "image": "nginx", "ports": [{"containerPort": 80, "hostPort": place.port}]}
    address = {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}
    check = f"wget -q -T 5 -O - http://$NODE:{place.port}/ | grep -q nginx"
    return Kind(check, {"containers": [server]}, {"env": [address]})


def _sidecar(place: Place) -> Kind:
    """The main container sees the sidecar's process, because the pod shares its PID namespace."""
    command = ["sh", "-c", "trap exit TERM; sleep 20000 & wait"]
    sidecar = {"name": "sidecar", "image": "busybox", "command": command, "restartPolicy": "Always"}
    check = "test $(cat /proc/[0-9]*/cmdline | tr '\\0' '\\n' | grep -cx 20000) = 1"
    return Kind(check, {"initContainers": [sidecar], "shareProcessNamespace": True})


def _user_namespace(place: Place) -> Kind:
    kind = _volume({"emptyDir": {}}, hostUsers=False)
    return Kind("grep -q ' 65536$' /proc/self/uid_map", kind.spec, kind.main, note=kind.note)


def _resource_claim(place: Place) -> Kind:
    spec = {"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]}
    return Kind("test -c /dev/gpu", spec, {"resources": {"claims": [{"name": "gpu"}]}})


KINDS: dict[str, Callable[[Place], Kind]] = {
    "empty-dir": lambda _: _volume({"emptyDir": {}}),
    "memory": _memory,
    "sub-path": _sub_path,
    "config-map": lambda _: _volume({"configMap": {"name": "settings"}}, "grep -q green /data/colour"),
    "secret": lambda _: _volume({"secret": {"secretName": "password"}}, "grep -q swordfish /data/password"),
    "projected": _projected,
    "downward-api": _downward_api,
    "image": lambda _: _volume({"image": {"reference": "nginx"}}, "grep -q ' /data ' /proc/mounts"),
    "host-path": lambda place: _volume({"hostPath": {"path": f"/srv/{place.name}", "type": "DirectoryOrCreate"}}),
    "claim": lambda place: _claimed(place, None),
    "ephemeral": lambda _: _volume({"ephemeral": {"volumeClaimTemplate": {"spec": _CLAIM_SPEC}}}),
    "local": lambda place: _claimed(place, {"local": {"path": "/var/tmp"}}),
    "local-disk": lambda place: _claimed(place, {"local": {"path": place.disk()}}),
    "raw-disk": lambda place: _claimed(place, {"local": {"path": place.disk()}}, "Block"),
    # The driver takes one volume a node, so the scheduler must not be asked.
    "csi": lambda place: _claimed(place, {"csi": {"driver": CSI_DRIVER, "volumeHandle": place.name}}, nodeName=NODE),
    "csi-inline": lambda _: _volume({"csi": {"driver": CSI_DRIVER}}),
    "user-namespace": _user_namespace,
    "host-port": _host_port,
    "host-network": lambda _: Kind(f"grep -qx {NODE} /proc/sys/kernel/hostname", {"hostNetwork": True}),
    "sidecar": _sidecar,
    "device-plugin": lambda _: Kind("test -c /dev/dongle", main={"resources": {"limits": {RESOURCE: 1}}}),
    "resource-claim": _resource_claim,
}
NEED_LOOP_DEVICES = ("local-disk", "raw-disk")
