"""The flags of kubeadm's commands, compared with upstream's reference; a phase that is run alone takes its own and no
other.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.component_base import version
from kubette.kubeadm.cli import main
from kubette.kubeadm.configuration import feature_gates

_DISCOVERY = (
    "config discovery-file discovery-token discovery-token-ca-cert-hash discovery-token-unsafe-skip-ca-verification "
    "dry-run tls-bootstrap-token token"
)
# kubernetes.io/docs/reference/setup-tools/kubeadm/generated: command -> its flags.
UPSTREAM = {
    "init": (
        "apiserver-advertise-address apiserver-bind-port apiserver-cert-extra-sans cert-dir certificate-key config "
        "control-plane-endpoint cri-socket dry-run feature-gates ignore-preflight-errors image-repository "
        "kubernetes-version node-name patches pod-network-cidr service-cidr service-dns-domain "
        "skip-certificate-key-print skip-phases skip-token-print token token-ttl upload-certs"
    ),
    "init phase preflight": "config cri-socket dry-run ignore-preflight-errors image-repository",
    "init phase certs all": (
        "apiserver-advertise-address apiserver-cert-extra-sans cert-dir config control-plane-endpoint dry-run "
        "kubernetes-version service-cidr service-dns-domain"
    ),
    "init phase certs sa": "cert-dir config dry-run kubernetes-version",
    "init phase kubeconfig all": (
        "apiserver-advertise-address apiserver-bind-port cert-dir config control-plane-endpoint dry-run kubeconfig-dir "
        "kubernetes-version node-name"
    ),
    "init phase kubeconfig super-admin": (
        "apiserver-advertise-address apiserver-bind-port cert-dir config control-plane-endpoint dry-run kubeconfig-dir "
        "kubernetes-version"
    ),
    "init phase etcd local": "cert-dir config dry-run image-repository patches",
    "init phase control-plane all": (
        "apiserver-advertise-address apiserver-bind-port cert-dir config control-plane-endpoint dry-run feature-gates "
        "image-repository kubernetes-version patches pod-network-cidr service-cidr"
    ),
    "init phase control-plane controller-manager": (
        "cert-dir config dry-run image-repository kubernetes-version patches pod-network-cidr"
    ),
    "init phase kubelet-start": "config cri-socket dry-run image-repository node-name patches",
    "init phase upload-config all": "config cri-socket dry-run kubeconfig",
    "init phase upload-certs": "certificate-key config dry-run kubeconfig skip-certificate-key-print upload-certs",
    "init phase mark-control-plane": "config dry-run node-name",
    "init phase bootstrap-token": "config dry-run kubeconfig skip-token-print",
    "init phase kubelet-finalize all": "cert-dir config dry-run",
    "init phase addon all": (
        "apiserver-advertise-address apiserver-bind-port config control-plane-endpoint dry-run feature-gates "
        "image-repository kubeconfig kubernetes-version pod-network-cidr service-cidr service-dns-domain"
    ),
    "init phase addon coredns": (
        "config dry-run feature-gates image-repository kubeconfig kubernetes-version print-manifest service-cidr "
        "service-dns-domain"
    ),
    "init phase show-join-command": "",
    "join": (
        f"apiserver-advertise-address apiserver-bind-port certificate-key control-plane cri-socket {_DISCOVERY} "
        "ignore-preflight-errors node-name "
        "patches skip-phases"
    ),
    "join phase control-plane-prepare all": (
        f"{_DISCOVERY} apiserver-advertise-address apiserver-bind-port certificate-key control-plane node-name patches"
    ),
    "join phase control-plane-prepare download-certs": f"{_DISCOVERY} certificate-key control-plane",
    "join phase kubelet-start": f"{_DISCOVERY} cri-socket node-name patches",
    "join phase control-plane-join mark-control-plane": "config control-plane dry-run node-name",
    "reset": "cert-dir cleanup-tmp-dir config cri-socket dry-run force ignore-preflight-errors kubeconfig skip-phases",
    "reset phase cleanup-node": "cert-dir cleanup-tmp-dir cri-socket dry-run",
    "reset phase remove-etcd-member": "dry-run kubeconfig",
    "upgrade apply": (
        "allow-experimental-upgrades allow-release-candidate-upgrades certificate-renewal config dry-run etcd-upgrade "
        "force ignore-preflight-errors kubeconfig patches print-config skip-phases yes"
    ),
    "upgrade apply phase control-plane": "certificate-renewal config dry-run etcd-upgrade kubeconfig patches",
    "upgrade apply phase post-upgrade": "config dry-run kubeconfig",
    "upgrade node": (
        "certificate-renewal config dry-run etcd-upgrade ignore-preflight-errors kubeconfig patches skip-phases"
    ),
    "upgrade node phase preflight": "config ignore-preflight-errors",
    "config migrate": "allow-experimental-api new-config old-config",
    "certs renew all": "cert-dir config kubeconfig",
}


@pytest.mark.parametrize("command", UPSTREAM)
def test_a_command_has_upstreams_flags(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*command.split(), "--help"]) == 0
    own, _, everywhere = capsys.readouterr().out.partition("\nGlobal Flags:\n")
    flags = r"^ +(?:-\w, )?--([\w-]+)"
    assert sorted(re.findall(flags, own, re.M)) == sorted(["help", *UPSTREAM[command].split()])
    inherited = ["kubeconfig"] if command.startswith("config ") else []
    assert re.findall(flags, everywhere, re.M) == [*inherited, "rootfs", "v"]


def test_a_flag_of_another_phase_is_unknown(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["init", "phase", "certs", "sa", "--pod-network-cidr=10.0.0.0/8"]) == 1
    assert "unknown flag: --pod-network-cidr" in capsys.readouterr().err


def test_an_addons_manifest_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["init", "phase", "addon", "coredns", "--print-manifest", "--service-cidr=10.0.0.0/16"]) == 0
    said = capsys.readouterr().out
    assert "kind: Deployment" in said
    assert "clusterIP: 10.0.0.10" in said


@pytest.mark.slow
def test_kubeconfig_files_go_where_they_are_wanted(tmp_path: Path) -> None:
    assert main(["init", "phase", "certs", "ca", f"--cert-dir={tmp_path}"]) == 0
    assert (
        main(["init", "phase", "kubeconfig", "admin", f"--cert-dir={tmp_path}", f"--kubeconfig-dir={tmp_path}/conf"])
        == 0
    )
    assert [path.name for path in (tmp_path / "conf").iterdir()] == ["admin.conf"]


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.more
def test_rootfs_is_where_everything_is_written(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "init.yaml").write_text(
        "{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, localAPIEndpoint: "
        "{advertiseAddress: 192.0.2.10}}"
    )
    command = [
        str(Path(sys.executable).with_name("kubeadm")),
        "init",
        "phase",
        "certs",
        "ca",
        f"--rootfs={tmp_path}",
        "--config=/init.yaml",
    ]
    subprocess.run(command, check=True, capture_output=True)
    assert (tmp_path / "etc/kubernetes/pki/ca.crt").exists()
    for output in ("yaml", "jsonpath={.images[0]}", "go-template={{index .images 0}}"):
        listing = [
            command[0],
            "config",
            "images",
            "list",
            "--config=/init.yaml",
            f"--rootfs={tmp_path}",
            f"--output={output}",
        ]
        assert "kube-apiserver" in subprocess.run(listing, check=True, capture_output=True, text=True).stdout
    printing = [*command[:3], "addon", "coredns", "--print-manifest", *command[-2:]]
    assert "kind: Deployment" in subprocess.run(printing, check=True, capture_output=True, text=True).stdout
    assert main(["token", "generate", "--rootfs=/no/such"]) == 1
    assert "unable to chroot to /no/such: no such file or directory" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("gates", "words"),
    [
        ("Rootless=true", "unrecognized feature-gate key: Rootless"),
        ("EtcdLearnerMode=true", "unrecognized feature-gate key: EtcdLearnerMode"),  # gone by then
        ("NodeLocalCRISocket", "missing bool value for feature-gate key:NodeLocalCRISocket"),
        (
            "NodeLocalCRISocket=maybe",
            "invalid value maybe for feature-gate key: NodeLocalCRISocket, use true|false instead",
        ),
    ],
)
def test_feature_gates_are_refused_by_name(
    gates: str, words: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv(version.VARIABLE, "v1.34.0")
    assert main(["init", "phase", "control-plane", "apiserver", f"--feature-gates={gates}"]) == 1
    assert words in capsys.readouterr().err


def test_a_release_has_its_own_gates() -> None:
    assert "\nEtcdLearnerMode=true|false (BETA - default=true)\n" in feature_gates.explained(31)
    assert "EtcdLearnerMode" not in feature_gates.explained(34)
    assert "\nWaitForAllControlPlaneComponents=true|false (default=true)" in feature_gates.explained(34)
    # What upstream's reference of v1.35 lists.
    assert feature_gates.explained(35).splitlines()[1:] == [
        "ControlPlaneKubeletLocalMode=true|false (default=true)",
        "NodeLocalCRISocket=true|false (BETA - default=true)",
        "PublicKeysECDSA=true|false (DEPRECATED - default=false)",
        "RootlessControlPlane=true|false (ALPHA - default=false)",
    ]
    wanted = {"PublicKeysECDSA": True, "RootlessControlPlane": True, "WaitForAllControlPlaneComponents": True}
    deprecated, gone = feature_gates.outdated(wanted, 35)
    assert deprecated.startswith("The PublicKeysECDSA feature gate is deprecated")
    assert gone == "Unknown feature gate flag: WaitForAllControlPlaneComponents"


def test_flags_of_a_control_plane_make_none(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["join", "192.168.56.11:6443", "--certificate-key=00"]) == 1  # for want of a token
    warning = (
        r"^W\d{4} [\d:.]+ +\d+ init_join.py\] \[preflight\] WARNING: --control-plane is also required when passing "
        r"control-plane related flags"
    )
    assert re.search(warning, capsys.readouterr().err, re.MULTILINE)
