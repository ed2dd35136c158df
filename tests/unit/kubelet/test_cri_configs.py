"""What each field of a pod changes in the configuration of its sandbox and of its container."""

import pytest
from google.protobuf import json_format

from kubette.kubelet.containers import container_config
from kubette.kubelet.containers.container_config import BindMount, ContainerInputs, NodeFacts
from kubette.kubelet.containers.network_files import Dns
from kubette.kubelet.decisions import app_armor
from kubette.kubelet.decisions.environment import InvalidEnvironment

from .builders import container, pod, sidecar


def flattened(value, path=""):
    if not isinstance(value, dict):
        return {path.removeprefix(".linux").removeprefix(".securityContext").lstrip("."): value}
    found = {}
    for key, inner in value.items():
        found |= flattened(inner, f"{path}.{key}")
    return found


def difference(plain, changed):
    """Return the fields that differ. None is the field's zero value."""
    old, new = (flattened(json_format.MessageToDict(one)) for one in (plain, changed))
    return {key: new.get(key) for key in old | new if old.get(key) != new.get(key)}


def of_container(spec=(), node=(), inputs=(), **fields):
    web = container("web", **fields)
    given = ContainerInputs("sha256:1", 0, {"A": "1"}, **dict(inputs))
    return container_config.container_config(
        pod(web, **dict(spec)), web, given, NodeFacts(memory_capacity=1000, **dict(node))
    )


def secure(**fields):
    return {"securityContext": fields}


def test_fields_reach_the_sandbox():
    def of_sandbox(**spec):
        return container_config.sandbox_config(pod(**spec), 0, Dns(), NodeFacts(cgroup_driver="systemd"))

    port = {"containerPort": 53, "hostPort": 54, "protocol": "UDP"}
    serving = {"containers": [container("web", ports=[port | {"hostIP": "::1"}])]}
    assert of_sandbox().linux.cgroup_parent == "kubepods-besteffort-pod1234.slice"
    for spec, expected in [
        (serving, {"portMappings": [port | {"hostIp": "::1"}]}),
        (serving | {"hostNetwork": True}, {"hostname": None, "namespaceOptions.network": "NODE"}),
        ({"hostPID": True, "hostIPC": True}, {"namespaceOptions.pid": "NODE", "namespaceOptions.ipc": "NODE"}),
        ({"shareProcessNamespace": True}, {"namespaceOptions.pid": None}),
        ({"hostnameOverride": "own", "hostname": "other"}, {"hostname": "own"}),
        ({"init": [container("init", **secure(privileged=True))]}, {"privileged": True}),
        (secure(runAsUser=1, runAsGroup=2), {"runAsUser.value": "1", "runAsGroup.value": "2"}),
        (secure(fsGroup=0, supplementalGroups=[4]), {"supplementalGroups": ["0", "4"]}),
        (secure(supplementalGroupsPolicy="Strict"), {"supplementalGroupsPolicy": "Strict"}),
        (secure(sysctls=[{"name": "net/a.b", "value": "1"}]), {"sysctls.net.a/b": "1"}),
    ]:
        assert difference(of_sandbox(), of_sandbox(**spec)) == expected


