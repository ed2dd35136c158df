"""Profiles, extenders and own plugins decide where pods go: node by node, and on arrays."""

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from harness.kube_api import apiserver
from kubette.apimachinery import meta
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.component_base.http import http_server
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_scheduler import app, config, decider
from kubette.kube_scheduler.metrics import Metrics
from kubette.program_options.kube_scheduler import options
from kubette.stdx.tasks import Scope

pytestmark = pytest.mark.slow

MANUAL = Path(__file__).parents[3] / "docs" / "scheduler.md"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[apiserver.Server]:
    flags = ["--disable-admission-plugins=ServiceAccount,TaintNodesByCondition,Priority"]
    with apiserver.running(tmp_path_factory.mktemp("api"), flags, etcd_program=apiserver.OURS) as running:
        yield running


@pytest.fixture(params=[100, 0], ids=["node by node", "arrays"])
async def api(
    server: apiserver.Server, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Client]:
    monkeypatch.setattr(decider, "ARRAYS_FROM_NODES", request.param)
    async with Client(kubeconfig.from_file(str(server.kubeconfig))) as client:
        for name, cpu, price in (("small", "2", "30"), ("medium", "4", "10"), ("large", "8", "90")):
            status = {"capacity": {"cpu": cpu, "pods": "9"}}
            await client.create(
                resources.NODES, "", {"metadata": {"name": name, "labels": {"price": price}}, "status": status}
            )
        yield client
        await client.delete_collection(resources.PODS, "default", grace_period_s=0)
        await client.delete_collection(resources.NODES)


@contextlib.asynccontextmanager
async def scheduling(api: Client, folder: Path, **fields: Any) -> AsyncIterator[None]:
    (file := folder / "config.json").write_text(
        json.dumps({"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration", **fields})
    )
    async with Scope() as scope:
        scope.start(app.schedule(api, config.load(options.flag_set().parse([f"--config={file}"])), Metrics(Registry())))
        yield


async def create(api: Client, name: str, cpu: str = "1", **spec: Any) -> None:
    spec = {
        "containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}],
        "terminationGracePeriodSeconds": 0,
        **spec,
    }
    await api.create(resources.PODS, "default", {"metadata": {"name": name, "labels": {"app": name}}, "spec": spec})


async def outcome(api: Client, name: str, until_bound: bool = False) -> str:
    """Its node, or why it has none."""
    async with (
        asyncio.timeout(60),
        api.watch(resources.PODS, "default", field_selector=f"metadata.name={name}") as events,
    ):
        async for _, pod in events:
            if (condition := meta.condition(pod, "PodScheduled")) and (
                condition["status"] == "True" or not until_bound
            ):
                break
    return pod["spec"].get("nodeName") or condition["message"]


async def placed(api: Client, name: str, cpu: str = "1", **spec: Any) -> str:
    await create(api, name, cpu, **spec)
    return await outcome(api, name)


async def test_profiles_score_differently_and_never_give_away_the_same_room(api: Client, tmp_path: Path) -> None:
    packing = {
        "schedulerName": "packing",
        "pluginConfig": [{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}],
    }
    await create(api, "one", "5")
    await create(api, "other", "5", schedulerName="packing")
    async with scheduling(api, tmp_path, profiles=[{}, packing]):
        assert [await outcome(api, "one"), await outcome(api, "other")].count("large") == 1
        assert await placed(api, "spread") == "medium"
        assert await placed(api, "packed", schedulerName="packing") == "large"


async def test_a_pod_follows_the_one_that_it_waited_for(api: Client, tmp_path: Path) -> None:
    near = {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "price", "labelSelector": {"matchLabels": {"app": "db"}}}
        ]
    }
    async with scheduling(api, tmp_path):
        assert "didn't match pod affinity rules" in await placed(api, "web", affinity={"podAffinity": near})
        assert await placed(api, "db") == await outcome(api, "web", until_bound=True)


