"""CNI plugins that misbehave, and configurations and results that are wrong."""

import psutil
import pytest

from kubette.cri import api_pb2
from kubette.runtime.cni import invoke, protocol
from kubette.runtime.cni.attachment import Attachment
from kubette.runtime.cni.protocol import CniError
from kubette.runtime.config import CNI_PROGRAMS_OF_HOST
from kubette.runtime.network import ipam, pod_network


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("#!/bin/sh\nyes", "netplugin wrote more than"),
        ("#!/bin/sh\nkill -9 $$", "no error message: signal 9"),
        ("#!/bin/sh\necho broken >&2; exit 2", 'netplugin failed: "broken'),
        ('#!/bin/sh\necho \'{"msg": "a", "details": "b"}\'; exit 1', "^a; b$"),
        ("#!/no/interpreter", "fork/exec .*plugin: no such file"),
    ],
)
async def test_a_failure_says_what_the_plugin_did(tmp_path, script, message):
    (tmp_path / "plugin").write_text(script)
    (tmp_path / "plugin").chmod(0o755)
    with pytest.raises(CniError, match=message):
        await invoke.run(tmp_path / "plugin", {}, b"{}")


async def test_a_plugin_that_hangs_is_killed(tmp_path, monkeypatch):
    monkeypatch.setattr(invoke, "TIMEOUT_S", 0.1)
    (tmp_path / "plugin").write_text("#!/bin/sh\nsleep 600")
    (tmp_path / "plugin").chmod(0o755)
    before = set(psutil.Process().children())
    with pytest.raises(CniError, match="did not finish within"):
        await invoke.run(tmp_path / "plugin", {}, b"{}")
    assert set(psutil.Process().children()) <= before


@pytest.mark.parametrize("text", ["", "[]", '{"name": "a"}', '{"name": "a", "plugins": [{}]}', '{"plugins": [1]}'])
def test_a_wrong_configuration_is_refused(text):
    with pytest.raises(CniError, match="pars"):
        protocol.parse_network(text, is_list=True)


def test_a_bandwidth_annotation_becomes_a_rate():
    config = api_pb2.PodSandboxConfig(annotations={"kubernetes.io/egress-bandwidth": "1M"})
    assert protocol.capability_values(config)["bandwidth"] == {"egressRate": 10**6, "egressBurst": 2**32 - 1}
    for wrong in ("fast", "1"):
        config.annotations["kubernetes.io/egress-bandwidth"] = wrong
        with pytest.raises(CniError, match="egress-bandwidth"):
            protocol.capability_values(config)


def test_the_addresses_are_the_first_of_each_family_on_the_pods_own_interface():
    ips = [{"address": "10.0.0.1/24", "interface": 0}, {"address": "fd00::2/64"}, {"address": "10.0.0.2/24"}]
    assert protocol.pod_address({"interfaces": [{"name": "cni0"}], "ips": ips}) == "10.0.0.2,fd00::2"
    assert protocol.pod_address({"ip4": {"ip": "10.0.0.3/24"}}) == "10.0.0.3"


@pytest.mark.parametrize("result", [{}, {"ips": 3}, {"ips": [{"address": "x"}]}, {"ips": [{"interface": 7}]}])
def test_a_result_without_an_address_is_refused(result):
    with pytest.raises(CniError):
        protocol.pod_address(result)


def test_a_wrong_name_capability_or_result_is_named(tmp_path):
    for function, arguments, message in (
        (protocol.parse_network, ('{"name": "a/b", "type": "c"}', False), "no valid name"),
        (protocol.parse_network, ('{"name": "a", "plugins": []}', True), "no 'plugins' key"),
        (protocol.parse_network, ('{"name": "a", "type": "c", "capabilities": 1}', False), "is not an object"),
        (protocol.parse_result, (b"[]",), "failed to unmarshal"),
        (invoke.find, ("a/b", [tmp_path]), "path separator"),
        (invoke.find, ("gone", [tmp_path, *CNI_PROGRAMS_OF_HOST]), rf"in path \[{tmp_path}\]"),
    ):
        with pytest.raises(CniError, match=message):
            function(*arguments)


@pytest.mark.parametrize(("plugin", "is_advised"), [("portmap", True), ("delegating", True), ("calico", False)])
async def test_a_missing_reference_plugin_comes_with_the_name_of_its_package(tmp_path, plugin, is_advised):
    (tmp_path / "delegating").write_text("""#!/bin/sh\necho '{"msg": "failed to find plugin \\"bridge\\""}'; exit 1""")
    (tmp_path / "delegating").chmod(0o755)
    attachment = Attachment("id", api_pb2.PodSandboxConfig(), "", [tmp_path], tmp_path / "record")
    with pytest.raises(CniError, match="failed to find plugin") as raised:
        await attachment.add(protocol.Network("own", "1.0.0", ({"type": plugin},)))
    assert ("apt install containernetworking-plugins" in str(raised.value)) == is_advised


def test_only_a_network_with_host_local_is_shown_the_built_in_addresses():
    def directory(**plugin):
        return protocol.Network("own", "1.0.0", (plugin,)).host_local_directory("/networks")

    assert directory(type="flannel") == "/networks/own"
    assert directory(type="ptp", ipam={"type": "host-local", "dataDir": "/run/cni"}) == "/run/cni/own"
    # Calico would take such a directory for the remains of its own earlier version, and migrate the addresses.
    assert directory(type="calico", ipam={"type": "calico-ipam"}) is None


def test_two_networks_with_one_subnet_never_share_an_address(tmp_path):
    built_in = ipam.HostLocal(tmp_path / "kubette", "10.244.0.0/24")
    assert ipam.HostLocal(tmp_path / "own", "10.244.0.0/24").reserve("first") == "10.244.0.2"
    assert built_in.reserve("second") == "10.244.0.3"
    ipam.show_reservations(tmp_path / "kubette", tmp_path / "own")
    assert (tmp_path / "own/10.244.0.3").exists()
    # The address is released although the built-in network's configuration is gone.
    pod_network.PodNetwork(tmp_path / "deleted", tmp_path).release("second")
    ipam.show_reservations(tmp_path / "kubette", tmp_path / "own")
    assert [path.name for path in tmp_path.glob("*/10.*")] == ["10.244.0.2"]
