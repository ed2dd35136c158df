"""Fills a namespace of a running cluster with objects that a seed determines."""

import asyncio
import random
from collections.abc import Iterator
from pathlib import Path

from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.kubeadm import cluster_api

_CLIENTS = 8
# The Deployments have no replicas, because a few machines have no room for hundreds of pods.
_SHARES = {"ConfigMap": 4, "Secret": 2, "Service": 2, "Deployment": 2}


def objects(count: int, seed: int) -> Iterator[Object]:
    chance = random.Random(seed)
    for number, kind in enumerate(chance.choices(list(_SHARES), list(_SHARES.values()), k=count)):
        labels = {"app": f"app-{number}"}
        metadata = {"name": f"{kind.lower()}-{number}", "labels": labels}
        text = chance.randbytes(chance.randrange(50, 1000)).hex()
        yield {"apiVersion": "v1", "kind": kind, "metadata": metadata} | _content(kind, labels, text)


def _content(kind: str, labels: dict[str, str], text: str) -> Object:
    if kind == "ConfigMap":
        return {"data": {"settings": text}}
    if kind == "Secret":
        return {"stringData": {"key": text}}
    if kind == "Service":
        return {"spec": {"selector": labels, "ports": [{"port": 80}]}}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "nginx"}]}}
    return {"apiVersion": "apps/v1", "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}}


async def create(config: Path, namespace: str, count: int, seed: int) -> None:
    left = objects(count, seed)

    async def take_turns(api: Client) -> None:
        for each in left:
            await api.create(cluster_api.resource_of(each), namespace, each)

    async with Client(kubeconfig.from_file(str(config))) as api:
        await api.create(resources.NAMESPACES, "", {"metadata": {"name": namespace}})
        await asyncio.gather(*(take_turns(api) for _ in range(_CLIENTS)))
