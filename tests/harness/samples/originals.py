"""Builds the objects of a cluster that has been running for a day, as the original of a copy.

original = Original()
original.node("a1")
original.deployment("web", ["a1", "a1"], state=UNREADY)
original.write(tmp_path / "dump.json")
"""

import copy
import json
import uuid

import orjson

from kubette.api import csi, releases
from kubette.apimachinery import meta, timestamps
from kubette.importer import gaps, original
from kubette.importer.reading.contents import Contents, Entry
from kubette.importer.survey import Survey

TAKEN_AT = 1_717_243_200  # 2024-06-01T12:00:00Z
DAY_S = 86_400
ZONE = "topology.kubernetes.io/zone"
DRIVER = "disk.example.com"
GATE = "example.com/routed"
PROBE = {"httpGet": {"path": "/", "port": 80}, "periodSeconds": 1}


def ago(seconds):
    return timestamps.format_time(TAKEN_AT - seconds)


def running(since_s=DAY_S, **fields):
    return {"ready": True, "started": True, "state": {"running": {"startedAt": ago(since_s)}}, **fields}


def waiting(reason, message="", **fields):
    return {"ready": False, "started": False, "state": {"waiting": {"reason": reason, "message": message}}, **fields}


def terminated(code, ran_s=1, since_s=5, reason="Error"):
    times = {"startedAt": ago(since_s + ran_s), "finishedAt": ago(since_s)}
    return {"terminated": {"exitCode": code, "reason": reason, **times}}


HEALTHY = running()
UNREADY = running(ready=False)
CRASHING = waiting("CrashLoopBackOff", restartCount=9, lastState=terminated(3))
UNPULLED = waiting("ImagePullBackOff", "Back-off pulling image")


def container(name="main", **fields):
    return {"name": name, "image": f"registry.example.com/{name}:1", **fields}


def pod_spec(**fields):
    return {"containers": [container(readinessProbe=PROBE)], **fields}


def claimed(claim):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]


def in_zone(zone):
    wanted = {"key": ZONE, "operator": "In", "values": [zone]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [wanted]}]}}


def _condition(kind, status, since_s):
    return {"type": kind, "status": str(status), "lastProbeTime": None, "lastTransitionTime": ago(since_s)}


def _node_condition(kind, status):
    return {"type": kind, "status": status, "lastHeartbeatTime": ago(0), "lastTransitionTime": ago(DAY_S)}


def _container_status(spec, state, uid):
    status = {"name": spec["name"], "image": spec["image"], "imageID": "", "restartCount": 0, "lastState": {}, **state}
    has_run = "waiting" not in state["state"] or "lastState" in state
    return status | {"containerID": f"containerd://{uid}-{spec['name']}"} if has_run else status


