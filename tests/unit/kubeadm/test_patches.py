"""The files of `--patches`."""

import pytest

from kubette.kubeadm.configuration import patches
from kubette.kubeadm.configuration.config import ConfigError


def test_patches_apply_to_their_target_in_the_order_of_their_names(tmp_path):
    for name, text in {
        "etcd0+merge.yaml": "spec: {containers: [{name: a, image: one}]}",
        "etcd1.yaml": "spec: {containers: [{name: a, tty: true}]}",
        "etcd2+json.json": '[{"op": "replace", "path": "/spec/containers/0/image", "value": "two"}]',
        "etcd3.txt": "spec: null",
        "kube-scheduler.yaml": "spec: null",
    }.items():
        (tmp_path / name).write_text(text)
    said = []
    patched = patches.load(str(tmp_path), said.append).apply(
        "etcd", {"spec": {"containers": [{"name": "b"}]}}, said.append
    )
    assert patched == {"spec": {"containers": [{"name": "a", "image": "two", "tty": True}]}}
    assert [line.split()[1] for line in said] == ["Reading", "Ignoring", "Found", "Ignored", *["Applied"] * 3]


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("etcd+odd.yaml", "{}", "unknown or missing patch type"),
        ("etcd.yaml", "a: b: c", "could not parse patch file"),
        ("etcd+json.yaml", "[{op: remove, path: /none}]", "could not apply the patch"),
    ],
)
def test_a_broken_patch_is_refused(tmp_path, name, text, reason):
    (tmp_path / name).write_text(text)
    with pytest.raises(ConfigError, match=reason):
        patches.load(str(tmp_path), print).apply("etcd", {}, print)
