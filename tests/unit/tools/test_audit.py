"""The checks of `kubette audit cis`, on the flags that kubeadm writes and the policy that the API server makes: as they
are, and made wrong.
"""

import copy
from dataclasses import replace
from typing import Any

import pytest

from kubette.api import default_roles
from kubette.apimachinery.objects import Object
from kubette.cli.__main__ import main
from kubette.cluster.provision import kubeadm_config
from kubette.kubeadm.configuration import kubelet_config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.control_plane import manifests
from kubette.program_options.definitions import command_lines
from kubette.tools.audit import benchmark, check, report, settings
from kubette.tools.audit.check import Result, Status
from kubette.tools.audit.facts import (
    API_SERVER,
    CONTROLLER_MANAGER,
    ETCD,
    KUBELET,
    MANIFESTS,
    PROXY,
    SCHEDULER,
    Facts,
    File,
    Machine,
    Process,
)

CLUSTER, LOCAL = Cluster("v1.37.0"), Local("cp", "192.168.56.11")
DEFAULTS = tuple(default_roles.load())
KUBELET_FILE = "/var/lib/kubelet/config.yaml"
STATIC_PODS = {
    ETCD: manifests.etcd_flags(CLUSTER, LOCAL, {}, "new"),
    API_SERVER: manifests.apiserver_flags(CLUSTER, LOCAL) | kubeadm_config.AUDIT_FLAGS,
    CONTROLLER_MANAGER: manifests.controller_manager_flags(CLUSTER),
    SCHEDULER: manifests.scheduler_flags(),
}
PROCESSES = {
    **{
        name: Process(name, flags, frozenset(flags), started_by=(f"{MANIFESTS}/{name}.yaml",))
        for name, flags in STATIC_PODS.items()
    },
    KUBELET: Process(
        KUBELET,
        settings.effective(KUBELET, {}, {}, kubelet_config.kubelet_configuration(CLUSTER)),
        started_by=("/usr/lib/systemd/system/kubelet.service",),
        config_file=KUBELET_FILE,
    ),
    PROXY: Process(PROXY, config_file="/var/lib/kube-proxy/config.conf"),
}


def results(objects: tuple[Object, ...] | None = DEFAULTS, style: str = "kubeadm", **machine: Any) -> dict[str, Result]:
    facts = Facts(style, (Machine("cp", **{"processes": PROCESSES, **machine}),), objects, DEFAULTS)
    return {result.number: result for result in check.examine(facts, benchmark.CHECKS)}


def having(status: Status, found: dict[str, Result]) -> set[str]:
    return {number for number, result in found.items() if result.status is status}


def told(component: str, flag: str, value: str) -> dict[str, Result]:
    process = PROCESSES[component]
    return results(processes=PROCESSES | {component: replace(process, settings={**process.settings, flag: value})})


def test_what_kubeadm_sets_up_fails_no_check_and_each_warning_has_its_reason() -> None:
    found = results()
    assert having(Status.FAIL, found) == set()
    assert {"1.2.1", "1.2.5", "1.2.15", "1.2.27", "1.2.30", "1.3.2", "1.4.1"} <= having(Status.WARN, found)
    assert all(one.excuse and one.remedy for result in found.values() for one in result.shortfalls)


def test_the_api_servers_configuration_files_count_in_place_of_its_flags() -> None:
    process = PROCESSES[API_SERVER]
    said = {**process.settings, "authentication-config": "/n.yaml", "authorization-config": "/z.yaml"}
    said |= settings.of_auth_files({"anonymous": {"enabled": True}}, {"authorizers": [{"type": "RBAC"}]})
    found = results(processes=PROCESSES | {API_SERVER: replace(process, settings=said)})
    assert having(Status.FAIL, found) == {"1.2.7"}
    assert found["1.2.7"].shortfalls[0].remedy.startswith("list the authorizers RBAC,Node in /z.yaml")
    assert found["1.2.1"].shortfalls[0].remedy.startswith("set anonymous.enabled to false in /n.yaml")


def test_kubeadm_is_no_excuse_where_it_did_not_set_the_cluster_up() -> None:
    assert having(Status.FAIL, results(style="systemd")) == {"1.2.5", "1.2.15", "1.2.30", "1.3.2", "1.4.1"}


