"""The real kube-scheduler allocates random claims from random devices. Ours picks the same devices, or refuses too."""

import asyncio
import json
from pathlib import Path
from random import Random

import pytest

from harness.kube_api import apiserver
from kubette.api import device_claims
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.kube_scheduler.devices import allocation
from kubette.kube_scheduler.devices.demand import Demand, Offer
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.framework import SchedulingError
from kubette.kube_scheduler.node_info import NodeInfo

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "kube-scheduler")]

DRIVER = "gpu.test"
ATTRIBUTES = f"device.attributes['{DRIVER}']"
EXPRESSIONS = (
    f"{ATTRIBUTES}.numa == 0",
    f"{ATTRIBUTES}.model in ['a', 'b']",
    f"{ATTRIBUTES}.firmware.isGreaterThan(semver('1.2.0'))",
    f"device.capacity['{DRIVER}'].memory.compareTo(quantity('20Gi')) >= 0",
    f"cel.bind(own, {ATTRIBUTES}, own.numa == 1 || own.model == 'c')",
    "device.attributes['other.test'].?fast.orValue(false)",
    "has(device.attributes['other.test'].fast)",
)
DEVICE_CLASS = {"metadata": {"name": "gpu"}, "spec": {"selectors": [{"cel": {"expression": "device.driver != ''"}}]}}


def random_slice(dice: Random, node: str) -> Object:
    devices = []
    for number in range(dice.randint(4, 9)):
        attributes = {
            "numa": {"int": dice.randrange(2)},
            "model": {"string": dice.choice("abc")},
            "firmware": {"version": dice.choice(["1.1.0", "1.10.0"])},
        }
        if dice.random() < 0.6:
            attributes["other.test/fast"] = {"bool": dice.random() < 0.7}
        capacity = {"memory": {"value": dice.choice(["16Gi", "40Gi"])}}
        devices.append({"name": f"gpu-{number}", "attributes": attributes, "capacity": capacity})
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    return {"metadata": {"name": node}, "spec": {"driver": DRIVER, "nodeName": node, "pool": pool, "devices": devices}}


def random_option(dice: Random, may_want_all: bool = True) -> Object:
    selectors = [{"cel": {"expression": one}} for one in dice.sample(EXPRESSIONS, dice.randrange(2))]
    amount = {"allocationMode": "All"} if may_want_all and dice.random() < 0.15 else {"count": dice.randint(1, 2)}
    return {"deviceClassName": "gpu", "selectors": selectors, **amount}


def random_claim(dice: Random, name: str) -> Object:
    requests = []
    for number in range(dice.randint(1, 2)):
        if dice.random() < 0.4:
            # If a later entry wants all devices, 1.34 goes on with the first entry after one device. 1.36 does not.
            entries = [{"name": "x", **random_option(dice)}, {"name": "y", **random_option(dice, may_want_all=False)}]
            request: Object = {"firstAvailable": entries}
        else:
            request = {"exactly": random_option(dice) | ({"adminAccess": True} if dice.random() < 0.15 else {})}
        requests.append({"name": f"r{number}", **request})
    constraints = [{"matchAttribute": f"{DRIVER}/{one}"} for one in ("numa", "model") if dice.random() < 0.25]
    return {"metadata": {"name": name}, "spec": {"devices": {"requests": requests, "constraints": constraints}}}


def our_verdict(inventory: Inventory, pod: Object, claim: Object, node: Object) -> Object | str:
    try:
        offer = Demand(pod, inventory).offer(NodeInfo(node))
    except SchedulingError as error:
        return str(error)
    if isinstance(offer, Offer):
        return allocation.compute(claim, offer.picks, meta.name(node), str)
    return offer.reasons[0]


async def decided(client: Client, name: str) -> Object:
    async with (
        asyncio.timeout(120),
        client.watch(resources.PODS, "default", field_selector=f"metadata.name={name}") as events,
    ):
        async for _, pod in events:
            if condition := meta.condition(pod, "PodScheduled"):
                return condition
    raise AssertionError("the watch ended")


@pytest.mark.parametrize(("seed", "nodes"), [(0, 10), pytest.param(1, 100, marks=pytest.mark.long)])
async def test_allocations_are_upstreams(seed: int, nodes: int, tmp_path: Path) -> None:
    dice = Random(seed)
    inventory = Inventory()
    with apiserver.running(tmp_path, ["--disable-admission-plugins=ServiceAccount,TaintNodesByCondition"]) as server:
        async with Client(kubeconfig.from_file(str(server.kubeconfig))) as client:
            labels = {"resource.kubernetes.io/admin-access": "true"}
            await client.patch(resources.NAMESPACES, "", "default", {"metadata": {"labels": labels}})
            inventory.update_class(await client.create(resources.DEVICECLASSES, "", DEVICE_CLASS))
            made = []
            for name in (f"n{number}" for number in range(nodes)):
                node = {"metadata": {"name": name, "labels": {"n": name}}, "status": {"allocatable": {"pods": "9"}}}
                made.append(await client.create(resources.NODES, "", node))
                inventory.update_slice(await client.create(resources.RESOURCESLICES, "", random_slice(dice, name)))
            flags = [f"--kubeconfig={server.kubeconfig}", "--secure-port=0", "--leader-elect=false"]
            real = await asyncio.create_subprocess_exec(*apiserver.real("kube-scheduler"), *flags)
            try:
                verdicts = [await compare(client, inventory, dice, node, turn) for node in made for turn in range(3)]
            finally:
                real.kill()
                await real.wait()
    assert nodes / 2 < sum(verdicts) < len(verdicts), "the dice must give both allocations and refusals"


async def compare(client: Client, inventory: Inventory, dice: Random, node: Object, turn: int) -> bool:
    """Let both decide one pod, and return whether it got its devices."""
    name = f"{meta.name(node)}-{turn}"
    claim = await client.create(resources.RESOURCECLAIMS, "default", random_claim(dice, name))
    inventory.update_claim(claim)
    spec = {
        "containers": [{"name": "c", "image": "i"}],
        "nodeSelector": meta.labels(node),
        "resourceClaims": [{"name": "c", "resourceClaimName": name}],
    }
    pod = await client.create(resources.PODS, "default", {"metadata": {"name": name}, "spec": spec})
    ours = our_verdict(inventory, pod, claim, node)
    condition = await decided(client, name)
    if condition["status"] == "False":
        assert isinstance(ours, str), json.dumps(claim["spec"])
        assert ours in condition["message"]
        await client.delete(resources.PODS, "default", name)
        return False
    claim = await client.get(resources.RESOURCECLAIMS, "default", name)
    theirs = dict(device_claims.allocation(claim) or {})
    theirs.pop("allocationTimestamp", None)
    assert ours == theirs, json.dumps(claim["spec"])
    inventory.update_claim(claim)
    return True
