"""What `kubette up` hands to kubeadm."""

import contextlib
import dataclasses
import os

import yaml

from harness.processes.eventually import eventually
from kubette.cluster.provision import bring_up, hard_way_files, kubeadm_config, spare_keys
from kubette.kube_apiserver.audit import policy
from kubette.kube_apiserver.audit.policy import Level
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, UserInfo
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration import documents
from kubette.kubelet.decisions import eviction
from kubette.machines import spec
from kubette.program_options.kube_apiserver import options

POLICY, UNKNOWN = policy.load(yaml.safe_load(kubeadm_config.audit_policy()))


def test_kubeadm_understands_the_configuration() -> None:
    for count in (1, 3):
        cluster = spec.plan("dev", count, 1, "v1.37.0", "kubeadm")
        text = yaml.safe_dump_all(kubeadm_config.configuration(cluster, "abcdef.0123456789abcdef", "key"))
        loaded = documents.load(text)
        made = loaded.cluster()
        assert made.pod_subnet == spec.POD_NETWORK
        assert made.control_plane_endpoint == (cluster.endpoint if count == 3 else "")
        assert dict(made.extra_args("apiServer")) == kubeadm_config.AUDIT_FLAGS
        assert loaded.by_kind["InitConfiguration"].get("certificateKey") == ("key" if count == 3 else None)
        assert ("--upload-certs" in bring_up.init_command(cluster)) is (count == 3)
    assert set(kubeadm_config.AUDIT_FLAGS) <= set(options.flag_set().flags)


def test_control_planes_without_workers_take_everybody_s_pods() -> None:
    def taints(control_planes: int, workers: int) -> list[object]:
        cluster = spec.plan("dev", control_planes, workers, "v1.37.0", "kubeadm")
        token, pin = "abcdef.0123456789abcdef", f"sha256:{'0' * 64}"
        texts = [yaml.safe_dump_all(kubeadm_config.configuration(cluster, token, "key"))]
        for machine in cluster.control_planes[1:]:
            command = bring_up.join_command(cluster, machine, token, pin, "key")
            if not workers:
                assert command == ["kubeadm", "join", f"--config=/{kubeadm_config.CONFIG}"]
                texts.append(yaml.safe_dump(kubeadm_config.join_configuration(cluster, machine, token, pin, "key")))
        by_hand = spec.plan("dev", control_planes, workers, "v1.37.0", "systemd")
        found = [documents.load(text).by_kind for text in texts]
        registered = [
            (kinds.get("InitConfiguration") or kinds["JoinConfiguration"])["nodeRegistration"].get("taints")
            for kinds in found
        ]
        return [
            *registered,
            hard_way_files.kubelet_configuration(by_hand, by_hand.machines[0]).get("registerWithTaints", []),
        ]

    assert taints(1, 0) == [[], []]
    assert taints(3, 0) == [[], [], [], []]
    assert taints(3, 1) == [None, [hard_way_files.TAINT]]  # None: kubeadm's own


def test_a_disk_that_is_nearly_full_does_not_put_the_machines_under_pressure() -> None:
    by_hand = spec.plan("dev", 1, 1, "v1.37.0", "systemd")
    text = yaml.safe_dump_all(
        kubeadm_config.configuration(spec.plan("dev", 1, 1, "v1.37.0", "kubeadm"), "abcdef.0123456789abcdef", "key")
    )
    nearly_full = dict.fromkeys(
        ("nodefs.available", "nodefs.inodesFree", "imagefs.available"), eviction.Signal(1, 1000)
    )
    for configuration in (
        documents.load(text).by_kind["KubeletConfiguration"],
        hard_way_files.kubelet_configuration(by_hand, by_hand.machines[0]),
    ):
        thresholds = eviction.parse_thresholds(configuration["evictionHard"], {}, {}, {})
        assert eviction.thresholds_met(thresholds, nearly_full) == []
        assert configuration["imageGCHighThresholdPercent"] == 100
        assert [
            one.signal for one in eviction.thresholds_met(thresholds, {"memory.available": eviction.Signal(1, 1 << 30)})
        ] == ["memory.available"]
    assert eviction.thresholds_met(eviction.parse_thresholds(eviction.HARD_DEFAULTS, {}, {}, {}), nearly_full)


def test_the_policy_records_what_is_changed_and_never_what_is_in_it() -> None:
    ann = UserInfo("ann")
    assert UNKNOWN == []
    assert POLICY.evaluate(AuthzAttributes(ann, "create", "", "v1", "secrets")).level is Level.METADATA
    assert POLICY.evaluate(AuthzAttributes(ann, "watch", "", "v1", "pods")).level is Level.METADATA
    assert POLICY.evaluate(AuthzAttributes(ann, "get", "", "v1", "secrets")).level is Level.NONE
    assert POLICY.evaluate(AuthzAttributes(ann, "update", "coordination.k8s.io", "v1", "leases")).level is Level.NONE


def test_the_first_of_several_etcd_members_joins_alone() -> None:
    def order(control_planes: int) -> list[list[str]]:
        cluster = spec.plan("dev", control_planes, 1, "v1.37.0", "kubeadm")
        return [[machine.name for machine in group] for group in bring_up.join_order(cluster, cluster.machines[1:])]

    assert order(2) == [["controlplane02", "node01"]]
    assert order(3) == [["controlplane02"], ["controlplane03", "node01"]]


def test_a_key_that_was_generated_ahead_is_used_once_and_only_for_its_algorithm(monkeypatch) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    monkeypatch.setattr(os, "nice", lambda _: 0)  # On a busy computer, the key would never be ready.
    with contextlib.closing(spare_keys.SpareKeys(1)) as spare:
        [ahead] = eventually(lambda: spare.take(2))
        assert spare.take(2) == []
    with pki.spare_keys([ahead]):
        assert pki.new_keys(1, "ECDSA-P256")[0].key_size == 256
        assert [pki.key_pem(key) == ahead for key in pki.new_keys(2)] == [True, False]


def test_kubeadm_ignores_only_the_checks_that_the_users_settings_fail() -> None:
    cluster = spec.plan("dev", 1, 1, "v1.37.0", "kubeadm")
    first = cluster.control_planes[0]
    patch = {"kind": "KubeletConfiguration", "failCgroupV1": False}
    small = dataclasses.replace(first, cpus=1, kubeadm_patches=(patch,))
    assert bring_up.ignoring_flags(cluster, first, has_begun=False) == []
    flag = "--ignore-preflight-errors"
    assert bring_up.ignoring_flags(cluster, small, has_begun=False) == [f"{flag}=NumCPU,Mem,SystemVerification"]
    assert bring_up.ignoring_flags(cluster, small, has_begun=True) == [f"{flag}=all"]
