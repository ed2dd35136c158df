"""The fields of a pod one by one: what is refused, in upstream's words, and what a release does not know yet."""

from typing import Any

import pytest

from harness.kube_api.strategies import complaints, created, strategy


def pod(container: dict[str, Any] | None = None, **spec: Any) -> dict[str, Any]:
    return {
        "spec": {"containers": [{"name": "c", "image": "busybox"} | (container or {})], "serviceAccountName": "default"}
        | spec
    }


@pytest.mark.parametrize(
    ("obj", "complaint"),
    [
        (
            pod(volumes=[{"name": "v", "nfs": {"server": "a", "path": "b"}}]),
            'spec.volumes[0].nfs.path: Invalid value: "b": must be an absolute path',
        ),
        (
            pod(
                volumes=[
                    {"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": {"accessModes": ["ReadWriteOnce"]}}}}
                ]
            ),
            "spec.volumes[0].ephemeral.volumeClaimTemplate.spec.resources[storage]: Required value",
        ),
        (
            pod(
                volumes=[
                    {
                        "name": "v",
                        "downwardAPI": {"items": [{"path": "cpu", "resourceFieldRef": {"resource": "limits.cpu"}}]},
                    }
                ]
            ),
            "spec.volumes[0].downwardAPI.resourceFieldRef.containerName: Required value",
        ),
        (
            pod({"resizePolicy": [{"resourceName": "gpu", "restartPolicy": "NotRequired"}]}),
            'spec.containers[0].resizePolicy: Unsupported value: "gpu": supported values: "cpu", "memory"',
        ),
        (
            pod({"restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]}),
            "spec.containers[0].restartPolicy: Required value: must specify restartPolicy when restart rules are used",
        ),
        (
            pod({"lifecycle": {"preStop": {"sleep": {"seconds": 31}}}}),
            (
                "spec.containers[0].lifecycle.preStop.sleep: Invalid value: 31: must be non-negative and less than "
                "terminationGracePeriodSeconds (30)"
            ),
        ),
        (
            pod({"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}}),
            'spec.containers[0].resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1',
        ),
        (
            pod({"securityContext": {"procMount": "Unmasked"}}),
            (
                'spec.containers[0].securityContext.procMount: Invalid value: "Unmasked": `hostUsers` must be false '
                "to use `Unmasked`"
            ),
        ),
        (
            pod(securityContext={"fsGroupChangePolicy": "Sometimes"}),
            (
                'spec.securityContext.fsGroupChangePolicy: Unsupported value: "Sometimes": supported values: "Always", '
                '"OnRootMismatch"'
            ),
        ),
        (
            pod(securityContext={"appArmorProfile": {"type": "Localhost"}}),
            (
                "spec.securityContext.appArmorProfile.localhostProfile: Required value: must be set when AppArmor "
                "type is Localhost"
            ),
        ),
        (
            pod(securityContext={"sysctls": [{"name": "net.ipv4.tcp_syncookies", "value": "1"}]}, hostNetwork=True),
            (
                'spec.securityContext.sysctls[0].name: Invalid value: "net.ipv4.tcp_syncookies": may not be '
                "specified when 'hostNetwork' is true"
            ),
        ),
        (pod(os={"name": "plan9"}), 'spec.os: Unsupported value: "plan9": supported values: "linux", "windows"'),
    ],
)
def test_a_wrong_field_is_named(obj: dict[str, Any], complaint: str) -> None:
    assert complaints("pods", obj) == [complaint]


def test_a_field_whose_feature_is_off_is_as_if_it_had_not_been_sent() -> None:
    def stored(minor: int) -> dict[str, Any]:
        sent = {"restartPolicy": "Never", "lifecycle": {"stopSignal": "SIGUSR1"}}
        found: dict[str, Any] = created("pods", pod(sent, hostnameOverride="db"), minor)["spec"]
        return found

    before, now = stored(34), stored(37)
    assert "restartPolicy" not in before["containers"][0]
    assert "hostnameOverride" not in before
    assert now["containers"][0]["restartPolicy"] == "Never"
    assert now["hostnameOverride"] == "db"
    assert "lifecycle" not in now["containers"][0]


def test_a_volume_of_an_unknown_kind_goes_with_its_mounts() -> None:
    obj = pod(
        {"volumeMounts": [{"name": "i", "mountPath": "/i"}]}, volumes=[{"name": "i", "image": {"reference": "busybox"}}]
    )
    spec = created("pods", obj, 34)["spec"]
    assert (spec.get("volumes"), spec["containers"][0]["volumeMounts"]) == (None, [])


def test_what_will_not_work_is_warned_of() -> None:
    term = {"topologyKey": "kubernetes.io/hostname"}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    obj = created("pods", pod(affinity=affinity, volumes=[{"name": "v", "glusterfs": {"endpoints": "e", "path": "p"}}]))
    where = "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector"
    assert strategy("pods").warnings(obj) == [
        "spec.volumes[0].glusterfs: deprecated in v1.25, non-functional in v1.26+",
        f"{where}: a null labelSelector results in matching no pod",
    ]


def test_an_annotation_for_app_armor_is_its_field() -> None:
    prefix = "container.apparmor.security.beta.kubernetes.io"
    pod = {
        "metadata": {
            "name": "a",
            "namespace": "default",
            "uid": "u",
            "annotations": {f"{prefix}/a": "localhost/tight"},
        },
        "spec": {"containers": [{"name": "a", "image": "a"}]},
    }
    container = created("pods", pod)["spec"]["containers"][0]
    assert container["securityContext"]["appArmorProfile"] == {"type": "Localhost", "localhostProfile": "tight"}
    pod["metadata"]["annotations"] = {f"{prefix}/b": "unconfined"}
    assert complaints("pods", pod) == [f'metadata.annotations[{prefix}/b]: Invalid value: "b": container not found']
    pod["metadata"]["annotations"] = {f"{prefix}/a": "unconfined"}
    where = "spec.containers[0].securityContext.appArmorProfile.type"
    assert complaints("pods", pod) == [f"{where}: Forbidden: apparmor type in annotation and field must match"]
