"""What upstream's kubeadm refuses in a configuration, and what it skips in a directory of patches."""

from pathlib import Path

import pytest

from kubette.kubeadm import cli
from kubette.kubeadm.configuration import documents, patches
from kubette.kubeadm.configuration.config import ConfigError

_HEAD = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: "


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("ClusterConfiguration\nscheduler: {extraArgs: [{value: a}]}", '"index 0": argument has no name'),
        ("ClusterConfiguration\ndns: {imageRepository: A B}", "invalid image repository format"),
        ("InitConfiguration\nbootstrapTokens: [{usages: [x]}]", "invalid bootstrap token usage string: x"),
        ("InitConfiguration\nbootstrapTokens: [{groups: [system:masters]}]", 'group "system:masters" is invalid'),
    ],
)
def test_a_bad_configuration_is_refused(text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        documents.load(_HEAD + text)


def test_validate_checks_the_certificate_key(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    text = "InitConfiguration\nlocalAPIEndpoint: {advertiseAddress: 192.0.2.4}\ncertificateKey: zz"
    (tmp_path / "init.yaml").write_text(_HEAD + text)
    assert cli.main(["config", "validate", f"--config={tmp_path}/init.yaml"]) == 1
    assert "certificate key decoding error" in capsys.readouterr().err


def test_a_certificate_that_outlives_its_ca_gets_a_warning() -> None:
    (warning,) = documents.load(_HEAD + "ClusterConfiguration\ncaCertificateValidityPeriod: 10h").warnings
    assert warning.endswith("the value 8760h0m0s is more than the caCertificateValidityPeriod: 10h0m0s")


def test_files_that_are_no_patches_are_named_and_skipped(tmp_path: Path) -> None:
    (tmp_path / "more").mkdir()
    (tmp_path / "more/etcd0+merge.yaml").write_text("a: 1")
    (tmp_path / "apiserver.yaml").write_text("a: 1")
    (tmp_path / "etcd.yaml").write_text("")
    said: list[str] = []
    assert patches.load(str(tmp_path), said.append).found == [patches.Patch("etcd", "merge", {"a": 1})]
    assert said[1].startswith('[patches] Ignoring file "apiserver.yaml": unknown target')
    assert said[-1] == "[patches] Ignored the following files: [apiserver.yaml etcd.yaml]"