@pytest.mark.parametrize(
    ("component", "flag", "value", "numbers"),
    [
        (API_SERVER, "token-auth-file", "/tokens.csv", "1.2.2"),
        (API_SERVER, "kubelet-client-key", "", "1.2.4"),
        (API_SERVER, "authorization-mode", "Node,RBAC,AlwaysAllow", "1.2.6"),
        (API_SERVER, "authorization-mode", "", "1.2.6 1.2.7 1.2.8"),
        (API_SERVER, "enable-admission-plugins", "AlwaysAdmit", "1.2.10 1.2.14"),
        (API_SERVER, "disable-admission-plugins", "ServiceAccount,NamespaceLifecycle", "1.2.12 1.2.13"),
        (API_SERVER, "profiling", "true", "1.2.15"),
        (API_SERVER, "service-account-lookup", "false", "1.2.21"),
        (API_SERVER, "service-account-key-file", "", "1.2.22"),
        (API_SERVER, "etcd-certfile", "", "1.2.23"),
        (API_SERVER, "tls-cert-file", "", "1.2.24"),
        (API_SERVER, "client-ca-file", "", "1.2.25"),
        (API_SERVER, "etcd-cafile", "", "1.2.26"),
        (API_SERVER, "service-account-extend-token-expiration", "True", "1.2.30"),
        (CONTROLLER_MANAGER, "use-service-account-credentials", "false", "1.3.3"),
        (CONTROLLER_MANAGER, "service-account-private-key-file", "", "1.3.4"),
        (CONTROLLER_MANAGER, "root-ca-file", "", "1.3.5"),
        (CONTROLLER_MANAGER, "feature-gates", "A=true,RotateKubeletServerCertificate=false", "1.3.6"),
        (CONTROLLER_MANAGER, "bind-address", "0.0.0.0", "1.3.7"),
        (SCHEDULER, "bind-address", "", "1.4.2"),
        (ETCD, "key-file", "", "2.1"),
        (ETCD, "client-cert-auth", "false", "2.2"),
        (ETCD, "auto-tls", "true", "2.3"),
        (ETCD, "peer-cert-file", "", "2.4"),
        (ETCD, "peer-client-cert-auth", "", "2.5"),
        (ETCD, "peer-auto-tls", "1", "2.6"),
        (ETCD, "trusted-ca-file", "", "2.7"),
        (KUBELET, "anonymous-auth", "true", "4.2.1"),
        (KUBELET, "authorization-mode", "AlwaysAllow", "4.2.2"),
        (KUBELET, "client-ca-file", "", "4.2.3"),
        (KUBELET, "read-only-port", "10255", "4.2.4"),
        (KUBELET, "streaming-connection-idle-timeout", "0", "4.2.5"),
        (KUBELET, "make-iptables-util-chains", "false", "4.2.6"),
        (KUBELET, "rotate-certificates", "false", "4.2.10"),
        (PROXY, "metrics-bind-address", "0.0.0.0:10249", "4.3.1"),
    ],
)
def test_a_wrong_flag_fails_its_checks_and_no_other(component: str, flag: str, value: str, numbers: str) -> None:
    assert having(Status.FAIL, told(component, flag, value)) == set(numbers.split())


def test_a_remedy_names_the_place_where_the_setting_stands() -> None:
    def remedy(number: str, *wrong: str) -> str:
        return told(*wrong)[number].shortfalls[0].remedy

    assert (
        remedy("1.2.7", API_SERVER, "authorization-mode", "RBAC")
        == f"set --authorization-mode=RBAC,Node in {MANIFESTS}/kube-apiserver.yaml"
    )
    assert remedy("4.2.1", KUBELET, "anonymous-auth", "true").startswith(
        f"set authentication.anonymous.enabled to false in {KUBELET_FILE}; "
    )
    assert "metricsBindAddress to 127.0.0.1:10249 in the ConfigMap" in remedy(
        "4.3.1", PROXY, "metrics-bind-address", "0.0.0.0"
    )


@pytest.mark.parametrize(
    ("purpose", "file", "number", "status", "remedy"),
    [
        ("keys", File("/pki/my ca.key", 0o640), "1.1.21", Status.FAIL, "chmod 600 '/pki/my ca.key'"),
        ("keys", File("/pki/ca.key", 0o400), "1.1.21", Status.PASS, None),
        ("pki", File("/pki/ca.crt", 0o664), "1.1.20", Status.FAIL, "chmod 644 /pki/ca.crt"),
        ("pki", File("/pki", 0o755, "root", "adm"), "1.1.19", Status.FAIL, "chown root:root /pki"),
        ("admin", File("/admin.conf", 0o604), "1.1.13", Status.FAIL, "chmod 600 /admin.conf"),
        ("etcd data", File("/data", 0o755), "1.1.11", Status.FAIL, "chmod 700 /data"),
        ("etcd data", File("/data", 0o700, "nobody"), "1.1.12", Status.FAIL, "chown -R root: /data"),
        ("kubelet config", File("/config.yaml", 0o644), "4.1.9", Status.WARN, "chmod 600 /config.yaml"),
        ("kubelet config", File("/config.yaml", 0o666), "4.1.9", Status.FAIL, "chmod 600 /config.yaml"),
    ],
)
def test_files_are_judged_by_mode_and_owner(
    purpose: str, file: File, number: str, status: Status, remedy: str | None
) -> None:
    result = results(files={purpose: (file,)})[number]
    assert (result.status, next((one.remedy for one in result.shortfalls), None)) == (status, remedy)


def test_an_etcd_of_its_own_user_may_own_its_data_and_its_keys() -> None:
    files = {"etcd data": (File("/data", 0o700, "etcd", "etcd"),), "pki": (File("/server.key", 0o600, "etcd", "etcd"),)}
    assert {"1.1.12", "1.1.19"} <= having(
        Status.PASS, results(processes={ETCD: replace(PROCESSES[ETCD], user="etcd")}, files=files)
    )


