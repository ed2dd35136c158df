"""Pure: the record of a copy's original, and how a pod finds its entry there."""

from typing import Any, NotRequired, TypedDict

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object

PATH = "/var/lib/kubette/original.json"  # on the copy's machine
BUDGETS = "poddisruptionbudgets.policy"


Step = str | Object  # the name of a field, or the fields by which an item of a list is known


class Edit(TypedDict):
    """A value in a template's spec, and the one that its pods have instead. None stands for a missing one."""

    path: list[Step]
    template: Any
    pod: Any


class Resizing(TypedDict):
    """A container's resources in its template, and those that its pods really have."""

    template: k8s.ResourceRequirements
    pod: k8s.ResourceRequirements


class Additions(TypedDict, total=False):
    """What a pod has beyond its template. `spec` has the added fields and items, and `edits` the other changes."""

    labels: dict[str, str]
    annotations: dict[str, str]
    spec: k8s.PodSpec
    edits: list[Edit]
    resources: dict[str, Resizing]


class Trouble(TypedDict, total=False):
    """How one container fails. It applies only to a container with this `signature`, if there is one."""

    signature: str
    waiting: list[str]  # the reason and the message
    failedProbe: str
    hangs: bool  # An init container never ends.
    runsFor: float
    exitCode: int
    exitReason: str


class Conduct(TypedDict, total=False):
    """What becomes of a pod on its node. A healthy pod without readiness gates has an empty one."""

    troubles: dict[str, Trouble]  # by container
    openGates: list[str]


class Model(TypedDict, total=False):
    """What a new pod takes from its siblings. `doubts` are sentences that say what of this is a guess."""

    additions: Additions
    conduct: Conduct
    startsIn: float  # seconds, before its containers start
    doubts: list[str]


class NodeState(TypedDict, total=False):
    """The settings of a hollow node that is not healthy, and the message of its Ready condition."""

    state: str
    pressure: list[str]
    message: str


class Operated(TypedDict):
    """The pods of an owner whose controller the copy lacks. `path` is the owner's URL, if the copy has the owner."""

    owner: k8s.ObjectReference
    path: str
    pods: list[k8s.Pod]


class Original(TypedDict):
    """The whole record."""

    lacks: list[str]  # The input has none of these resources, or not all of their objects.
    models: dict[str, Model]  # by the keys of `model_keys`
    troubled: dict[str, Conduct]  # the original's pods that are not healthy, by uid
    spared: list[str]  # the uids of healthy pods whose replacements will not be
    undeletable: list[str]  # the uids of pods that have been Terminating for too long
    stalledClaims: list[str]  # the uids of claims that their provisioner has not served
    nodes: dict[str, NodeState]
    operated: dict[str, Operated]  # by the owner's uid
    admission: NotRequired[dict[str, object]]  # the configurations of admission plugins, if the input has any


def owner_key(namespace: str, kind: str, name: str) -> str:
    return f"{namespace}/{kind}/{name}"


def family_key(namespace: str, kind: str, name: str) -> str:
    """Return the key that all ReplicaSets of a Deployment share, or all Jobs of a CronJob."""
    return owner_key(namespace, kind, f"{name.rpartition('-')[0]}-*")


def model_keys(pod: k8s.Pod, namespace: str) -> list[str]:
    """Return the keys under which a pod's model may stand, with the closest kinship first."""
    owner = meta.controller_of(pod)
    if owner is None:
        return []
    of_owner = owner_key(namespace, owner["kind"], owner["name"])
    return [f"{of_owner}/{meta.name(pod)}", of_owner, family_key(namespace, owner["kind"], owner["name"])]


def model_of(original: Original, pod: k8s.Pod, namespace: str) -> Model | None:
    """Return the model of a new pod, or None if it has had no sibling."""
    for key in model_keys(pod, namespace):
        if key in original["models"]:
            return original["models"][key]
    return None
