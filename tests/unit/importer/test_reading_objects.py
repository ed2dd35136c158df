"""Objects are stored as the API server would store them, and those that could crash a controller are left out."""

from pathlib import Path
from typing import Any

import pytest

from harness.samples import cluster_files as files
from harness.samples.cluster_files import Object, as_json, listed, names, node, pod, read, real
from kubette.api import releases
from kubette.importer.reading import inputs
from kubette.importer.reading.contents import Cause, Contents, Defect

TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "main", "image": "web:1"}]}}
QUEUES = {"names": {"kind": "Queue", "plural": "queues"}}
SELECTOR = {"matchLabels": {"app": "web"}}


def read_objects(directory: Path, *objects: Any) -> Contents:
    return read(directory, as_json(listed(*objects)))


def manifest(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def only(contents: Contents, resource: str) -> Object:
    (entry,) = contents.of(resource)
    return entry.object()


def test_a_dumped_object_keeps_its_identity_and_status(tmp_path: Path) -> None:
    given = pod("a")
    given["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "u"}]
    given["status"]["qosClass"] = "Burstable"
    (entry,) = read_objects(tmp_path, given).entries.values()
    assert entry.value.startswith(b'{"kind":"Pod","apiVersion":"v1","metadata":{')
    del given["metadata"]["resourceVersion"]
    assert (entry.object()["metadata"], entry.object()["status"]) == (given["metadata"], given["status"])
    assert entry.object()["spec"]["restartPolicy"] == "Always"


def test_a_manifest_gets_what_the_api_server_would_give_it(tmp_path: Path) -> None:
    job = manifest("batch/v1", "Job", "j", spec={"template": TEMPLATE})
    secret = manifest("v1", "Secret", "s", stringData={"a": "b"})
    given_pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "p-"}, "spec": TEMPLATE["spec"]}
    given_node = manifest("v1", "Node", "n", status={"capacity": {"cpu": 2}})
    given_node["metadata"]["namespace"] = "shop"
    contents = read_objects(tmp_path, job, secret, given_pod, given_node)
    job = only(contents, "jobs.batch")
    assert (job["metadata"]["namespace"], job["metadata"]["generation"]) == ("default", 1)
    assert list(job["spec"]["selector"]["matchLabels"].values()) == [job["metadata"]["uid"]]
    assert job["metadata"]["creationTimestamp"] > files.CREATED
    assert only(contents, "secrets")["data"] == {"a": "Yg=="}
    assert only(contents, "pods")["status"] == {"phase": "Pending", "qosClass": "BestEffort"}
    assert len(only(contents, "pods")["metadata"]["name"]) == len("p-") + 5
    assert only(contents, "nodes")["status"]["capacity"] == {"cpu": "2"}
    assert "namespace" not in only(contents, "nodes")["metadata"]


def test_the_service_of_a_manifest_gets_a_free_address_and_port(tmp_path: Path) -> None:
    ports = [{"port": 80, "nodePort": 30000}]
    spec = {"type": "NodePort", "clusterIP": "172.20.0.16", "ipFamilies": ["IPv4"], "ports": ports}
    new = manifest("v1", "Service", "new", spec={"type": "NodePort", "ports": [{"port": 80}]})
    headless = manifest("v1", "Service", "headless", spec={"clusterIP": "None", "selector": {"a": "b"}})
    contents = read_objects(tmp_path, new, headless, real("v1", "Service", "old", "shop", spec=spec))
    new, headless, _ = (entry.object()["spec"] for entry in contents.of("services"))
    assert (new["clusterIPs"], new["ipFamilies"], new["ports"][0]["nodePort"]) == (["172.20.0.17"], ["IPv4"], 30001)
    assert (headless["clusterIPs"], headless["ipFamilies"]) == (["None"], ["IPv4"])


