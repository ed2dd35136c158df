"""What api/FIELDS.md lists as refused is refused with its message. Other protections are given, or a warning is."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import kubette
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.style("kubeadm")


SECRET = {"secretRef": {"name": "s"}}
STORAGE: dict[str, Object] = {
    "awsElasticBlockStore": {"volumeID": "v"},
    "azureDisk": {"diskName": "d", "diskURI": "https://blob.test/d"},
    "azureFile": {"secretName": "s", "shareName": "s"},
    "cephfs": {"monitors": ["m"]},
    "cinder": {"volumeID": "v"},
    "fc": {"wwids": ["w"]},
    "flexVolume": {"driver": "d"},
    "flocker": {"datasetName": "d"},
    "gcePersistentDisk": {"pdName": "d"},
    "gitRepo": {"repository": "r"},
    "glusterfs": {"endpoints": "e", "path": "p"},
    "iscsi": {"targetPortal": "p", "iqn": "iqn.2001-04.test.example:d", "lun": 0},
    "nfs": {"server": "s", "path": "/"},
    "photonPersistentDisk": {"pdID": "d"},
    "portworxVolume": {"volumeID": "v"},
    "quobyte": {"registry": "r:1", "volume": "v"},
    "rbd": {"monitors": ["m"], "image": "i"},
    "scaleIO": {"gateway": "g", "system": "s", "volumeName": "v", **SECRET},
    "storageos": {"volumeName": "v"},
    "vsphereVolume": {"volumePath": "p"},
}
PROBE = {"exec": {"command": ["true"]}}
VALUES: Object = {
    "appArmorProfile": {"type": "RuntimeDefault"},
    "lifecycle": {"preStop": PROBE},
    "livenessProbe": PROBE,
    "readinessProbe": PROBE,
    "startupProbe": PROBE,
    "ports": [{"containerPort": 80}],
    "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "NotRequired"}],
    "resources": {"limits": {"cpu": "1"}},
    "restartPolicy": "Always",
    "restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}],
}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}


def refusals() -> Iterator[tuple[str, str, str]]:
    """Yield the type, the field and the message."""
    page = (Path(kubette.__file__).parent / "api/FIELDS.md").read_text()
    section = page.partition("\n## Refused\n")[2].partition("\n## ")[0]
    for kinds, fields, message in re.findall(r"^\| (.+) \| (.+) \| .*`(.+)` \|$", section, re.MULTILINE):
        for kind in kinds.split(", "):
            for field in fields.split(", "):
                yield kind.rpartition(".")[2], field, message


def named(kind: str, name: str, spec: Object, version: str = "v1") -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def pod(name: str, container: Object | None = None, **spec: Any) -> Object:
    main = {"name": "main", "image": "busybox", "command": ["sleep", "1000"], **(container or {})}
    return named("Pod", name, {"containers": [main], "terminationGracePeriodSeconds": 0, **spec})


def mounting(name: str, source: Object) -> Object:
    return pod(name, {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}, volumes=[{"name": "v", **source}])


def example(kind: str, field: str, name: str) -> list[Object]:
    """Return a pod that uses the field, and what it needs. All have the same name."""
    claiming = mounting(name, {"persistentVolumeClaim": {"claimName": name}})
    match kind, field:
        case "PodSpec", _:
            return [pod(name, **{field: VALUES[field]})]
        case "PodSecurityContext", _:
            return [pod(name, securityContext={field: VALUES[field]})]
        case "SecurityContext", _:
            return [pod(name, {"securityContext": {field: VALUES[field]}})]
        case "Volume", _:
            return [mounting(name, {field: STORAGE[field]})]
        case "PersistentVolumeSpec", _:
            volume = {field: STORAGE[field], "accessModes": CLAIM["accessModes"], "capacity": {"storage": "1Mi"}}
            claim = {**CLAIM, "storageClassName": "", "volumeName": name}
            return [named("PersistentVolume", name, volume), named("PersistentVolumeClaim", name, claim), claiming]
        case "PersistentVolumeClaimSpec", _:
            claim = {**CLAIM, field: {"kind": "PersistentVolumeClaim", "name": "other"}}
            return [named("PersistentVolumeClaim", name, claim), claiming]
    raise AssertionError(f"write an example for {kind}.{field}")


def told(kubectl: Kubectl) -> dict[str, str]:
    """Return the reasons and messages of all events, by the name of their object."""
    found: dict[str, str] = {}
    for event in kubectl.json("get", "events")["items"]:
        name = event["involvedObject"]["name"]
        found[name] = f"{found.get(name, '')}{event['type']} {event['reason']}: {event['message']}\n"
    return found


def test_a_pod_with_a_refused_field_does_not_run_and_is_told_why(kubectl: Kubectl) -> None:
    messages, objects = {}, []
    for kind, field, message in refusals():
        if kind != "EphemeralContainer":
            name = f"refused-{kind}-{field}".lower()
            messages[name] = message
            objects += example(kind, field, name)
    assert len(messages) > 40

    def untold() -> dict[str, str]:
        events = told(kubectl)
        return {name: events.get(name, "") for name, message in messages.items() if message not in events.get(name, "")}

    try:
        kubectl.apply({"apiVersion": "v1", "kind": "List", "items": objects})
        eventually(untold, lambda left: not left)
        assert set(kubectl.jsonpath("{.items[*].status.phase}", "pods").split()) == {"Pending", "Failed"}
    finally:
        shared = [
            f"{one['kind']}/{one['metadata']['name']}"
            for one in objects
            if one["kind"] in ("PersistentVolume", "DeviceClass")
        ]
        kubectl.run("delete", "--wait=false", "pods,pvc", "--all")
        kubectl.run("delete", "--ignore-not-found", *shared)


def test_an_ephemeral_container_with_a_refused_field_is_not_added(kubectl: Kubectl) -> None:
    kubectl.apply(pod("debugged", schedulingGates=[{"name": "never"}]))
    messages = {field: message for kind, field, message in refusals() if kind == "EphemeralContainer"}
    added = [{"name": field.lower(), "image": "busybox", field: VALUES[field]} for field in messages]
    patch = json.dumps({"spec": {"ephemeralContainers": added}})
    answer = kubectl.run("patch", "pod", "debugged", "--subresource=ephemeralcontainers", "-p", patch).stderr
    assert messages
    assert [field for field, message in messages.items() if f".{field}: Forbidden: {message}" not in answer] == []


def test_alpha_restrictions_of_volumes_are_not_stored_as_if_they_held(kubectl: Kubectl) -> None:
    asked = mounting("alpha", {"emptyDir": {}})
    asked["spec"]["containers"][0]["volumeMounts"][0]["bindMountOptions"] = ["noexec"]
    asked["spec"]["schedulingGates"] = [{"name": "never"}]
    kubectl.apply(asked)
    stored = kubectl.json("get", "pod", "alpha")["spec"]
    assert "bindMountOptions" not in stored["containers"][0]["volumeMounts"][0]


def test_a_protection_is_given_or_its_absence_is_told(kubectl: Kubectl, cluster: Cluster) -> None:
    default = {"seccompProfile": {"type": "RuntimeDefault"}}
    contexts = {
        "plain": default,
        "restricted": {
            **default,
            "allowPrivilegeEscalation": False,
            "runAsUser": 1000,
            "capabilities": {"drop": ["ALL"]},
        },
        "admin": {**default, "capabilities": {"add": ["SYS_ADMIN"]}},
        "privileged": {**default, "privileged": True},
        "labelled": {"seLinuxOptions": {"level": "s0"}, "appArmorProfile": {"type": "Unconfined"}},
    }
    main = pod("")["spec"]["containers"][0]
    containers = [{**main, "name": name, "securityContext": context} for name, context in contexts.items()]
    annotated = pod("annotated")
    annotated["metadata"]["annotations"] = {"container.apparmor.security.beta.kubernetes.io/main": "localhost/p"}
    kubectl.apply(pod("confined", containers=containers))
    kubectl.apply(annotated)
    kubectl.wait("condition=Ready", "pod/confined")

    def inside(container: str, script: str) -> str:
        done = kubectl.run("exec", "confined", "-c", container, "--", "sh", "-c", script)
        return done.stdout + done.stderr

    filters = "grep -h Seccomp_filters /proc/1/status /proc/self/status"
    unfiltered = inside("labelled", filters)
    # In root's cluster, a privileged container has the filter that guards the host, but still no profile.
    assert inside("privileged", "setarch -R true") == ""
    for name in ("plain", "restricted", "admin"):
        assert set(inside(name, filters).splitlines()).isdisjoint(unfiltered.splitlines())
    assert "not permitted" in inside("restricted", "unshare --user true")
    assert "not permitted" in inside("plain", "setarch -R true")
    assert inside("admin", "unshare --uts true; setarch linux64 true") == ""

    events = eventually(lambda: told(kubectl), lambda found: "Warning SELinuxNotEnforced" in found["confined"])
    assert events["confined"].count('Warning StandInImage: Image "busybox" is not the real image') == 1
    kubectl.wait("jsonpath={.status.reason}=AppArmor", "pod/annotated")
    assert re.search(
        r"^note: pod \S+/confined: container plain runs a stand-in", cluster.run("doctor").stdout, re.MULTILINE
    )
    assert kubectl.jsonpath("{.items[0].status.nodeInfo.containerRuntimeVersion}", "nodes").endswith("+kubette")