class Original:
    """Each method adds objects, and returns them, so that a test can change them. They are in `default`."""

    def __init__(self, release="v1.34.2"):
        self.objects = []
        self._release = release

    def add(self, api_version, kind, name, namespace="default", owner=None, metadata=None, **fields):
        uid = str(uuid.uuid5(uuid.NAMESPACE_URL, f"{kind}/{namespace}/{name}"))
        known = {"name": name, "uid": uid, "creationTimestamp": ago(DAY_S), "generation": 1, **(metadata or {})}
        known["resourceVersion"] = "1"
        if namespace:
            known["namespace"] = namespace
        if owner:
            known["ownerReferences"] = [meta.controller_reference(owner, owner["apiVersion"], owner["kind"])]
        self.objects.append(copy.deepcopy({"apiVersion": api_version, "kind": kind, "metadata": known, **fields}))
        return self.objects[-1]

    def of(self, kind):
        return [one for one in self.objects if one["kind"] == kind]

    def named(self, kind, name):
        return next(one for one in self.of(kind) if meta.name(one) == name)

    def drop(self, *kinds):
        self.objects = [one for one in self.objects if one["kind"] not in kinds]

    def node(self, name, zone="a", ready="True", address=""):
        number = len(self.of("Node")) + 1
        conditions = [_node_condition(f"{kind}Pressure", "False") for kind in ("Memory", "Disk", "PID")]
        conditions.append(_node_condition("Ready", ready))
        room = {"cpu": "4", "memory": "8Gi", "pods": "110"}
        metadata = {
            "labels": {"kubernetes.io/hostname": name, ZONE: zone},
            "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
        }
        status = {
            "addresses": [{"type": "InternalIP", "address": address or f"192.0.2.{100 + number}"}],
            "allocatable": room,
            "capacity": room,
            "conditions": conditions,
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
            "nodeInfo": {"kubeletVersion": self._release},
        }
        return self.add("v1", "Node", name, "", None, metadata, spec={"podCIDR": f"10.32.{number}.0/24"}, status=status)

    def pod(self, name, node, owner=None, state=HEALTHY, spec=None, age_s=DAY_S, namespace="default", **metadata):
        """Add a pod whose first container is in `state`. The others are healthy, and its gates are open."""
        spec = {**(spec or pod_spec()), "nodeName": node}
        metadata = {"creationTimestamp": ago(age_s), **metadata}
        pod = self.add("v1", "Pod", name, namespace, owner, metadata, spec=spec)
        first, *others = spec["containers"]
        statuses = [_container_status(first, state, meta.uid(pod))]
        statuses += [_container_status(one, HEALTHY, meta.uid(pod)) for one in others]
        conditions = [_condition(kind, True, age_s) for kind in ("PodScheduled", "Initialized")]
        conditions += [_condition(kind, state["ready"], age_s) for kind in ("ContainersReady", "Ready")]
        conditions += [_condition(gate["conditionType"], True, age_s) for gate in spec.get("readinessGates", ())]
        address = f"10.33.0.{len(self.of('Pod'))}"
        pod["status"] = {
            "phase": "Running" if "containerID" in statuses[0] else "Pending",
            "conditions": conditions,
            "containerStatuses": copy.deepcopy(statuses),
            "podIP": address,
            "podIPs": [{"ip": address}],
            "qosClass": "BestEffort",
            "startTime": ago(age_s),
        }
        return pod

    def deployment(self, name, nodes, state=HEALTHY, spec=None, added=None):
        """Add a Deployment and its ReplicaSet, and return its pods. Those have `added` beyond their template."""
        spec = spec or pod_spec()

        def workload(labels):
            template = {"metadata": {"labels": labels}, "spec": spec}
            return {"replicas": len(nodes), "selector": {"matchLabels": labels}, "template": template}

        deployment = self.add("apps/v1", "Deployment", name, spec=workload({"app": name}))
        labels = {"app": name, "pod-template-hash": "5d8f"}
        owner = self.add(
            "apps/v1", "ReplicaSet", f"{name}-5d8f", "default", deployment, {"labels": labels}, spec=workload(labels)
        )
        return self.generated(owner, nodes, state, spec | (added or {}), labels)

    def generated(self, owner, nodes, state=HEALTHY, spec=None, labels=None):
        """Add pods with generated names, one for each item of `nodes`."""
        prefix = f"{meta.name(owner)}-"
        metadata = {"generateName": prefix, "labels": labels or {"app": meta.name(owner)}}
        return [
            self.pod(f"{prefix}{index:05}", node, owner, state, spec, **metadata) for index, node in enumerate(nodes)
        ]

    def job(self, name, node, owner=None):
        """Add a running Job, and return its pod."""
        spec = {"containers": [container()], "restartPolicy": "Never"}
        labels = {"app": name}
        fields = {
            "manualSelector": True,
            "podReplacementPolicy": "Failed",  # Otherwise a deleted pod counts as failed, however it ends.
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        }
        job = self.add("batch/v1", "Job", name, owner=owner, spec=fields, status={"active": 1, "startTime": ago(DAY_S)})
        (pod,) = self.generated(job, [node], spec=spec)
        pod["metadata"]["finalizers"] = ["batch.kubernetes.io/job-tracking"]
        return pod

    def cron_job(self, name, **fields):
        template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(restartPolicy="Never", **fields)}
        spec = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": template}}}
        return self.add("batch/v1", "CronJob", name, spec=spec)

    def static_pod(self, component, node, *flags):
        spec = {"containers": [container(component, command=[component, *flags])], "hostNetwork": True}
        annotations = {"kubernetes.io/config.mirror": "0a1b"}
        owner = self.named("Node", node)
        return self.pod(f"{component}-{node}", node, owner, spec=spec, namespace="kube-system", annotations=annotations)

    def budget(self, app, **fields):
        spec = {"selector": {"matchLabels": {"app": app}}, **fields}
        return self.add("policy/v1", "PodDisruptionBudget", app, spec=spec)

    def service(self, name, *addresses, **fields):
        spec = {"clusterIP": addresses[0], "clusterIPs": addresses, "ports": [{"port": 443}], "selector": {"app": name}}
        return self.add("v1", "Service", name, spec=spec | fields)

    def volume(self, claim_name, node, zone=""):
        """Add a claim with a CSI volume, which is attached to the node and mounted there."""
        name = f"pv-{claim_name}"
        size = {"storage": "1Gi"}
        common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "zonal" if zone else "disk"}
        claim = self.add(
            "v1",
            "PersistentVolumeClaim",
            claim_name,
            metadata={"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
            spec={**common, "resources": {"requests": size}, "volumeName": name},
            status={"phase": "Bound"},
        )
        spec = {
            **common,
            "capacity": size,
            "claimRef": {"namespace": "default", "name": claim_name, "uid": meta.uid(claim)},
            "csi": {"driver": DRIVER, "volumeHandle": name},
        }
        if zone:
            spec["nodeAffinity"] = in_zone(zone)
        self.add("v1", "PersistentVolume", name, "", spec=spec, status={"phase": "Bound"})
        self.add(
            "storage.k8s.io/v1",
            "VolumeAttachment",
            csi.attachment_name(DRIVER, name, node),
            "",
            metadata={"finalizers": ["external-attacher/disk-example-com"]},
            spec={"attacher": DRIVER, "nodeName": node, "source": {"persistentVolumeName": name}},
            status={"attached": True},
        )
        status = self.named("Node", node)["status"]
        unique = csi.unique_name(DRIVER, name)
        status["volumesInUse"] = sorted([*status.get("volumesInUse", ()), unique])
        status["volumesAttached"] = [{"name": one, "devicePath": ""} for one in status["volumesInUse"]]

    def webhook(self, name, client_config, **fields):
        """Add a webhook that fails closed, for new pods with the label `guarded`."""
        hook = {
            "name": f"{name}.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "clientConfig": client_config,
            "objectSelector": {"matchExpressions": [{"key": "guarded", "operator": "Exists"}]},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        }
        kind = "MutatingWebhookConfiguration"
        return self.add("admissionregistration.k8s.io/v1", kind, name, "", webhooks=[hook | fields])

    def cache_definition(self, url="https://192.0.2.1/convert"):
        """Define Caches. A webhook converts the `count` of v1alpha1 to the `size` of v1."""
        versions = []
        for version, field in (("v1alpha1", "count"), ("v1", "size")):
            spec = {"type": "object", "properties": {field: {"type": "integer"}}}
            schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
            versions.append({"name": version, "served": True, "storage": version == "v1", "schema": schema})
        webhook = {"clientConfig": {"url": url}, "conversionReviewVersions": ["v1"]}
        spec = {
            "group": "example.com",
            "names": {"kind": "Cache", "plural": "caches"},
            "scope": "Namespaced",
            "versions": versions,
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        }
        return self.add("apiextensions.k8s.io/v1", "CustomResourceDefinition", "caches.example.com", "", spec=spec)

    def cache(self, name, **metadata):
        return self.add("example.com/v1alpha1", "Cache", name, metadata=metadata, spec={"count": 3})

    def write(self, path):
        """Write the objects as `kubectl get -o json` does."""
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": self.objects}))
        return path

    def survey(self, is_whole=False, left_out=()):
        """Return the importer's index. The objects get no defaults, because nothing reads them from a file."""
        contents = Contents(releases.parse(self._release), lambda _: None, is_whole=is_whole, left_out=list(left_out))
        for one in self.objects:
            entry = Entry(_resource(one), meta.namespace(one), meta.name(one), orjson.dumps(one))
            contents.entries[meta.uid(one).encode()] = entry
        return Survey(contents)

    def record(self):
        """Return what a copy would know of this original."""
        survey = self.survey()
        return json.loads(json.dumps(original.build(survey, gaps.find(survey).resources)))


def _resource(obj):
    group = obj["apiVersion"].rpartition("/")[0]
    plural = obj["kind"].lower() + ("es" if obj["kind"].endswith("s") else "s")
    return f"{plural}.{group}" if group else plural