def test_fields_reach_the_container():
    unmasked = {"maskedPaths": None, "readonlyPaths": None}
    streams = {"stdin": True, "stdinOnce": True, "tty": True, "workingDir": "/w"}
    local = {"type": "Localhost", "localhostProfile": "p"}
    paths = {"hostPath": "/h", "containerPath": "/c"}
    for fields, expected in [
        (streams, streams),
        ({"command": ["$(A)"], "args": ["$$(A)", "$(B)"]}, {"command": ["1"], "args": ["$(A)", "$(B)"]}),
        ({"lifecycle": {"stopSignal": "SIGRTMIN+1"}}, {"stopSignal": "SIGNAL_SIGRTMINPLUS1"}),
        ({"ports": [{"name": "p"}]}, {"annotations.io.kubernetes.container.ports": '[{"name": "p"}]'}),
        ({"spec": {"terminationGracePeriodSeconds": 0}}, {"annotations.io.kubernetes.pod.terminationGracePeriod": "0"}),
        (secure(privileged=True), unmasked | {"privileged": True}),
        (secure(procMount="Unmasked"), unmasked),
        (secure(allowPrivilegeEscalation=True), {}),
        (secure(allowPrivilegeEscalation=False), {"noNewPrivs": True}),
        (secure(readOnlyRootFilesystem=True), {"readonlyRootfs": True}),
        (secure(capabilities={"add": ["KILL"]}), {"capabilities.addCapabilities": ["KILL"]}),
        (secure(capabilities={"drop": ["ALL"]}), {"capabilities.dropCapabilities": ["ALL"]}),
        (secure(appArmorProfile=local), {"apparmor.profileType": "Localhost", "apparmor.localhostRef": "p"}),
        (
            secure(seccompProfile=local),
            {"seccomp.profileType": "Localhost", "seccomp.localhostRef": "/var/lib/kubelet/seccomp/p"},
        ),
        ({"node": {"seccomp_default": True}}, {"seccomp.profileType": None}),
        ({"node": {"seccomp_default": True}, **secure(seccompProfile={"type": "Unconfined"})}, {}),
        ({"node": {"oom_kills_container": True}}, {"resources.unified.memory.oom.group": "1"}),
        ({"spec": secure(runAsUser=1), "inputs": {"image_uid": 3}, **secure(runAsUser=2)}, {"runAsUser.value": "2"}),
        ({"spec": secure(runAsGroup=1, fsGroup=2)}, {"runAsGroup.value": "1", "supplementalGroups": ["2"]}),
        ({"inputs": {"image_uid": 3}}, {"runAsUser.value": "3"}),
        ({"inputs": {"image_user": "www"}}, {"runAsUsername": "www"}),
        ({"inputs": {"mounts": [BindMount("/h", "/c")]}}, {"mounts": [paths]}),
        (
            {"inputs": {"mounts": [BindMount("/h", "/c", True, is_device=True)]}},
            {"devices": [paths | {"permissions": "r"}]},
        ),
    ]:
        assert difference(of_container(), of_container(**fields)) == expected


def test_resources_become_shares_a_quota_a_memory_limit_and_an_oom_score():
    whole = {"cpu": "2", "memory": "100"}
    small = {"requests": {"memory": "100"}}
    for fields, expected in [
        ({}, (2, 0, 0, 1000)),
        ({"resources": {"requests": whole, "limits": whole}}, (2048, 200_000, 100, -997)),
        ({"resources": {"requests": {"cpu": "1"}, "limits": whole}}, (1024, 200_000, 100, 999)),
        ({"resources": {"limits": {"cpu": "1m"}}}, (2, 1000, 0, 999)),
        ({"resources": {"requests": {"memory": "1000"}}}, (2, 0, 0, 3)),
        (
            {"resources": small, "spec": {"resources": {"requests": {"memory": "300"}, "limits": {"cpu": "1"}}}},
            (1024, 100_000, 0, 700),
        ),
        ({"spec": {"priority": 2_000_001_000, "priorityClassName": "system-node-critical"}}, (2, 0, 0, -997)),
        ({"spec": {"priority": 2_000_000_000}}, (2, 0, 0, 1000)),
    ]:
        found = of_container(**fields).linux.resources
        assert (found.cpu_shares, found.cpu_quota, found.memory_limit_in_bytes, found.oom_score_adj) == expected
    init = [sidecar("proxy"), container("init")]
    web = pod(container("web", resources=small), init=init)
    scores = [container_config.linux_resources(web, one, NodeFacts(memory_capacity=1000)).oom_score_adj for one in init]
    assert scores == [900, 999]


def test_run_as_non_root_needs_a_number_other_than_zero():
    def verify(user, image_uid, image_user):
        web = container("web", **secure(runAsUser=user))
        container_config.verify_run_as_non_root(pod(web, **secure(runAsNonRoot=True)), web, image_uid, image_user)

    verify(1, 0, "")
    verify(None, 1, "")
    for words, users in {
        "breaks non-root": (0, 1, ""),
        "as root": (None, 0, ""),
        "non-numeric": (None, None, "www"),
    }.items():
        with pytest.raises(InvalidEnvironment, match=words):
            verify(*users)


def test_an_app_armor_annotation_wins_over_the_pods_profile():
    web = pod(**secure(appArmorProfile={"type": "Unconfined"}))
    for text, kind in {"": "Unconfined", "runtime/default": "RuntimeDefault", "localhost/p": "Localhost"}.items():
        web["metadata"]["annotations"] = {"container.apparmor.security.beta.kubernetes.io/web": text}
        assert app_armor.profile_of(web, container("web"))["type"] == kind
        assert app_armor.is_required(web) == bool(text)
