"""The agent of network policies beside a real API server: rules while there are policies, none without, and a word on
every policy that has no effect.
"""

import asyncio
import queue
from collections.abc import Iterator
from pathlib import Path
from typing import Any, cast

import pytest

from harness.kube_api import apiserver
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.component_base.node import pod_announcement
from kubette.kube_proxy.network_policy import Rules
from kubette.kube_proxy.policy_agent import NETWORK_POLICIES, PolicyAgent
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.stdx.tasks import Scope

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "openssl")]


class Kernel:
    """Takes what would be written; refuses when it is told to."""

    def __init__(self) -> None:
        self.written: queue.Queue[Rules | None] = queue.Queue()
        self.refusal = ""

    def apply(self, rules: Rules) -> None:
        if self.refusal:
            raise OSError(95, self.refusal)
        self.written.put(rules)

    def remove(self) -> None:
        self.written.put(None)

    async def next(self, is_wanted: Any) -> Rules | None:
        while not is_wanted(rules := await asyncio.to_thread(self.written.get, timeout=30)):
            pass
        return rules


@pytest.fixture
def server(tmp_path: Path) -> Iterator[apiserver.Server]:
    with apiserver.running(tmp_path) as one:
        yield one


async def test_rules_live_and_end_with_policies(server: apiserver.Server) -> None:
    kernel = Kernel()
    async with Client(kubeconfig.load(str(server.kubeconfig)), "test") as client, Scope() as scope:
        pod = {
            "metadata": {"name": "web", "namespace": "kube-system"},
            "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "nginx"}]},
        }
        pod["spec"]["automountServiceAccountToken"] = False  # type: ignore[index]
        await client.create(resources.SERVICEACCOUNTS, "kube-system", {"metadata": {"name": "default"}})
        await client.create(resources.PODS, "kube-system", pod)
        status = {"status": {"phase": "Running", "podIP": "10.244.1.2", "podIPs": [{"ip": "10.244.1.2"}]}}
        await client.patch(resources.PODS, "kube-system", "web", status, subresource="status")
        scope.start(PolicyAgent(client, "n1", cast(PolicyFilter, kernel)).run())
        assert await kernel.next(lambda _: True) is None  # what an earlier process may have left is gone
        policy = {"metadata": {"name": "deny", "namespace": "kube-system"}, "spec": {"podSelector": {}}}
        await client.create(NETWORK_POLICIES, "kube-system", policy)
        assert await kernel.next(lambda rules: rules) == Rules({"10.244.1.2": ()})
        # Of a pod that starts the runtime tells the address, and waits until the rules know it.
        await client.create(
            resources.PODS, "kube-system", {**pod, "metadata": {"name": "new", "namespace": "kube-system"}}
        )
        await pod_announcement.announce("kube-system/new", "10.244.1.3")
        assert Rules({"10.244.1.2": (), "10.244.1.3": ()}) in list(kernel.written.queue)
        await client.delete(NETWORK_POLICIES, "kube-system", "deny")
        await kernel.next(lambda rules: rules is None)

        kernel.refusal = "there is no filter"
        await client.create(NETWORK_POLICIES, "kube-system", policy)
        async with asyncio.timeout(30):
            async with client.watch(resources.EVENTS, "kube-system") as events:
                async for _, event in events:
                    if event.get("reason") == "NetworkPolicyNotEnforced":
                        break
        assert (event["involvedObject"]["kind"], event["involvedObject"]["name"]) == ("NetworkPolicy", "deny")
        assert event["message"] == "n1 does not enforce this policy: there is no filter"
