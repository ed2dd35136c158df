"""Packets through the kernel's filter: a router between two sides that own the pods' addresses, each a network
namespace.

Run as a program in a new network namespace (`python -m harness.networks.packets SEED…`) it writes random rules, sends
a packet for every pair, port and protocol, and prints what the filter decided otherwise than the rules say.
"""

import itertools
import os
import random
import socket
import struct
import sys
from pathlib import Path

from kubette.kernel import syscalls
from kubette.kube_proxy.network_policy import Allowance, Allowances, Rules, anyone
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.stdx.ip_family import IPV4
from kubette.stdx.netlink import Netlink

LEFT, RIGHT = [f"10.244.1.{n}" for n in range(2, 8)], [f"10.244.2.{n}" for n in range(2, 8)]
PORTS, PROTOCOLS = (80, 81, 90), {"TCP": socket.IPPROTO_TCP, "UDP": socket.IPPROTO_UDP}


class Side:
    """A namespace with addresses, one raw socket each to send from, and one a protocol that receives."""

    def __init__(self, name: str, addresses: list[str], gateway: str) -> None:
        home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        syscalls.unshare(syscalls.CLONE_NEWNET)
        there = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        syscalls.setns(home, syscalls.CLONE_NEWNET)
        with Netlink() as link:
            link.add_veth(name, "eth0", f"/proc/self/fd/{there}")
            index = link.index(name)
            assert index is not None
            link.add_address(index, gateway, 32)
            link.set_up(index)
        syscalls.setns(there, syscalls.CLONE_NEWNET)
        with Netlink() as link:
            eth0 = link.index("eth0")
            assert eth0 is not None
            link.set_up(1)
            link.set_up(eth0)
            for address in addresses:
                link.add_address(1, address, 32)
            link.add_address(eth0, addresses[0], 32)
            link.add_route(gateway, 32, eth0)
            link.add_route("0.0.0.0", 0, eth0, gateway)
        self.sender = {
            (address, name): self._raw(number, address) for address in addresses for name, number in PROTOCOLS.items()
        }
        self._receivers = [self._raw(number) for number in PROTOCOLS.values()]
        syscalls.setns(home, syscalls.CLONE_NEWNET)
        with Netlink() as link:
            for address in addresses:
                link.add_route(address, 32, index)

    def _raw(self, number: int, address: str = "") -> socket.socket:
        made = socket.socket(socket.AF_INET, socket.SOCK_RAW, number)
        if address:
            made.bind((address, 0))
        made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        return made

    def received(self) -> set[int]:
        """The source ports, which number the packets, of all that came."""
        found = set()
        for receiver in self._receivers:
            while True:
                try:
                    packet = receiver.recv(200, socket.MSG_DONTWAIT)
                except BlockingIOError:
                    break
                found.add(struct.unpack_from("!H", packet, 20)[0])
        return found


def send(side: Side, source: str, destination: str, port: int, protocol: str, number: int) -> None:
    """The first packet of a connection."""
    head = struct.pack("!HH", number, port)
    rest = struct.pack("!IIBBHHH", 1, 0, 5 << 4, 2, 1024, 0, 0) if protocol == "TCP" else struct.pack("!HH", 8, 0)
    side.sender[source, protocol].sendto(head + rest, (destination, 0))


def random_rules(rng: random.Random) -> Rules:
    def allowances() -> Allowances:
        found = []
        for _ in range(rng.randint(0, 3)):
            first = rng.choice(PORTS)
            ports = rng.choice(
                [("", 0, 65535), ("TCP", first, rng.randint(first, 91)), ("UDP", first, first), ("UDP", 0, 65535)]
            )
            start = _number(rng.choice(LEFT + RIGHT))
            found.append(
                Allowance(
                    *ports,
                    rng.choice(
                        [
                            anyone(IPV4),
                            ((start, start),),
                            ((start - 2, start - 2), (start, start + 3), (1 << 31, 0xFFFFFFFF)),
                        ]
                    ),
                )
            )
        return tuple(found)

    ingress, egress = ({a: allowances() for a in rng.sample(LEFT + RIGHT, 7)} for _ in range(2))
    return Rules(ingress, egress)


def _number(address: str) -> int:
    return int.from_bytes(socket.inet_aton(address), "big")


def allowed(allowances: Allowances | None, peer: str, port: int, protocol: str) -> bool:
    """How the rules are meant."""
    number = _number(peer)
    return allowances is None or any(
        each.protocol in ("", protocol)
        and each.first_port <= port <= each.last_port
        and any(a <= number <= b for a, b in each.peers)
        for each in allowances
    )


def passes(rules: Rules, source: str, destination: str, port: int, protocol: str) -> bool:
    return allowed(rules.egress.get(source), destination, port, protocol) and allowed(
        rules.ingress.get(destination), source, port, protocol
    )


def main(seeds: list[str]) -> None:
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # a packet is where it goes before `sendto` returns
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    left, right = Side("left", LEFT, "10.244.1.1"), Side("right", RIGHT, "10.244.2.1")
    numbers = itertools.count(1024)
    filters = PolicyFilter()
    for seed in seeds:
        rules = random_rules(random.Random(seed))
        filters.apply(rules)
        wanted, asked = set(), {}
        for side, sources, destinations in ((left, LEFT, RIGHT), (right, RIGHT, LEFT)):
            for source, destination, port, protocol in itertools.product(sources, destinations, PORTS, PROTOCOLS):
                number = next(numbers)
                asked[number] = f"seed {seed}: {source} to {destination}:{port}/{protocol}"
                if passes(rules, source, destination, port, protocol):
                    wanted.add(number)
                send(side, source, destination, port, protocol, number)
        found = (left.received() | right.received()) & asked.keys()
        for number in sorted(found ^ wanted):
            print(asked[number], "passed" if number in found else "was dropped")
        print(f"seed {seed}: {len(wanted)} of {len(asked)} pass")
    filters.remove()


if __name__ == "__main__":
    main(sys.argv[1:])
