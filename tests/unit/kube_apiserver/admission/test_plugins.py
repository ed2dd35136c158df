"""What admission adds and refuses."""

import random
from typing import Any

import pytest

from kubette.api.kinds import KINDS
from kubette.apimachinery.status import ApiError
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kube_apiserver import admission_plugins
from kubette.kube_apiserver.admission import nodes, optional, pod_tolerations
from kubette.kube_apiserver.admission.declared_features import NodeDeclaredFeatureValidator
from kubette.kube_apiserver.admission.defaults import newest_default
from kubette.kube_apiserver.admission.event_rate_limit import EventRateLimit
from kubette.kube_apiserver.admission.grants import OwnerReferencesPermissionEnforcement
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Chain, Operation, Plugin
from kubette.kube_apiserver.admission.namespace_lifecycle import NamespaceLifecycle
from kubette.kube_apiserver.admission.pods import DefaultTolerationSeconds, Priority, ServiceAccount, unmountable
from kubette.kube_apiserver.admission.runtime_class import RuntimeClass
from kubette.kube_apiserver.admission.storage_objects import PersistentVolumeClaimResize
from kubette.kube_apiserver.admission.topology_labels import PodTopologyLabels
from kubette.kube_apiserver.auth.interfaces import ALLOW, NO_OPINION, AuthzAttributes, Decision, UserInfo
from kubette.program_options.kube_apiserver import options as apiserver_options
from unit.kube_apiserver.auth.test_rbac import ALICE, Objects

KUBELET = UserInfo("system:node:node01", groups=("system:nodes",))


def obj(kind: str, name: str, namespace: str = "", **fields: Any) -> dict[str, Any]:
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def pod_create(spec: dict[str, Any], user: UserInfo = ALICE) -> AdmissionAttributes:
    body = obj("Pod", "web", "default", spec=spec)
    return AdmissionAttributes(Operation.create, "", "v1", "Pod", "pods", "", "default", "web", user, body)


async def test_a_pod_gets_its_account_token_and_tolerations() -> None:
    attrs = pod_create({"containers": [{"name": "c"}]})
    await ServiceAccount(Objects(obj("ServiceAccount", "default", "default")), random.Random(1)).admit(attrs)
    await DefaultTolerationSeconds(300, 300).admit(attrs)
    assert attrs.object is not None
    spec = attrs.object["spec"]
    assert spec["serviceAccountName"] == "default"
    assert spec["containers"][0]["volumeMounts"][0]["mountPath"] == "/var/run/secrets/kubernetes.io/serviceaccount"
    assert spec["volumes"][0]["projected"]["sources"][0]["serviceAccountToken"]["expirationSeconds"] == 3607
    assert {t["key"]: t["tolerationSeconds"] for t in spec["tolerations"]} == {
        "node.kubernetes.io/not-ready": 300,
        "node.kubernetes.io/unreachable": 300,
    }


async def test_a_missing_account_or_priority_class_is_named() -> None:
    with pytest.raises(
        ApiError, match='error looking up service account default/ghost: serviceaccount "ghost" not found'
    ):
        await ServiceAccount(Objects(), random.Random(1)).admit(
            pod_create({"serviceAccountName": "ghost", "containers": []})
        )
    with pytest.raises(ApiError, match="no PriorityClass with name gold was found"):
        await Priority(Objects()).admit(pod_create({"priorityClassName": "gold"}))


async def test_nothing_is_created_in_a_namespace_that_is_going() -> None:
    going = obj("Namespace", "default", status={"phase": "Terminating"})
    with pytest.raises(ApiError, match="because it is being terminated"):
        await NamespaceLifecycle(Objects(going), 38).admit(pod_create({}))
    with pytest.raises(ApiError) as missing:
        await NamespaceLifecycle(Objects(), 38).admit(pod_create({}))
    assert missing.value.code == 404
    delete = AdmissionAttributes(Operation.delete, "", "v1", "Namespace", "namespaces", "", "default", "default", ALICE)
    with pytest.raises(ApiError, match="this namespace may not be deleted"):
        await NamespaceLifecycle(Objects(), 38).admit(delete)