def test_other_versions_become_the_storage_version(tmp_path: Path) -> None:
    scaling = {"scaleTargetRef": {"kind": "Job", "name": "j"}, "maxReplicas": 3, "targetCPUUtilizationPercentage": 60}
    level = {"type": "Limited", "limited": {"assuredConcurrencyShares": 7, "limitResponse": {"type": "Reject"}}}
    contents = read_objects(
        tmp_path,
        real("autoscaling/v1", "HorizontalPodAutoscaler", "h", "shop", spec=scaling),
        real("events.k8s.io/v1", "Event", "e", "shop", note="pulled"),
        real("flowcontrol.apiserver.k8s.io/v1beta2", "PriorityLevelConfiguration", "l", spec=level),
    )
    autoscaler, event, level = (entry.object() for entry in contents.entries.values())
    assert autoscaler["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 60
    assert (event["apiVersion"], event["message"], len(contents.of("events"))) == ("v1", "pulled", 1)
    assert level["spec"]["limited"]["nominalConcurrencyShares"] == 7


def test_virtual_kinds_are_dropped_and_unknown_ones_are_named(tmp_path: Path) -> None:
    contents = read_objects(
        tmp_path,
        node("n", "v1.30.1"),
        real("v1", "ComponentStatus", "etcd-0"),
        real("metrics.k8s.io/v1beta1", "PodMetrics", "a", "shop"),
        real("example.com/v1", "Policy", "p", "shop"),
        real("networking.k8s.io/v1", "ServiceCIDR", "kubernetes"),
        real("apps/v2", "Deployment", "d", "shop"),
    )
    assert names(contents) == ["n"]
    assert {one.cause for one in contents.left_out} == {Cause.UNKNOWN_KIND}
    assert [(one.resource, one.name, one.detail) for one in contents.left_out] == [
        ("policies.example.com", "shop/p", "its CustomResourceDefinition is missing"),
        ("servicecidrs.networking.k8s.io", "kubernetes", "v1.30 does not serve this kind"),
        ("deployments.apps", "shop/d", "v1.30 does not serve it as apps/v2"),
    ]


def deployment(**spec: Any) -> Object:
    return real("apps/v1", "Deployment", "d", "shop", spec={"template": TEMPLATE, **spec})


def pod_with(**spec: Any) -> Object:
    return real("v1", "Pod", "p", "shop", spec={**TEMPLATE["spec"], **spec})


def requiring(**selector: Any) -> Object:
    return pod_with(affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector}})


def definition_with(**spec: Any) -> Object:
    given = files.definition()
    return manifest(given["apiVersion"], given["kind"], "queues.example.com", spec=given["spec"] | QUEUES | spec)


INVALID = {
    "no containers": (pod_with(containers=[]), "spec.containers is missing"),
    "a nameless container": (pod_with(containers=[{"image": "x"}]), "spec.containers[].name is missing"),
    "a wrong type": (pod_with(containers="main"), "cannot unmarshal string"),
    "a wrong quantity": (pod_with(overhead={"cpu": "much"}), "quantities must match"),
    "no terms": (requiring(), "nodeSelectorTerms is missing"),
    "an operator": (requiring(nodeSelectorTerms=[{"matchFields": [{"operator": "Is"}]}]), "unknown operator"),
    "no selector": (deployment(), "spec.selector is missing"),
    "a foreign selector": (deployment(selector={"matchLabels": {"a": "b"}}), "does not match"),
    "a slash": (pod("a/b"), "metadata.name may not contain '/'"),
    "a slash in the namespace": (pod("a", "b/c"), "metadata.namespace may not contain '/'"),
    "no name": ({"apiVersion": "v1", "kind": "Secret"}, "metadata.name is missing"),
    "wrong metadata": ({"apiVersion": "v1", "kind": "Secret", "metadata": 5}, "cannot unmarshal number"),
    "no address": (real("v1", "Service", "s", "shop", spec={"clusterIP": "here"}), "not an IP address"),
    "a custom resource's labels": (
        {"apiVersion": "example.com/v1", "kind": "Cache", "metadata": {"name": "c", "labels": {"a": 1}}},
        "cannot unmarshal number",
    ),
    "no object": (5, "it has no kind"),
    "a misnamed definition": (definition_with(group="example.org"), "metadata.name is not spec.names.plural"),
    "no storage version": (definition_with(versions=[{"name": "v1"}]), "exactly one storage version"),
    "a family that the cluster lacks": (manifest("v1", "Service", "s", spec={"ipFamilies": ["IPv6"]}), "IPv6"),
}


