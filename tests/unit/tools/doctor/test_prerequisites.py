"""The doctor says nothing about a part whose prerequisite is broken or has never run, and blames only what is wrong."""

import random

import pytest

from kubette.tools.doctor import conditions, finding, settings
from kubette.tools.doctor.facts import Facts, Need
from kubette.tools.doctor.probes import targets

from . import healthy
from .breaks import (
    ADMIN_CONF,
    KUBELET_CONF,
    NO_NETWORK,
    Break,
    both,
    certified,
    container,
    emptied,
    file,
    flag,
    kubelet_config,
    listed,
    never_filled,
    on,
    probed,
    spec,
    status,
    unit,
    without,
    without_api,
)
from .healthy import NOW, PKI, obj, pod, waiting
from .stories.etcd_members import trio
from .test_conditions import STORIES

UNDECRYPTABLE = "Internal error occurred: identity transformer tried to read encrypted data"
OWN_NAME = "CN=system:node:controlplane"


def faults(*breaks: Break) -> list[finding.Finding]:
    return finding.faults(finding.examine(both(*breaks)(healthy.facts()), conditions.TABLE))


def fault_ids(*breaks: Break) -> list[str]:
    return [each.id for each in faults(*breaks)]


def test_a_machine_that_is_off_hides_its_own_node_and_no_other() -> None:
    silent = [status("nodes", name, conditions=[{"type": "Ready"}]) for name in ("controlplane", "node01")]
    found = faults(on(1, state="off"), *silent)
    assert [(each.id, each.where) for each in found] == [
        ("machine-off", "node01"),
        ("node-not-ready", "node/controlplane"),
    ]


def test_a_file_is_judged_while_nothing_runs() -> None:
    misspelt = flag("kube-scheduler", "kubeconfig", "/etc/kubernetes/sched.conf")
    assert fault_ids(without_api, misspelt) == ["component-file-missing", "apiserver-unreachable"]


def test_a_broken_pod_network_hides_its_users_but_not_the_plugins_own_pod() -> None:
    crashed = [waiting(pod(name), "CrashLoopBackOff") for name in ("plugin", "shop")]
    broken = both(listed("pods", *crashed), spec("pods", "plugin", hostNetwork=True))
    found = faults(broken, status("nodes", "node01", conditions=[NO_NETWORK]))
    assert [each.where for each in found] == ["node/node01", "pod/plugin"]


@pytest.mark.parametrize(
    "failure",
    [
        container("kube-apiserver", "CONTAINER_EXITED", 1, "Error: unrecognized feature gate: Gone"),
        container("kube-apiserver", "CONTAINER_RUNNING", 0),
        unit(0, "kubelet", ActiveState="inactive", SubState="dead"),
    ],
)
def test_a_first_init_that_has_failed_has_lost_no_data(failure: Break) -> None:
    (found,) = faults(never_filled, without_api, failure)
    assert found.id in ("static-pod-crash-loop", "apiserver-unreachable", "kubelet-not-running")


def test_a_restore_is_advised_if_any_trace_shows_that_the_cluster_has_worked() -> None:
    assert fault_ids(never_filled) == ["kubeadm-init-unfinished"]
    assert fault_ids(emptied, without_api) == ["etcd-emptied"]
    assert fault_ids(never_filled, container("kube-proxy", "CONTAINER_RUNNING", 0)) == ["etcd-emptied"]


def with_keys(index: int, text: str) -> Break:
    def commands(machine):
        return {**machine.commands, "kube-apiserver": (*machine.commands["kube-apiserver"], keys)}

    keys = f"--encryption-provider-config={PKI}/keys.yaml"
    return both(on(index, commands=commands), file(index, f"{PKI}/keys.yaml", text))


@pytest.mark.parametrize(
    ("keys", "asked", "blamed"),
    [
        (both(with_keys(1, "a"), with_keys(2, "a")), "", ["cp0"]),
        (both(with_keys(0, "a"), with_keys(1, "b"), with_keys(2, "a")), "cp1", ["cp1"]),
        (both(with_keys(0, "a"), with_keys(1, "a"), with_keys(2, "a")), "", ["cp0", "cp1", "cp2"]),
    ],
)
def test_only_the_servers_that_cannot_decrypt_are_blamed(keys: Break, asked: str, blamed: list[str]) -> None:
    found = faults(trio, keys, probed(Need.LIST, "secrets", UNDECRYPTABLE, asked))
    assert [(each.id, each.where) for each in found] == [("objects-undecryptable", name) for name in blamed]


def test_each_server_is_asked_itself_only_if_their_keys_differ() -> None:
    def servers(facts: Facts) -> set[str]:
        plans = (target for machine in facts.machines for target in targets.plan(facts, machine))
        return {target.server for target in plans if target.need is Need.LIST}

    assert servers(trio(healthy.facts())) == set()
    assert len(servers(both(trio, with_keys(1, "a"))(healthy.facts()))) == 3


@pytest.mark.parametrize(
    ("embedded", "rotated", "advice"),
    [
        ("CN=admin", OWN_NAME, f"replace {KUBELET_CONF}"),
        ("CN=admin", "CN=admin", f"move {settings.KUBELET_CLIENT} away"),
    ],
)
def test_a_kubelets_certificate_is_sent_away_only_if_it_is_another_users(
    embedded: str, rotated: str, advice: str
) -> None:
    (found,) = faults(
        certified(f"{KUBELET_CONF} (client certificate)", subject=embedded),
        certified(settings.KUBELET_CLIENT, subject=rotated),
        probed(Need.CLIENT, KUBELET_CONF, "", "controlplane"),
    )
    assert advice in found.remedy
    assert (settings.KUBELET_CLIENT in found.remedy) == (rotated != OWN_NAME)


