"""kube-proxy's configuration."""

import os
import platform
from pathlib import Path
from typing import Any

import pytest

from kubette.component_base import version
from kubette.component_base.run import StartupError
from kubette.kube_proxy import mode_warnings
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import addons
from kubette.program_options.kube_proxy import config, node_port_addresses
from kubette.stdx import go_yaml


def test_the_node_is_this_machine_whatever_a_warm_parent_remembers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "node", lambda: "the-host")
    assert config.load(config.flag_set().parse([])).node == os.uname().nodename.lower()
    assert config.load(config.flag_set().parse(["--hostname-override=node07"])).node == "node07"


def load(directory: Path, **changed: Any) -> config.Config:
    """As kubeadm configures it, with changes."""
    (directory / "config.conf").write_text(go_yaml.dump(addons.proxy_configuration(Cluster("v1.37.0")) | changed))
    return config.load(config.flag_set().parse([f"--config={directory / 'config.conf'}", "--hostname-override=a"]))


def test_what_kubeadm_writes_are_the_defaults(tmp_path: Path) -> None:
    found, default = load(tmp_path), config.load(config.flag_set().parse(["--hostname-override=a"]))
    assert found.mode == "iptables"
    for name in ("healthz_address", "metrics_address", "masquerade_all", "min_sync_s", "sync_s"):
        assert getattr(found, name) == getattr(default, name)