@pytest.mark.parametrize(("obj", "detail"), INVALID.values(), ids=INVALID)
def test_an_object_that_no_api_server_would_store_is_left_out(tmp_path: Path, obj: Any, detail: str) -> None:
    contents = read_objects(tmp_path, files.definition(), obj)
    (left_out,) = contents.left_out
    assert (names(contents), left_out.cause) == (["caches.example.com"], Cause.INVALID)
    assert detail in left_out.detail


def test_real_objects_with_empty_parts_or_outdated_values_are_kept(tmp_path: Path) -> None:
    contents = read_objects(
        tmp_path,
        real("v1", "Node", "bare", spec={}),
        real("storage.k8s.io/v1", "CSINode", "bare", spec={"drivers": None}),
        real("rbac.authorization.k8s.io/v1", "ClusterRole", "system:empty", rules=None),
        real("policy/v1", "PodDisruptionBudget", "all", "shop", spec={"selector": {"matchLabels": {"a": "not valid"}}}),
        pod_with(affinity={"nodeAffinity": {}}, hostAliases=[{"ip": "010.0.0.1"}], fieldOfTheFuture=True),
    )
    assert (len(contents.entries), contents.left_out) == (5, [])


def test_an_added_object_is_prepared_like_a_dumped_one(tmp_path: Path) -> None:
    contents = read_objects(tmp_path, pod("a"))
    namespace = manifest("v1", "Namespace", "shop")
    contents.add(namespace)
    contents.add(pod("a/b"))
    assert contents.entries[b"/registry/namespaces/shop"].object()["status"] == {"phase": "Active"}
    assert namespace == manifest("v1", "Namespace", "shop")
    assert [one.name for one in contents.left_out] == ["shop/a/b"]


API_SERVER = pod("kube-apiserver-n", "kube-system", "host:5000/kube-apiserver:v1.31.2@sha256:0", "kube-apiserver")
TANZU = pod("kube-apiserver-n", "kube-system", "kube-apiserver:v1.31.4_vmware.1", "kube-apiserver")
KUBEADM = real(
    "v1", "ConfigMap", "kubeadm-config", "kube-system", data={"ClusterConfiguration": "kubernetesVersion: v1.32.3\n"}
)
NAMESAKES = [
    pod("kube-apiserver-n", "tenant", "kube-apiserver:v1.31.2", "kube-apiserver"),
    pod("kube-apiserver-n", "kube-system", "proxy:v1.31.2", "sidecar"),
    {**node("a", "v1.34.0"), "apiVersion": "example.com/v1", "kind": "Machine"},
]
NODES = [node("a", "v1.33.10+k3s1"), node("b", "v1.33.9"), node("c", "")]


@pytest.mark.parametrize(
    ("objects", "found", "evidence", "release"),
    [
        ([*NODES, KUBEADM, API_SERVER], "v1.31.2", "the API server's image", "v1.31.2"),
        ([TANZU], "v1.31.4+vmware.1", "the API server's image", "v1.31.4"),
        ([*NODES, KUBEADM], "v1.32.3", "kubeadm's configuration", "v1.32.3"),
        (NODES, "v1.33.10+k3s1", "the newest kubelet", "v1.33.10"),
        ([node("a", "v1.29.4-eks-036c24b")], "v1.29.4-eks-036c24b", "the newest kubelet", releases.latest("v1.30")),
        ([node("a", "v1.99.0")], "v1.99.0", "the newest kubelet", releases.latest()),
        ([pod("a")], "", "", releases.latest()),
        ([*NODES, *NAMESAKES], "v1.33.10+k3s1", "the newest kubelet", "v1.33.10"),
    ],
)
def test_the_release_comes_from_the_best_evidence(
    tmp_path: Path, objects: list[Object], found: str, evidence: str, release: object
) -> None:
    contents = read_objects(tmp_path, *objects)
    assert (contents.found_release, contents.release_evidence, str(contents.release)) == (found, evidence, str(release))


