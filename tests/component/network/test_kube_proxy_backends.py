"""Both back-ends in a network namespace of their own: a Service address answers, also after clients have reset their
connections, is refused without endpoints, and leaves nothing behind.
"""

import subprocess
import sys

import pytest

from harness.networks import pods

# Runs inside the namespace: one HTTP server on 127.0.0.2:8080 behind the Service address 10.96.0.5:80 and node port
# 30080, and an echo by UDP.
_SCRIPT = """
import asyncio, contextlib, socket, struct, subprocess, sys, urllib.request, urllib.error
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy.change_tracker import service_ports
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.nftables import Nftables
from kubette.kube_proxy.userspace import Userspace
from kubette.stdx.ip_family import IPV4
from kubette.stdx.tasks import Scope

spec = {"type": "NodePort", "clusterIP": "10.96.0.5", "ports": [
    {"name": "http", "port": 80, "nodePort": 30080}, {"name": "echo", "port": 7, "protocol": "UDP"}]}
if sys.argv[1] == "userspace":  # It relays no SCTP, and must leave that port's number to UDP.
    spec["ports"].insert(0, {"name": "signal", "port": 7, "protocol": "SCTP"})
service = {"metadata": {"name": "web", "namespace": "default"}, "spec": spec}
labels = {"kubernetes.io/service-name": "web"}
slice_ = {"metadata": {"name": "s", "namespace": "default", "labels": labels}, "addressType": "IPv4",
          "ports": [{"name": "http", "port": 8080}, {"name": "echo", "port": 8007, "protocol": "UDP"}], "endpoints": \
[{"addresses": ["127.0.0.2"], "nodeName": "n1"}]}

async def answer(reader, writer):
    if b"/begun" in await reader.readuntil(b"\\r\\n\\r\\n"):
        writer.write(b"more")
        with contextlib.suppress(ConnectionResetError):
            await reader.read()  # nothing comes but the end
        return
    writer.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: 5\\r\\n\\r\\nhello")
    await writer.drain()
    writer.close()

class Echo(asyncio.DatagramProtocol):
    def connection_made(self, transport):
        self.transport = transport
    def datagram_received(self, data, address):
        self.transport.sendto(data, address)

def ask(question):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(5)
        client.sendto(question, ("10.96.0.5", 7))
        return client.recv(100).decode()

class Successor(Echo):
    def datagram_received(self, data, address):
        self.transport.sendto(b"new", address)

def ask_all(clients):
    for client in clients:
        client.settimeout(5)
        client.sendto(b"old", ("10.96.0.5", 7))
    return {client.recv(100) for client in clients}

async def replace_the_endpoint(backend):
    await asyncio.get_running_loop().create_datagram_endpoint(Successor, ("127.0.0.3", 8007))
    clients = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(5)]
    assert await asyncio.to_thread(ask_all, clients) == {b"old"}
    old = {"addresses": ["127.0.0.2"], "conditions": {"ready": False, "serving": True, "terminating": True}}
    new = {"addresses": ["127.0.0.3"]}
    if sys.argv[1] != "userspace":  # A relay leaves a terminating endpoint at once.
        await backend.apply(service_ports([service], [slice_ | {"endpoints": [old, new]}], "n1"))
        assert await asyncio.to_thread(ask_all, clients) == {b"old"}
    await backend.apply(service_ports([service], [slice_ | {"endpoints": [new]}], "n1"))
    assert await asyncio.to_thread(ask_all, clients) == {b"new"}

def get(url):
    try:
        return urllib.request.urlopen(url, timeout=5).read().decode()
    except (urllib.error.URLError, ConnectionError) as error:
        return "refused" if "refused" in str(error).lower() or "reset" in str(error).lower() else str(error)

async def reset_at_once():
    reader, writer = await asyncio.open_connection("10.96.0.5", 80)
    writer.write(b"GET /begun HTTP/1.0\\r\\n\\r\\n")
    await reader.readexactly(4)
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()

async def main():
    for command in ("ip link set lo up", "ip link add d0 type bridge", "ip addr add 192.0.2.1/24 dev d0", "ip link set \
d0 up", "ip route add default dev d0"):
        subprocess.run(command.split(), check=True)
    await asyncio.start_server(answer, "127.0.0.2", 8080)
    await asyncio.get_running_loop().create_datagram_endpoint(Echo, ("127.0.0.2", 8007))
    async with Scope() as scope:
        made = {"iptables": lambda: Iptables("10.244.0.0/16", False, Registry()), "nftables": lambda: \
Nftables("10.244.0.0/16", False)}
        backend = made.get(sys.argv[1], lambda: Userspace(scope, IPV4))()
        await backend.prepare()
        await backend.apply(service_ports([service], [slice_], "n1"))
        for url in ("http://10.96.0.5/", "http://192.0.2.1:30080/"):
            print(await asyncio.to_thread(get, url))
        print(await asyncio.to_thread(ask, b"anyone?"))
        for _ in range(10):
            await reset_at_once()
        print(await asyncio.to_thread(get, "http://10.96.0.5/"))
        subprocess.run("ip addr add 192.0.2.2/24 dev d0".split(), check=True)
        await backend.apply(service_ports([service], [slice_], "n1"), "", ("192.0.2.2",))
        print(*[await asyncio.to_thread(get, f"http://192.0.2.{last}:30080/") for last in (1, 2)])
        await replace_the_endpoint(backend)
        await backend.apply(service_ports([service], [], "n1"))
        print(await asyncio.to_thread(get, "http://10.96.0.5/"))
        await backend.apply([])
        await backend.cleanup()
        if sys.argv[1] == "iptables":
            saved = subprocess.run(["iptables-save"], capture_output=True, text=True).stdout
            print(saved.count("KUBE-") - saved.count("KUBE-FIREWALL"))  # That chain is the kubelet's too.
        else:
            print(subprocess.run(["ip", "addr"], capture_output=True, text=True).stdout.count("10.96."))

from kubette.component_base.run import run_loop
run_loop(main())
"""


@pytest.mark.slow
@pytest.mark.needs("unshare", "ip")
@pytest.mark.parametrize(
    ("mode", "kernel"),
    [
        pytest.param("iptables", "", marks=pytest.mark.needs("iptables-restore"), id="iptables"),
        pytest.param("nftables", "", id="nftables"),
        pytest.param("nftables", pods.WITHOUT_FIB, id="nftables-without-fib"),
        pytest.param("userspace", "", id="userspace"),
    ],
)
def test_a_service_answers_is_refused_without_endpoints_and_is_cleaned_up(mode: str, kernel: str) -> None:
    command = ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-c", kernel + _SCRIPT, mode]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert result.stdout.splitlines() == ["hello", "hello", "anyone?", "hello", "refused hello", "refused", "0"], (
        result.stderr
    )
    assert "Traceback" not in result.stderr  # of clients that reset their connection