async def test_the_manuals_plugin_filters_and_scores_and_its_failure_is_one_pods(
    api: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "cheap.py").write_text(re.findall(r"```python\n(.*?)```", MANUAL.read_text(), re.DOTALL)[0])
    (installed := tmp_path / "cheap-1.dist-info").mkdir()
    (installed / "METADATA").write_text("Name: cheap\nVersion: 1\n")
    (installed / "entry_points.txt").write_text("[kubette.scheduler_plugins]\nCheap = cheap:Cheap\n")
    monkeypatch.syspath_prepend(tmp_path)
    plugins = {"multiPoint": {"enabled": [{"name": "Cheap", "weight": 5}]}}
    profiles = [
        {"plugins": plugins, "pluginConfig": [{"name": "Cheap", "args": {"limit": 50}}]},
        {"schedulerName": "broken", "plugins": plugins},
    ]
    async with scheduling(api, tmp_path, profiles=profiles):
        assert (
            await placed(api, "unlucky", schedulerName="broken") == "running Filter plugin \"Cheap\": KeyError: 'limit'"
        )
        assert [await placed(api, name, "1500m" if name == "a" else "1") for name in "ab"] == ["medium", "medium"]
        assert "1 node(s) cost too much, 2 Insufficient cpu." in await placed(api, "big", "6")


@pytest.mark.parametrize("knows_nodes", [False, True])
async def test_an_extender_filters_scores_chooses_victims_and_binds(
    api: Client, tmp_path: Path, knows_nodes: bool
) -> None:
    bound = []

    async def extender(request: web.Request) -> web.Response:
        asked = await request.json()
        match request.match_info["verb"]:
            case "filter" if meta.name(asked["Pod"]) == "confusing":
                answer: Any = ["what"]
            case "filter" if knows_nodes:
                answer = {
                    "nodenames": [name for name in asked["NodeNames"] if name != "large"],
                    "failedNodes": {"large": "is reserved"},
                }
            case "filter":
                answer = {
                    "Nodes": {"items": [one for one in asked["Nodes"]["items"] if meta.name(one) != "large"]},
                    "FailedNodes": {"large": "is reserved"},
                }
            case "prioritize":
                answer = [{"Host": "small", "Score": 10}]
            case "preempt":
                victims = asked["NodeNameToMetaVictims" if knows_nodes else "NodeNameToVictims"]["small"]["Pods"]
                answer = {
                    "NodeNameToMetaVictims": {
                        "small": {"Pods": [{"UID": one.get("UID") or meta.uid(one)} for one in victims]}
                    }
                }
            case _:
                bound.append(name := asked["PodName"])
                binding = {"metadata": {"name": name, "uid": asked["PodUID"]}, "target": {"name": asked["Node"]}}
                await api.create(resources.PODS, asked["PodNamespace"], binding, name=name, subresource="binding")
                answer = {"Error": ""}
        return web.json_response(answer)

    application = web.Application()
    application.router.add_post("/mine/{verb}", extender)
    async with http_server.serving(application, "127.0.0.1", 0) as port:
        verbs = {f"{verb}Verb": verb for verb in ("filter", "prioritize", "preempt", "bind")}
        absent = {"urlPrefix": f"http://127.0.0.1:{port}/absent", "filterVerb": "filter", "httpTimeout": "1m"}
        extenders = [
            {
                "urlPrefix": f"http://127.0.0.1:{port}/mine/",
                "weight": 1,
                "nodeCacheCapable": knows_nodes,
                "httpTimeout": "1m",
                **verbs,
            },
            absent | {"ignorable": True},
            absent | {"managedResources": [{"name": "example.com/gpu", "ignoredByScheduler": True}]},
        ]
        async with scheduling(api, tmp_path, extenders=extenders):
            assert "cannot read its answer" in await placed(api, "confusing")
            gpu = [{"name": "c", "image": "x", "resources": {"limits": {"example.com/gpu": "1"}}}]
            assert (await placed(api, "gpu", containers=gpu)).endswith("/absent/filter, code 404")
            assert [await placed(api, "first"), await placed(api, "second", "4")] == ["small", "medium"]
            assert "1 is reserved, 2 Insufficient cpu." in await placed(api, "vip", "2", priority=9)
            assert await outcome(api, "vip", until_bound=True) == "small"
    assert bound == ["first", "second", "vip"]
