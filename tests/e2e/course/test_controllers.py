"""Rows C01 and C06: one process hosts all controllers, and each of them does its work: one behaviour a controller, by
its name in `--help`.

What they work on is there at once, so that they do so side by side. The process begins anew after that: some look when
they begin, and then once an hour.
"""

import base64
import json
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from ipaddress import ip_network
from typing import Any

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.apimachinery.objects import Object

MANAGER = "kube-controller-manager"
NAMESPACE = "c06"
DRA = "resource.k8s.io/v1"
LONG_AGO = "2020-01-01T00:00:00Z"
LOOKS = "node_collector_update_all_nodes_health_duration_seconds_count"
MACHINES = ("controlplane", "node01", "node02")
FLAGS = ("--legacy-service-account-token-clean-up-period=1s", "--terminated-pod-gc-threshold=2")
# From scratch the manager has no file by which it could ask who somebody is.
KUBECONFIG = "/var/lib/kubernetes/kube-controller-manager.kubeconfig"
FLAGS_OF_STYLE = {
    "kubeadm": (),
    "systemd": (
        "--controllers=*,bootstrapsigner,tokencleaner",
        f"--authentication-kubeconfig={KUBECONFIG}",
        f"--authorization-kubeconfig={KUBECONFIG}",
    ),
}


@dataclass
class World:
    """The cluster, and kubectl in the namespace of these tests."""

    cluster: Cluster
    kubectl: Kubectl

    def see(self, expected: str, template: str, *what: str, timeout_s: float = 60) -> None:
        """Until a part of an object is as expected."""
        eventually(
            lambda: self.kubectl.jsonpath(template, *what),
            lambda seen: seen == expected,
            timeout_s,
            f"{' '.join(what)}: {expected}",
        )

    def gone(self, *what: str, timeout_s: float = 60) -> None:
        eventually(
            lambda: self.kubectl.run("get", *what).stderr,
            lambda error: "(NotFound)" in error,
            timeout_s,
            f"{' '.join(what)} goes",
        )


def pod_spec(command: str = "sleep 100000", **more: Any) -> Object:
    return {
        "containers": [{"name": "main", "image": "busybox", "command": ["sh", "-c", command]}],
        "terminationGracePeriodSeconds": 0,
        **more,
    }


def thing(api_version: str, kind: str, name: str, /, metadata: Object | None = None, **fields: Any) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


def workload(kind: str, name: str, **spec: Any) -> Object:
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": pod_spec()}
    return thing("apps/v1", kind, name, spec={"selector": {"matchLabels": labels}, "template": template, **spec})


def claim(name: str, volume: str, storage_class: str = "", size: str = "1Gi") -> Object:
    wanted = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
        "resources": {"requests": {"storage": size}},
    }
    return thing("v1", "PersistentVolumeClaim", name, spec={**wanted, "volumeName": volume})


def volume(name: str, storage_class: str = "", **source: Any) -> Object:
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
        "persistentVolumeReclaimPolicy": "Delete",
    }
    return thing("v1", "PersistentVolume", name, spec={**spec, **(source or {"hostPath": {"path": f"/tmp/{name}"}})})


def token_secret(name: str, account: str) -> Object:
    annotations = {"kubernetes.io/service-account.name": account}
    return thing("v1", "Secret", name, {"annotations": annotations}, type="kubernetes.io/service-account-token")


