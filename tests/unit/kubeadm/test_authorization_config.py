"""The API server refuses --authorization-mode beside --authorization-config, so kubeadm must leave it out."""

import yaml

from kubette.kubeadm.configuration import documents
from kubette.kubeadm.configuration.config import Local
from kubette.kubeadm.control_plane import manifests


def test_an_authorization_config_replaces_the_default_modes() -> None:
    document = {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "ClusterConfiguration",
        "kubernetesVersion": "v1.37.0",
        "apiServer": {"extraArgs": [{"name": "authorization-config", "value": "/etc/kubernetes/pki/authz.yaml"}]},
    }
    cluster = documents.load(yaml.safe_dump(document)).cluster()
    pod = manifests.kube_apiserver(cluster, Local("controlplane", "192.168.56.11"))
    flags = [word for word in pod["spec"]["containers"][0]["command"] if word.startswith("--authorization")]
    assert flags == ["--authorization-config=/etc/kubernetes/pki/authz.yaml"]
