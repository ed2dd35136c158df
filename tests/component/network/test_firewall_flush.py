"""kube-proxy and the kubelet write their rules again after somebody has deleted them."""

import asyncio
import re
import subprocess
import sys

import pytest

from harness.kube_api import apiserver
from harness.processes import warm_programs
from harness.processes.eventually import eventually
from harness.session import isolation
from kubette.client import kubeconfig
from kubette.client.rest import Client
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy import policy_filter, proxier
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.network_policy import compile_readable
from kubette.kube_proxy.nftables import Nftables
from kubette.kubelet.node import iptables_chains
from kubette.program_options.kube_proxy import config
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

pytestmark = [pytest.mark.slow, pytest.mark.root, pytest.mark.needs("iptables-restore", "nft", "etcd", "openssl")]

EMPTY_TABLES = "*mangle\nCOMMIT\n*nat\nCOMMIT\n*filter\nCOMMIT\n"


@pytest.fixture(scope="module", autouse=True)
def own_network():
    with isolation.sealed():
        yield


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with apiserver.running(tmp_path_factory.mktemp("server")) as one:
        yield one


@pytest.fixture(autouse=True)
def no_rules():
    flush()


def run(*command, text=""):
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout


def flush():
    run("nft", "flush", "ruleset")
    if "legacy" in run("iptables", "--version"):
        run("iptables-restore", text=EMPTY_TABLES)


def chains_and_rules():
    return sorted(re.findall(r"^.*KUBE-.*", run("iptables-save"), re.MULTILINE))


def wait_for(*texts):
    return eventually(chains_and_rules, lambda lines: all(text in "\n".join(lines) for text in texts))


def test_kube_proxy_restores_its_chains_after_each_flush(server, tmp_path):
    flags = [f"--kubeconfig={server.kubeconfig}", "--iptables-sync-period=200ms", "--iptables-min-sync-period=10ms"]
    command = [sys.executable, "-m", "kubette.kube_proxy", "--proxy-mode=iptables", *flags]
    proxy = warm_programs.start(command, tmp_path / "log")
    try:
        for _ in range(3):
            wait_for("KUBE-PROXY-CANARY", "-A PREROUTING", "default/kubernetes:https")
            flush()
    finally:
        proxy.terminate()
        proxy.wait()


@pytest.mark.parametrize("mode", ["iptables", "nftables"])
async def test_the_periodic_full_sync_restores_rules_without_a_canary(server, monkeypatch, mode):
    monkeypatch.setattr(proxier, "FULL_SYNC_PERIOD_S", 0.2)
    settings = config.load(config.flag_set().parse_as(config.Options, ["--iptables-min-sync-period=10ms"]))
    backend = Iptables("", False, Registry()) if mode == "iptables" else Nftables("", False)
    listing = ["iptables-save"] if mode == "iptables" else ["nft", "list", "ruleset"]
    async with Client(kubeconfig.load(str(server.kubeconfig)), "test") as client, Scope() as scope:
        scope.start(proxier.Proxier(client, backend, settings, SYSTEM_CLOCK, Registry()).run())
        for _ in range(2):
            await asyncio.to_thread(eventually, lambda: " 443 " in run(*listing))
            flush()


async def test_the_kubelet_restores_its_chains_and_kube_proxys_cleanup_leaves_them():
    async with Scope() as scope:
        scope.start(iptables_chains.keep(period_s=0.1))
        await asyncio.to_thread(wait_for, "KUBE-IPTABLES-HINT", "-A INPUT -j KUBE-FIREWALL", "-j DROP")
        await asyncio.to_thread(eventually, lambda: run("iptables-save").count(iptables_chains.CANARY) == 3)
        wanted = chains_and_rules()
        flush()
        await asyncio.to_thread(eventually, chains_and_rules, lambda now: now == wanted)
    backend = Iptables("", False, Registry())
    await backend.apply([])
    assert chains_and_rules() != wanted
    await backend.cleanup()
    assert chains_and_rules() == wanted


def test_network_policies_are_written_again_although_they_have_not_changed():
    rules, _ = compile_readable([], [], [], "node")
    filters = policy_filter.PolicyFilter()
    filters.apply(rules)
    flush()
    filters.apply(rules)
    assert policy_filter.TABLE in run("nft", "list", "tables")
