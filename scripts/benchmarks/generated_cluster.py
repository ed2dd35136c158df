"""Makes up the objects of a cluster at rest, with statuses and managed fields, and saves them as its admin would.

The nodes are in three zones, and each has 25 pods. Each Deployment has ten of them, a Service and a budget.
"""

import contextlib
import hashlib
import sqlite3
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson
import yaml

from kubette.api import kinds, releases
from kubette.apimachinery import protobuf_encoding
from kubette.apimachinery.objects import Object
from kubette.importer.reading import database
from kubette.importer.reading.contents import Contents, Entry

RELEASE = "v1.34.3"
ZONE_LABEL = "topology.kubernetes.io/zone"
ZONES = ("a", "b", "c")
PODS_PER_NODE = 25
REPLICAS = 10
_DEPLOYMENTS_PER_NAMESPACE = 10
_CREATED = "2026-01-01T00:00:00Z"
_READY = "2026-01-01T00:00:02Z"
_HASH = "5794b949db"
_KINE_COLUMNS = "created, deleted, create_revision, prev_revision, lease, value, old_value"
_KINE_INDEXES = ("name", "name, id", "id, deleted", "prev_revision", "name, prev_revision", "id, name, prev_revision")
_TOKEN_MOUNT = {"mountPath": "/var/run/secrets/kubernetes.io/serviceaccount", "readOnly": True}


def objects(nodes: int) -> Iterator[Object]:
    yield from map(_node, range(nodes))
    for number in range(nodes * PODS_PER_NODE // REPLICAS):
        namespace = f"team-{number // _DEPLOYMENTS_PER_NAMESPACE}"
        if number % _DEPLOYMENTS_PER_NAMESPACE == 0:
            yield _object(
                "v1", "Namespace", "", namespace, spec={"finalizers": ["kubernetes"]}, status={"phase": "Active"}
            )
            yield _object("v1", "ServiceAccount", namespace, "default")
        yield from _workload(namespace, number, nodes)


def _stored(nodes: int) -> Iterator[tuple[str, bytes]]:
    """Yield the keys with their values in Protobuf, as upstream's API server stores them."""
    table = kinds.KindTable(releases.parse(RELEASE).minor)
    for obj in objects(nodes):
        group, _, version = obj["apiVersion"].rpartition("/")
        kind = table.by_kind(group, version, obj["kind"])
        assert kind is not None, obj["kind"]
        key = kind.storage_key(obj["metadata"].get("namespace", ""), obj["metadata"]["name"])
        yield key, protobuf_encoding.encode(obj)


def write_snapshot(path: Path, nodes: int) -> None:
    contents = Contents(releases.parse(RELEASE), lambda _: None)
    contents.entries = {key.encode(): Entry("", "", "", value) for key, value in _stored(nodes)}
    database.write(path, contents)


def write_sqlite(path: Path, nodes: int) -> None:
    """Write a database with kine's table, and as many indexes as kine has."""
    with contextlib.closing(sqlite3.connect(path)) as connection, connection:
        connection.execute(f"CREATE TABLE kine (id INTEGER PRIMARY KEY, name TEXT, {_KINE_COLUMNS})")
        for number, columns in enumerate(_KINE_INDEXES):
            connection.execute(f"CREATE INDEX index{number} ON kine ({columns})")
        connection.executemany("INSERT INTO kine VALUES (NULL, ?, 1, 0, 0, 0, 0, ?, NULL)", _stored(nodes))


def write_dump(path: Path, nodes: int) -> None:
    """Write what `kubectl get` prints, in the format of the file's suffix. It leaves out the managed fields."""
    items = [obj | {"metadata": obj["metadata"] | {"managedFields": None}} for obj in objects(nodes)]
    for item in items:
        del item["metadata"]["managedFields"]
    text = orjson.dumps({"apiVersion": "v1", "items": items, "kind": "List"}, option=orjson.OPT_INDENT_2)
    if path.suffix == ".yaml":  # The detour through JSON leaves no shared parts, which YAML would write as aliases.
        text = yaml.dump(orjson.loads(text), Dumper=yaml.CSafeDumper, encoding="utf-8")
    path.write_bytes(text)


def _object(
    api_version: str, kind: str, namespace: str, name: str, metadata: Object | None = None, **parts: Any
) -> Object:
    uid = str(uuid.uuid5(uuid.NAMESPACE_URL, f"{kind}/{namespace}/{name}"))
    managed = []
    for part, content in parts.items():
        fields = {"fieldsType": "FieldsV1", "fieldsV1": _fields({part: content})}
        managed.append({"apiVersion": api_version, "manager": part, "operation": "Update", "time": _CREATED, **fields})
    own = {"name": name, "uid": uid, "creationTimestamp": _CREATED, "generation": 1, "managedFields": managed}
    own |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": api_version, "kind": kind, "metadata": own | (metadata or {}), **parts}


def _fields(value: object) -> Object:
    """Return a set of managed fields. Only lists of conditions and of named items have keys."""
    if isinstance(value, dict):
        return {f"f:{name}": _fields(inner) for name, inner in value.items() if not name.endswith("Statuses")}
    fields = {}
    for item in value if isinstance(value, list) else ():
        key = next((key for key in ("name", "type") if isinstance(item, dict) and key in item), None)
        if key:
            fields[f'k:{{"{key}":"{item[key]}"}}'] = {".": {}, **_fields(item)}
    return fields


def _owned_by(owner: Object) -> Object:
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True}
    return {"ownerReferences": [reference | {key: owner["metadata"][key] for key in ("name", "uid")}]}


