"""The kubelet refuses a static pod with a mistake, in upstream's words."""

import pytest

from kubette.kubelet.sources import static_pods


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        ({"command": ["sleep", 9]}, "number into Go struct field Container.spec.containers.command of type string"),
        ({"volumeMounts": [{"name": "a", "mountPath": "/a"}]}, 'volumeMounts[0].name: Not found: "a"'),
        ({"imagePullPolicy": "never"}, 'imagePullPolicy: Unsupported value: "never"'),
        ({"resources": {"limits": {"memory": "1GB"}}}, "couldn't parse as pod("),
        ({"securityContext": {"runAsUser": "0"}}, "SecurityContext.spec.containers.securityContext.runAsUser of type"),
        ({"livenessProbe": {}}, "livenessProbe: Required value: must specify a handler type"),
        ({"livenessProbe": {"httpGet": {"port": "6443"}}}, 'httpGet.port: Invalid value: "6443": must contain'),
        ({"ports": [{"containerPort": 70000}]}, "containerPort: Invalid value: 70000: must be between 1 and 65535"),
        ({"resources": {"requests": {"cpu": 2}, "limits": {"cpu": 1}}}, "less than or equal to cpu limit of 1"),
    ],
)
def test_a_mistake_in_a_container_is_named(mistake: dict, words: str) -> None:
    document = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "web", "image": "nginx", **mistake}]}}
    with pytest.raises(static_pods.InvalidManifest) as refused:
        static_pods.from_manifest(document, "/web.yaml", "node01", "now")
    assert words in str(refused.value)


def static(container=(), **spec):
    containers = [{"name": "web", "image": "nginx", **dict(container)}]
    document = {"metadata": {"name": "web"}, "spec": {"containers": containers, **spec}}
    return static_pods.from_manifest(document, "/web.yaml", "node01", "now")["spec"]


def test_a_mistake_in_the_spec_is_named():
    for words, spec in {
        "restartPolicy: Unsupported": {"restartPolicy": "Often"},
        "hostPath.path: Required": {"volumes": [{"name": "v", "hostPath": {}}]},
        "hostPath.type: Unsupported": {"volumes": [{"name": "v", "hostPath": {"path": "/", "type": "Folder"}}]},
        "dnsPolicy: Unsupported": {"dnsPolicy": "Bad"},
        "nodeName: Forbidden": {"schedulingGates": [{"name": "a"}]},
        "name: Required": {"volumes": [{}]},
        "name: Duplicate": {"volumes": [{"name": "v"}] * 2},
        "mountPath: Required": {"container": {"volumeMounts": [{"name": "v"}]}},
        "image: Required": {"container": {"image": ""}},
    }.items():
        with pytest.raises(static_pods.InvalidManifest, match=words):
            static(**spec)


def test_a_good_manifest_gets_the_defaults_of_the_api():
    given = {
        "ports": [{"containerPort": 80}],
        "resources": {"limits": {"cpu": "1"}},
        "env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "volumeMounts": [{"name": "v", "mountPath": "/v"}],
    }
    volumes = [{"name": "v", "hostPath": {"path": "/"}}, {"name": "d", "downwardAPI": {}}]
    spec = static(given, volumes=volumes, hostNetwork=True, priorityClassName="system-cluster-critical")
    [web] = spec.pop("containers")
    assert web["ports"] == [{"containerPort": 80, "hostPort": 80, "protocol": "TCP"}]
    assert web["resources"]["requests"] == {"cpu": "1"}
    assert web["env"][0]["valueFrom"]["fieldRef"]["apiVersion"] == "v1"
    defaults = {"imagePullPolicy": "Always", "terminationMessagePolicy": "File"}
    assert web.items() >= (defaults | {"terminationMessagePath": "/dev/termination-log"}).items()
    assert spec == {
        "volumes": [
            {"name": "v", "hostPath": {"path": "/", "type": ""}},
            {"name": "d", "downwardAPI": {"defaultMode": 0o644}},
        ],
        "hostNetwork": True,
        "priorityClassName": "system-cluster-critical",
        "nodeName": "node01",
        "tolerations": [{"effect": "NoExecute", "operator": "Exists"}],
        "restartPolicy": "Always",
        "dnsPolicy": "ClusterFirst",
        "terminationGracePeriodSeconds": 30,
        "enableServiceLinks": True,
        "schedulerName": "default-scheduler",
        "securityContext": {},
    }
