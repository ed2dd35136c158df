"""The checker's looks at real members, a real API server and the real rules of each mode of kube-proxy: they pass what
is right and find what was planted.
"""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver
from kubette.client import kubeconfig, rest
from kubette.etcd_client import Client
from kubette.tools.check import copies

pytestmark = pytest.mark.slow


async def test_members_that_hold_another_value_at_one_revision_are_found_and_the_key_is_named(tmp_path: Path) -> None:
    for name in "ab":
        (tmp_path / name).mkdir()
    with (
        apiserver.running_etcd(tmp_path / "a", apiserver.OURS) as a,
        apiserver.running_etcd(tmp_path / "b", apiserver.OURS) as b,
    ):
        async with Client([a], patience_s=60) as one, Client([b], patience_s=60) as other:
            members = {"a": one, "b": other}
            for member in members.values():
                await member.put(b"same", b"1")
            await one.put(b"odd", b"1")
            alike = await copies.hashes(members)
            assert (alike.seen, alike.wrong, alike.unseen) == ("2 members at revision 2", {}, [])
            await other.put(b"odd", b"2")
            (lines,) = (await copies.hashes(members)).wrong.values()
            assert [line.split(":")[0] for line in lines] == ["a", "b", "odd", "odd"]
            await one.compact(3)
            assert (await copies.hashes(members)).unseen == ["the members have compacted to different revisions"]
    async with Client([a], patience_s=0) as gone:
        assert "connection refused" in (await copies.hashes({"a": gone})).unseen[0]


class Ahead(Client):
    """An etcd in which the namespace `default` has changed and `kube-public` is gone, unseen by any cache."""

    async def range(self, *args: Any, **options: Any) -> Any:
        answer = await super().range(*args, **options)
        for pair in list(answer.kvs):
            pair.mod_revision += pair.key == b"/registry/namespaces/default"
            if pair.key == b"/registry/namespaces/kube-public":
                answer.kvs.remove(pair)
        return answer


async def test_a_cache_that_has_missed_changes_is_found(tmp_path: Path) -> None:
    with apiserver.running(tmp_path, etcd_program=apiserver.OURS) as server:
        async with (
            rest.Client(kubeconfig.from_file(str(server.kubeconfig))) as api,
            Client([server.etcd]) as etcd,
            Ahead([server.etcd]) as ahead,
        ):
            alike = await copies.caches({"cp": api}, etcd)
            assert (alike.wrong, alike.unseen) == ({}, [])
            wrong = (await copies.caches({"cp": api}, ahead)).wrong
    assert list(wrong) == ["the cache of namespaces on cp is not what etcd holds"]
    changed, gone = wrong["the cache of namespaces on cp is not what etcd holds"]
    assert changed.startswith("default at revision")
    assert gone.endswith("etcd does not have it")


# Runs in a network namespace of its own: kube-proxy's back-end follows one world, and its rules are held against that
# and against others.
_RULES = """
import asyncio, json, subprocess, sys
from kubette.tools.check import node_rules, service_rules
from kubette.component_base.http import http_server
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import run_loop
from kubette.kube_proxy import app, iptables, nftables, userspace
from kubette.stdx.ip_family import IPV4
from kubette.kube_proxy.change_tracker import service_ports
from kubette.stdx.tasks import Scope

def service(name, address, node_port, **spec):
    ports = [{"name": "http", "port": 80, "nodePort": node_port}, {"name": "dns", "port": 53, "protocol": "UDP"}]
    return {"metadata": {"name": name, "namespace": "default"}, "spec": {"type": "NodePort", "clusterIP": address, \
"ports": ports, **spec}}

def slice_(name, *nodes):
    return {"metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": name}}, "addressType": "IPv4",
            "ports": [{"name": "http", "port": 8080}, {"name": "dns", "port": 5353, "protocol": "UDP"}],
            "endpoints": [{"addresses": [f"10.244.{node}.2"], "nodeName": f"n{node}"} for node in nodes]}

async def main():
    subprocess.run("ip link set lo up".split(), check=True)
    mode = sys.argv[1]
    services = [service("web", "10.96.0.5", 30080, externalIPs=["192.0.2.7"], sessionAffinity=sys.argv[2]), \
service("empty", "10.96.0.6", 30081),
                service("near", "10.96.0.7", 30082, internalTrafficPolicy="Local", externalTrafficPolicy="Local")]
    slices = [slice_("web", 1, 2), slice_("near", 1, 2)]
    async with Scope() as scope:
        made = {"iptables": lambda: iptables.Iptables("10.244.0.0/16", False, Registry()), "nftables": lambda: \
nftables.Nftables("10.244.0.0/16", False)}
        backend = made.get(mode, lambda: userspace.Userspace(scope, IPV4))()
        await backend.prepare()
        await backend.apply(service_ports(services, slices, "n1"))
        async with http_server.serving(app._metrics(Registry(), mode, backend), "127.0.0.1", node_rules.METRICS_PORT):
            found = await asyncio.to_thread(node_rules.read)
    worlds = [(services, slices), (services, [slice_("web", 1, 3), slices[1]]), (services[:2], slices), (services, \
[*slices, slice_("empty", 1)])]
    print(json.dumps([list(found), *(service_rules.misfits("n1", found[mode], *world) for world in worlds)]))

run_loop(main())
"""


@pytest.mark.needs("unshare", "ip")
@pytest.mark.parametrize(
    "mode", [pytest.param("iptables", marks=pytest.mark.needs("iptables-restore")), "nftables", "userspace"]
)
def test_rules_that_have_missed_a_change_are_found(mode: str) -> None:
    affinity = "None" if mode == "iptables" else "ClientIP"  # not every kernel has the match `recent`
    command = ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-c", _RULES, mode, affinity]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    modes, same, moved, deleted, added = json.loads(done.stdout)
    assert (modes, same) == ([mode], {})
    assert moved["n1 sends tcp :30080 of Service default/web to the wrong endpoints"] == [
        "the rules lead to 10.244.1.2:8080, 10.244.2.2:8080",
        "its EndpointSlices say 10.244.1.2:8080, 10.244.3.2:8080",
    ]
    assert len(moved) == 5  # two ports at two addresses, and the node port
    assert deleted["n1 has rules for udp 10.96.0.7:53, which is no Service's"] == ["the rules lead to 10.244.1.2:5353"]
    assert (
        added["n1 sends tcp 10.96.0.6:80 of Service default/empty to the wrong endpoints"][0]
        == "the rules lead to nothing"
    )