def objects() -> list[Object]:
    job = {"backoffLimit": 0, "template": {"spec": pod_spec("exit 0", restartPolicy="Never")}}
    labels = {"app": "replication"}
    mounts_a_driver = pod_spec(
        nodeName="node01", volumes=[{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}]
    )
    # It asks for more than any volume has: else it may take the one that another claim names and has not got yet.
    template = {
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "",
            "resources": {"requests": {"storage": "5Gi"}},
        }
    }
    brings_a_claim = pod_spec(volumes=[{"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}])
    return [
        workload("Deployment", "deployment", replicas=2),
        workload("ReplicaSet", "replicaset", replicas=1),
        workload("DaemonSet", "daemonset"),
        workload("StatefulSet", "statefulset", replicas=1, serviceName="statefulset"),
        thing(
            "v1",
            "ReplicationController",
            "replication",
            spec={"replicas": 1, "selector": labels, "template": {"metadata": {"labels": labels}, "spec": pod_spec()}},
        ),
        thing("batch/v1", "Job", "job", spec=job),
        thing("batch/v1", "Job", "job-with-ttl", spec={**job, "ttlSecondsAfterFinished": 0}),
        thing("batch/v1", "CronJob", "cronjob", spec={"schedule": "*/1 * * * *", "jobTemplate": {"spec": job}}),
        thing("v1", "Service", "service", spec={"selector": {"app": "deployment"}, "ports": [{"port": 80}]}),
        thing("v1", "Service", "outside", spec={"ports": [{"port": 80}]}),
        thing("v1", "Endpoints", "outside", subsets=[{"addresses": [{"ip": "192.0.2.7"}], "ports": [{"port": 80}]}]),
        thing(
            "policy/v1",
            "PodDisruptionBudget",
            "budget",
            spec={"minAvailable": 1, "selector": {"matchLabels": {"app": "deployment"}}},
        ),
        thing("v1", "ResourceQuota", "quota", spec={"hard": {"replicationcontrollers": "5"}}),
        thing(
            "autoscaling/v2",
            "HorizontalPodAutoscaler",
            "autoscaler",
            spec={
                "minReplicas": 2,
                "maxReplicas": 4,
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "statefulset"},
            },
        ),
        volume("c06-volume"),
        claim("claim", "c06-volume"),
        thing(
            "storage.k8s.io/v1",
            "StorageClass",
            "c06-grows",
            provisioner="kubernetes.io/no-provisioner",
            allowVolumeExpansion=True,
        ),
        volume("c06-small", "c06-grows"),
        claim("small", "c06-small", "c06-grows"),
        volume("c06-disk", csi={"driver": "disks.example.com", "volumeHandle": "1"}),
        claim("disk", "c06-disk"),
        thing("v1", "Pod", "with-a-disk", spec=mounts_a_driver),
        thing("v1", "Pod", "with-scratch", spec=brings_a_claim),
        *(
            thing("v1", "Pod", f"done-{number}", spec=pod_spec("exit 0", restartPolicy="Never", nodeName="node01"))
            for number in range(4)
        ),
        thing(
            "storage.k8s.io/v1",
            "VolumeAttributesClass",
            "c06-gold",
            driverName="disks.example.com",
            parameters={"iops": "4000"},
        ),
        thing("networking.k8s.io/v1", "ServiceCIDR", "c06-more", spec={"cidrs": ["10.112.0.0/24"]}),
        thing("v1", "ServiceAccount", "robot"),
        token_secret("robot-token", "robot"),
        thing("v1", "ServiceAccount", "of-old", secrets=[{"name": "of-old-token"}]),
        token_secret("of-old-token", "of-old"),
        thing(
            "rbac.authorization.k8s.io/v1",
            "ClusterRole",
            "c06-part",
            {"labels": {"c06/part": "true"}},
            rules=[{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}],
        ),
        thing(
            "rbac.authorization.k8s.io/v1",
            "ClusterRole",
            "c06-whole",
            aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"c06/part": "true"}}]},
            rules=[],
        ),
    ]


OF_THE_CLUSTER = (
    "clusterrole/c06-part", "clusterrole/c06-whole", "clusterrolebinding/c06", "storageclass/c06-grows",
    "volumeattributesclass/c06-gold", "servicecidr/c06-more", "csr/c06-ann", "csr/c06-node", "pv/c06-volume",
    "pv/c06-small", "pv/c06-disk",
)  # fmt: skip


def request(cluster: Cluster, name: str, subject: str, signer: str, *usages: str) -> Object:
    line = (
        "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /dev/null -subj "
        f"{subject} 2>/dev/null"
    )
    encoded = base64.b64encode(cluster.typed("node01", line).encode()).decode()
    spec = {"request": encoded, "signerName": f"kubernetes.io/{signer}", "usages": ["digital signature", *usages]}
    return thing("certificates.k8s.io/v1", "CertificateSigningRequest", name, spec=spec)