def test_a_given_release_overrides_the_found_one(tmp_path: Path) -> None:
    (tmp_path / "nodes").write_bytes(as_json(node("a", "v1.33.1")))
    contents = inputs.read([str(tmp_path / "nodes")], releases.parse("v1.35.0"))
    assert (contents.found_release, str(contents.release)) == ("v1.33.1", "v1.35.0")


SNAPSHOT = files.snapshot([("/registry/pods/shop/a", pod("a"))])
STATIC_POD = as_json(manifest("v1", "Pod", "etcd", spec=TEMPLATE["spec"]))
OVERWRITING = as_json({**pod("a", image="web:2"), "metadata": {"name": "a", "namespace": "shop"}})
CERTIFICATE = b"-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"
KEY = b"-----BEGIN EC PRIVATE KEY-----\nhush\n-----END EC PRIVATE KEY-----\n"
KUBECONFIG = b"apiVersion: v1\nkind: Config\nusers:\n- name: me\n  user:\n    client-key-data: hush\n"
NODE_FILES = {
    "etc/kubernetes/manifests/etcd.yaml": STATIC_POD,
    "etc/kubernetes/audit.yaml": b"rules: [\n",
    "etc/kubernetes/admin.conf": KUBECONFIG,
    "etc/kubernetes/pki/ca.crt": CERTIFICATE,
    "var/lib/kubelet/pki/kubelet-client-2026.pem": CERTIFICATE + KEY,
    "var/lib/kubelet/kubeadm-flags.env": b'KUBELET_KUBEADM_ARGS=""\n',
    "etc/default/kubelet": b"KUBELET_EXTRA_ARGS=--v=2\n",
}
NODE_ARCHIVE = files.tar(
    {
        **NODE_FILES,
        "etc/kubernetes/pki/ca.key": KEY,
        "etc/kubernetes/tmp/kubeadm-backup-etcd-2026/etcd/member/snap/db": SNAPSHOT,
        f"var/lib/kubelet/pods/{'0' * 32}/volumes/kubernetes.io~secret/s/word": b"hush",
    }
)


@pytest.mark.parametrize("moment", [SNAPSHOT, as_json(pod("a"))], ids=["snapshot", "dump"])
@pytest.mark.parametrize("is_one_input", [True, False])
def test_manifests_beside_a_moment_are_configuration(tmp_path: Path, moment: bytes, is_one_input: bool) -> None:
    members = {"a.json": OVERWRITING, "etcd.json": STATIC_POD}
    given = [files.tar({**members, "moment": moment})] if is_one_input else [files.tar(members), moment]
    contents = read(tmp_path, *given)
    assert only(contents, "pods")["spec"]["containers"][0]["image"] == "web:1"
    assert {one.path: one.data for one in contents.configuration} == members
    assert contents.notes == ["Took 2 files, such as a.json, for configuration, and not for objects of the cluster."]


def test_the_files_of_each_node_are_configuration_without_their_keys(tmp_path: Path) -> None:
    contents = read(tmp_path, SNAPSHOT, NODE_ARCHIVE, NODE_ARCHIVE)
    assert (names(contents), contents.flaws) == (["a"], [])
    assert [(one.source, one.path) for one in contents.configuration if one.source == 2] == [
        (2, path) for path in NODE_FILES
    ]
    assert not any(b"hush" in one.data for one in contents.configuration)
    assert [one.data for one in contents.configuration if one.path.endswith(".pem")] == [CERTIFICATE] * 2


def test_configuration_alone_is_read_only_on_request(tmp_path: Path) -> None:
    assert "there is only configuration" in files.refusal(tmp_path, NODE_ARCHIVE)
    contents = inputs.read([str(tmp_path / "input0")], needs_objects=False)
    assert (names(contents), len(contents.configuration)) == ([], len(NODE_FILES))


