"""A container's variables, from every source."""

import base64

import pytest

from kubette.kubelet.containers import env_files
from kubette.kubelet.decisions import environment

from .builders import container, pod

CONFIGMAP = {"metadata": {"name": "cm"}, "data": {"key": "value"}}
SECRET = {"metadata": {"name": "sec"}, "data": {"pw": base64.b64encode(b"hunter2").decode()}}
OBJECTS = {("configmaps", "cm"): CONFIGMAP, ("secrets", "sec"): SECRET, ("configmaps", "none"): None}


def make(spec: dict, services: dict[str, str] | None = None) -> dict[str, str]:
    a_pod = pod(spec)
    a_pod["status"] = {"podIP": "10.0.0.1"}
    return environment.make_environment(a_pod, spec, OBJECTS, services or {}, {"cpu": "2", "memory": "1Gi"})


def test_environment_comes_from_everywhere_and_expands_in_order() -> None:
    spec = container(
        "web",
        resources={"limits": {"cpu": "500m"}},
        envFrom=[{"prefix": "P_", "configMapRef": {"name": "cm"}}],
        env=[
            {"name": "A", "value": "1"},
            {"name": "B", "value": "$(A)-$(P_key)-$$(A)-$(MISSING)-$(SVC)"},
            {"name": "PW", "valueFrom": {"secretKeyRef": {"name": "sec", "key": "pw"}}},
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "CPU", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
            {"name": "MEM", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory", "divisor": "1Mi"}}},
            {"name": "OPT", "valueFrom": {"configMapKeyRef": {"name": "none", "key": "x", "optional": True}}},
        ],
    )
    made = make(spec, {"SVC": "10.96.0.1"})
    assert made == {
        "SVC": "10.96.0.1", "P_key": "value", "A": "1", "B": "1-value-$(A)-$(MISSING)-10.96.0.1", "PW": "hunter2",
        "IP": "10.0.0.1", "CPU": "1", "MEM": "1024",
    }  # fmt: skip


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"configMapKeyRef": {"name": "none", "key": "x"}}, 'configmap "none" not found'),
        ({"configMapKeyRef": {"name": "cm", "key": "x"}}, "couldn't find key x in ConfigMap default/cm"),
        ({"secretKeyRef": {"name": "sec", "key": "x"}}, "couldn't find key x in Secret default/sec"),
    ],
)
def test_a_missing_reference_says_what_is_missing(source: dict, message: str) -> None:
    with pytest.raises(environment.InvalidEnvironment, match=message):
        make(container("web", env=[{"name": "X", "valueFrom": source}]))


def test_service_variables_are_docker_links() -> None:
    service = {
        "metadata": {"name": "my-db", "namespace": "default"},
        "spec": {"clusterIP": "10.96.0.7", "ports": [{"name": "sql", "port": 5432}]},
    }
    headless = {"metadata": {"name": "none", "namespace": "default"}, "spec": {"clusterIP": "None"}}
    api = {
        "metadata": {"name": "kubernetes", "namespace": "default"},
        "spec": {"clusterIP": "10.96.0.1", "ports": [{"port": 443}]},
    }
    found = environment.service_variables([service, headless, api], "default", True)
    assert found["MY_DB_SERVICE_HOST"] == "10.96.0.7"
    assert found["MY_DB_SERVICE_PORT_SQL"] == "5432"
    assert found["MY_DB_PORT_5432_TCP"] == "tcp://10.96.0.7:5432"
    assert not any(name.startswith("NONE") for name in found)
    assert "MY_DB_SERVICE_HOST" not in environment.service_variables([service, api], "default", False)
    assert environment.service_variables([api], "other", False)["KUBERNETES_SERVICE_PORT"] == "443"


@pytest.mark.parametrize(
    ("text", "in_1_34", "in_1_37", "in_1_38"),
    [
        ("# made by init\n\n A='db:1' # here\r\nA='db:2'\nnonsense", "db:1", "db:1", "db:1"),
        ("B='x\nA=y'\nA='one\ntwo = 2' ", "one\ntwo = 2", "one\ntwo = 2", "one\ntwo = 2"),
        ("A=plain", "plain", "error", "error"),
        ("A='a'#b", "a", "a", "error"),
        ("A= 'a'", "'a'", None, "error"),
        ("A=''", None, None, ""),
        ("A ='a'", "error", "error", "error"),
        ("nonsense\nA='a'", "error", "error", "error"),
        ("B='b'", None, None, None),
    ],
)
def test_each_release_reads_an_env_file_by_its_own_rules(text, in_1_34, in_1_37, in_1_38):
    def read(minor):
        try:
            return env_files.value_of(text, "A", minor)
        except env_files.EnvFileError:
            return "error"

    assert [read(34), read(37), read(38)] == [in_1_34, in_1_37, in_1_38]


def test_a_sub_path_is_expanded_and_must_stay_in_its_volume():
    mount = {"subPathExpr": "$(A)/x"}
    assert environment.sub_path(mount, {"A": "a..b"}) == "a..b/x"
    for value, words in {
        "": "missing value for A",
        "/a": "must not be an absolute path",
        "..": "must not contain",
    }.items():
        with pytest.raises(environment.InvalidEnvironment, match=words):
            environment.sub_path(mount, {"A": value})


def test_the_downward_api_gives_one_label_and_refuses_what_does_not_exist():
    web = pod()
    web["metadata"]["labels"] = {"a": "1"}
    assert [environment.field_value(web, f"metadata.labels['{key}']") for key in "ab"] == ["1", ""]
    with pytest.raises(environment.InvalidEnvironment, match="unsupported fieldPath"):
        environment.field_value(web, "spec.priority")
    with pytest.raises(environment.InvalidEnvironment, match="container none not found"):
        environment.resource_value(web, {}, {"containerName": "none", "resource": "limits.cpu"}, {})