@pytest.fixture(scope="module")
def world(style: str, cluster: Cluster) -> Iterator[World]:
    admin = cluster.kubectl
    admin("create", "namespace", NAMESPACE)
    kubectl = admin.in_namespace(NAMESPACE)
    kubectl.wait("create", "serviceaccount/default")
    kubectl.apply(*objects(), request(cluster, "c06-ann", "/CN=ann", "kube-apiserver-client", "client auth"))
    # What somebody looks at when it begins: a request that was denied long ago, and a token that nobody has used since.
    kubectl.apply(request(cluster, "c06-old", "/CN=old", "kube-apiserver-client", "client auth"))
    denied = {
        "type": "Denied",
        "status": "True",
        "reason": "No",
        "message": "",
        "lastUpdateTime": LONG_AGO,
        "lastTransitionTime": LONG_AGO,
    }
    old = {**kubectl.json("get", "csr", "c06-old"), "status": {"conditions": [denied]}}
    kubectl(
        "replace",
        "--raw",
        "/apis/certificates.k8s.io/v1/certificatesigningrequests/c06-old/approval",
        "-f",
        "-",
        stdin=json.dumps(old),
    )
    tracking = ("configmap", "kube-apiserver-legacy-service-account-token-tracking", "-n", "kube-system")
    since = admin.jsonpath("{.data.since}", *tracking)
    admin("patch", *tracking, "-p", '{"data": {"since": "2020-01-01"}}')
    eventually(
        lambda: kubectl.jsonpath("{.data.token}", "secret", "of-old-token"),
        timeout_s=60,
        what="a token to be forgotten",
    )
    with control_plane.edited(cluster, style, MANAGER, control_plane.with_flags(style, *FLAGS, *FLAGS_OF_STYLE[style])):
        yield World(cluster, kubectl)
    admin("patch", *tracking, "-p", json.dumps({"data": {"since": since}}))
    admin("delete", "--ignore-not-found", "--wait=false", *OF_THE_CLUSTER)
    admin("delete", "namespace", NAMESPACE, "--wait=false", "--ignore-not-found")


BEHAVIOURS: dict[str, Callable[[World], None]] = {}
# The course does not show these. tests/e2e/apiserver/test_newest_apis.py tries their APIs.
OF_THE_NEWEST_APIS = {
    "kube-apiserver-serving-clustertrustbundle-publisher-controller",
    "podcertificaterequest-cleaner-controller",
    "storage-version-migrator-controller",
}


def does(controller: str) -> Callable[[Callable[[World], None]], Callable[[World], None]]:
    def register(behaviour: Callable[[World], None]) -> Callable[[World], None]:
        BEHAVIOURS[controller] = behaviour
        return behaviour

    return register


def sees(controller: str, expected: str, template: str, *what: str) -> None:
    """For what can be read off an object."""
    BEHAVIOURS[controller] = lambda world: world.see(expected, template, *what)


