"""Sends connections through a Service on one node, and prints where they arrive and whom the endpoint sees.

`main` needs new namespaces (`pods.run`). The endpoints are the pods `here` and `there`, and the proxy is told that the
second is on another node. The clients are a `pod`, the `node` itself, and an `outsider`.
"""

import asyncio
import json
import socket
import sys
import threading
from pathlib import Path

from harness.networks import pods
from kubette.component_base.monitoring.metrics import Registry
from kubette.kernel import syscalls
from kubette.kube_proxy.change_tracker import service_ports
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.nftables import Nftables

# The first three pods get addresses in this network. The proxy takes any other address for an outsider's.
CLUSTER_CIDR = "10.244.1.0/29"
OUTSIDER = "10.244.1.8"
TARGETS = {
    "clusterIP": ("10.96.0.5", 80),
    "nodePort": (pods.ADDRESS, 30080),
    "externalIP": ("198.51.100.5", 80),
    "loadBalancer": ("203.0.113.5", 80),
}
_PORT = 8080
_CONNECTIONS = 40  # One of two endpoints gets none of them in 1 of 2**39 runs.
_SILENCE_S = 0.2


class Node:
    def __init__(self, place: Path) -> None:
        network = pods.machine(place)
        made = [pods.Pod(network, letter * 16, []) for letter in "abcdefg"]
        self.pods = {"here": made[0], "there": made[1], "pod": made[2], "outsider": made[-1]}
        assert made[-1].address == OUTSIDER
        Path("/proc/sys/net/ipv4/icmp_ratemask").write_text("0")  # Otherwise some refusals would not be sent.
        for name in ("here", "there"):
            with syscalls.in_network_namespace(self.pods[name].namespace):
                server = socket.create_server(("", _PORT))
            threading.Thread(target=self._serve, args=(name, server), daemon=True).start()

    def _serve(self, name: str, server: socket.socket) -> None:
        names = {pod.address: client for client, pod in self.pods.items()}
        while True:
            connection, (source, _) = server.accept()
            with connection:
                connection.recv(100)
                connection.sendall(f"{name} sees {names.get(source, 'node')}".encode())

    def ports(self, spec: dict, endpoints: list[str]) -> list:
        metadata = {"name": "web", "namespace": "default", "labels": {"kubernetes.io/service-name": "web"}}
        addresses = {"clusterIP": TARGETS["clusterIP"][0], "externalIPs": [TARGETS["externalIP"][0]]}
        service = {
            "metadata": metadata,
            "spec": {"type": "LoadBalancer", "ports": [{"port": 80, "nodePort": 30080}], **addresses, **spec},
            "status": {"loadBalancer": {"ingress": [{"ip": TARGETS["loadBalancer"][0]}]}},
        }
        listed = [{"addresses": [self.pods[name].address], "nodeName": name} for name in endpoints]
        return service_ports(
            [service], [{"metadata": metadata, "ports": [{"port": _PORT}], "endpoints": listed}], "here"
        )

    def outcome(self, route: str, expected: str) -> str:
        """Return the different responses on a route such as `pod to nodePort`."""
        client, target = route.split(" to ")
        ask = pods.ask if client == "node" else self.pods[client].ask
        if expected == "silence":
            return ask(*TARGETS[target], timeout_s=_SILENCE_S)
        first = ask(*TARGETS[target], timeout_s=10)
        if first in ("silence", "refused"):
            return first
        return ", ".join(sorted({first, *(ask(*TARGETS[target]) for _ in range(_CONNECTIONS))}))


def main() -> None:
    """Apply the states in the arguments one after the other, and print the outcomes of each state's routes."""
    place, mode, states = sys.argv[1:]
    node = Node(Path(place))
    proxy = Nftables(CLUSTER_CIDR, False) if mode == "nftables" else Iptables(CLUSTER_CIDR, False, Registry())
    outcomes = {}
    with asyncio.Runner() as runner:
        runner.run(proxy.prepare())
        for name, (spec, endpoints, routes) in json.loads(states).items():
            runner.run(proxy.apply(node.ports(spec, endpoints)))
            outcomes[name] = {route: node.outcome(route, expected) for route, expected in routes.items()}
    print(json.dumps(outcomes))
