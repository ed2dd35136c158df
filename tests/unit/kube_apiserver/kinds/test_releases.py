"""Where upstream changed a rule between releases, the API server follows the release of its cluster."""

import pytest

from harness.kube_api import api_in_process
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.pod_spec import feature_fields

CORE = "/api/v1/namespaces/default"
APPS = "/apis/apps/v1/namespaces/default"
NETWORKING = "/apis/networking.k8s.io/v1/namespaces/default"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
STRATEGIC = "application/strategic-merge-patch+json"
CONTAINER = {"name": "c", "image": "a"}
STARTED = "2025-01-01T00:00:00Z"
SUSPENDED = [{"type": "Suspended", "status": "True"}]


@pytest.fixture
async def api(tmp_path, minor, monkeypatch):
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", f"v1.{minor}.0")
    async with api_in_process.serving(tmp_path) as served:
        yield served


async def create(api, path, spec, name="a", **metadata):
    return await api("POST", path, {"metadata": {"name": name, **metadata}, "spec": spec})


async def patch(api, path, **body):
    return await api("PATCH", path, body, content_type=STRATEGIC)


@pytest.mark.parametrize("minor", [35, 36])
async def test_the_template_of_a_suspended_job(api, minor):
    async def may_change(**pod):
        answer = await patch(api, f"{JOBS}/a", spec={"template": {"spec": pod}})
        return answer.status == 200

    def requesting(cpu):
        return [CONTAINER | {"resources": {"requests": {"cpu": cpu}}}]

    template = {"spec": {"restartPolicy": "Never", "containers": [CONTAINER]}}
    await create(api, JOBS, {"suspend": True, "template": template})
    assert await may_change(nodeSelector={"a": "1"})
    assert await may_change(containers=requesting("1")) == (minor >= 36)
    assert not await may_change(containers=[CONTAINER | {"image": "b"}])

    await patch(api, f"{JOBS}/a/status", status={"startTime": STARTED, "active": 1, "conditions": SUSPENDED})
    assert not await may_change(nodeSelector={"a": "2"})
    assert not await may_change(containers=requesting("2"))

    await patch(api, f"{JOBS}/a/status", status={"active": 0})
    assert await may_change(nodeSelector={"a": "2"}) == (minor >= 36)
    assert await may_change(containers=requesting("2")) == (minor >= 36)

    await patch(api, f"{JOBS}/a", spec={"suspend": False})
    assert not await may_change(containers=requesting("3"))
    refused = await patch(api, f"{JOBS}/a/status", status={"startTime": None})
    assert ("immutable for unsuspended job" in refused.body["message"]) == (minor >= 36)


def pod(**container):
    return {"containers": [CONTAINER | container]}


def workload(pod_spec):
    labels = {"app": "a"}
    return {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod_spec}}


async def table(api, path):
    """Return the first row of a list, by the names of its columns."""
    answer = await api("GET", path, Accept="application/json;as=Table;v=v1;g=meta.k8s.io")
    names = [column["name"] for column in answer.body["columnDefinitions"]]
    return dict(zip(names, answer.body["rows"][0]["cells"], strict=True))