# Workloads
sees("deployment-controller", "2", "{.status.readyReplicas}", "deployment", "deployment")
sees("replicaset-controller", "1", "{.status.readyReplicas}", "replicaset", "replicaset")
sees("replicationcontroller-controller", "1", "{.status.readyReplicas}", "rc", "replication")
sees("daemonset-controller", "2", "{.status.numberReady}", "daemonset", "daemonset")
sees(
    "statefulset-controller",
    "statefulset-0 statefulset-1",
    "{.items[*].metadata.name}",
    "pods",
    "-l",
    "app=statefulset",
)
sees("job-controller", "1", "{.status.succeeded}", "job", "job")
sees("disruption-controller", "1", "{.status.disruptionsAllowed}", "poddisruptionbudget", "budget")
sees("resourcequota-controller", "1", "{.status.used.replicationcontrollers}", "resourcequota", "quota")
# Services
sees(
    "endpoints-controller",
    "ready ready 80",
    "{range .subsets[0].addresses[*]}ready {end}{.subsets[0].ports[0].port}",
    "endpoints",
    "service",
)
sees(
    "endpointslice-controller",
    "true true",
    "{.items[0].endpoints[*].conditions.ready}",
    "endpointslices",
    "-l",
    "kubernetes.io/service-name=service",
)
sees(
    "endpointslice-mirroring-controller",
    "192.0.2.7",
    "{.items[0].endpoints[*].addresses[0]}",
    "endpointslices",
    "-l",
    "kubernetes.io/service-name=outside",
)
sees("service-cidr-controller", "True", "{.status.conditions[?(@.type=='Ready')].status}", "servicecidr", "c06-more")
# Volumes
sees("persistentvolume-binder-controller", "Bound c06-volume", "{.status.phase} {.spec.volumeName}", "pvc", "claim")
sees(
    "ephemeral-volume-controller", "with-scratch", "{.metadata.ownerReferences[0].name}", "pvc", "with-scratch-scratch"
)
sees(
    "persistentvolume-attach-detach-controller",
    "disks.example.com node01",
    "{range .items[?(@.spec.source.persistentVolumeName=='c06-disk')]}{.spec.attacher} {.spec.nodeName}{end}",
    "volumeattachments",
)
# Nodes
sees("ttl-controller", "0 0 0", r"{.items[*].metadata.annotations.node\.alpha\.kubernetes\.io/ttl}", "nodes")
# Rights
sees("clusterrole-aggregation-controller", "pods", "{.rules[0].resources[0]}", "clusterrole", "c06-whole")


@does("horizontal-pod-autoscaler-controller")
def scales_to_its_minimum(world: World) -> None:
    world.see("2", "{.spec.replicas}", "statefulset", "statefulset")
    # For want of a metrics server it can say no more.
    world.see("FailedGetResourceMetric", "{.status.conditions[?(@.type=='ScalingActive')].reason}", "hpa", "autoscaler")


@does("ttl-after-finished-controller")
def deletes_a_finished_job(world: World) -> None:
    world.gone("job", "job-with-ttl")


@does("cronjob-controller")
def makes_up_for_a_missed_minute(world: World) -> None:
    stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 90))
    world.kubectl(
        "patch",
        "cronjob",
        "cronjob",
        "--subresource=status",
        "--type=merge",
        "-p",
        json.dumps({"status": {"lastScheduleTime": stamp}}),
    )
    eventually(
        lambda: world.kubectl.jsonpath("{.items[*].metadata.name}", "jobs"),
        lambda seen: "cronjob-" in seen,
        70,
        "the job of a minute",
    )


@does("persistentvolumeclaim-protection-controller")
def keeps_a_claim_while_a_pod_has_it(world: World) -> None:
    has_it = pod_spec(nodeName="node01", volumes=[{"name": "kept", "persistentVolumeClaim": {"claimName": "kept"}}])
    world.kubectl.apply(claim("kept", "none"), claim("free", "none"), thing("v1", "Pod", "has-it", spec=has_it))
    world.kubectl("delete", "pvc", "kept", "--wait=false")
    world.kubectl("delete", "pvc", "free")  # when this one is gone, the controller has looked at both
    assert "Terminating" in world.kubectl("get", "pvc", "kept")
    world.kubectl("delete", "pod", "has-it")
    world.gone("pvc", "kept")


@does("persistentvolume-protection-controller")
def keeps_a_volume_while_a_claim_has_it(world: World) -> None:
    world.see("Bound", "{.status.phase}", "pv", "c06-volume")
    world.kubectl.apply(volume("c06-free", "none"))
    world.kubectl("delete", "pv", "c06-volume", "--wait=false")
    world.kubectl("delete", "pv", "c06-free")
    assert "Terminating" in world.kubectl("get", "pv", "c06-volume")
    world.kubectl("delete", "pvc", "claim")
    world.gone("pv", "c06-volume")


@does("persistentvolume-expander-controller")
def says_who_expands_a_claim(world: World) -> None:
    world.see("Bound", "{.status.phase}", "pvc", "small")
    world.kubectl("patch", "pvc", "small", "-p", '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}')
    eventually(
        lambda: world.kubectl("describe", "pvc", "small"),
        lambda text: "waiting for an external controller to expand this PVC" in text,
    )


