"""An ordinary user's kube-proxy serves more Services than fit into one transaction."""

import subprocess
import sys

import pytest

# It runs in a user namespace. Every Service leads to one server, which a thread keeps dialling during the changes.
_SCRIPT = """
import asyncio, socket, subprocess, sys, threading
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy.change_tracker import service_ports
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.nftables import Nftables
from kubette.stdx import nftables

subprocess.run("ip link set lo up && ip addr add 10.1.0.1 dev lo && ip route add default dev lo src 10.1.0.1",
               shell=True, check=True)
nftables._SEND_BYTES = 1 << 15  # As if the host had a low net.core.wmem_max.
server = socket.create_server(("10.1.0.1", 8080))

def ports(numbers):
    services, slices = [], []
    for number in numbers:
        metadata = {"name": f"s{number}", "namespace": "n", "labels": {"kubernetes.io/service-name": f"s{number}"}}
        services.append({"metadata": metadata, "spec": {"clusterIP": f"10.96.0.{number}", "ports": [{"port": 80}]}})
        slices.append({"metadata": metadata, "addressType": "IPv4", "ports": [{"port": 8080}],
                       "endpoints": [{"addresses": ["10.1.0.1"]}]})
    return service_ports(services, slices, "n1")

def dial(number):
    socket.create_connection((f"10.96.0.{number}", 80), timeout=20).close()
    server.accept()[0].close()

def keep_dialling(stop):
    while sys.argv[1] == "iptables" and not stop.wait(0.001):
        dial(99)

def listed():
    command = ["iptables-save"] if sys.argv[1] == "iptables" else ["nft", "list", "ruleset"]
    return subprocess.check_output(command, text=True)

async def main():
    backend = Iptables("", False, Registry()) if sys.argv[1] == "iptables" else Nftables("", False)
    await backend.apply(ports(range(1, 201)))
    stop = threading.Event()
    dialling = asyncio.create_task(asyncio.to_thread(keep_dialling, stop))
    try:
        await backend.apply(ports(range(51, 251)))
    finally:
        stop.set()
    await dialling
    for number in range(51, 251):
        dial(number)
    print(listed().count("10.96.0."))
    await backend.cleanup()
    print(listed().count("10.96.0."))

asyncio.run(main())
"""


@pytest.mark.slow
@pytest.mark.needs("unshare", "ip", "iptables-restore", "nft")
@pytest.mark.parametrize("mode", ["iptables", "nftables"])
def test_two_hundred_services_are_written_replaced_and_removed(mode):
    command = ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-c", _SCRIPT, mode]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.stdout.split() == ["200", "0"], done.stderr