RESTART_ALL = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}
RESTARTED_INIT = {
    "name": "i",
    "image": "a",
    "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}],
}
FILE_VARIABLE = {"name": "A", "valueFrom": {"fileKeyRef": {"key": "A", "path": "a", "volumeName": "missing"}}}
CLAIMED = {"name": "v", "persistentVolumeClaim": {"claimName": "a"}}
WITH_DEVICE = pod(volumeDevices=[{"name": "v", "devicePath": "/dev/a"}]) | {"volumes": [CLAIMED]}
SPREAD = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "matchLabelKeys": ["app"]}
# Each pod spec, the releases that refuse it, and a part of their message.
REFUSED = [
    (pod(env=[{"name": "1 a"}]), range(30, 32), "must not start with a digit"),
    (pod(lifecycle={"preStop": {"sleep": {"seconds": 0}}}), range(30, 33), "must be greater than 0"),
    (pod() | {"dnsConfig": {"searches": ["_a.example"]}}, range(30, 33), "RFC 1123 subdomain"),
    (WITH_DEVICE | {"hostUsers": False}, range(34, 38), "volumeDevices: Forbidden"),
    (pod(restartPolicy="Never", restartPolicyRules=[RESTART_ALL]), (31, 32, 33, 35), "containers[0].restartPolicy"),
    (pod(env=[FILE_VARIABLE]), range(35, 38), 'volumeName: Not found: "missing"'),
    (pod() | {"hostnameOverride": "a", "hostNetwork": True}, range(35, 38), "when hostNetwork is true"),
    (pod() | {"initContainers": [RESTARTED_INIT]}, range(36, 38), "for non-sidecar initContainers"),
    (pod() | {"hostAliases": [{"ip": "::ffff:192.0.2.1"}]}, range(36, 38), "IPv4-mapped"),
]


@pytest.mark.parametrize("minor", range(31, 37))
async def test_pods_and_templates_are_refused(api, minor):
    for number, (spec, releases, message) in enumerate(REFUSED):
        if "fileKeyRef" in str(spec) and minor < 35:
            continue  # Without that field the variable has no source.
        for path, sent in (
            (f"{CORE}/pods", spec),
            (f"{APPS}/deployments", workload(spec)),
            (f"{APPS}/statefulsets", workload(spec)),
        ):
            answer = await create(api, path, sent, f"a{number}")
            assert answer.status == (422 if minor in releases else 201), answer.body
            assert answer.status == 201 or message in answer.body["message"]


@pytest.mark.parametrize("minor", [32, 33])
async def test_fields_of_features_that_are_off_are_dropped(api, minor):
    spec = pod(securityContext={"procMount": "Unmasked"}) | {"hostUsers": False}
    made = (await create(api, f"{CORE}/pods", spec)).body
    assert ("hostUsers" in made["spec"]) == (minor >= 33)
    assert made["spec"]["containers"][0]["securityContext"]["procMount"] == ("Unmasked" if minor >= 33 else "Default")
    assert ("generation" in made["metadata"]) == (minor >= 33)


@pytest.mark.parametrize(("minor", "is_on"), [(32, True), (34, False)])
def test_host_users_follows_its_gate(minor, is_on):
    spec = {"hostUsers": False}
    features = FeatureGates(f"v1.{minor}.0", {"UserNamespacesSupport": is_on})
    feature_fields.drop_newer({"metadata": {}, "spec": spec}, spec, None, minor, features)
    assert ("hostUsers" in spec) == is_on