@does("volumeattributesclass-protection-controller")
def keeps_attributes_that_are_in_use(world: World) -> None:
    world.see('["kubernetes.io/vac-protection"]', "{.metadata.finalizers}", "volumeattributesclass", "c06-gold")
    world.kubectl("delete", "volumeattributesclass", "c06-gold")  # nobody does


def ask_for_a_device(world: World, name: str) -> None:
    """Create a pod with a claim for one device of the class `name`."""
    devices = {"requests": [{"name": "one", "exactly": {"deviceClassName": name}}]}
    claims = [{"name": "device", "resourceClaimTemplateName": name}]
    world.kubectl.apply(
        thing(DRA, "ResourceClaimTemplate", name, spec={"spec": {"devices": devices}}),
        thing("v1", "Pod", name, spec=pod_spec(resourceClaims=claims)),
    )


@does("resourceclaim-controller")
def makes_a_claim_from_a_pods_template(world: World) -> None:
    ask_for_a_device(world, "c06-unknown")
    world.see("device", "{.status.resourceClaimStatuses[0].name}", "pod", "c06-unknown")
    name = world.kubectl.jsonpath("{.status.resourceClaimStatuses[0].resourceClaimName}", "pod", "c06-unknown")
    world.see("c06-unknown", "{.metadata.ownerReferences[0].name}", "resourceclaim", name)
    world.kubectl("delete", "pod", "c06-unknown")


@does("device-taint-eviction-controller")
def evicts_the_pod_of_a_tainted_device(world: World) -> None:
    name = "c06-tainted"
    pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
    offered = {"driver": "c06.example.com", "pool": pool, "allNodes": True, "devices": [{"name": "only"}]}
    selectors = [{"cel": {"expression": "device.driver == 'c06.example.com'"}}]
    world.kubectl.apply(
        thing(DRA, "DeviceClass", name, spec={"selectors": selectors}), thing(DRA, "ResourceSlice", name, spec=offered)
    )
    try:
        ask_for_a_device(world, name)
        world.kubectl.wait("condition=PodScheduled", f"pod/{name}")
        tainted = [{"name": "only", "taints": [{"key": "example.com/broken", "effect": "NoExecute"}]}]
        world.kubectl("patch", "resourceslice", name, "--type=merge", "-p", json.dumps({"spec": {"devices": tainted}}))
        world.kubectl.wait("delete", f"pod/{name}")
    finally:
        world.kubectl("delete", "deviceclass,resourceslice", name)


@does("node-ipam-controller")
def gives_each_node_a_network(world: World) -> None:
    networks = [ip_network(network) for network in world.kubectl.jsonpath("{.items[*].spec.podCIDR}", "nodes").split()]
    assert len(set(networks)) == len(MACHINES)
    assert all(each.prefixlen == 24 and each.subnet_of(ip_network("10.244.0.0/16")) for each in networks)


@does("node-lifecycle-controller")
def taints_a_node_by_its_state(world: World) -> None:
    world.kubectl("cordon", "node02")
    try:
        world.see("node.kubernetes.io/unschedulable", "{.spec.taints[0].key}", "node", "node02")
    finally:
        world.kubectl("uncordon", "node02")
    world.see("", "{.spec.taints}", "node", "node02")


@does("taint-eviction-controller")
def evicts_what_does_not_tolerate_a_taint(world: World) -> None:
    pinned = {"nodeSelector": {"kubernetes.io/hostname": "node02"}}
    stays = {"tolerations": [{"key": "c06", "operator": "Exists"}]}
    world.kubectl.apply(
        thing("v1", "Pod", "leaves", spec=pod_spec(**pinned)),
        thing("v1", "Pod", "stays", spec=pod_spec(**pinned, **stays)),
    )
    world.kubectl.wait("condition=Ready", "pod/leaves", "pod/stays")
    world.kubectl("taint", "node", "node02", "c06=yes:NoExecute")
    try:
        world.gone("pod", "leaves")
        world.see("Running", "{.status.phase}", "pod", "stays")
    finally:
        world.kubectl("taint", "node", "node02", "c06-")
        world.kubectl("rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=60s", timeout_s=70)


