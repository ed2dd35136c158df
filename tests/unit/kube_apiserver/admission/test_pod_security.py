"""The Pod Security Standards: what each check says, and what the plugin makes of it."""

import json
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.admission import configuration
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation
from kubette.kube_apiserver.admission.pod_security import checks, policy
from kubette.kube_apiserver.admission.pod_security.plugin import PodSecurity
from kubette.kube_apiserver.admission.pod_security.policy import PREFIX, Policy, Standard
from kubette.kube_apiserver.auth.interfaces import UserInfo
from unit.kube_apiserver.auth.test_rbac import ALICE, Objects

GOOD = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}


def spec(*contexts: Object, **fields: Any) -> Object:
    """A pod of containers a, b, … with these security contexts."""
    return {
        "containers": [
            {"name": name, "securityContext": context} for name, context in zip("abcdef", contexts, strict=False)
        ],
        **fields,
    }


def said(level: str, pod: Object, minor: int | None = None, release: int = 34, **metadata: Any) -> str:
    return ", ".join(map(str, checks.violations(Standard(level, minor), release, metadata, pod)))


def test_a_pod_as_upstream_recommends_it_is_allowed_everywhere() -> None:
    assert [said(level, spec(GOOD, GOOD)) for level in policy.LEVELS] == ["", "", ""]


@pytest.mark.parametrize(
    ("pod", "sentence"),
    [
        (spec({}, hostNetwork=True, hostIPC=True), "host namespaces (hostNetwork=true, hostIPC=true)"),
        (
            spec({"privileged": True}, {}, {"privileged": True}),
            'privileged (containers "a", "c" must not set securityContext.privileged=true)',
        ),
        (
            spec({"capabilities": {"add": ["NET_RAW", "CHOWN"]}}),
            'non-default capabilities (container "a" must not include "NET_RAW" in securityContext.capabilities.add)',
        ),
        (
            spec({}, volumes=[{"name": "v", "hostPath": {"path": "/"}}, {"name": "w", "emptyDir": {}}]),
            'hostPath volumes (volume "v")',
        ),
        (
            {"containers": [{"name": "a", "ports": [{"hostPort": 90}, {"hostPort": 80}, {"containerPort": 1}]}]},
            'hostPort (container "a" uses hostPorts 80, 90)',
        ),
        (
            {
                "containers": [
                    {
                        "name": "a",
                        "livenessProbe": {"httpGet": {"host": "10.0.0.1"}},
                        "lifecycle": {"preStop": {"tcpSocket": {"host": "b"}}},
                    }
                ]
            },
            'probe or lifecycle host (container "a" uses probe or lifecycle hosts "10.0.0.1", "b")',
        ),
        (
            spec({"procMount": "Unmasked"}),
            'procMount (container "a" must not set securityContext.procMount to "Unmasked")',
        ),
        (
            spec({"seLinuxOptions": {"type": "spc_t", "user": "u"}}, securityContext={"seLinuxOptions": {"role": "r"}}),
            (
                'seLinuxOptions (pod and container "a" set forbidden securityContext.seLinuxOptions: type "spc_t"; '
                "user may not be set; role may not be set)"
            ),
        ),
        (
            spec(
                {"seccompProfile": {"type": "Unconfined"}}, securityContext={"seccompProfile": {"type": "Unconfined"}}
            ),
            'seccompProfile (pod and container "a" must not set securityContext.seccompProfile.type to "Unconfined")',
        ),
        (
            spec({"appArmorProfile": {"type": "Unconfined"}}),
            'forbidden AppArmor profile (container "a" must not set AppArmor profile type to "Unconfined")',
        ),
        (
            spec({}, securityContext={"sysctls": [{"name": "kernel.msgmax"}, {"name": "net.ipv4.tcp_rmem"}]}),
            "forbidden sysctls (kernel.msgmax)",
        ),
        (
            spec({}, securityContext={"windowsOptions": {"hostProcess": True}}),
            "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)",
        ),
    ],
)
def test_what_baseline_forbids(pod: Object, sentence: str) -> None:
    assert said("baseline", pod) == sentence


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (
            {"allowPrivilegeEscalation": None},
            'allowPrivilegeEscalation != false (container "a" must set securityContext.allowPrivilegeEscalation=false)',
        ),
        (
            {"capabilities": {"add": ["KILL", "NET_BIND_SERVICE"]}},
            'unrestricted capabilities (container "a" must set securityContext.capabilities.drop=["ALL"]; '
            'container "a" must not include "KILL" in securityContext.capabilities.add)',
        ),
        (
            {"runAsNonRoot": None},
            'runAsNonRoot != true (pod or container "a" must set securityContext.runAsNonRoot=true)',
        ),
        (
            {"runAsNonRoot": False},
            'runAsNonRoot != true (container "a" must not set securityContext.runAsNonRoot=false)',
        ),
        ({"runAsUser": 0}, 'runAsUser=0 (container "a" must not set runAsUser=0)'),
        (
            {"seccompProfile": None},
            (
                'seccompProfile (pod or container "a" must set securityContext.seccompProfile.type to '
                '"RuntimeDefault" or "Localhost")'
            ),
        ),
    ],
)
def test_what_restricted_forbids_beyond_it(change: Object, sentence: str) -> None:
    assert said("restricted", spec(GOOD | change)) == sentence
    assert said("baseline", spec(GOOD | change)) == ""


