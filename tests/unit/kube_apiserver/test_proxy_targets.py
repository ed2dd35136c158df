"""Where the proxies of nodes, pods and services may lead. The decision alone: nothing is dialled."""

import pytest

from kubette.kube_apiserver.proxying.kubelet_location import is_proxyable


@pytest.mark.parametrize(
    "address",
    ["169.254.169.254", "::ffff:169.254.169.254", "fe80::1", "127.0.0.2", "::1", "0.0.0.0", "::", "224.0.0.1"],
)
def test_loopback_link_local_and_what_is_nobody_are_refused(address: str) -> None:
    assert not is_proxyable(address)


@pytest.mark.parametrize("address", ["192.168.56.12", "10.244.1.2", "fd00::2"])
def test_nodes_and_pods_are_reached(address: str) -> None:
    assert is_proxyable(address)