@does("pod-garbage-collector-controller")
def deletes_finished_pods_beyond_the_threshold(world: World) -> None:
    done = ("pods", "--field-selector=status.phase=Succeeded")
    eventually(
        lambda: world.kubectl.jsonpath("{.items[*].metadata.name}", *done).split(), lambda names: len(names) <= 2, 60
    )


@does("garbage-collector-controller")
def deletes_what_belonged_to_something_gone(world: World) -> None:
    world.kubectl("delete", "replicaset", "replicaset")
    world.kubectl.wait("delete", "pod", "-l", "app=replicaset")


@does("namespace-controller")
def empties_a_namespace(world: World) -> None:
    world.kubectl("create", "namespace", "c06-2")
    world.kubectl("create", "configmap", "c", "-n", "c06-2")
    world.kubectl("delete", "namespace", "c06-2", "--timeout=60s", timeout_s=70)


@does("serviceaccount-controller")
def replaces_the_default_account(world: World) -> None:
    world.kubectl("delete", "serviceaccount", "default")
    world.kubectl.wait("create", "serviceaccount/default")


@does("root-ca-certificate-publisher-controller")
def replaces_the_authority(world: World) -> None:
    world.kubectl("delete", "configmap", "kube-root-ca.crt")
    world.kubectl.wait("create", "configmap/kube-root-ca.crt")


@does("serviceaccount-token-controller")
def fills_a_secret_with_a_token_that_is_believed(world: World) -> None:
    encoded = eventually(
        lambda: world.kubectl.jsonpath("{.data.token}", "secret", "robot-token"), what="a token for robot"
    )
    line = (
        f"curl -sk -H 'Authorization: Bearer {base64.b64decode(encoded).decode()}' "
        f"https://127.0.0.1:6443/api/v1/namespaces/{NAMESPACE}/pods"
    )
    assert f'User \\"system:serviceaccount:{NAMESPACE}:robot\\" cannot list resource' in world.cluster.typed(
        "controlplane", line
    )


@does("legacy-serviceaccount-token-cleaner-controller")
def marks_a_token_that_nobody_uses(world: World) -> None:
    label = r"{.metadata.labels.kubernetes\.io/legacy-token-invalid-since}"
    eventually(lambda: world.kubectl.jsonpath(label, "secret", "of-old-token"), what="the token is marked")
    assert world.kubectl.jsonpath(label, "secret", "robot-token") == ""  # made by a person


@does("certificatesigningrequest-signing-controller")
def signs_what_was_approved(world: World) -> None:
    world.kubectl("certificate", "approve", "c06-ann")
    eventually(lambda: world.kubectl.jsonpath("{.status.certificate}", "csr", "c06-ann"), what="a signed certificate")


@does("certificatesigningrequest-approving-controller")
def approves_a_nodes_own_certificate(world: World) -> None:
    role = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
    world.kubectl("create", "clusterrolebinding", "c06", f"--clusterrole={role}", "--group=system:nodes")
    wanted = request(
        world.cluster,
        "c06-node",
        "/O=system:nodes/CN=system:node:node01",
        "kube-apiserver-client-kubelet",
        "client auth",
    )
    kubeconfig = "$(ps -o args= -C kubelet | grep -o -- '--kubeconfig=[^ ]*')"
    world.cluster.typed("node01", f"kubectl {kubeconfig} create -f - <<'END'\n{json.dumps(wanted)}\nEND")
    world.see("Approved", "{.status.conditions[0].type}", "csr", "c06-node")


@does("certificatesigningrequest-cleaner-controller")
def deletes_old_requests(world: World) -> None:
    world.gone("csr", "c06-old")


def bootstrap_token(world: World) -> str:
    data = {"token-id": "c06c06", "token-secret": "0123456789abcdef", "usage-bootstrap-signing": "true"}
    secret = thing("v1", "Secret", "bootstrap-token-c06c06", type="bootstrap.kubernetes.io/token", stringData=data)
    world.cluster.kubectl.in_namespace("kube-system").apply(secret)
    return "bootstrap-token-c06c06"


