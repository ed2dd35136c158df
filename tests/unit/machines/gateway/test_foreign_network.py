"""What the gateway makes of a network plugin: its name, its pods' routes, and the kernel modules that it lacks."""

import ipaddress
import json
import os

import pytest

from kubette.machines import spec
from kubette.machines.gateway.foreign_network import plan, survey
from kubette.tools.chaos import sides

FIRST = spec.Machine("first", "worker", 1)
SECOND = spec.Machine("second", "worker", 2)
RANGES = {"10.244.0.0/24": FIRST.address, "10.244.1.0/24": SECOND.address}


def pod(node, address, phase="Running"):
    return {"spec": {"nodeName": node}, "status": {"phase": phase, "podIPs": [{"ip": address}]}}


def routes(plugin, *pods, built_in=()):
    installed = {each.name: plan.Installation(each, plugin, frozenset(built_in)) for each in (FIRST, SECOND)}
    return plan.compute_routes(RANGES, installed, pods)


def test_the_switch_does_not_do_flannels_routing_except_to_older_pods():
    only = pod("first", "10.244.0.2")
    assert routes("flannel", only) == plan.Routes(RANGES, frozenset(RANGES))
    withheld = routes("flannel", only, built_in=["10.244.0.2", "10.244.1.7"]).withheld
    dropped = {str(address) for each in withheld for address in ipaddress.ip_network(each)}
    every = {str(address) for each in RANGES for address in ipaddress.ip_network(each)}
    assert every - dropped == {"10.244.0.2", "10.244.1.7"}
    assert routes("bridge", only) == plan.Routes(RANGES)


def test_an_address_from_another_nodes_range_belongs_to_the_node_of_its_running_pod():
    found = routes("calico", pod("first", "10.244.1.9"), pod("second", "10.244.7.1", "Succeeded"))
    assert found == plan.Routes(RANGES | {"10.244.1.9/32": FIRST.address}, frozenset(["10.244.1.9/32"]))
    assert sides.has(sides.routed_to(FIRST.addresses, found.gateways), "10.244.1.9")
    assert not sides.has(sides.routed_to(SECOND.addresses, found.gateways), "10.244.1.9")


@pytest.mark.parametrize(
    ("name", "content", "plugin"),
    [
        ("10-calico.conflist", {"name": "pods", "plugins": [{"type": "calico"}]}, "calico"),
        ("10-bridge.conf", {"name": "pods", "type": "bridge"}, "bridge"),
        ("20-later.conf", {"name": "pods", "type": "bridge"}, None),
        ("00-multus.conf", {"name": "pods", "type": "multus-shim"}, None),
        ("00-broken.conf", [], None),
    ],
)
def test_the_first_configuration_names_the_plugin(tmp_path, name, content, plugin):
    directory = tmp_path / "etc/cni/net.d"
    directory.mkdir(parents=True)
    (directory / "10-kubette.conflist").write_text('{"name": "kubette", "plugins": [{"type": "bridge"}]}')
    (directory / name).write_text(json.dumps(content))
    found = survey.read_installation(FIRST, tmp_path, None)
    assert (found and found.plugin) == plugin


def test_the_user_is_told_only_of_modules_that_the_kernel_cannot_load_by_itself(tmp_path):
    modules = tmp_path / "lib/modules" / os.uname().release
    modules.mkdir(parents=True)
    (modules / "modules.builtin").write_text("kernel/net/ip_set.ko\n")
    (modules / "modules.dep").write_text("kernel/net/br_netfilter.ko:\nkernel/net/vxlan.ko:\n")
    calico = {"name": "calico-node", "env": [{"name": "CALICO_IPV4POOL_IPIP", "value": "Always"}]}
    needed = plan.needed_modules({"spec": {"containers": [{"name": "kube-flannel"}, calico]}})
    advice = {module: survey.advice_on_module(module, tmp_path) for module in needed}
    assert "Run `sudo modprobe br_netfilter` on the host" in advice.pop("br_netfilter")
    assert "Install a kernel that has it" in advice.pop("ipip")
    assert advice == {"vxlan": "", "ip_set": ""}
