"""Pure: reads `--hollow-config` and the annotations, which define hollow nodes and how they and their pods behave.

A behaviour consists of a few settings. A stage applies them to the objects that it selects, at times counted from each
object's creation. An annotation overrides the stages.
"""

import hashlib
import math
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import k8s, meta, names, quantity, selectors, timestamps
from kubette.apimachinery.objects import Object
from kubette.component_base.configuration.config_shape import Between, Required, ShapeError, decode, duration

LABEL = "kubette.io/hollow"
POOL_LABEL = "kubette.io/pool"
ANNOTATION_PREFIX = "hollow.kubette.io/"
STATE_ANNOTATION = f"{ANNOTATION_PREFIX}state"
NODES_MAX = 5000  # upstream's own limit for a cluster
CAPACITY = {"cpu": "32", "memory": "128Gi", "ephemeral-storage": "1Ti", "pods": "110"}
READY = "Ready"
NOT_READY = "NotReady"
UNREACHABLE = "Unreachable"
STATES = (READY, NOT_READY, UNREACHABLE)


def _some_of(*allowed: str) -> Callable[[str], frozenset[str]]:
    def parse(text: str) -> frozenset[str]:
        if not (words := frozenset(text.replace(",", " ").split())) <= set(allowed):
            raise ValueError(f"must be some of {', '.join(allowed)}")
        return words

    return parse


def _exit_code(text: str) -> int:
    if not text.isdecimal() or int(text) > 255:
        raise ValueError("must be a number from 0 to 255")
    return int(text)


def _checked(problems_of: Callable[[str], list[str]]) -> Callable[[str], str]:
    def parse(text: str) -> str:
        if problems := problems_of(text):
            raise ValueError("; ".join(problems))
        return text

    return parse


def _amount(text: str) -> str:
    if (amount := quantity.parse(text)).milli_value < 0:
        raise ValueError("must not be negative")
    return str(amount)


POD_SETTINGS = {
    **dict.fromkeys(("start-delay", "init-for", "run-for", "stop-delay"), duration),
    "exit-code": _exit_code,
    "fail-probes": _some_of("startup", "readiness", "liveness"),
    "pull-error": str,
    "logs": str,
}
NODE_SETTINGS = {"state": STATES, "pressure": _some_of("Memory", "Disk", "PID")}
_KEY = _checked(names.qualified_name)
_VALUE = _checked(names.label_value)
_STAGE = {
    "selector": selectors.parse_label_selector,
    "share": Between(0.0, 1.0),
    **dict.fromkeys(("after", "jitter", "for"), duration),
}
_ATTRIBUTE = {"string": str, "int": Between(-(2**63), 2**63 - 1), "bool": bool, "version": str}
_DEVICES = {
    "driver": Required(_checked(names.dns1123_subdomain)),
    "name": Required(_checked(names.dns1123_label)),
    "count": Required(Between(1, 128)),  # What one ResourceSlice can hold.
    "attributes": {str: _ATTRIBUTE},
    "capacity": {str: _amount},
}
_POOL = {
    "name": Required(_checked(names.dns1123_label)),
    "count": Between(0, NODES_MAX),
    "capacity": {str: _amount},
    "labels": {str: _VALUE},
    "zones": [_VALUE],
    "devices": [_DEVICES],
    "taints": [
        {"key": Required(_KEY), "value": _VALUE, "effect": Required(("NoSchedule", "PreferNoSchedule", "NoExecute"))}
    ],
}
_FILE = {
    "pools": [_POOL],
    "podStages": [{**_STAGE, "set": Required(POD_SETTINGS)}],
    "nodeStages": [{**_STAGE, "set": Required(NODE_SETTINGS)}],
    "events": bool,
}


@dataclass(frozen=True, slots=True)
class Node:
    name: str
    labels: dict[str, str]
    taints: list[k8s.Taint]
    capacity: dict[str, str]
    devices: Sequence[Object] = ()  # Groups of identical devices, which are published in ResourceSlices.


@dataclass(frozen=True, slots=True)
class Behaviour:
    settings: Object
    until: float  # when a stage begins or ends next
    mistakes: tuple[str, ...]  # annotations that were ignored