@pytest.mark.parametrize("minor", [30, 33, 34])
async def test_label_keys_are_merged_into_selectors(api, minor):
    term = {"topologyKey": "zone", "labelSelector": {}, "mismatchLabelKeys": ["app"]}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    spec = pod() | {"affinity": affinity, "topologySpreadConstraints": [SPREAD | {"labelSelector": {}}]}
    made = (await create(api, f"{CORE}/pods", spec, labels={"app": "a"})).body["spec"]
    (term,) = made["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert ("mismatchLabelKeys" in term) == (minor >= 31)
    assert term["labelSelector"].get("matchExpressions", []) == [
        {"key": "app", "operator": "NotIn", "values": ["a"]}
    ] * (minor >= 31)
    assert bool(made["topologySpreadConstraints"][0]["labelSelector"]) == (minor >= 34)

    twice = pod() | {"topologySpreadConstraints": [SPREAD | {"labelSelector": {"matchLabels": {"app": "a"}}}]}
    refused = await create(api, f"{CORE}/pods", twice, "b", labels={"app": "a"})
    assert "exists in both matchLabelKeys and labelSelector" in refused.body["message"]


@pytest.mark.parametrize("minor", [34, 35])
async def test_the_status_of_a_pod(api, minor):
    await create(api, f"{CORE}/pods", {"nodeName": "n", "containers": [CONTAINER, CONTAINER | {"name": "d"}]})
    nominated = await patch(api, f"{CORE}/pods/a/status", status={"nominatedNodeName": "m"})
    assert nominated.status == (422 if minor >= 35 else 200)

    completed = {"name": "c", "state": {"terminated": {"exitCode": 0, "reason": "Completed"}}}
    failed = {"name": "d", "state": {"terminated": {"exitCode": 1, "reason": "Error"}}}
    await patch(
        api, f"{CORE}/pods/a/status", status={"observedGeneration": 1, "containerStatuses": [completed, failed]}
    )
    assert (await table(api, f"{CORE}/pods"))["Status"] == ("Error" if minor >= 35 else "Completed")
    erased = await patch(api, f"{CORE}/pods/a/status", status={"observedGeneration": None})
    assert erased.body["status"]["observedGeneration"] == 1


@pytest.mark.parametrize("minor", [32, 33])
async def test_warnings_about_a_template(api, minor):
    variables = [{"name": "A", "value": "a"}, {"name": "A", "value": "$(A):b"}]
    first = CONTAINER | {
        "env": variables,
        "resources": {"limits": {"memory": "100m"}},
        "ports": [{"name": "web", "containerPort": 80}],
    }
    second = CONTAINER | {"name": "d", "ports": [{"name": "web", "containerPort": 80, "hostPort": 80}]}
    spec = {"containers": [first, second], "nodeSelector": {"node-role.kubernetes.io/master": ""}}
    answer = await create(api, f"{APPS}/deployments", workload(spec), "a.b")
    expected = [
        "recommended: [must not contain dots]",
        "control-plane",
        'fractional byte value "100m"',
        "overlapping port definition",
    ]
    expected += ['duplicate port name "web"'] * (minor >= 33)
    for part, warning in zip(expected, answer.warnings, strict=True):
        assert part in warning


@pytest.mark.parametrize("minor", [34])
async def test_an_ipv4_mapped_address_belongs_to_ipv4(api, minor):
    web = {"ports": [{"port": 80}]}
    mapped = await create(api, f"{CORE}/services", web | {"clusterIP": "::ffff:10.96.0.50"})
    assert mapped.status == 201, mapped.body
    assert mapped.body["spec"]["ipFamilies"] == ["IPv4"]
    plain = await create(api, f"{CORE}/services", web | {"clusterIP": "10.96.0.50"}, "b")
    assert "provided IP is already allocated" in plain.body["message"]

    for family, address in (("IPv4", "0::ffff:c000:201"), ("IPv6", "::ffff:1")):
        made = {"metadata": {"generateName": "a"}, "addressType": family, "endpoints": [{"addresses": [address]}]}
        assert (await api("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", made)).status == 201

    await create(api, f"{CORE}/pods", pod())
    status = {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}, {"ip": "::ffff:10.0.0.2"}]}
    twice = await patch(api, f"{CORE}/pods/a/status", status=status)
    assert "no more than one IP for each IP family" in twice.body["message"]


