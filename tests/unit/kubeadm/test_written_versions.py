"""Which version of kubeadm's API a release writes: v1.30 is the last one with v1beta3."""

from pathlib import Path

import pytest
import yaml

from kubette.component_base import version
from kubette.kubeadm.cli import main
from kubette.kubeadm.configuration import cluster_config, timeouts
from kubette.kubeadm.configuration.config import Cluster

INIT_DEFAULTS = """\
apiVersion: kubeadm.k8s.io/v1beta3
bootstrapTokens:
- groups:
  - system:bootstrappers:kubeadm:default-node-token
  token: abcdef.0123456789abcdef
  ttl: 24h0m0s
  usages:
  - signing
  - authentication
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: 1.2.3.4
  bindPort: 6443
nodeRegistration:
  criSocket: unix:///var/run/containerd/containerd.sock
  imagePullPolicy: IfNotPresent
  name: node
  taints: null
---
apiServer:
  timeoutForControlPlane: 4m0s
apiVersion: kubeadm.k8s.io/v1beta3
certificatesDir: /etc/kubernetes/pki
clusterName: kubernetes
controllerManager: {}
dns: {}
etcd:
  local:
    dataDir: /var/lib/etcd
imageRepository: registry.k8s.io
kind: ClusterConfiguration
kubernetesVersion: 1.30.0
networking:
  dnsDomain: cluster.local
  serviceSubnet: 10.96.0.0/12
scheduler: {}
"""


@pytest.fixture
def v1_30(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(version.VARIABLE, "v1.30.4")


@pytest.mark.usefixtures("v1_30")
def test_defaults_of_v1_30(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["config", "print", "init-defaults"]) == 0
    assert capsys.readouterr().out == INIT_DEFAULTS
    assert main(["config", "print", "join-defaults"]) == 0
    join = yaml.safe_load(capsys.readouterr().out)
    assert (join["apiVersion"], join["discovery"]["timeout"], "timeouts" in join) == (
        "kubeadm.k8s.io/v1beta3",
        "5m0s",
        False,
    )


@pytest.mark.usefixtures("v1_30")
def test_v1_30_migrates_to_v1beta3_and_to_v1beta4_when_told_to(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    arguments = "apiServer: {timeoutForControlPlane: 6m0s, extraArgs: {v: '4'}}\n"
    old.write_text(
        f"apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\nkubernetesVersion: v1.30.4\n{arguments}"
    )
    assert main(["config", "validate", f"--config={old}"]) == 0
    assert "deprecated API spec" not in capsys.readouterr().err
    assert main(["config", "migrate", f"--old-config={old}"]) == 0
    _, cluster = yaml.safe_load_all(capsys.readouterr().out)
    assert cluster["apiServer"] == {"extraArgs": {"v": "4"}, "timeoutForControlPlane": "6m0s"}
    assert main(["config", "migrate", "--allow-experimental-api", f"--old-config={old}", f"--new-config={new}"]) == 0
    assert {each["apiVersion"] for each in yaml.safe_load_all(new.read_text())} == {"kubeadm.k8s.io/v1beta4"}
    assert main(["init", f"--config={new}"]) == 1
    assert 'experimental API spec: "kubeadm.k8s.io/v1beta4" is not allowed.' in capsys.readouterr().err


def test_an_upgrade_rewrites_what_the_cluster_keeps(monkeypatch: pytest.MonkeyPatch) -> None:
    extra = {"apiServer": {"extraArgs": [{"name": "v", "value": "4"}]}, "etcd": {"dataDir": "/var/lib/etcd"}}
    cluster, waits = Cluster("v1.30.0", pod_subnet="10.244.0.0/16", components=extra), timeouts.seconds()
    for minor, api, arguments in ((30, "v1beta3", {"v": "4"}), (31, "v1beta4", [{"name": "v", "value": "4"}])):
        monkeypatch.setenv(version.VARIABLE, f"v1.{minor}.0")
        document = yaml.safe_load(cluster_config.stored(cluster, waits))
        assert (document["apiVersion"], document["apiServer"]["extraArgs"]) == (f"kubeadm.k8s.io/{api}", arguments)
        assert Cluster.from_dict(document) == cluster
