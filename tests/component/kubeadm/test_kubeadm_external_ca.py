"""What `kubeadm init` says of the files of an external CA. Upstream's kubeadm must agree."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.kube_api.apiserver import REAL_RELEASE
from harness.session import isolation, judges
from harness.tls import pki

pytestmark = [pytest.mark.slow, pytest.mark.root]

CONFIGURATION = """apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}
nodeRegistration: {{name: cp, criSocket: "unix:///none"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: {release}
encryptionAlgorithm: ECDSA-P256
certificatesDir: {root}/pki
"""


def foreign_signer(root):
    shutil.copy(root / "pki/front-proxy-client.crt", root / "pki/apiserver.crt")


def expired(root):
    pki.expire(root / "pki/apiserver.crt", root / "whole/ca.crt")


INCOMPLETE = "invalid or incomplete external CA: "
CASES = {
    "complete": (lambda root: None, "External CA mode: Using user provided admin.conf"),
    "no-key": (
        lambda root: (root / "pki/apiserver.key").unlink(),
        f"{INCOMPLETE}failure loading key for apiserver: couldn't load the private key file ROOT/pki/apiserver.key: "
        "open ROOT/pki/apiserver.key: no such file or directory",
    ),
    "no-certificate": (
        lambda root: (root / "pki/apiserver-kubelet-client.crt").write_text("soon"),
        f"{INCOMPLETE}failure loading certificate for API server kubelet client: couldn't load the certificate file "
        "ROOT/pki/apiserver-kubelet-client.crt: error reading ROOT/pki/apiserver-kubelet-client.crt: data does not",
    ),
    "foreign-signer": (
        foreign_signer,
        f"{INCOMPLETE}certificate API server is not signed by corresponding CA: x509: certificate signed by unknown",
    ),
    "expired": (
        expired,
        "is not signed by corresponding CA: x509: certificate has expired",
    ),
    "no-kubeconfig": (
        lambda root: (root / "scheduler.conf").unlink(),
        "the scheduler.conf file does not exists or it is not valid: stat ROOT/scheduler.conf: no such file",
    ),
}


@pytest.fixture(scope="module", params=["ours", pytest.param("real", marks=pytest.mark.needs("kubeadm"))])
def kubeadm(request):
    program = [judges.find("kubeadm") if request.param == "real" else Path(sys.executable).with_name("kubeadm")]
    environment = os.environ | {"KUBETTE_KUBERNETES_VERSION": REAL_RELEASE}

    def run(root, *words):
        (root / "config.yaml").write_text(CONFIGURATION.format(root=root, release=REAL_RELEASE))
        flags = [f"--config={root}/config.yaml", *[f"--kubeconfig-dir={root}"] * ("kubeconfig" in words)]
        command = [*program, "init", "phase", *words, *flags]
        with isolation.sealed():
            return subprocess.run(command, env=environment, capture_output=True, text=True)

    return run


@pytest.fixture(scope="module")
def prepared(kubeadm, tmp_path_factory):
    root = tmp_path_factory.mktemp("prepared")
    for phase in ("certs", "kubeconfig"):
        done = kubeadm(root, phase, "all")
        assert done.returncode == 0, done.stderr
    shutil.copytree(root / "pki", root / "whole")
    (root / "pki/ca.key").unlink()
    return root


@pytest.mark.parametrize("case", CASES)
def test_init_checks_the_files_of_an_external_ca(kubeadm, prepared, tmp_path, case):
    root = shutil.copytree(prepared, tmp_path / "machine")
    change, words = CASES[case]
    change(root)
    done = kubeadm(root, "kubeconfig", "admin")
    assert words.replace("ROOT", str(root)) in done.stdout + done.stderr
    assert (done.returncode == 0) is (case == "complete")
