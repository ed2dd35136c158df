"""All controllers go through one story, while one of their watches lags by seconds after each step.

They must create and delete as many objects as without the lag, and leave the same objects behind.
"""

import collections
import re

import pytest

from harness.kube_api import control_plane_in_process
from harness.kube_api.control_plane_in_process import claim_spec, mounts, pod_spec, volume_spec
from harness.tls import pki
from kubette.apimachinery import meta

pytestmark = pytest.mark.more

LAG_S = 4
KINDS = (
    *("po", "no", "ns", "sa", "cm", "secrets", "svc", "ep", "endpointslices", "deploy", "rs", "rc", "ds", "sts"),
    *("controllerrevisions", "jobs", "cj", "pdb", "quota", "hpa", "pv", "pvc", "sc", "volumeattachments", "leases"),
    *("resourceclaims", "resourceclaimtemplates", "resourceslices", "clusterroles", "servicecidrs"),
)
PORTS = [{"port": 80}]


def template(app, image="v1", **fields):
    return {"metadata": {"labels": {"app": app}}, "spec": pod_spec(image, nodeName="a", **fields)}


def workload(app, **fields):
    return {"selector": {"matchLabels": {"app": app}}, "template": template(app), **fields}


def create_everything(plane):
    plane.create("ns", "team")
    plane.create("cm", "team/settings")
    plane.create("deploy", "shop", spec=workload("shop", replicas=2))
    plane.create("rc", "old", spec={"replicas": 2, "template": template("old")})
    plane.create("ds", "agent", spec=workload("agent"))
    claims = [{"metadata": {"name": "data"}, "spec": claim_spec(storageClassName="none")}]
    plane.create("sts", "db", spec=workload("db", replicas=2, serviceName="db", volumeClaimTemplates=claims))
    job = {"template": template("job", restartPolicy="Never"), "ttlSecondsAfterFinished": 1}
    plane.create("jobs", "once", spec=job | {"completions": 2, "parallelism": 2})
    plane.create("cj", "often", spec={"schedule": "1 * * * *", "jobTemplate": {"spec": job}})
    plane.create("svc", "shop", spec={"selector": {"app": "shop"}, "ports": PORTS})
    plane.create("svc", "outside", spec={"ports": PORTS})
    plane.create("ep", "outside", subsets=[{"addresses": [{"ip": "10.1.0.1"}], "ports": PORTS}])
    plane.create("pdb", "shop", spec={"selector": {"matchLabels": {"app": "shop"}}, "minAvailable": 1})
    plane.create("quota", "team/maps", spec={"hard": {"configmaps": "9"}})
    target = {"apiVersion": "v1", "kind": "ReplicationController", "name": "old"}
    plane.create("hpa", "old", spec={"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 3})
    plane.create("pv", "disk", spec=volume_spec())
    plane.create("pvc", "disk", spec=claim_spec())
    scratch = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim_spec(storageClassName="none")}}}
    plane.create("resourceclaimtemplates", "gpu", spec={"spec": {}})
    gpu = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    plane.add_pod("bare", nodeName="a", volumes=[*mounts("disk"), scratch], resourceClaims=gpu)
    plane.add_pod("evicted", nodeName="b")
    add_device_user(plane)
    plane.add_pod("orphan", nodeName="gone")
    plane.create("clusterroles", "all", aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"of": "all"}}]})
    plane.create(
        "clusterroles", "part", {"labels": {"of": "all"}}, rules=[{"nonResourceURLs": ["/"], "verbs": ["get"]}]
    )
    plane.create("servicecidrs", "more", spec={"cidrs": ["10.200.0.0/24"]})


def devices(**fields):
    pool = {"name": "a", "generation": 1, "resourceSliceCount": 1}
    return {"driver": "gpu.test", "nodeName": "a", "pool": pool, "devices": [{"name": "first", **fields}]}