@does("bootstrap-signer-controller")
def signs_what_a_new_node_reads_first(world: World) -> None:
    admin = world.cluster.kubectl.in_namespace("kube-public")
    # kubeadm has made one
    own = admin.run("create", "configmap", "cluster-info", "--from-literal=kubeconfig=x").returncode == 0
    secret = bootstrap_token(world)
    try:
        eventually(
            lambda: "jws-kubeconfig-c06c06" in admin.json("get", "configmap", "cluster-info")["data"],
            what="cluster-info signed",
        )
    finally:
        admin("delete", "secret", secret, "-n", "kube-system")
        if own:
            admin("delete", "configmap", "cluster-info")


@does("token-cleaner-controller")
def deletes_a_token_that_has_expired(world: World) -> None:
    secret = bootstrap_token(world)
    system = world.cluster.kubectl.in_namespace("kube-system")
    system("patch", "secret", secret, "-p", json.dumps({"stringData": {"expiration": LONG_AGO}}))
    eventually(lambda: system.run("get", "secret", secret).returncode, lambda code: code != 0, what="the token goes")


@does("validatingadmissionpolicy-status-controller")
def _a_policy_is_told_of_a_field_that_its_kind_has_not(world: World) -> None:
    rule = {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["deployments"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "object.replicas > 1"}]}
    world.kubectl.apply(
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": "c06"},
            "spec": spec,
        }
    )
    try:
        world.see(
            "spec.validations[0].expression",
            "{.status.typeChecking.expressionWarnings[*].fieldRef}",
            "validatingadmissionpolicy",
            "c06",
        )
    finally:
        world.kubectl("delete", "validatingadmissionpolicy", "c06")


def test_c06_one_process_hosts_them_all(world: World) -> None:
    typed = world.cluster.typed("controlplane", f"{MANAGER} --help")
    (offered,) = [
        line.strip().removeprefix("All controllers: ") for line in typed.splitlines() if "All controllers: " in line
    ]
    assert set(offered.split(", ")) == BEHAVIOURS.keys() | OF_THE_NEWEST_APIS
    assert (
        len(
            [
                line
                for line in world.cluster.typed("controlplane", "ps -eo args").splitlines()
                if line.split()[0].endswith(MANAGER)
            ]
        )
        == 1
    )


# These need flags, files or credentials that each style sets up in its own way.
SET_UP_BY_STYLE = (
    "bootstrap-signer-controller",
    "certificatesigningrequest-approving-controller",
    "certificatesigningrequest-signing-controller",
    "deployment-controller",  # It stands for all that only need their service account.
    "horizontal-pod-autoscaler-controller",
    "node-ipam-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-token-controller",
    "token-cleaner-controller",
)


@pytest.mark.parametrize(
    "controller",
    [pytest.param(name, marks=() if name in SET_UP_BY_STYLE else pytest.mark.any_style) for name in BEHAVIOURS],
)
def test_c06_each_controller_does_its_work(controller: str, world: World) -> None:
    BEHAVIOURS[controller](world)


@pytest.mark.any_style
def test_c01_nodes_are_looked_at_every_five_seconds(world: World) -> None:
    """The time between two looks, by the manager's own metric; a second more or less."""
    world.kubectl(
        "create",
        "clusterrolebinding",
        "c01",
        "--clusterrole=system:monitoring",
        f"--serviceaccount={NAMESPACE}:default",
    )
    try:
        token = world.kubectl("create", "token", "default").strip()
        line = f"curl -sk -H 'Authorization: Bearer {token}' https://127.0.0.1:10257/metrics | grep {LOOKS}"

        def looks() -> int:
            return int(float(world.cluster.typed("controlplane", line).split()[-1]))

        def between_two_s() -> float:
            first = looks()
            eventually(looks, lambda count: count > first, 10)
            began = time.monotonic()
            eventually(looks, lambda count: count > first + 1, 10)
            return time.monotonic() - began

        # A busy machine asks late now and then.
        eventually(between_two_s, lambda seconds: 4 < seconds < 7, 180)
    finally:
        world.kubectl("delete", "clusterrolebinding", "c01")