@pytest.mark.parametrize(
    ("label", "bad"),
    [
        ("kubernetes.io/hostname", False),
        ("node.kubernetes.io/flavour", False),
        ("example.com/mine", False),
        ("node-role.kubernetes.io/control-plane", True),
        ("node-restriction.kubernetes.io/fence", True),
        ("x.node-restriction.kubernetes.io/fence", True),
    ],
)
def test_labels_a_kubelet_may_set(label: str, bad: bool) -> None:
    assert nodes.forbidden_labels({label: "x"}) == ([label] if bad else [])


async def test_a_kubelet_creates_only_mirror_pods_of_its_own() -> None:
    restriction = nodes.NodeRestriction(Objects({"kind": "Node", "metadata": {"name": "node01", "uid": "1"}}))
    attrs = pod_create({"nodeName": "node01", "containers": []}, KUBELET)
    with pytest.raises(ApiError, match="can only create mirror pods"):
        await restriction.validate(attrs)
    assert attrs.object is not None
    attrs.object["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "x"}
    owner = {"apiVersion": "v1", "kind": "Node", "name": "node01", "uid": "1", "controller": True}
    attrs.object["metadata"]["ownerReferences"] = [owner]
    await restriction.validate(attrs)
    attrs.object["spec"]["nodeName"] = "node02"
    with pytest.raises(ApiError, match="can only create pods with spec.nodeName set to itself"):
        await restriction.validate(attrs)


async def test_a_runtime_class_brings_its_overhead_and_its_nodes() -> None:
    scheduling = {"nodeSelector": {"vm": "yes"}, "tolerations": [{"key": "vm", "operator": "Exists"}]}
    found = Objects(
        obj("RuntimeClasse", "vm", overhead={"podFixed": {"cpu": "100m"}}, scheduling=scheduling),
        obj("RuntimeClasse", "plain"),
    )
    attrs = pod_create(
        {"runtimeClassName": "vm", "overhead": {"cpu": "0.1"}, "nodeSelector": {"a": "b"}, "containers": []}
    )
    await RuntimeClass(found).admit(attrs)
    assert attrs.object is not None
    assert attrs.object["spec"] == {
        "runtimeClassName": "vm",
        "overhead": {"cpu": "100m"},
        "nodeSelector": {"a": "b", "vm": "yes"},
        "tolerations": [{"key": "vm", "operator": "Exists"}],
        "containers": [],
    }
    for spec, why in (
        ({"runtimeClassName": "ghost"}, 'pod rejected: RuntimeClass "ghost" not found'),
        (
            {"runtimeClassName": "vm", "overhead": {"cpu": "1"}},
            "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead",
        ),
        (
            {"runtimeClassName": "vm", "nodeSelector": {"vm": "no"}},
            r"conflict: runtimeClass.scheduling.nodeSelector\[vm\] = yes; pod.spec.nodeSelector",
        ),
    ):
        with pytest.raises(ApiError, match=why):
            await RuntimeClass(found).admit(pod_create(spec))
    with pytest.raises(ApiError, match="Pod Overhead set without corresponding RuntimeClass defined Overhead"):
        await RuntimeClass(found).validate(pod_create({"runtimeClassName": "plain", "overhead": {"cpu": "1"}}))


async def test_a_claim_grows_where_its_class_lets_it() -> None:
    classes = Objects(obj("StorageClasse", "fixed"), obj("StorageClasse", "growing", allowVolumeExpansion=True))

    async def grow(storage_class: str, phase: str, size: str = "2Gi") -> None:
        old, new = (
            obj(
                "PersistentVolumeClaim",
                "c",
                spec={"storageClassName": storage_class, "resources": {"requests": {"storage": s}}},
                status={"phase": phase},
            )
            for s in ("1Gi", size)
        )
        await PersistentVolumeClaimResize(classes).validate(
            AdmissionAttributes(
                Operation.update, "", "v1", "", "persistentvolumeclaims", "", "default", "c", ALICE, new, old
            )
        )

    await grow("growing", "Bound")
    await grow("fixed", "Pending", size="1Gi")
    with pytest.raises(ApiError, match="Only bound persistent volume claims can be expanded"):
        await grow("growing", "Pending")
    with pytest.raises(ApiError, match="only dynamically provisioned pvc can be resized"):
        await grow("fixed", "Bound")


def test_the_newest_default_is_taken_and_of_equals_the_first() -> None:
    def one(name: str, created: str, value: str = "true") -> dict[str, Any]:
        return {"metadata": {"name": name, "creationTimestamp": created, "annotations": {"default": value}}}

    found = [one("old", "2026-01-01"), one("b", "2026-01-02"), one("a", "2026-01-02"), one("no", "2026-01-03", "false")]
    assert newest_default(found, "default") == "a"
    assert newest_default([], "default") is None


async def test_there_is_one_default_priority() -> None:
    there = obj("PriorityClasse", "first", globalDefault=True, value=1)
    attrs = AdmissionAttributes(
        Operation.create, "scheduling.k8s.io", "v1", "PriorityClass", "priorityclasses", "", "", "second", ALICE, there
    )
    with pytest.raises(ApiError, match="PriorityClass first is already marked as default. Only one default can exist"):
        await Priority(Objects(there)).validate(attrs)


async def test_a_pod_learns_the_zone_of_its_node() -> None:
    node = obj("Node", "node01")
    node["metadata"]["labels"] = {
        "topology.kubernetes.io/zone": "a",
        "topology.kubernetes.io/region": "b",
        "other": "c",
    }
    binding = obj("Binding", "web", target={"kind": "Node", "name": "node01"})
    binding["metadata"]["labels"] = {"topology.kubernetes.io/region": "mine"}
    attrs = AdmissionAttributes(Operation.create, "", "v1", "Pod", "pods", "binding", "default", "web", ALICE, binding)
    await PodTopologyLabels(Objects(node)).admit(attrs)
    assert binding["metadata"]["labels"] == {
        "topology.kubernetes.io/zone": "a",
        "topology.kubernetes.io/region": "b",
    }


def test_an_account_may_name_the_secrets_of_its_pods() -> None:
    account = obj("ServiceAccount", "strict", secrets=[{"name": "known"}])
    pod = {
        "volumes": [{"name": "a", "secret": {"secretName": "known"}}, {"name": "b", "secret": {"secretName": "other"}}],
        "containers": [{"name": "c", "envFrom": [{"secretRef": {"name": "third"}}]}],
        "imagePullSecrets": [{"name": "known"}],
    }
    why = "is not allowed because service account strict does not reference that"
    assert list(unmountable(account, pod)) == [
        f'volume with secret.secretName="other" {why} secret',
        f'container c with envFrom referencing secret.secretName="third" {why} secret',
        f'imagePullSecrets[0].name="known" {why} imagePullSecret',
    ]


async def test_a_default_account_that_is_still_being_made_is_waited_for() -> None:
    class Late(Objects):
        asked = 0

        async def get(self, group: str, resource: str, namespace: str, name: str) -> dict[str, Any] | None:
            self.asked += 1
            return obj("ServiceAccount", name, namespace) if self.asked > 1 else None

    attrs = pod_create({"containers": []})
    await ServiceAccount(Late(), random.Random(1)).admit(attrs)
    assert attrs.object is not None
    assert attrs.object["spec"]["serviceAccountName"] == "default"


@pytest.mark.parametrize(
    ("plugin", "resource", "new", "old", "why"),
    [
        (
            optional.DenyServiceExternalIPs(),
            "services",
            {"externalIPs": ["a", "b"]},
            {"externalIPs": ["a"]},
            "Use of external IPs is denied",
        ),
        (
            optional.LimitPodHardAntiAffinityTopology(),
            "pods",
            {
                "affinity": {
                    "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}
                }
            },
            {},
            "has TopologyKey zone but only key kubernetes.io/hostname is allowed",
        ),
        (optional.AlwaysDeny(), "pods", {}, {}, "admission control is denying all modifications"),
    ],
)
async def test_optional_plugins_refuse(
    plugin: Plugin, resource: str, new: dict[str, Any], old: dict[str, Any], why: str
) -> None:
    def update(spec: dict[str, Any]) -> AdmissionAttributes:
        return AdmissionAttributes(
            Operation.update,
            "",
            "v1",
            "",
            resource,
            "",
            "default",
            "x",
            ALICE,
            obj("", "x", spec=spec),
            obj("", "x", spec=old),
        )

    assert plugin.handles(update(new))
    with pytest.raises(ApiError, match=why):
        await plugin.validate(update(new))
    if old:
        await plugin.validate(update(old))


async def test_optional_plugins_change_pods() -> None:
    namespace = obj("Namespace", "default")
    namespace["metadata"]["annotations"] = {"scheduler.alpha.kubernetes.io/node-selector": "env=test"}
    attrs = pod_create({"containers": [{"name": "c", "resources": {"requests": {"cpu": "1", "example.com/gpu": "1"}}}]})
    await optional.AlwaysPullImages().admit(attrs)
    await optional.ExtendedResourceToleration().admit(attrs)
    await optional.PodNodeSelector(Objects(namespace), None).admit(attrs)
    assert attrs.object is not None
    spec = attrs.object["spec"]
    assert spec["containers"][0]["imagePullPolicy"] == "Always"
    assert spec["tolerations"] == [{"key": "example.com/gpu", "operator": "Exists", "effect": "NoSchedule"}]
    assert spec["nodeSelector"] == {"env": "test"}
    with pytest.raises(ApiError, match="pod node label selector conflicts with its namespace node label selector"):
        await optional.PodNodeSelector(Objects(namespace), None).admit(
            pod_create({"nodeSelector": {"env": "production"}})
        )


async def test_a_namespace_says_what_its_pods_tolerate() -> None:
    namespace = obj("Namespace", "default")
    namespace["metadata"]["annotations"] = {
        pod_tolerations.DEFAULTS: '[{"key": "team", "operator": "Equal", "value": "a"}]',
        pod_tolerations.ALLOWED: (
            '[{"key": "team", "operator": "Exists"}, {"operator": "Exists", "effect": "NoExecute", '
            '"tolerationSeconds": 300}]'
        ),
    }
    plugin = pod_tolerations.PodTolerationRestriction(Objects(namespace), None)
    attrs = pod_create(
        {"tolerations": [{"key": "x", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}]}
    )
    await plugin.admit(attrs)
    await plugin.validate(attrs)
    assert attrs.object is not None
    assert len(attrs.object["spec"]["tolerations"]) == 2
    for bad in (
        {"operator": "Exists"},
        {"key": "x", "operator": "Exists", "effect": "NoExecute"},
        {"key": "other", "value": "a"},
    ):
        with pytest.raises(ApiError, match="conflict with its namespace whitelist"):
            await plugin.validate(pod_create({"tolerations": [bad]}))


async def test_who_names_an_owner_needs_rights_on_both() -> None:
    class Clerk:
        """May do what is asked of config maps only."""

        async def authorize(self, attrs: AuthzAttributes) -> Decision:
            return ALLOW if attrs.resource == "configmaps" else NO_OPINION

    plugin = OwnerReferencesPermissionEnforcement(Clerk(), lambda: KINDS)

    async def own(resource: str, **owner: Any) -> None:
        new, old = obj("", "x"), obj("", "x")
        new["metadata"]["ownerReferences"] = [
            {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d", "uid": "u", **owner}
        ]
        await plugin.validate(
            AdmissionAttributes(Operation.update, "", "v1", "", resource, "", "default", "x", ALICE, new, old)
        )

    await own("configmaps")
    with pytest.raises(ApiError, match="cannot set an ownerRef on a resource you can't delete"):
        await own("secrets")
    with pytest.raises(
        ApiError,
        match="cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on",
    ):
        await own("configmaps", blockOwnerDeletion=True)


class Standing:
    """A clock that is moved by hand."""

    now = 0.0

    def monotonic(self) -> float:
        return self.now

    def wall(self) -> float:
        return self.now


async def test_events_have_a_rate() -> None:
    clock, head = Standing(), {"apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration"}
    plugin = EventRateLimit({**head, "limits": [{"type": "Namespace", "qps": 1, "burst": 2}]}, clock)

    async def write(namespace: str) -> None:
        attrs = AdmissionAttributes(
            Operation.create, "", "v1", "Event", "events", "", namespace, "e", ALICE, obj("Event", "e")
        )
        assert plugin.handles(attrs)
        await plugin.validate(attrs)

    for namespace in ("a", "a", "b"):
        await write(namespace)
    with pytest.raises(ApiError, match="limit reached on type Namespace for key a"):
        await write("a")
    clock.now = 1.0
    await write("a")
    for limits, why in (
        ([], "limits: Invalid value: null: must not be empty"),
        ([{"type": "Server", "qps": 1}], r"limits\[0\].burst: Invalid value: 0: must be pos"),
    ):
        with pytest.raises(StartupError, match=why):
            EventRateLimit({**head, "limits": limits}, clock)


def build(*argv: str, release: str = "v1.37.0") -> Chain:
    class Nobody:
        async def authorize(self, attrs: object) -> Any: ...

    options = apiserver_options.flag_set().parse(argv)
    unused: Any = None
    return admission_plugins.build(
        Objects(),
        Objects(),
        Nobody(),
        None,
        options,
        FeatureGates(release),
        37,
        Registry(),
        webhooks=unused,
        catalogue=unused,
        ensure=unused,
    )


def test_flags_and_releases_say_which_plugins_are_on() -> None:
    assert [plugin.name for plugin in build().plugins] == [
        "RBACEscalationCheck",
        "DeviceAdminAccess",
        "ClaimStatusAccess",
        "PodCertificateSigning",
        "ParamAccess",
        "CreateOnUpdate",
        *(
            "NamespaceLifecycle",
            "LimitRanger",
            "ServiceAccount",
            "TaintNodesByCondition",
            "PodSecurity",
            "Priority",
            "DefaultTolerationSeconds",
        ),
        *(
            "DefaultStorageClass",
            "StorageObjectInUseProtection",
            "PersistentVolumeClaimResize",
            "RuntimeClass",
            "CertificateApproval",
        ),
        *(
            "CertificateSigning",
            "ClusterTrustBundleAttest",
            "CertificateSubjectRestriction",
            "DefaultIngressClass",
            "PodTopologyLabels",
            "NodeDeclaredFeatureValidator",
        ),
        *(
            "PodResizeValidator",
            "MutatingAdmissionPolicy",
            "MutatingAdmissionWebhook",
            "ValidatingAdmissionPolicy",
            "ValidatingAdmissionWebhook",
            "ResourceQuota",
        ),
    ]
    changed = {
        plugin.name
        for plugin in build(
            "--enable-admission-plugins=NodeRestriction", "--disable-admission-plugins=PodSecurity"
        ).plugins
    }
    assert "NodeRestriction" in changed
    assert "PodSecurity" not in changed
    assert "PodTopologyLabels" not in {plugin.name for plugin in build(release="v1.34.0").plugins}
    build(
        "--enable-admission-plugins=NamespaceLifecycle,MutatingAdmissionWebhook,ValidatingAdmissionWebhook,"
        "ResourceQuota"
    )


async def test_a_resize_needs_the_feature_that_its_node_declares() -> None:
    feature = "InPlacePodLevelResourcesVerticalScaling"
    nodes = Objects(obj("Node", "old"), obj("Node", "new", status={"declaredFeatures": [feature]}))

    async def resize(node: str) -> None:
        attrs = pod_create({"nodeName": node, "resources": {"limits": {"cpu": "2"}}})
        attrs.old_object = {"spec": {"nodeName": node, "resources": {"limits": {"cpu": "1"}}}}
        await NodeDeclaredFeatureValidator(nodes).validate(attrs)

    await resize("new")
    with pytest.raises(ApiError, match=f'requires features {feature} which are not available on node "old"'):
        await resize("old")


async def test_an_ephemeral_container_may_use_only_the_secrets_that_its_account_lists() -> None:
    account = obj("ServiceAccount", "default", "default", secrets=[{"name": "own"}])
    account["metadata"]["annotations"] = {"kubernetes.io/enforce-mountable-secrets": "true"}
    containers = [{"name": name, "envFrom": [{"secretRef": {"name": name}}]} for name in ("own", "other")]
    attrs = pod_create({"serviceAccountName": "default", "ephemeralContainers": containers})
    attrs.operation = Operation.update
    attrs.subresource = "ephemeralcontainers"
    with pytest.raises(ApiError, match="ephemeral container other with envFrom"):
        await Chain([ServiceAccount(Objects(account), random.Random())]).validate(attrs)


async def test_a_webhook_that_has_the_last_word_cannot_name_a_missing_account() -> None:
    class Webhook(Plugin):
        async def admit(self, attrs):
            attrs.object["spec"]["serviceAccountName"] = "missing"

    accounts = Objects(obj("ServiceAccount", "default", "default"))
    chain = Chain([ServiceAccount(accounts, random.Random()), Webhook()])
    attrs = pod_create({})
    await chain.admit(attrs)
    with pytest.raises(ApiError, match='serviceaccount "missing" not found'):
        await chain.validate(attrs)