def test_restricted_takes_volumes_that_are_the_pods_own() -> None:
    volumes = [{"name": "a", "nfs": {}}, {"name": "b", "hostPath": {}}, {"name": "c", "secret": {}}, {"name": "d"}]
    assert said("restricted", spec(GOOD, volumes=volumes)) == (
        'restricted volume types (volumes "a", "b" use restricted volume types "hostPath", "nfs")'
    )


def test_a_namespace_may_ask_for_the_standards_of_an_older_release() -> None:
    tuned = spec({}, securityContext={"sysctls": [{"name": "net.ipv4.tcp_rmem"}]})
    assert said("baseline", tuned, minor=31) == "forbidden sysctls (net.ipv4.tcp_rmem)"
    assert said("baseline", tuned, minor=99, release=31) == "forbidden sysctls (net.ipv4.tcp_rmem)"
    unmasked = spec(GOOD | {"procMount": "Unmasked", "runAsNonRoot": None}, hostUsers=False)
    assert said("baseline", unmasked, release=34).startswith("procMount")
    assert said("baseline", unmasked, release=35) == ""
    assert (
        said("restricted", unmasked, release=35)
        == 'procMount (container "a" must not set securityContext.procMount to "Unmasked")'
    )
    old = {"seccomp.security.alpha.kubernetes.io/pod": "unconfined"}
    assert said("baseline", spec({}), minor=18, annotations=old) == (
        'seccompProfile (forbidden annotation seccomp.security.alpha.kubernetes.io/pod="unconfined")'
    )


def test_labels_say_what_holds() -> None:
    found, faults = policy.of_labels({PREFIX + "enforce": "restricted", PREFIX + "enforce-version": "v1.30"}, Policy())
    assert faults == []
    assert str(found.enforce) == str(found.warn) == "restricted:v1.30", "who is strict is warned as strictly"
    assert str(found.audit) == "privileged:latest"
    found, faults = policy.of_labels(
        {PREFIX + "enforce": "foo", PREFIX + "audit": "bar", PREFIX + "warn-version": "1.2"}, Policy()
    )
    assert [standard.level for standard in found] == ["restricted", "privileged", "privileged"]
    assert list(map(str, faults)) == [
        f'metadata.labels[{PREFIX}enforce]: Invalid value: "foo": must be one of privileged, baseline, restricted',
        f'metadata.labels[{PREFIX}audit]: Invalid value: "bar": must be one of privileged, baseline, restricted',
        f'metadata.labels[{PREFIX}warn-version]: Invalid value: "1.2": must be "latest" or "v1.x"',
    ]


# -- the plugin


def namespace(**levels: str) -> Object:
    return {
        "kind": "Namespace",
        "metadata": {"name": "shop", "labels": {PREFIX + mode: level for mode, level in levels.items()}},
    }


def pod(name: str, owner: str = "", **fields: Any) -> Object:
    owners = [{"uid": owner, "controller": True}] if owner else []
    return {
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "ownerReferences": owners},
        "spec": spec({}, **fields),
    }


def write(
    obj: Object, old: Object | None = None, resource: str = "pods", group: str = "", user: UserInfo = ALICE
) -> AdmissionAttributes:
    operation = Operation.create if old is None else Operation.update
    return AdmissionAttributes(
        operation, group, "v1", obj["kind"], resource, "", "shop", obj["metadata"]["name"], user, obj, old
    )


def plugin(*objects: Object, **config: Any) -> PodSecurity:
    document = {"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration", **config}
    return PodSecurity(Objects(*objects), 34, document if config else None, Registry())


async def admitted(admission: PodSecurity, attrs: AdmissionAttributes) -> tuple[list[str], dict[str, str]]:
    """The warnings and the annotations of the audit."""
    notes: dict[str, str] = {}
    attrs.record = notes.__setitem__
    assert admission.handles(attrs)
    await admission.validate(attrs)
    return attrs.warnings, {key.removeprefix(PREFIX): value for key, value in notes.items()}


async def test_a_pod_is_refused_warned_of_and_recorded() -> None:
    bad, why = pod("web", hostNetwork=True), "host namespaces (hostNetwork=true)"
    with pytest.raises(ApiError) as refused:
        await admitted(plugin(namespace(enforce="baseline")), write(bad))
    assert refused.value.message == f'pods "web" is forbidden: violates PodSecurity "baseline:latest": {why}'
    warnings, notes = await admitted(plugin(namespace(audit="baseline", warn="baseline")), write(bad))
    assert warnings == [f'would violate PodSecurity "baseline:latest": {why}']
    assert notes == {"enforce-policy": "privileged:latest", "audit-violations": warnings[0]}