def test_an_authority_that_etcd_shares_with_the_api_fails() -> None:
    assert having(Status.FAIL, results(authorities={ETCD: frozenset("ab"), API_SERVER: frozenset("b")})) == {"2.7"}


def granted(subject: Object, **rule: list[str]) -> dict[str, Result]:
    role = {"kind": "Role", "metadata": {"name": "r", "namespace": "web"}, "rules": [{"apiGroups": [""], **rule}]}
    binding = {
        "kind": "RoleBinding",
        "metadata": {"name": "b", "namespace": "web"},
        "roleRef": {"kind": "Role", "name": "r"},
        "subjects": [subject],
    }
    return results((*DEFAULTS, role, binding))


@pytest.mark.parametrize(
    ("rule", "numbers"),
    [
        ({"verbs": ["get"], "resources": ["secrets"], "resourceNames": ["one"]}, {"5.1.2"}),
        ({"verbs": ["*"], "resources": ["pods"]}, {"5.1.3", "5.1.4"}),
        ({"verbs": ["impersonate"], "resources": ["groups"]}, {"5.1.8"}),
        (
            {"verbs": ["create"], "resources": ["persistentvolumes", "*/proxy", "serviceaccounts/token"]},
            {"5.1.9", "5.1.10", "5.1.13"},
        ),
        ({"verbs": ["get"], "resources": ["pods"]}, set()),
    ],
)
def test_a_dangerous_right_is_a_warning_for_somebody_and_a_failure_for_everybody(
    rule: dict[str, list[str]], numbers: set[str]
) -> None:
    assert (
        having(Status.WARN, granted({"kind": "User", "name": "ann"}, **rule)) - having(Status.WARN, results())
        == numbers
    )
    for everybody in ({"kind": "Group", "name": "system:authenticated"}, {"kind": "ServiceAccount", "name": "default"}):
        assert having(Status.FAIL, granted(everybody, **rule)) == numbers


def test_the_name_of_a_role_stays_text() -> None:
    rule = {"apiGroups": [""], "verbs": ["*"], "resources": ["pods"]}
    role = {"kind": "ClusterRole", "metadata": {"name": "-a;b\n\x1b[2K"}, "rules": [rule]}
    lines = report.text("c", [results((*DEFAULTS, role))["5.1.3"]], ()).split("\n")
    assert all(line.isprintable() for line in lines)
    assert lines[2].startswith("    seen: clusterrole -a;b\\n\\x1b[2K: ")
    assert lines[4].endswith(r"kubectl edit -- clusterrole $'-a;b\x0a\x1b[2K'")


def test_a_default_role_that_was_widened_fails() -> None:
    objects = copy.deepcopy(DEFAULTS)
    role = next(
        one for one in objects if (one["kind"], one["metadata"]["name"]) == ("ClusterRole", "system:basic-user")
    )
    role["rules"].append({"verbs": ["*"], "apiGroups": [""], "resources": ["secrets"]})
    found = results(objects)
    assert having(Status.FAIL, found) == {"5.1.2", "5.1.3"}
    assert found["5.1.2"].shortfalls[0].remedy == "remove the rule: kubectl edit clusterrole system:basic-user"


def test_nothing_passes_for_not_having_been_seen() -> None:
    found = results(None, processes={})
    assert having(Status.PASS, found) == set()
    text = report.text("dev", list(found.values()), ["machine cp is off"])
    assert 'Not examined: machine cp is off\nCluster "dev" does not pass' in text


def test_settings_come_from_where_each_program_takes_them() -> None:
    flags = command_lines.flags(["etcd", "--name", "a", "--client-cert-auth", "-data-dir=/a", "--data-dir=/b"])
    assert flags == {"name": "a", "client-cert-auth": "true", "data-dir": "/b"}
    assert settings.effective(ETCD, flags, {"ETCD_AUTO_TLS": "true"}, None)["auto-tls"] == "true"
    assert settings.effective(ETCD, flags, {}, {"peer-transport-security": {"auto-tls": True}}) == {
        "name": "a",
        "peer-auto-tls": "true",
    }
    assert settings.effective(KUBELET, {"read-only-port": "1"}, {}, {"readOnlyPort": 0}) == {"read-only-port": "1"}
    assert settings.effective(KUBELET, {}, {}, None)["authorization-mode"] == "AlwaysAllow"
    assert command_lines.flags(["x", "--authorization-mode=AlwaysAllow", "--authorization-mode=RBAC"]) == {
        "authorization-mode": "AlwaysAllow,RBAC"
    }


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ([], "expected 'kubette audit cis"),
        (["nsa"], 'unknown benchmark "nsa"'),
        (["cis", "1.9"], 'has the number "1.9"'),
    ],
)
def test_what_cannot_be_audited_is_named(words: list[str], error: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["audit", *words]) == 1
    assert error in capsys.readouterr().err
