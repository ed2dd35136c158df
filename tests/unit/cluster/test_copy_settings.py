"""The setting `from_`, and the settings that a copy refuses at its creation and at each start."""

from pathlib import Path

import pytest

from kubette.cluster import config, lifecycle
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ConfigError
from kubette.machines import spec

OPENINGS = [
    {"offline": False},
    {"host_ports": [8080]},
    {"host_login": True},
    {"workers": 2},
    {"control_planes": 3},
    {"style": "kubeadm"},
    {"hollow_nodes": 5},
    {"api_address": "0.0.0.0"},
    {"mounts": ["/tmp:/mnt"]},
    {"context": "production"},
    {"upstream": "/opt/kubernetes"},
]


@pytest.fixture
def dump(tmp_path: Path) -> Path:
    path = tmp_path / "dumps/pods.yaml"
    path.parent.mkdir()
    path.write_text("last night")
    return path


def planned(**settings) -> spec.Cluster:
    return config.plan(ClusterConfig.from_dict({"name": "prod", **settings}))


def test_a_copy_is_one_offline_machine_with_a_context_of_its_own(dump, monkeypatch):
    monkeypatch.chdir(dump.parent)
    cluster = planned(from_=Path(dump.name))
    assert cluster.copied_from == (str(dump),)
    assert (len(cluster.machines), cluster.offline, cluster.context) == (1, True, "kubette-copy-prod")
    assert spec.from_json(cluster.to_json()).is_copy


@pytest.mark.parametrize("setting", OPENINGS, ids=lambda setting: next(iter(setting)))
def test_a_setting_that_could_open_a_copy_is_refused_at_first_and_later(dump, setting):
    with pytest.raises(ConfigError, match="a copy cannot set"):
        planned(from_=[dump], **setting)
    with pytest.raises(ConfigError, match="a copy cannot set"):
        config.changed(planned(from_=[dump]), setting)


def test_an_empty_list_of_inputs_does_not_open_a_copy(dump):
    with pytest.raises(ConfigError):
        config.changed(planned(from_=[dump]), {"from_": [], "offline": False})


def test_the_environment_does_not_put_a_copy_online(dump, monkeypatch):
    monkeypatch.setenv(config.OFFLINE_VARIABLE, "false")
    assert lifecycle.resolve(planned(from_=[dump]), {}).offline


@pytest.mark.parametrize("is_directory", [False, True])
def test_an_existing_copy_starts_only_for_the_inputs_that_it_was_made_from(dump, is_directory):
    given = {"from_": [dump.parent if is_directory else dump]}
    cluster = planned(**given)
    assert config.changed(cluster, given) == cluster
    dump.write_text("tonight")
    with pytest.raises(ConfigError, match="is a copy of other files, or of their earlier content"):
        config.changed(cluster, given)
    assert config.changed(cluster, {}) == cluster


def test_an_ordinary_cluster_does_not_start_in_the_place_of_a_copy(dump):
    with pytest.raises(ConfigError, match='cluster "prod" exists, and is not a copy'):
        config.changed(planned(), {"from_": [dump]})
