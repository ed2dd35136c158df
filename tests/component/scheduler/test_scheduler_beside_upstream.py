"""The real kube-scheduler decides random pods under random profiles, and logs every plugin's score of every node.

Ours are the same, and so are its refusals.
"""

import asyncio
import json
import re
from pathlib import Path
from random import Random
from typing import Any

import pytest

from harness.kube_api import apiserver
from harness.samples import random_clusters
from kubette.apimachinery import meta
from kubette.client import kubeconfig, resources
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.kube_scheduler import config, why
from kubette.kube_scheduler.decider import Decider
from kubette.program_options.kube_scheduler import options
from kubette.stdx.tasks import Scope

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "kube-scheduler")]

SCORE = re.compile(r'"Plugin scored node for pod".* pod="(\S+)" plugin="(\w+)" node="(\w+)" score=([1-9]\d*)')

# Random pods seldom name their nodes, and never contradict themselves. So the last pods have these terms.
NAMED_NODES = {76: [["n1"]], 77: [["n1"], ["n2", "n2"]], 78: [["n1", "n2"]], 79: [["n1", "n2"], ["missing"]]}


async def decided(client: Client, pod: dict[str, Any]) -> dict[str, Any]:
    async with (
        asyncio.timeout(60),
        client.watch(resources.PODS, meta.namespace(pod), field_selector=f"metadata.name={meta.name(pod)}") as events,
    ):
        async for _, now in events:
            if meta.condition(now, "PodScheduled"):
                break
    return now


@pytest.mark.parametrize(
    ("seed", "nodes"), [(0, 20), *(pytest.param(seed, 4 * seed, marks=pytest.mark.long) for seed in range(1, 7))]
)
async def test_scores_and_refusals_are_upstreams(
    seed: int, nodes: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(version.VARIABLE, apiserver.REAL_RELEASE)
    dice, file, log = Random(seed), tmp_path / "config.json", tmp_path / "kube-scheduler.log"
    scores = set()
    with (
        apiserver.running(tmp_path, ["--disable-admission-plugins=ServiceAccount,TaintNodesByCondition"]) as server,
        log.open("w") as output,
    ):
        document = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": {"kubeconfig": str(server.kubeconfig)},
            "leaderElection": {"leaderElect": False},
            "profiles": [
                {"schedulerName": "default-scheduler"},
                *(random_clusters.profile(dice, f"s{number}") for number in range(5)),
            ],
        }
        file.write_text(json.dumps(document))
        policies = config.load(options.flag_set().parse([f"--config={file}"])).policies
        async with Client(kubeconfig.from_file(str(server.kubeconfig))) as client, Scope() as scope:
            for number in range(nodes):
                await client.create(resources.NODES, "", random_clusters.node(dice, f"n{number}"))
            await client.patch(resources.NAMESPACES, "", "default", {"metadata": {"labels": {"team": "a"}}})
            await client.create(
                resources.SERVICES,
                "default",
                {"metadata": {"name": "p"}, "spec": {"selector": {"app": "p"}, "ports": [{"port": 1}]}},
            )
            decider = Decider(factory := InformerFactory(client))
            factory.start(scope)
            await factory.wait_synced()
            await scope.cancel()
            real = await asyncio.create_subprocess_exec(
                *apiserver.real("kube-scheduler"), f"--config={file}", "--secure-port=0", "-v=10", stderr=output
            )
            try:
                for number in range(80):
                    pod, policy = random_clusters.pod(dice, f"p{number}"), dice.choice(list(policies.values()))
                    pod["spec"]["schedulerName"] = policy.name
                    if number in NAMED_NODES:
                        pod["spec"]["affinity"] = random_clusters.affinity_to_names(NAMED_NODES[number])
                    pod = await decided(client, await client.create(resources.PODS, meta.namespace(pod), pod))
                    ours = await why.explain(decider, policy, pod)
                    assert ours.get("message") == meta.condition(pod, "PodScheduled").get("message"), pod["spec"]
                    if fitting := [one for one in ours["nodes"] if "scores" in one]:
                        assert pod["spec"]["nodeName"] in [one["name"] for one in fitting]
                        decider.cache.set_pod(pod)
                    else:
                        await client.delete(resources.PODS, meta.namespace(pod), meta.name(pod))
                    if len(fitting) > 1:
                        scores |= {
                            (meta.key(pod), plugin, one["name"], str(score))
                            for one in fitting
                            for plugin, score in one["scores"].items()
                            if score
                        }
            finally:
                real.kill()
                await real.wait()
    assert scores
    assert scores == set(SCORE.findall(log.read_text()))
