"""Cached objects share their equal parts, and no reader can tell."""

import asyncio
import copy
import json

from kubette.client import resources, sharing
from kubette.client.informer import Informer
from kubette.client.resources import Resource
from kubette.client.rest import Client, ClientConfig
from kubette.stdx.tasks import Scope


def pod(name, image="web:1"):
    containers = [{"name": "main", "image": image, "ports": [{"containerPort": 80}]}, {"name": "proxy"}]
    metadata = {"name": name, "labels": {"app": "web"}, "managedFields": [{"manager": name}]}
    return {"metadata": metadata, "spec": {"nodeName": name, "containers": containers}}


class Server(Client):
    def __init__(self, items):
        super().__init__(ClientConfig("http://127.0.0.1:1"))
        self.items = items

    async def request(self, *_, **__):
        return {"metadata": {"resourceVersion": "9"}, "items": copy.deepcopy(self.items)}


async def cached(resource, items):
    async with Server(items) as server, Scope() as scope:
        informer = Informer(server, resource)
        scope.start(informer.run())
        await asyncio.wait_for(informer.wait_synced(), 30)
    return informer.list()


def test_objects_stay_as_they_were():
    pods = [pod("a"), pod("b"), pod("c", "web:2"), {"metadata": {"name": "d"}, "spec": {"containers": []}}, pod("e")]
    before = json.dumps(pods)
    sharing.share_equal_parts(pods)
    assert json.dumps(pods) == before


async def test_an_informer_keeps_one_copy_of_what_replicas_have_in_common():
    first, second, third = await cached(resources.PODS, [pod("a"), pod("b"), pod("c", "web:2")])
    assert first["metadata"]["labels"] is third["metadata"]["labels"]
    assert first["spec"]["containers"] is second["spec"]["containers"]
    assert first["spec"]["containers"][0]["ports"] is third["spec"]["containers"][0]["ports"]
    assert third["spec"]["containers"][0]["image"] == "web:2"
    assert "managedFields" not in first["metadata"]


async def test_a_custom_resource_keeps_true_apart_from_one():
    widgets = Resource("example.com", "v1", "widgets", "Widget", namespaced=False)
    items = [{"metadata": {"name": name}, "spec": {"value": value}} for name, value in (("a", 1), ("b", True))]
    assert [json.dumps(each["spec"]["value"]) for each in await cached(widgets, items)] == ["1", "true"]
