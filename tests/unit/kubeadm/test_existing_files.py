"""What kubeadm deletes, keeps or refuses of the files that it finds on a machine."""

import dataclasses
import datetime
from pathlib import Path

import pytest

from kubette.kubeadm.certificates import existing_certs, pki
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.phases import reset

NOW = datetime.datetime(2026, 11, 22, tzinfo=datetime.UTC)
LEAF = pki.Leaf("apiserver", "ca", "kube-apiserver", server=True, sans=("*.corp.test", "10.0.0.1"))


@pytest.mark.parametrize(
    ("cluster", "volume", "expected"),
    [
        (Cluster("v1.37.1"), "etcd-data", Path("/var/lib/etcd")),
        (None, "etcd-data", Path("/restored")),
        (None, "mine", None),
    ],
)
def test_reset_goes_by_the_configuration_before_the_manifest(
    cluster: Cluster | None, volume: str, expected: Path | None, tmp_path: Path
) -> None:
    manifest = tmp_path / "etcd.yaml"
    manifest.write_text(f"spec:\n  volumes:\n  - name: {volume}\n    hostPath:\n      path: /restored\n")
    assert reset._etcd_data_dir(reset.Reset(print, cluster=cluster), manifest) == expected


def write_authority(directory: Path) -> pki.Authority:
    authority = pki.new_authority("kubernetes", pki.new_key("ECDSA-P256"), NOW)
    pki.write_pair(directory, "ca", authority.certificate, authority.key)
    return authority


@pytest.fixture
def certificates(tmp_path: Path) -> Path:
    key = pki.new_key("ECDSA-P256")
    pki.write_pair(tmp_path, LEAF.stem, pki.sign(LEAF, key, write_authority(tmp_path), NOW), key)
    return tmp_path


def test_init_warns_of_a_certificate_that_lacks_a_name_and_join_refuses_it(
    certificates: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    wanted = dataclasses.replace(LEAF, sans=("Door.corp.test", "10.0.0.1", "other.test"))
    existing_certs.check(certificates, wanted, is_joining=False)
    assert f"not other.test; move {certificates}/apiserver.crt and its key away" in capsys.readouterr().err
    with pytest.raises(ConfigError, match=r"apiserver is invalid: x509: .*, not other\.test"):
        existing_certs.check(certificates, wanted, is_joining=True)


@pytest.mark.parametrize("is_joining", [False, True])
def test_a_certificate_of_another_ca_is_refused(is_joining: bool, certificates: Path) -> None:
    write_authority(certificates)
    with pytest.raises(ConfigError, match="not signed by"):
        existing_certs.check(certificates, LEAF, is_joining)