RECREATED = {**pod("a"), "metadata": {**pod("a")["metadata"], "uid": "other"}}
TWO_MOMENTS = {
    "a snapshot and a dump": [SNAPSHOT, as_json(pod("b"))],
    "two dumps": [as_json(pod("a")), as_json(pod("a", image="web:2"))],
    "two dumps in an archive": [files.tar({"mon": as_json(node("n")), "tue": as_json(node("n", "v1.35.0"))})],
    "a pod that was recreated": [as_json(listed(pod("a"), RECREATED))],
    "a snapshot and a list in an archive": [files.tar({"a": SNAPSHOT, "b": as_json(listed(pod("b")))})],
    "a snapshot and a record of Velero": [SNAPSHOT, as_json(real("velero.io/v1", "Backup", "b", "velero"))],
    "two backups": [files.tar({f"{day}/resources/nodes/cluster/n.json": as_json(node("n")) for day in "ab"})],
}


@pytest.mark.parametrize("given", TWO_MOMENTS.values(), ids=TWO_MOMENTS)
def test_two_moments_are_refused(tmp_path: Path, given: list[bytes]) -> None:
    assert "a copy shows only one moment" in files.refusal(tmp_path, *given)


def test_two_files_may_have_an_object_in_the_same_state(tmp_path: Path) -> None:
    managed = pod("a")
    managed["metadata"]["managedFields"] = [{"manager": "m"}]
    contents = read(tmp_path, as_json(files.typed_list("Pod", pod("a"))), as_json(managed))
    assert (names(contents), contents.flaws) == (["a"], [])


def test_a_pod_that_changes_within_one_bundle_is_a_flaw_and_an_event_is_none(tmp_path: Path) -> None:
    events = [real("v1", "Event", "e", "shop", count=count) for count in (1, 2)]
    assert read_objects(tmp_path, *events).flaws == []
    contents = read_objects(tmp_path, *(pod("a", image=f"web:{number}") for number in range(3)))
    assert [flaw.defect for flaw in contents.flaws] == [Defect.CHANGED_MEANWHILE]


def test_two_versions_of_an_object_are_one_state_and_of_two_manifests_the_later_wins(tmp_path: Path) -> None:
    scaling = {"scaleTargetRef": {"kind": "Job", "name": "j"}, "maxReplicas": 3}
    old = real("autoscaling/v1", "HorizontalPodAutoscaler", "h", "shop", spec=scaling)
    new = old | {"apiVersion": "autoscaling/v2", "spec": scaling | {"metrics": []}}
    settings = [manifest("v1", "ConfigMap", "c", data={"a": value}) for value in "12"]
    contents = read_objects(tmp_path, old, new, *settings)
    assert (names(contents), only(contents, "configmaps")["data"]) == (["c", "h"], {"a": "2"})


def test_a_manifest_keeps_its_name_status_and_generation(tmp_path: Path) -> None:
    given = manifest("apps/v1", "Deployment", "d", spec={"template": TEMPLATE, "selector": SELECTOR})
    given["metadata"] |= {"generateName": "d-", "generation": 4}
    contents = read_objects(tmp_path, given | {"status": {"replicas": 2}}, pod("a"))
    found = only(contents, "deployments.apps")
    assert (found["metadata"]["name"], found["metadata"]["generation"], found["status"]) == ("d", 4, {"replicas": 2})
    assert only(contents, "pods")["status"]["qosClass"] == "BestEffort"


def test_each_type_of_service_gets_only_what_it_needs(tmp_path: Path) -> None:
    ports = [{"port": 80}]
    specs = {
        "external": {"type": "ExternalName", "externalName": "example.com"},
        "listed": {"clusterIPs": ["10.96.7.9"], "ports": ports},
        "local": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ipFamilies": ["IPv4"], "ports": ports},
    }
    contents = read_objects(tmp_path, *(manifest("v1", "Service", name, spec=spec) for name, spec in specs.items()))
    found = [entry.object()["spec"] for entry in contents.of("services")]
    expected = [(None, None), ("10.96.7.9", None), ("10.96.0.16", 30001)]
    assert [(spec.get("clusterIP"), spec.get("healthCheckNodePort")) for spec in found] == expected


