"""Foreign programs without a cluster: which are chosen, how they are stored, and what they are given."""

import dataclasses
import io
import pickle
from pathlib import Path

import pytest

from harness.clusters import upstream
from kubette.api import releases
from kubette.cluster import config, config_file, lifecycle
from kubette.cluster.errors import ConfigError
from kubette.cluster.progress import Progress
from kubette.cluster.upstream import choice, etcd_support, report
from kubette.component_base.installation import foreign_program
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines import spec
from kubette.program_options.etcd.release_choice import DEFAULT_VERSION
from kubette.tools.chaos import storm


def planned(directory: Path) -> spec.Cluster:
    wanted = config.ClusterConfig(upstream=str(directory), workers=0)
    return lifecycle.with_upstream_programs(config.plan(wanted), wanted, Progress(io.StringIO()))


def test_without_etcd_in_the_directory_ours_runs_whatever_the_path_has(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    etcd = upstream.make_believe(tmp_path / "bin", "v1.35.0-alpha.1.17+0123abc-dirty")["etcd"]
    monkeypatch.setenv("PATH", str(tmp_path))
    cluster = planned(tmp_path / "bin")
    assert cluster.kubernetes_version == "v1.35.0"
    assert report.notes(cluster) == []
    etcd.rename(tmp_path / "etcd")
    cluster = planned(tmp_path / "bin")
    assert "etcd" not in cluster.foreign_programs
    assert report.notes(cluster)[0].startswith("etcd is kubette's")


def warnings(release: str, versions: dict[str, str]) -> list[str]:
    programs = {name: ForeignProgram("custom", version, name, "") for name, version in versions.items()}
    return etcd_support.warnings(dataclasses.replace(spec.plan("mixed", 1, 0, release), swapped=programs))


def test_an_etcd_is_too_old_only_for_an_api_server_that_checks_it() -> None:
    versions = ("", "3.4.30", "3.4.31", "3.5.0", "3.5.12", "3.5.13", "3.6.0")
    for api_server in ("v1.31.0", "v0.0.0-master", ""):
        old = [each for each in versions if warnings("v1.31.0", {"etcd": each, "kube-apiserver": api_server})]
        assert old == ["3.4.30", "3.5.0", "3.5.12"]
    assert not warnings("v1.34.3", {"etcd": "3.4.23"})
    assert not warnings("v1.30.0", {"etcd": "3.4.23", "kube-apiserver": "v1.30.14"})


def test_upstreams_api_server_accepts_our_etcd_of_the_same_release() -> None:
    assert not etcd_support.is_too_old(DEFAULT_VERSION)
    for minor in range(releases.OLDEST_MINOR, releases.NEWEST_MINOR + 1):
        assert not warnings(f"v1.{minor}.0", {"kube-apiserver": f"v1.{minor}.0"})
    assert "etcd 3.5.12 is too old" in warnings("v1.30.0", {"kube-apiserver": "v1.31.0"})[0]


def test_a_configuration_file_names_a_release_or_a_directory_beside_it(tmp_path: Path) -> None:
    file = tmp_path / "cluster.yaml"
    for written, meant in (("server/bin", f"{tmp_path}/server/bin"), ("1.36.5", "v1.36.5")):
        file.write_text(f"upstream: {written}\n")
        assert config_file.read(str(file))["upstream"] == meant


def test_stored_programs_keep_their_spelling() -> None:
    """Users have this in their cluster.json."""
    program = {"owner": "upstream", "version": "v1.34.3", "source": "/bin/kube-scheduler", "sha256": "ab"}
    stored = {
        **spec.plan("old", 1, 0, "v1.34.3").to_json(),
        "upstream": "/bin",
        "upstreamPrograms": {"kube-scheduler": program},
        "swapped": {"kube-scheduler": {**program, "owner": "custom", "sha256": "cd"}},
    }
    cluster = spec.from_json(stored)
    assert cluster.foreign_programs["kube-scheduler"].sha256 == "cd"
    assert cluster.to_json() == stored


@pytest.mark.parametrize(
    ("version", "expected"),
    [("3.5.21", "--experimental-initial-corrupt-check=true"), ("3.7.0", "--feature-gates=InitialCorruptCheck=true")],
)
def test_etcd_gets_kubeadms_flags_as_its_release_spells_them(version: str, expected: str) -> None:
    etcd = ForeignProgram("upstream", version, "etcd", "")
    given = ["--experimental-initial-corrupt-check=true", "--feature-gates=InitialCorruptCheck=true", "--name=a"]
    assert foreign_program.arguments("etcd", etcd, given) == [expected, expected, "--name=a"]


def test_a_storm_leaves_the_clock_of_foreign_programs_alone() -> None:
    ours = dataclasses.replace(spec.plan("storm", 3, 1, "v1.34.3"), by_hand=True)
    theirs = dataclasses.replace(ours, swapped={"etcd": ForeignProgram("custom", "", "etcd", "")})
    assert "clock" in str(storm.plan_storm(ours, 1, 2000))
    assert "clock" not in str(storm.plan_storm(theirs, 1, 2000))


def test_a_given_release_must_agree_with_the_programs_even_if_it_is_the_default() -> None:
    given = config.ClusterConfig(upstream="v1.36.2", kubernetes_version="v1.37.1")
    for wanted in (given, config.ClusterConfig.from_dict(given.to_dict())):
        with pytest.raises(ConfigError, match="but upstream's programs are"):
            choice.choose(wanted, True, Progress())
    for wanted in (pickle.loads(pickle.dumps(config.ClusterConfig())), config.ClusterConfig(kubernetes_version="1.36")):
        assert choice._cluster_version(wanted, "v1.36.2") == "v1.36.2"