def _condition(kind: str, status: str = "True", **more: str) -> Object:
    return {"type": kind, "status": status, "lastTransitionTime": _READY, **more}


def _node(number: int) -> Object:
    name = f"node-{number}"
    room = {"cpu": "16", "memory": "64Gi", "ephemeral-storage": "100Gi", "pods": "110"}
    pressures = [_condition(f"{kind}Pressure", "False") for kind in ("Memory", "Disk", "PID")]
    status = {
        "addresses": [{"type": "InternalIP", "address": _node_address(number)}, {"type": "Hostname", "address": name}],
        "allocatable": room,
        "capacity": room,
        "conditions": [*pressures, _condition("Ready", reason="KubeletReady", lastHeartbeatTime=_READY)],
        "images": [{"names": [f"registry.example/app-{one}:1.0"], "sizeBytes": 10**8} for one in range(PODS_PER_NODE)],
        "nodeInfo": {"kubeletVersion": RELEASE, "operatingSystem": "linux", "architecture": "amd64"},
    }
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ZONE_LABEL: ZONES[number % len(ZONES)]}
    network = f"10.{128 + number // 256}.{number % 256}.0/24"
    return _object(
        "v1", "Node", "", name, {"labels": labels}, spec={"podCIDR": network, "podCIDRs": [network]}, status=status
    )


def _node_address(number: int) -> str:
    return f"172.16.{number // 250}.{number % 250 + 1}"


def _workload(namespace: str, number: int, nodes: int) -> Iterator[Object]:
    name = f"app-{number}"
    labels = {"app": name, "pod-template-hash": _HASH}
    spec = _pod_spec(name)
    counts = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), REPLICAS) | {"observedGeneration": 1}
    revision = {"deployment.kubernetes.io/revision": "1"}
    deployment = _object(
        *("apps/v1", "Deployment", namespace, name, {"annotations": revision}),
        spec=_replicated({"app": name}, spec),
        status=counts | {"updatedReplicas": REPLICAS, "conditions": _rolled_out(f"{name}-{_HASH}")},
    )
    sizes = {"deployment.kubernetes.io/desired-replicas": "10", "deployment.kubernetes.io/max-replicas": "13"}
    replica_set = _object(
        *("apps/v1", "ReplicaSet", namespace, f"{name}-{_HASH}"),
        {"labels": labels, "annotations": revision | sizes, **_owned_by(deployment)},
        spec=_replicated(labels, spec),
        status=counts | {"fullyLabeledReplicas": REPLICAS},
    )
    pods = [_pod(replica_set, number * REPLICAS + replica, nodes) for replica in range(REPLICAS)]
    yield from (deployment, replica_set, *pods, *_service(namespace, name, number, pods))
    allowed = _condition("DisruptionAllowed", reason="SufficientPods", message="") | {"observedGeneration": 1}
    health = {"currentHealthy": REPLICAS, "desiredHealthy": REPLICAS - 1, "expectedPods": REPLICAS}
    yield _object(
        *("policy/v1", "PodDisruptionBudget", namespace, name),
        spec={"maxUnavailable": 1, "selector": {"matchLabels": {"app": name}}},
        status=health | {"disruptionsAllowed": 1, "observedGeneration": 1, "conditions": [allowed]},
    )


def _replicated(labels: Object, spec: Object) -> Object:
    template = {"metadata": {"labels": labels}, "spec": spec}
    return {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}


def _rolled_out(replica_set: str) -> list[Object]:
    available = {"reason": "MinimumReplicasAvailable", "message": "Deployment has minimum availability."}
    done = {"reason": "NewReplicaSetAvailable", "message": f'ReplicaSet "{replica_set}" has successfully progressed.'}
    return [
        _condition("Available", lastUpdateTime=_READY, **available),
        _condition("Progressing", lastUpdateTime=_READY, **done),
    ]


def _pod_spec(name: str) -> Object:
    container = {
        "name": "main",
        "image": f"registry.example/{name}:1.0",
        "imagePullPolicy": "IfNotPresent",
        "env": [{"name": f"SETTING_{one}", "value": f"{name}-{one}"} for one in range(5)],
        "ports": [{"containerPort": 8080, "protocol": "TCP"}],
        "resources": {"requests": {"cpu": "250m", "memory": "512Mi"}, "limits": {"memory": "512Mi"}},
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
    }
    # The pods of a lost node are evicted at once, so that the benchmark measures work and not waiting.
    lost = [f"node.kubernetes.io/{state}" for state in ("not-ready", "unreachable")]
    return {
        "containers": [container],
        "dnsPolicy": "ClusterFirst",
        "restartPolicy": "Always",
        "schedulerName": "default-scheduler",
        "securityContext": {},
        "terminationGracePeriodSeconds": 30,
        "tolerations": [
            {"effect": "NoExecute", "key": key, "operator": "Exists", "tolerationSeconds": 1} for key in lost
        ],
    }