@pytest.mark.parametrize("minor", [32, 35, 36])
async def test_services_and_addresses(api, minor):
    services = f"{CORE}/services"
    web = {"ports": [{"port": 80}]}
    assert (await create(api, services, web, "1st")).status == (201 if minor >= 36 else 422)
    backend = {"service": {"name": "1st", "port": {"number": 80}}}
    assert (await create(api, f"{NETWORKING}/ingresses", {"defaultBackend": backend})).status == (
        201 if minor >= 36 else 422
    )
    for name, spec in (
        ("b", web | {"trafficDistribution": "PreferSameNode"}),
        ("c", {"type": "LoadBalancer", "ports": [{"port": 10250}]}),
    ):
        assert (await create(api, services, spec, name)).status == (201 if minor >= 33 else 422)

    ranges = web | {"type": "LoadBalancer", "loadBalancerSourceRanges": ["192.0.2.5/24"]}
    policy = {"ingress": [{"from": [{"ipBlock": {"cidr": "192.0.2.5/24"}}]}]}
    for path, spec in ((services, ranges), (f"{NETWORKING}/networkpolicies", policy)):
        answer = await create(api, path, spec)
        assert ("must not have bits set beyond the prefix length" in answer.body.get("message", "")) == (minor >= 36)
        assert len(answer.warnings) == (minor == 35)
    endpoints = {"metadata": {"name": "e"}, "subsets": [{"addresses": [{"ip": "::ffff:192.0.2.1"}]}]}
    mapped = await api("POST", f"{CORE}/endpoints", endpoints)
    assert mapped.status == (422 if minor >= 36 else 201)
    assert ("non-standard IP address" in str(mapped.warnings)) == (minor == 35)
    zeros = await create(api, services, web | {"externalIPs": ["192.0.2.05"]}, "d")
    assert ("must not have leading 0s" in zeros.body["message"]) == (minor >= 36)


@pytest.mark.parametrize("minor", [31, 34])
async def test_claims(api, minor):
    claims = f"{CORE}/persistentvolumeclaims"
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "3Gi"}},
        "volumeAttributesClassName": "fast",
    }
    made = await create(api, claims, spec, annotations={"volume.beta.kubernetes.io/storage-class": "a"})
    assert ("volumeAttributesClassName" in made.body["spec"]) == (minor >= 34)
    assert "deprecated since v1.8" in made.warnings[0]
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}, "currentVolumeAttributesClassName": "fast"}
    assert not (await patch(api, f"{claims}/a/status", status=status)).warnings
    smaller = await patch(api, f"{claims}/a", spec={"resources": {"requests": {"storage": "2Gi"}}})
    assert smaller.status == (200 if minor >= 32 else 422)
    without_class = await patch(api, f"{claims}/a", spec={"volumeAttributesClassName": None})
    assert without_class.status == (422 if minor >= 34 else 200)


@pytest.mark.parametrize("minor", [32, 33, 34])
async def test_stateful_sets(api, minor):
    sets = f"{APPS}/statefulsets"
    await create(api, sets, workload(pod()))
    assert (await patch(api, f"{sets}/a", spec={"revisionHistoryLimit": 3})).status == (200 if minor >= 33 else 422)
    assert (await create(api, sets, workload(pod()) | {"serviceName": "a.b"}, "b")).status == (
        422 if minor >= 33 else 201
    )
    empty_claim = {"volumeClaimTemplates": [{"metadata": {"name": "v"}}]}
    assert (await create(api, sets, workload(pod()) | empty_claim, "c")).status == (422 if minor >= 34 else 201)


@pytest.mark.parametrize("minor", [35])
async def test_a_csi_driver_is_advised_to_take_tokens_as_secrets(api, minor):
    drivers = "/apis/storage.k8s.io/v1/csidrivers"
    assert (
        "serviceAccountTokenInSecrets is unset"
        in (await create(api, drivers, {"tokenRequests": [{"audience": "a"}]})).warnings[0]
    )
    assert (await create(api, drivers, {"serviceAccountTokenInSecrets": True}, "b")).status == 422


