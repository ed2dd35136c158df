"""A Service in front of a pod that a NetworkPolicy isolates: whatever the proxy, the pod that asks is judged, and seen,
as itself.
"""

from pathlib import Path

import pytest

from harness.networks import pods

_SCRIPT = """
import asyncio, socket, sys
from pathlib import Path
from harness.networks import pods
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import run_loop
from kubette.kube_proxy.change_tracker import service_ports
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.network_policy import compile_rules
from kubette.kube_proxy.nftables import Nftables
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.kube_proxy.userspace import Userspace
from kubette.stdx.ip_family import IPV4
from kubette.stdx.tasks import Scope

network = pods.machine(Path(sys.argv[1]))
web, friend, stranger = (pods.Pod(network, name * 16, []) for name in "abc")
spec = {"type": "LoadBalancer", "clusterIP": "10.96.0.5", "loadBalancerSourceRanges": [friend.address + \
"/32"], "ports": [
    {"name": "tcp", "port": 70, "nodePort": 30070}, {"name": "udp", "port": 70, "protocol": "UDP"}]}
service = {"metadata": {"name": "web", "namespace": "default"}, "spec": spec, "status": {"loadBalancer": {"ingress": \
[{"ip": "203.0.113.5"}]}}}
slice_ = {"metadata": {"name": "s", "namespace": "default", "labels": {"kubernetes.io/service-name": "web"}}, \
"addressType": "IPv4",
          "ports": [{"name": "tcp", "port": 7}, {"name": "udp", "port": 7, "protocol": "UDP"}], "endpoints": \
[{"addresses": [web.address], "nodeName": "n1"}]}
pods.serve()  # what an API server is: a Service's endpoint on the machine itself
api = {"metadata": {"name": "api", "namespace": "default"}, "spec": {"clusterIP": "10.96.0.1", "ports": [{"port": 70}]}}
api_slice = {"metadata": {"name": "a", "namespace": "default", "labels": {"kubernetes.io/service-name": "api"}}, \
"ports": [{"port": 7}],
             "endpoints": [{"addresses": [pods.ADDRESS], "nodeName": "n1"}]}

def pod(name, pod):
    return {"metadata": {"name": name, "namespace": "default", "labels": {"app": name}}, "spec": {"nodeName": "n1"}, \
"status": {"podIPs": [{"ip": pod.address}]}}

policy = {"metadata": {"name": "p", "namespace": "default"}, "spec": {
    "podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": \
"friend"}}}]}]}}

async def main():
    async with Scope() as scope:
        made = {"iptables": lambda: Iptables("10.244.0.0/16", False, Registry()), "nftables": lambda: \
Nftables("10.244.0.0/16", False)}
        backend = made.get(sys.argv[2], lambda: Userspace(scope, IPV4))()
        await backend.prepare()
        await backend.apply(service_ports([service, api], [slice_, api_slice], "n1"), pods.CIDR)
        def see(who, kind=socket.SOCK_STREAM, address="10.96.0.5", timeout_s=10):
            answer = who.ask(address, 70, kind, timeout_s)
            return "itself" if answer == who.address else answer
        async def show(*arguments, **more):
            print(await asyncio.to_thread(see, *arguments, **more), flush=True)
        await show(stranger)
        print("answered" if "." in await asyncio.to_thread(friend.ask, "203.0.113.5", 70) else "refused", flush=True)
        print("answered" if "." in await asyncio.to_thread(friend.ask, "10.96.0.1", 70) else "refused", flush=True)
        PolicyFilter().apply(compile_rules([policy], [pod("web", web), pod("friend", friend), pod("stranger", \
stranger)], [], "n1"))
        await show(friend)
        await show(friend, socket.SOCK_DGRAM)
        await show(stranger, timeout_s=1)
        await show(stranger, socket.SOCK_DGRAM, timeout_s=1)
        await show(web)  # to itself, by its own Service
        print(await asyncio.to_thread(pods.ask, "127.0.0.1", 30070), flush=True)  # from the machine
        print(await asyncio.to_thread(stranger.ask, "203.0.113.5", 70, socket.SOCK_STREAM, 1))  # outside of \
the source ranges

run_loop(main())
"""


REFUSAL = {"iptables": "silence", "nftables": "silence", "userspace": "refused"}


@pytest.mark.slow
@pytest.mark.needs("unshare")
@pytest.mark.parametrize(
    "mode", [pytest.param("iptables", marks=pytest.mark.needs("iptables-restore")), "nftables", "userspace"]
)
def test_who_asks_through_a_service_is_judged_as_itself(mode: str, tmp_path: Path) -> None:
    result = pods.run(pods.AS_USER, _SCRIPT, str(tmp_path), mode)
    assert result.stdout.splitlines() == [
        "itself",
        "answered",
        "answered",
        "itself",
        "itself",
        "silence",
        "silence",
        "10.244.1.1",
        "10.244.1.1",
        REFUSAL[mode],
    ], result.stderr