def _pod(replica_set: Object, number: int, nodes: int) -> Object:
    template = replica_set["spec"]["template"]
    prefix = f"{replica_set['metadata']['name']}-"
    digest = hashlib.sha256(f"{prefix}{number}".encode()).hexdigest()
    mount = _TOKEN_MOUNT | {"name": f"kube-api-access-{digest[:5]}"}
    container = template["spec"]["containers"][0]
    node = number % nodes
    spec = template["spec"] | {
        "containers": [container | {"volumeMounts": [mount]}],
        "enableServiceLinks": True,
        "nodeName": f"node-{node}",
        "preemptionPolicy": "PreemptLowerPriority",
        "priority": 0,
        "serviceAccount": "default",
        "serviceAccountName": "default",
        "volumes": [{"name": mount["name"], "projected": _token()}],
    }
    address = f"10.{128 + node // 256}.{node % 256}.{number // nodes + 2}"
    metadata = {"generateName": prefix, "labels": template["metadata"]["labels"], **_owned_by(replica_set)}
    status = _pod_status(container, mount, digest, address, _node_address(node))
    return _object(
        "v1", "Pod", replica_set["metadata"]["namespace"], f"{prefix}{number:05d}", metadata, spec=spec, status=status
    )


def _token() -> Object:
    namespace = {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}, "path": "namespace"}
    sources = [
        {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
        {"configMap": {"items": [{"key": "ca.crt", "path": "ca.crt"}], "name": "kube-root-ca.crt"}},
        {"downwardAPI": {"items": [namespace]}},
    ]
    return {"defaultMode": 420, "sources": sources}


def _pod_status(container: Object, mount: Object, digest: str, address: str, host: str) -> Object:
    shown = {
        "name": "main",
        "image": container["image"],
        "imageID": f"sha256:{hashlib.sha256(container['image'].encode()).hexdigest()}",
        "containerID": f"containerd://{digest}",
        "allocatedResources": container["resources"]["requests"],
        "resources": container["resources"],
        "ready": True,
        "started": True,
        "restartCount": 0,
        "state": {"running": {"startedAt": _READY}},
        "volumeMounts": [mount | {"recursiveReadOnly": "Disabled"}],
    }
    passed = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
    return {
        "phase": "Running",
        "conditions": [_condition(kind) | {"observedGeneration": 1} for kind in passed],
        "containerStatuses": [shown],
        "hostIP": host,
        "hostIPs": [{"ip": host}],
        "podIP": address,
        "podIPs": [{"ip": address}],
        "observedGeneration": 1,
        "qosClass": "Burstable",
        "startTime": _CREATED,
    }


def _service(namespace: str, name: str, number: int, pods: list[Object]) -> Iterator[Object]:
    address = f"10.96.{number // 250 + 1}.{number % 250 + 1}"
    spec = {"clusterIP": address, "clusterIPs": [address], "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"}
    ports = [{"port": 8080, "protocol": "TCP"}]
    service = _object("v1", "Service", namespace, name, spec=spec | {"selector": {"app": name}, "ports": ports})
    addresses = []
    endpoints = []
    for pod in pods:
        target = {"kind": "Pod", **{key: pod["metadata"][key] for key in ("namespace", "name", "uid")}}
        place = {"nodeName": pod["spec"]["nodeName"], "targetRef": target}
        zone = ZONES[int(place["nodeName"].removeprefix("node-")) % len(ZONES)]
        conditions = {"ready": True, "serving": True, "terminating": False}
        addresses.append(place | {"ip": pod["status"]["podIP"]})
        endpoints.append(place | {"addresses": [pod["status"]["podIP"]], "zone": zone, "conditions": conditions})
    of_slice = {
        "kubernetes.io/service-name": name,
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    }
    of_endpoints = {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}
    yield service
    yield _object(
        "v1", "Endpoints", namespace, name, {"labels": of_endpoints}, subsets=[{"addresses": addresses, "ports": ports}]
    )
    yield _object(
        *(
            "discovery.k8s.io/v1",
            "EndpointSlice",
            namespace,
            f"{name}-slice",
            {"labels": of_slice, **_owned_by(service)},
        ),
        addressType="IPv4",
        endpoints=endpoints,
        ports=[ports[0] | {"name": ""}],
    )
    reference = {"group": "", "resource": "services", "namespace": namespace, "name": name}
    allocated = {
        "ipaddress.kubernetes.io/ip-family": "IPv4",
        "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
    }
    yield _object(
        "networking.k8s.io/v1", "IPAddress", "", address, {"labels": allocated}, spec={"parentRef": reference}
    )