@pytest.mark.parametrize("minor", [31, 34, 36])
async def test_tables(api, minor):
    assert ("Secrets" in await table(api, f"{CORE}/serviceaccounts")) == (minor < 35)

    await create(api, f"{CORE}/resourcequotas", {})
    assert list(await table(api, f"{CORE}/resourcequotas")).index("Age") == (3 if minor >= 33 else 1)

    priorities = "/apis/scheduling.k8s.io/v1/priorityclasses"
    await api("POST", priorities, {"metadata": {"name": "a"}, "value": 1})
    assert ("PreemptionPolicy" in await table(api, priorities)) == (minor >= 32)

    info = {"kernelVersion": "6.1", "architecture": "arm64"}
    await api("POST", "/api/v1/nodes", {"metadata": {"name": "a"}, "status": {"nodeInfo": info}})
    assert (await table(api, "/api/v1/nodes"))["Kernel-Version"] == ("6.1 (arm64)" if minor >= 36 else "6.1")

    classes = "/apis/networking.k8s.io/v1/ingressclasses"
    await create(
        api,
        classes,
        {"controller": "example.com/a"},
        annotations={"ingressclass.kubernetes.io/is-default-class": "true"},
    )
    assert (await table(api, classes))["Name"] == ("a (default)" if minor >= 36 else "a")


@pytest.mark.parametrize("minor", [36])
async def test_a_template_may_leave_out_what_a_pod_needs(api, minor):
    on_host = pod(ports=[{"containerPort": 80}]) | {"hostNetwork": True}
    template = (await create(api, f"{APPS}/daemonsets", workload(on_host))).body["spec"]["template"]
    assert "hostPort" not in template["spec"]["containers"][0]["ports"][0]
    assert (await create(api, f"{CORE}/pods", on_host)).body["spec"]["containers"][0]["ports"][0]["hostPort"] == 80

    no_reference = pod() | {"volumes": [{"name": "v", "image": {"pullPolicy": "Never"}}]}
    assert (await create(api, f"{APPS}/deployments", workload(no_reference))).status == 201
    assert "image.reference: Required value" in (await create(api, f"{CORE}/pods", no_reference, "b")).body["message"]


@pytest.mark.parametrize("minor", [33, 34])
async def test_a_memory_limit_can_be_lowered_without_a_restart_only_in_newer_releases(api, minor):
    made = (await create(api, f"{CORE}/pods", pod(resources={"limits": {"memory": "2Gi"}}))).body
    made["spec"]["containers"][0]["resources"] = {"limits": {"memory": "1Gi"}}
    answer = await api("PUT", f"{CORE}/pods/a/resize", made)
    assert answer.status == (200 if minor >= 34 else 422), answer.body


@pytest.mark.parametrize("minor", [36])
async def test_the_newer_fields_of_a_status_are_validated(api, minor):
    made = (await create(api, f"{CORE}/pods", pod())).body
    mapping = {"containerName": "other", "resourceName": "a.example/gpu", "requestName": "a"}
    made["status"] |= {"podIP": "::ffff:10.0.0.1", "extendedResourceClaimStatus": {"requestMappings": [mapping]}}
    causes = (await api("PUT", f"{CORE}/pods/a/status", made)).body["details"]["causes"]
    assert [cause["field"].rpartition(".")[2] for cause in causes] == [
        "podIPs[0]",
        "containerName",
        "resourceClaimName",
    ]
    node = {"metadata": {"name": "a"}, "status": {"declaredFeatures": ["B", "A", "A", "c"]}}
    causes = (await api("POST", "/api/v1/nodes", node)).body["details"]["causes"]
    assert [cause["field"] for cause in causes] == [f"status.declaredFeatures[{index}]" for index in (1, 2, 3)]


@pytest.mark.parametrize("minor", [36])
async def test_a_replaced_service_keeps_the_node_ports_of_its_named_ports(api, minor):
    ports = [{"name": "a", "port": 80, "nodePort": 30080}, {"name": "b", "port": 81, "nodePort": 30081}]
    made = (await create(api, f"{CORE}/services", {"type": "NodePort", "ports": ports})).body
    made["spec"]["ports"] = [{"name": "b", "port": 80}, {"name": "a", "port": 90}]
    replaced = (await api("PUT", f"{CORE}/services/a", made)).body
    assert [port["nodePort"] for port in replaced["spec"]["ports"]] == [30081, 30080]