CAN_SIGN = on(0, keys=lambda m: {**m.keys, f"{PKI}/ca.key": ("key of ca",)})
EXPIRED = both(CAN_SIGN, certified(f"{PKI}/apiserver.crt", not_after=NOW - 5))


def test_a_renewal_leaves_the_sound_certificates_and_their_components_alone() -> None:
    (found,) = faults(EXPIRED)
    assert "kubeadm certs renew apiserver && crictl ps -q --namespace kube-system --name '^(kube-apiserver)$'" in (
        found.remedy
    )


def test_a_new_kubeconfig_for_a_kubelet_leaves_its_certificate_alone() -> None:
    rotating = file(0, "/var/lib/kubelet/config.yaml", "{rotateCertificates: true, clusterDNS: [10.96.0.10]}")
    failed = unit(0, "kubelet", ActiveState="failed", SubState="failed")
    (found,) = faults(CAN_SIGN, rotating, file(0, settings.KUBELET_CLIENT), without(0, KUBELET_CONF), failed)
    assert found.cure is not None
    assert [line for line in found.cure.lines if line.startswith("mv ")] == []


def test_no_restart_is_advised_that_would_meet_a_mistake_in_the_files() -> None:
    missing, held_back = faults(EXPIRED, without(0, f"{PKI}/sa.pub"))
    assert (missing.id, held_back.cure) == ("component-file-missing", None)
    assert held_back.remedy.startswith("deal with component-file-missing first")


def test_the_servers_certificate_is_not_blamed_for_a_name_that_one_client_has_made_up() -> None:
    astray = file(0, ADMIN_CONF, healthy.KUBECONFIG.replace("192.168.56.11", "127.0.0.1"))
    refused = probed(Need.CLIENT, ADMIN_CONF, "x509: certificate is valid for a, not 127.0.0.1", "controlplane")
    assert fault_ids(astray, refused) == ["kubeconfig-server-wrong"]


def test_a_kubeconfig_is_not_blamed_for_a_server_that_nothing_starts() -> None:
    local = file(0, ADMIN_CONF, healthy.KUBECONFIG.replace("192.168.56.11", "alias"))
    gone = on(0, manifests=lambda m: tuple(each for each in m.manifests if each.name != "kube-apiserver"))
    assert fault_ids(trio, local, gone, probed(Need.CLIENT, ADMIN_CONF, "connection refused", "cp0")) == [
        "manifest-missing"
    ]


def test_a_kubelets_ca_is_not_blamed_for_a_foreign_certificate_of_the_api_server() -> None:
    assert fault_ids(
        kubelet_config(f"{{authentication: {{x509: {{clientCAFile: {PKI}/ca.crt}}}}, clusterDNS: [10.96.0.10]}}"),
        flag("kube-apiserver", "kubelet-client-certificate", f"{PKI}/apiserver-etcd-client.crt"),
        probed(Need.LOGS, "node/controlplane", "Unauthorized", "controlplane"),
    ) == ["certificate-not-trusted"]


def test_no_restore_is_advised_for_an_api_server_that_looks_below_another_prefix() -> None:
    (found,) = faults(emptied, flag("kube-apiserver", "etcd-prefix", "/other"))
    assert "restore" not in found.remedy


def rollout(newest: dict) -> Break:
    stuck = {"conditions": [{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]}
    sets = [obj(f"web-{number}", "default", spec={}, status={"replicas": 1}) for number in (1, 2)]
    for number, each in enumerate(sets, 1):
        each["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": str(number)}
        each["metadata"]["ownerReferences"] = [{"uid": "uid-default-web", "controller": True}]
    sets[0]["status"]["availableReplicas"] = 1
    owned = {**newest["metadata"], "ownerReferences": [{"uid": "uid-default-web-2", "controller": True}]}
    return both(
        listed("deployments", obj("web", "default", spec={}, status=stuck)),
        listed("replicasets", *sets),
        listed("pods", {**newest, "metadata": owned}),
        probed(Need.CLIENT, ADMIN_CONF, "", "controlplane"),
    )


@pytest.mark.parametrize(("reason", "is_undone"), [("ErrImagePull", True), ("ContainerCreating", False)])
def test_a_rollout_is_undone_only_if_its_own_pods_fail(reason: str, is_undone: bool) -> None:
    stuck = faults(rollout(waiting(pod("new"), reason)))[0]
    assert (stuck.id, "rollout undo" in stuck.remedy) == ("rollout-stuck", is_undone)


@pytest.mark.more
def test_two_faults_never_hide_each_other() -> None:
    """Stories that set the same facts undo each other, so the rules themselves say whether anything is left."""
    chance = random.Random(0)
    for _ in range(400):
        (first, one, _), (second, other, _) = chance.sample(STORIES, 2)
        try:
            facts = other(one(healthy.facts()))
        except (ValueError, LookupError, TypeError, AttributeError):  # The second needs what the first has removed.
            continue
        cases = finding._cases(facts, conditions.TABLE)
        has_fault = any(case.is_fault for case in cases)
        is_unfinished = any(case.role is finding.Role.OUTAGE and not case.is_fault for case in cases)
        assert is_unfinished or has_fault == bool(faults(one, other)), (first, second)
