"""`ClusterConfig` is validated once, and the flags of `kubette up` lead to the same values."""

import json
import typing
from pathlib import Path

import pytest

from kubette import ClusterConfig, ConfigError
from kubette.cli import up
from kubette.cluster import config, lifecycle
from kubette.machines import spec


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"wokers": 1}, 'unknown setting "wokers"; the settings are name, '),
        ({"workers": "1"}, "invalid value '1' for workers: must be an integer"),
        ({"workers": True}, "must be an integer"),
        ({"workers": -1}, "--workers must be between 0 and"),
        ({"offline": "no"}, "must be true or false"),
        ({"name": ""}, 'invalid name ""'),
        ({"style": "magic"}, "must be one of kubeadm, systemd"),
        ({"host_ports": 80}, "must be a list"),
        ({"host_ports": [53]}, "port 53"),
        ({"host_login": True, "runtime": "containerd"}, "needs the embedded runtime"),
        ({"api_port": 70000}, "must be between 0 and 65535"),
        ({"kubernetes_version": "latest"}, "must look like"),
        ({"machines_only": True, "hollow_nodes": 1}, "needs a control plane"),
    ],
)
def test_an_invalid_configuration_cannot_be_made(settings, message):
    with pytest.raises(ConfigError, match=message):
        ClusterConfig.from_dict(settings)


def test_a_configuration_survives_json_and_is_hashable():
    wanted = ClusterConfig(workers=0, host_ports=[443, 80], hollow_nodes=2, hollow_config=Path("pools.yaml"))
    assert {ClusterConfig.from_dict(json.loads(json.dumps(wanted.to_dict())))} == {wanted}


def test_fields_keywords_and_flags_are_the_same_settings():
    assert typing.get_type_hints(config.Settings) == typing.get_type_hints(ClusterConfig)
    flags = {flag.dest for flag in up.flags().flags.values()}
    assert flags - config.FIELDS.keys() == {"retain", "config", "mount", "port"}


def test_the_hosts_login_is_given_only_on_request_and_until_it_is_taken_back():
    cluster = config.plan(ClusterConfig())
    assert not lifecycle.resolve(cluster, {}).host_login
    given = spec.from_json(lifecycle.resolve(cluster, {"host_login": True}).to_json())
    assert lifecycle.resolve(given, {}).host_login
    assert not lifecycle.resolve(given, {"host_login": False}).host_login


def test_a_start_changes_only_what_it_names_and_refuses_a_new_shape(monkeypatch):
    monkeypatch.delenv("KUBETTE_OFFLINE")
    cluster = config.plan(ClusterConfig(workers=1, host_ports=[80], offline=True))
    assert lifecycle.resolve(cluster, {"workers": 1}) == cluster
    online = lifecycle.resolve(cluster, {"offline": False, "egress": "relay"})
    assert (online.offline, online.egress, online.host_ports) == (False, "relay", (80,))
    with pytest.raises(ConfigError, match="exists with --workers=1, not 0"):
        lifecycle.resolve(cluster, {"workers": 0})
    with pytest.raises(ConfigError, match="is offline: --egress needs --offline=false"):
        lifecycle.resolve(cluster, {"egress": "relay"})
    monkeypatch.setenv("KUBETTE_OFFLINE", "true")
    assert lifecycle.resolve(online, {}).offline
    assert not lifecycle.resolve(online, {"offline": False}).offline
