"""The deletion of stale UDP flows from the kernel's table, which delays kube-proxy's next rules."""

import socket
from unittest import mock

import pytest

from harness.session import isolation
from kubette.stdx import conntrack, ip_family


@pytest.mark.root
@pytest.mark.parametrize(("client", "server"), [("10.0.0.1", "10.0.0.2"), ("fd00::1", "fd00::2")])
def test_stale_udp_flows_are_deleted_without_parsing_the_tcp_flows(client, server):
    family = ip_family.of(client)
    tcp_flows = {(socket.IPPROTO_TCP, port) for port in range(50, 100)}
    left = []
    with isolation.sealed():
        for protocol, port in [*tcp_flows, (socket.IPPROTO_UDP, 53), (socket.IPPROTO_UDP, 54)]:
            conntrack.add_established(protocol, (client, 4000), (server, port), 600)
        with mock.patch.object(conntrack, "_flow", wraps=conntrack._flow) as parse:
            conntrack.delete_udp_flows(lambda called, _: called[1] == 53, family)
        conntrack.delete_flows(left.append, family)
    assert {(flow.protocol, flow.called[1]) for flow in left} == {*tcp_flows, (socket.IPPROTO_UDP, 54)}
    assert parse.call_count == 2
