"""Releases, home directories and deep documents in the settings of a cluster."""

import json
import sys
from pathlib import Path

import pytest

from kubette.cli import logs, up
from kubette.cluster import config, config_file, kind_config
from kubette.cluster.errors import ConfigError
from kubette.testing import shape


def read(directory: Path, text: str) -> config.ClusterConfig:
    (directory / "cluster.yaml").write_text(text)
    return config.ClusterConfig.from_dict(config_file.read(str(directory / "cluster.yaml")))


@pytest.mark.parametrize(
    ("text", "release"),
    [("1.36", "v1.36.8"), ("v1.36", "v1.36.8"), ("1.36.x", "v1.36.8"), ("1.36.2", "v1.36.2"), ("1.30", "v1.30.14")],
)
def test_a_line_means_its_newest_patch(text: str, release: str, tmp_path: Path) -> None:
    for wanted in (read(tmp_path, f"kubernetesVersion: {text}"), shape.config({"kubernetes_version": text})):
        assert config.plan(wanted).kubernetes_version == release


def test_an_unknown_line_is_named_as_it_was_written(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r'"1\.40" .* there are'):
        read(tmp_path, "kubernetesVersion: 1.40")


def test_a_line_matches_any_patch_of_an_existing_cluster() -> None:
    cluster = config.plan(config.ClusterConfig(kubernetes_version="1.36.2"))
    assert config.changed(cluster, {"kubernetes_version": "1.36"}) == cluster
    with pytest.raises(ConfigError, match="exists with"):
        config.changed(cluster, {"kubernetes_version": "1.35"})


def test_a_tilde_is_expanded_in_every_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    ours = read(tmp_path, "{hollowConfig: ~/a, upstream: ~/b, mounts: ['~/c:/c'], machines: [{mounts: ['~/d:/d']}]}")
    nodes = "nodes: [{extraMounts: [{hostPath: ~/a, containerPath: /a}]}]"
    kinds = read(tmp_path, f"apiVersion: {kind_config.API_VERSION}\n{nodes}")
    flags = up.flags().parse(["--config=~/cluster.yaml", "--mount=~/x:/y", "--hollow-config=~/z"])
    assert "~" not in repr([ours, kinds, config.ClusterConfig.from_dict(flags.settings())])
    assert logs.flags().parse(["--export=~/logs"]).export == f"{tmp_path}/logs"


@pytest.fixture(params=[1000, 5000])
def recursion_limit(request):
    """CEL raises the limit for the whole process, and so may the caller of the library."""
    before = sys.getrecursionlimit()
    sys.setrecursionlimit(request.param)
    yield
    sys.setrecursionlimit(before)


@pytest.mark.usefixtures("recursion_limit")
@pytest.mark.parametrize("depth", [400, 900, 5000])
def test_a_deep_patch_is_refused(depth: int, tmp_path: Path) -> None:
    patch = '{"a":' * depth + "1" + "}" * depth
    kinds = f"apiVersion: {kind_config.API_VERSION}\n"
    for text in (
        f"kubeadmPatches: [{patch}]",
        f"{kinds}kubeadmConfigPatches: [{json.dumps(patch)}]",
        f"{kinds}containerdConfigPatches: ['a = {'[' * depth}{']' * depth}']",
    ):
        with pytest.raises(ConfigError, match=r"levels deep|exceeded max"):
            read(tmp_path, text)


def test_a_patch_that_contains_itself_is_refused() -> None:
    patch: dict[str, object] = {}
    patch["a"] = patch
    with pytest.raises(ConfigError, match="levels deep"):
        config.ClusterConfig(kubeadm_patches=[patch])