def test_a_custom_resource_needs_a_version_of_its_definition(tmp_path: Path) -> None:
    contents = read_objects(tmp_path, pod("a"))
    contents.add(files.definition())
    for version in ("v1", "v2"):
        contents.add(manifest(f"example.com/{version}", "Cache", version))
    assert only(contents, "caches.example.com")["metadata"]["generation"] == 1
    assert [one.detail for one in contents.left_out] == [
        "its CustomResourceDefinition lacks the version example.com/v2"
    ]


def test_the_resource_of_an_unknown_kind_is_guessed(tmp_path: Path) -> None:
    kinds = {"example.com/v1": "Class", "example.org/v1": "Gateway", "v1": "Thing", "batch/v1": "Task"}
    contents = read_objects(tmp_path, pod("a"), *(real(version, kind, "x") for version, kind in kinds.items()))
    assert [(one.resource, "Definition" in one.detail) for one in contents.left_out] == [
        *(("classes.example.com", True), ("gateways.example.org", True), ("things", False), ("tasks.batch", False))
    ]


def test_a_list_among_a_nodes_files_is_a_dump_and_a_single_object_is_configuration(tmp_path: Path) -> None:
    members = {"etc/kubernetes/all.json": as_json(listed(pod("a"))), "etc/kubernetes/saved.json": as_json(pod("b"))}
    assert names(read(tmp_path, files.tar(members))) == ["a"]


def test_a_components_configuration_or_a_known_file_may_be_an_input_of_its_own(tmp_path: Path) -> None:
    kubelet = b"apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\ntoken: kept\n"
    given = {"a": kubelet, "kubeadm-flags.env": b"A=b\n"}
    for name, content in given.items():
        (tmp_path / name).write_bytes(content)
    contents = inputs.read([str(tmp_path / name) for name in given], needs_objects=False)
    assert [one.path for one in contents.configuration] == list(given)
    assert b"token: kept" in contents.configuration[0].data


@pytest.mark.parametrize("kind", ["AccessList", "Config", "EncryptionConfig"])
def test_a_custom_kind_may_have_the_name_of_a_list_or_a_configuration(tmp_path: Path, kind: str) -> None:
    selector = {"matchExpressions": [{"key": "a", "operator": "Matches"}]}
    custom = real("example.com/v1", kind, "a", "shop", spec={"selector": selector})
    definition = definition_with(names={"kind": kind, "plural": "queues"})
    for given in (as_json(listed(definition, custom)), as_json(definition) + as_json(custom)):
        assert only(read(tmp_path, given), "queues.example.com")["spec"] == custom["spec"]


def test_a_real_service_keeps_both_of_its_families(tmp_path: Path) -> None:
    spec = {
        "clusterIP": "10.96.0.9",
        "clusterIPs": ["10.96.0.9", "fd00::9"],
        "ipFamilies": ["IPv4", "IPv6"],
        "ipFamilyPolicy": "RequireDualStack",
    }
    found = only(read_objects(tmp_path, real("v1", "Service", "s", "shop", spec=spec)), "services")
    assert found["spec"].items() >= spec.items()


def test_a_kind_is_served_from_its_first_release(tmp_path: Path) -> None:
    cidr = real("networking.k8s.io/v1", "ServiceCIDR", "kubernetes", spec={"cidrs": ["10.96.0.0/12"]})
    assert names(read_objects(tmp_path, node("n", "v1.33.1"), cidr)) == ["kubernetes", "n"]


def test_a_definition_in_its_beta_version_is_converted(tmp_path: Path) -> None:
    spec = {"group": "example.com", "version": "v1", "scope": "Namespaced", "names": QUEUES["names"]}
    given = real("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", "queues.example.com", spec=spec)
    assert names(read_objects(tmp_path, given, real("example.com/v1", "Queue", "q"))) == ["q", "queues.example.com"]