async def test_a_template_is_warned_of_and_not_refused() -> None:
    deployment = {"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": pod("", hostPID=True)}}
    warnings, _ = await admitted(
        plugin(namespace(enforce="baseline")), write(deployment, resource="deployments", group="apps")
    )
    assert warnings == ['would violate PodSecurity "baseline:latest": host namespaces (hostPID=true)']


async def test_an_update_that_brings_no_image_is_not_looked_at() -> None:
    strict, old, new = plugin(namespace(enforce="restricted")), pod("web"), pod("web")
    await admitted(strict, write(new, old))
    new["spec"]["containers"][0]["image"] = "other"
    with pytest.raises(ApiError, match="violates PodSecurity"):
        await admitted(strict, write(new, old))


async def test_exemptions_are_by_user_namespace_and_runtime_class() -> None:
    bad, strict = pod("web", hostPID=True, runtimeClassName="vm"), {"defaults": {"enforce": "restricted"}}
    for field, names, reason in (
        ("usernames", "alice", "user"),
        ("namespaces", "shop", "namespace"),
        ("runtimeClasses", "vm", "runtimeClass"),
    ):
        _, notes = await admitted(plugin(namespace(), exemptions={field: [names]}, **strict), write(bad))
        assert notes == {"exempt": reason}
    with pytest.raises(ApiError, match='violates PodSecurity "restricted:latest"'):
        await admitted(plugin(namespace(), **strict), write(bad))


async def test_a_stricter_namespace_names_the_pods_that_are_there() -> None:
    there = [pod("b", "rs", hostPID=True), pod("a", "rs", hostPID=True), pod("c", hostIPC=True, hostPID=True), pod("d")]
    warnings, _ = await admitted(plugin(*there), write(namespace(enforce="baseline"), namespace(), "namespaces"))
    assert warnings == [
        'existing pods in namespace "shop" violate the new PodSecurity enforce level "baseline:latest"',
        "a (and 2 other pods): host namespaces",
    ]
    relaxed, _ = await admitted(
        plugin(*there), write(namespace(enforce="baseline"), namespace(enforce="restricted"), "namespaces")
    )
    assert relaxed == []


async def test_wrong_labels_are_refused_unless_they_were_there() -> None:
    with pytest.raises(ApiError) as refused:
        await admitted(plugin(), write(namespace(enforce="foo"), resource="namespaces"))
    assert refused.value.code == 422
    await admitted(plugin(), write(namespace(enforce="foo"), namespace(enforce="foo"), "namespaces"))
    exempt = plugin(exemptions={"namespaces": ["shop"]})
    warnings, _ = await admitted(exempt, write(namespace(enforce="baseline"), resource="namespaces"))
    assert warnings == [
        'namespace "shop" is exempt from Pod Security, and the policy (enforce=baseline:latest) will be ignored'
    ]


@pytest.mark.parametrize(
    ("config", "why"),
    [
        (
            {"defaults": {"enforce": "foo"}},
            "PodSecurity configuration error: enforce: must be one of privileged, baseline, restricted",
        ),
        (
            {"exemptions": {"usernames": ["", "a", "a"]}},
            (
                'PodSecurity invalid: [exemptions.usernames[0]: Invalid value: "": username must not be empty, '
                'exemptions.usernames[2]: Duplicate value: "a"]'
            ),
        ),
        ({"foo": 1}, 'strict decoding error: unknown field "foo"'),
        (
            {"defaults": {"enforce": 1}},
            "json: cannot unmarshal number into Go struct field PodSecurityDefaults.defaults.enforce of type string",
        ),
    ],
)
def test_a_wrong_configuration_ends_the_start_with_its_cause(config: Object, why: str) -> None:
    with pytest.raises(StartupError) as refused:
        plugin(**config)
    assert str(refused.value).endswith(why)


def test_a_plugins_document_stands_in_the_file_or_beside_it(tmp_path: Path) -> None:
    file, head = (
        tmp_path / "admission.yaml",
        {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration"},
    )
    (tmp_path / "quota.yaml").write_text("kind: Q\n")
    entries = [
        {"name": "PodSecurity", "configuration": {"kind": "P"}},
        {"name": "ResourceQuota", "path": "quota.yaml"},
        {"name": "LimitRanger"},
    ]
    file.write_text(json.dumps({**head, "plugins": entries}))
    assert configuration.read(str(file)) == {"PodSecurity": {"kind": "P"}, "ResourceQuota": {"kind": "Q"}}
    file.write_text(json.dumps({**head, "bla": 1}))
    with pytest.raises(StartupError, match='failed to read plugin config: strict decoding error: unknown field "bla"'):
        configuration.read(str(file))
    with pytest.raises(StartupError, match="no such file or directory"):
        configuration.read(str(tmp_path / "none.yaml"))