def test_every_file_that_upstream_takes_is_taken_and_what_has_no_effect_is_said(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    changed = {
        "ipvs": {"strictARP": True, "strictArp": True},
        "conntrack": {"maxPerCore": 32768, "min": None},
        "bindAddress": "10.0.0.1",
    }
    assert load(tmp_path, mode="ipvs", **changed).mode == "ipvs"
    said = capfd.readouterr().err
    assert 'unknown field \\"ipvs.strictArp\\"' in said
    named = said.partition('fields="')[2].partition('"')[0]
    assert sorted(named.split(",")) == ["bindAddress", "conntrack.maxPerCore", "ipvs.strictARP"]


def test_what_would_be_wrong_in_silence_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(version.VARIABLE, "v1.36.0")
    with pytest.raises(StartupError, match=r"KubeProxyConfiguration\.NodePortAddresses\[1\]: .* must be a valid CIDR"):
        load(tmp_path, nodePortAddresses=["10.0.0.0/8", "10.0.0.1"])
    with pytest.raises(StartupError, match="can't use both 'primary' and CIDRs"):
        load(tmp_path, nodePortAddresses=["10.0.0.0/8", "primary"])
    with pytest.raises(StartupError, match='Mode.ProxyMode: Invalid value: "wrong"'):
        load(tmp_path, mode="wrong")
    with pytest.raises(StartupError, match="conntrack must be an object"):
        load(tmp_path, conntrack=7)


@pytest.mark.parametrize(
    ("wanted", "chosen"),
    [
        (None, "0.0.0.0"),
        (["0.0.0.0/0"], "0.0.0.0"),
        (["fd00::/8"], "0.0.0.0"),
        (["primary"], "192.0.2.7"),
        (["10.0.0.0/8", "127.0.0.0/8"], "10.1.1.1 127.0.0.1"),
        (["172.16.0.0/12"], ""),
        (["localhost", "primary"], "127.0.0.1 192.0.2.7"),
        (["primary", "10.0.0.0/8"], "10.1.1.1 192.0.2.7"),
        (["primary", "all"], "0.0.0.0"),
    ],
)
def test_node_ports_answer_on_the_addresses_that_are_asked_for(tmp_path, wanted, chosen):
    node = {
        "status": {"addresses": [{"type": "Hostname", "address": "n1"}, {"type": "InternalIP", "address": "192.0.2.7"}]}
    }
    setting = load(tmp_path, nodePortAddresses=wanted).node_port_addresses
    assert " ".join(node_port_addresses.choose(setting, node, ["127.0.0.1", "10.1.1.1", "192.0.2.7"])) == chosen


@pytest.mark.parametrize(
    ("given", "address"), [("::1", "[::1]:10249"), ("[::]:7", "[::]:7"), ("10.0.0.1", "10.0.0.1:10249")]
)
def test_an_address_without_a_port_gets_the_default_one(given: str, address: str) -> None:
    assert config.load(config.flag_set().parse([f"--metrics-bind-address={given}"])).metrics_address == address


@pytest.mark.parametrize(
    ("fields", "healthz", "metrics"),
    [
        ({"metricsBindAddress": "0.0.0.0", "healthzBindAddress": "::1"}, "[::1]:10256", "0.0.0.0:10249"),
        ({"bindAddress": "::"}, "[::]:10256", "[::1]:10249"),
    ],
)
def test_the_files_addresses_get_upstreams_defaults(tmp_path, fields, healthz, metrics):
    settings = load(tmp_path, **fields)
    assert (settings.healthz_address, settings.metrics_address) == (healthz, metrics)


@pytest.mark.parametrize(
    ("field", "value", "words"),
    [
        ("metricsBindAddress", ":10249", '"": must be a valid IP'),
        ("metricsBindAddress", "[::]", "must be IP:port"),
        ("healthzBindAddress", "0.0.0.0:0", '"0": must be a valid port'),
        ("bindAddress", "node01", "not a valid textual representation"),
        ("clusterCIDR", "10.0.0.0", "CIDR block"),
        ("clusterCIDR", "10.0.0.0/8,11.0.0.0/8", "dual-stack pair"),
    ],
)
def test_an_address_that_upstream_refuses_is_refused(tmp_path, field, value, words):
    with pytest.raises(config.StartupError, match=words):
        load(tmp_path, **{field: value})


@pytest.mark.parametrize(
    ("release", "fields", "words"),
    [
        ("v1.36.8", {"nodePortAddresses": ["localhost"]}, 'NodePortAddresses[0]: Invalid value: "localhost"'),
        ("v1.37.4", {"nodePortAddresses": ["all", "all"]}, 'NodePortAddresses[1]: Duplicate value: "all"'),
        ("v1.38.0", {"nodePortAddresses": ["al"]}, 'validate: nodePortAddresses[0]: Invalid value: "al": must be'),
        ("v1.37.4", {"mode": "ipvs", "featureGates": {"KubeProxyIPVS": False}}, "must be iptables, nftables"),
        ("v1.38.0", {"mode": "wrong"}, 'validate: mode: Invalid value: "wrong"'),
        ("v1.37.4", {"conntrack": {"min": -1}}, "KubeProxyConntrackConfiguration.Min: Invalid value: -1"),
        ("v1.38.0", {"iptables": {"minSyncPeriod": "1m"}}, "validate: iptables.syncPeriod: Invalid value"),
        ("v1.38.0", {"detectLocalMode": "BridgeInterface"}, "validate: detectLocal.bridgeInterface: Invalid value"),
    ],
)
def test_each_release_refuses_in_its_own_words(tmp_path, monkeypatch, release, fields, words):
    monkeypatch.setenv(version.VARIABLE, release)
    with pytest.raises(StartupError) as refusal:
        load(tmp_path, **fields)
    assert words in str(refusal.value)


@pytest.mark.parametrize(
    ("release", "wanted", "addresses", "serves_localhost"),
    [
        ("v1.38.0", None, ("primary",), False),
        ("v1.38.0", ["all"], ("all",), False),
        ("v1.38.0", ["localhost"], ("localhost",), True),
        ("v1.37.4", ["localhost"], ("localhost",), False),
    ],
)
def test_the_nftables_mode_serves_localhost_only_on_request(
    tmp_path, monkeypatch, release, wanted, addresses, serves_localhost
):
    monkeypatch.setenv(version.VARIABLE, release)
    settings = load(tmp_path, mode="nftables", nodePortAddresses=wanted)
    assert (settings.node_port_addresses, settings.localhost_node_ports) == (addresses, serves_localhost)


@pytest.mark.parametrize(
    ("wanted", "minor", "reasons"),
    [
        ("", 36, []),
        ("", 37, ["KubeProxyDefaultMode"]),
        ("iptables", 38, []),
        ("ipvs", 34, []),
        ("ipvs", 35, ["IPVSDeprecation"]),
    ],
)
def test_a_mode_that_will_change_gets_a_warning(wanted, minor, reasons):
    assert list(mode_warnings.by_reason(wanted, "iptables", minor)) == reasons
