"""The agent of network policies beside an API server: rules while there are policies, none without, and a word on
every policy that has no effect.
"""

import asyncio
import queue
from pathlib import Path
from typing import Any, cast

import pytest

from harness.kube_api import controllers_in_process
from kubette.client import resources
from kubette.component_base.node import pod_announcement
from kubette.kube_proxy.network_policy import Rules
from kubette.kube_proxy.policy_agent import NETWORK_POLICIES, PolicyAgent
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.stdx.tasks import Scope

pytestmark = pytest.mark.slow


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


async def test_rules_live_and_end_with_policies(tmp_path: Path) -> None:
    kernel = Kernel()
    async with controllers_in_process.running(tmp_path) as cluster, Scope() as scope:
        client = cluster.client
        pod = {
            "metadata": {"name": "web", "namespace": "default"},
            "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "nginx"}]},
        }
        pod["spec"]["automountServiceAccountToken"] = False  # type: ignore[index]
        await client.create(resources.PODS, "default", pod)
        status = {"status": {"phase": "Running", "podIP": "10.244.1.2", "podIPs": [{"ip": "10.244.1.2"}]}}
        await client.patch(resources.PODS, "default", "web", status, subresource="status")
        scope.start(PolicyAgent(client, "n1", cast(PolicyFilter, kernel)).run())
        assert await kernel.next(lambda _: True) is None  # what an earlier process may have left is gone
        policy = {"metadata": {"name": "deny", "namespace": "default"}, "spec": {"podSelector": {}}}
        await client.create(NETWORK_POLICIES, "default", policy)
        assert await kernel.next(lambda rules: rules) == Rules({"10.244.1.2": ()})
        # Of a pod that starts the runtime tells the address, and waits until the rules know it.
        await client.create(resources.PODS, "default", {**pod, "metadata": {"name": "new", "namespace": "default"}})
        await pod_announcement.announce("default/new", "10.244.1.3")
        assert Rules({"10.244.1.2": (), "10.244.1.3": ()}) in list(kernel.written.queue)
        await client.delete(NETWORK_POLICIES, "default", "deny")
        await kernel.next(lambda rules: rules is None)

        kernel.refusal = "there is no filter"
        await client.create(NETWORK_POLICIES, "default", policy)
        async with asyncio.timeout(30):
            async with client.watch(resources.EVENTS, "default") as events:
                async for _, event in events:
                    if event.get("reason") == "NetworkPolicyNotEnforced":
                        break
        assert (event["involvedObject"]["kind"], event["involvedObject"]["name"]) == ("NetworkPolicy", "deny")
        assert event["message"] == "n1 does not enforce this policy: there is no filter"