def add_device_user(plane):
    plane.create("resourceslices", "a", spec=devices())
    requests = [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]
    plane.create("resourceclaims", "shared", spec={"devices": {"requests": requests}})
    pod = plane.add_pod("trainer", nodeName="a", resourceClaims=[{"name": "gpu", "resourceClaimName": "shared"}])
    result = {"request": "gpu", "driver": "gpu.test", "pool": "a", "device": "first"}
    user = {"resource": "pods", "name": "trainer", "uid": meta.uid(pod)}
    plane.report("resourceclaims", "shared", allocation={"devices": {"results": [result]}}, reservedFor=[user])


def play_kubelets(plane):
    """Start the new pods, finish those of Jobs, and remove those that are being deleted."""
    for number, pod in enumerate(plane.all("po"), 1):
        name = meta.name(pod)
        if meta.is_being_deleted(pod):
            if name in plane.names("po"):
                plane.remove_pod(name)
        elif pod["status"]["phase"] != "Pending":
            continue
        elif meta.labels(pod)["app"] == "job":
            plane.report("po", name, phase="Succeeded")
        else:
            plane.make_ready(name, podIP=f"10.0.0.{number}")


def change_everything(plane):
    plane.change("deploy", "shop", template=template("shop", "v2"))
    plane.change("ds", "agent", template=template("agent", "v2"))
    plane.change("sts", "db", template=template("db", "v2"))
    plane.change("no", "b", taints=[{"key": "k", "effect": "NoExecute"}])
    for key in ("hot", "broken"):
        plane.change("resourceslices", "a", **devices(taints=[{"key": key, "effect": "NoExecute"}]))


def shrink_everything(plane):
    plane.change("deploy", "shop", replicas=1)
    plane.change("sts", "db", replicas=1)
    for kind, name in [("rc", "old"), ("svc", "outside"), ("ns", "team"), ("servicecidrs", "more"), ("pvc", "disk")]:
        plane.delete(kind, name, propagationPolicy="Background")
    plane.delete("po", "bare")


STORY = (
    *(create_everything, *[play_kubelets] * 3),
    *(change_everything, *[play_kubelets] * 6),
    *(shrink_everything, *[play_kubelets] * 3),
)


def flags(directory):
    authority = pki.Authority(directory, "cluster").issue("kubernetes")
    return (
        f"--root-ca-file={authority.cert}",
        f"--cluster-signing-cert-file={authority.cert}",
        f"--cluster-signing-key-file={authority.key}",
        f"--service-account-private-key-file={authority.key}",
        "--cluster-cidr=10.244.0.0/16",
        "--node-monitor-grace-period=1h",  # The nodes send no heartbeats.
    )


def outcome(directory, lagging):
    """Return how many objects of each resource were created and deleted, and how many of each kind are left."""
    with control_plane_in_process.running(directory) as plane:
        attached = {"annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}}
        for name in "ab":
            plane.add_node(name)
        plane.patch("no", "a", metadata=attached)
        plane.start("*", *flags(directory))
        for step in STORY:
            with plane.lagging(lagging):
                step(plane)
                plane.advance(LAG_S)
            plane.advance(LAG_S)
        counts = collections.Counter(filter(None, map(creation_or_deletion, plane.carried_out)))
        return {**counts, **{kind: len(plane.all(kind)) for kind in KINDS}}


def creation_or_deletion(write):
    found = re.fullmatch(r"(POST|DELETE) /(?:api|apis/[^/]+)/[^/]+(?:/namespaces/team)?/([^/]+)(?:/[^/]+)?", write)
    return found and f"{found[1]} {found[2]}"


@pytest.fixture(scope="module")
def without_lag(tmp_path_factory):
    return outcome(tmp_path_factory.mktemp("plane"), "ingresses")


@pytest.mark.parametrize("kind", KINDS)
def test_a_lagging_watch_makes_no_controller_act_twice(tmp_path, without_lag, kind):
    assert outcome(tmp_path, kind) == without_lag
