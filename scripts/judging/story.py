"""What a story is made of: steps, which are API calls, and the objects that they commonly create.

Every story has a namespace of its own. Its nodes, volumes and classes carry its name, so that stories can run side by
side.
"""

from dataclasses import dataclass, field
from random import Random
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource

LABEL = "story"
HOSTNAME = "kubernetes.io/hostname"
PRIORITIES = {"low": 10, "middle": 100, "high": 1000}
PRIORITY_CLASSES = Resource("scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass", namespaced=False)
POD_METRICS = Resource("metrics.k8s.io", "v1beta1", "pods", "PodMetrics")


@dataclass(frozen=True)
class Create:
    """An owner reference needs only a name. It gets the uid that the ConfigMap of that name has on each side."""

    resource: Resource
    obj: Object


@dataclass(frozen=True)
class Patch:
    resource: Resource
    name: str
    change: Object
    subresource: str = ""


@dataclass(frozen=True)
class Delete:
    resource: Resource
    name: str
    propagation: str = "Background"


@dataclass(frozen=True)
class HitPod:
    """Something happens to one running pod: delete, ready, unready, succeed or fail.

    `lot` picks the pod, whose name may be random.
    """

    fate: str
    lot: int


Step = Create | Patch | Delete | HitPod


@dataclass
class Story:
    """The steps of `setting` follow each other at once. After each of `steps`, both sides rest and are compared."""

    subject: str
    name: str
    dice: Random
    setting: list[Step] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)

    def maybe(self, chance: float, **fields: Any) -> Object:
        """Return each of the fields with the given probability."""
        return {name: value for name, value in fields.items() if self.dice.random() < chance}

    def hit_pod(self, *fates: str) -> HitPod:
        return HitPod(self.dice.choice(fates), self.dice.randrange(100))

    def own(self, name: str, **labels: str) -> Object:
        """Return the metadata of a cluster-scoped object of this story."""
        return {"name": f"{self.name}-{name}", "labels": {LABEL: self.name, **labels}}

    def add_node(self, name: str, cpu: str = "64", memory: str = "256Gi", **labels: str) -> str:
        # A zone of its own keeps the eviction limits of one story from slowing another.
        labels |= {HOSTNAME: f"{self.name}-{name}", "topology.kubernetes.io/region": self.name}
        room = {"cpu": cpu, "memory": memory, "pods": "110"}
        status = {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]}
        self.setting.append(Create(resources.NODES, {"metadata": self.own(name, **labels), "status": status}))
        return f"{self.name}-{name}"

    def pod_spec(self, image: str = "v1", requests: Object | None = None, **fields: Any) -> Object:
        container = {"name": "main", "image": image, "resources": {"requests": requests or {}}}
        return {"containers": [container], "nodeSelector": {LABEL: self.name}, **fields}

    def template(self, image: str = "v1", **fields: Any) -> Object:
        return {"metadata": {"labels": {"app": "main"}}, "spec": self.pod_spec(image, **fields)}


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def shared_objects() -> list[tuple[Resource, Object]]:
    """Return what all stories rely on.

    A custom resource stands in for the resource metrics API, so that a story can write its metrics.
    """
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    metrics = {
        "metadata": {
            "name": "pods.metrics.k8s.io",
            "annotations": {"api-approved.kubernetes.io": "unapproved, for a test"},
        },
        "spec": {
            "group": POD_METRICS.group,
            "scope": "Namespaced",
            "names": {"plural": "pods", "kind": POD_METRICS.kind},
            "versions": [{"name": POD_METRICS.version, "served": True, "storage": True, "schema": schema}],
        },
    }
    classes = [(PRIORITY_CLASSES, named(name, value=value)) for name, value in PRIORITIES.items()]
    # With one node that stays ready, the node controller never concludes that it is cut off from the whole cluster.
    steady_node = named("steady", status={"conditions": [{"type": "Ready", "status": "True"}]})
    return [(resources.CUSTOMRESOURCEDEFINITIONS, metrics), (resources.NODES, steady_node), *classes]
