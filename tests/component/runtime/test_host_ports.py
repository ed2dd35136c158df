"""Host ports of pods, for root and for an ordinary user, in a network that has no iptables."""

from pathlib import Path

import pytest

from harness.networks import pods

_SCRIPT = """
import socket, sys
from pathlib import Path
from harness.networks import pods
from harness.networks.pods import ask

def port(host, host_ip="", protocol="TCP"):
    return {"protocol": protocol, "host_port": host, "container_port": 7, "host_ip": host_ip}

network = pods.machine(Path(sys.argv[1]))
pod = pods.Pod(network, "0123456789abcdef", [port(8007), port(8007, protocol="UDP"), port(8008, "127.0.0.1")])
print(*(ask(where, 8007) for where in ("192.0.2.1", "127.0.0.1")), ask("127.0.0.1", 8007, socket.SOCK_DGRAM))
print(ask("127.0.0.1", 8008), ask("192.0.2.1", 8008))
print(pod.ask("192.0.2.1", 8007))
# This pod's rules keep address translation on, as kube-proxy's do on a node.
pods.Pod(network, "aaaaaaaaaaaaaaaa", [port(8009)])
lasting = socket.socket(type=socket.SOCK_DGRAM)
lasting.settimeout(5)
lasting.sendto(b"first pod?", ("192.0.2.1", 8007))
lasting.recv(100)
pod.detach()
print(ask("127.0.0.1", 8007))
pods.Pod(network, "bbbbbbbbbbbbbbbb", [port(8007, protocol="UDP")])
lasting.sendto(b"its successor?", ("192.0.2.1", 8007))
lasting.recv(100)
"""


@pytest.mark.slow
@pytest.mark.needs("unshare")
@pytest.mark.parametrize(
    "who", [pytest.param(pods.AS_ROOT, marks=pytest.mark.root, id="root"), pytest.param(pods.AS_USER, id="user")]
)
@pytest.mark.parametrize("kernel", ["", pods.WITHOUT_FIB], ids=["with-fib", "without-fib"])
def test_a_host_port_answers_on_the_addresses_it_is_for(who: tuple[str, ...], kernel: str, tmp_path: Path) -> None:
    result = pods.run(who, kernel + _SCRIPT, str(tmp_path))
    node = "10.244.1.1"
    assert result.stdout.splitlines() == [f"192.0.2.1 {node} {node}", f"{node} refused", node, "refused"], result.stderr
    assert result.returncode == 0, result.stderr