@dataclass(frozen=True, slots=True)
class Plan:
    nodes: tuple[Node, ...]
    pod_stages: Sequence[Object]
    node_stages: Sequence[Object]
    has_events: bool

    def of_pod(self, pod: k8s.Pod, now: float) -> Behaviour:
        return _behaviour(pod, self.pod_stages, POD_SETTINGS, now)

    def of_node(self, node: k8s.Node, now: float) -> Behaviour:
        return _behaviour(node, self.node_stages, NODE_SETTINGS, now)


def plan(document: Any, count: int) -> Plan:
    """Plan `count` nodes. Pools with their own count get that many, and others share the rest. Raises ShapeError."""
    given = decode({} if document is None else document, _FILE)
    pools = given.get("pools", [])
    rest = count - sum(pool.get("count", 0) for pool in pools)
    if rest < 0:
        raise ShapeError(f"pools: they have {count - rest} nodes, which is more than the {count} that were asked for")
    if rest and all("count" in pool for pool in pools):
        pools.append({"name": "hollow"})
    sharing = [pool for pool in pools if "count" not in pool]
    for turn, pool in enumerate(sharing):
        pool["count"] = len(range(turn, rest, len(sharing)))
    for index, pool in enumerate(pools):
        if pool["name"] in (other["name"] for other in pools[:index]):
            raise ShapeError(f'pools[{index}].name: Duplicate value: "{pool["name"]}"')
        decode(_node(pool, 0).name, _VALUE, f"pools[{index}].name")
        for field in ("labels", "capacity"):
            decode(list(pool.get(field, ())), [_KEY], f"pools[{index}].{field}")
        _check_devices(pool.get("devices", ()), f"pools[{index}].devices")
    nodes = tuple(_node(pool, number) for pool in pools for number in range(pool["count"]))
    return Plan(nodes, given.get("podStages", ()), given.get("nodeStages", ()), given.get("events", True))


def _check_devices(groups: Sequence[Object], path: str) -> None:
    for index, group in enumerate(groups):
        if group["name"] in (other["name"] for other in groups[:index]):
            raise ShapeError(f'{path}[{index}].name: Duplicate value: "{group["name"]}"')
        for name, attribute in group.get("attributes", {}).items():
            if len(attribute) != 1:
                raise ShapeError(f"{path}[{index}].attributes.{name}: must have one of {', '.join(_ATTRIBUTE)}")
        for name in [*group.get("attributes", ()), *group.get("capacity", ())]:
            if not re.fullmatch(r"([a-z0-9.-]{1,63}/)?[A-Za-z_][A-Za-z0-9_]{0,31}", name):
                raise ShapeError(f'{path}[{index}]: "{name}" must be a C identifier, with or without a domain')


def _node(pool: Object, number: int) -> Node:
    name = f"{pool['name']}-{number + 1:04d}"
    labels = {**pool.get("labels", {}), "kubernetes.io/hostname": name, LABEL: "true", POOL_LABEL: pool["name"]}
    if zones := pool.get("zones"):
        labels["topology.kubernetes.io/zone"] = zones[number % len(zones)]
    return Node(name, labels, pool.get("taints", []), CAPACITY | pool.get("capacity", {}), pool.get("devices", ()))


def _behaviour(subject: k8s.KubeObject, stages: Sequence[Object], known: Object, now: float) -> Behaviour:
    settings: Object = {}
    until = math.inf
    mistakes = []
    for index, stage in enumerate(stages):
        if stage.get("selector", selectors.Selector()).matches(meta.labels(subject)) and lot(
            f"{meta.uid(subject)} share {index}"
        ) < stage.get("share", 1):
            created = timestamps.parse_time(meta.creation_timestamp(subject))
            begins = (
                created + stage.get("after", 0) + stage.get("jitter", 0) * lot(f"{meta.uid(subject)} jitter {index}")
            )
            ends = begins + stage.get("for", math.inf)
            if now < begins:
                until = min(until, begins)
            elif now < ends:
                settings = settings | stage["set"]
                until = min(until, ends)
    for name, text in meta.annotations(subject).items():
        if name.startswith(ANNOTATION_PREFIX):
            try:
                settings |= decode({name.removeprefix(ANNOTATION_PREFIX): text}, known)
            except ShapeError as error:
                mistakes.append(f"Annotation {name} is ignored: {error}")
    return Behaviour(settings, until, tuple(mistakes))


def lot(seed: str) -> float:
    """Return a number from 0 to 1 that depends only on the seed, so that it stays the same after a restart."""
    return int.from_bytes(hashlib.sha256(seed.encode()).digest()[:4]) / 2**32
