"""Nodes, pods and profiles by dice, out of so few words that they meet. All are valid for an API server."""

from random import Random

from kubette.apimachinery.objects import Object

NAMESPACES = ("default", "kube-public")
HOSTNAME, ZONE, GPU = "kubernetes.io/hostname", "topology.kubernetes.io/zone", "example.com/gpu"
REQUIRED, PREFERRED = (
    "requiredDuringSchedulingIgnoredDuringExecution",
    "preferredDuringSchedulingIgnoredDuringExecution",
)
IMAGES = {"small:latest": 40 << 20, "large:1": 900 << 20}


def some(dice: Random, chance: float, fields: Object) -> Object:
    return {name: value for name, value in fields.items() if dice.random() < chance}


def node(dice: Random, name: str) -> Object:
    labels = some(dice, 0.85, {HOSTNAME: name, ZONE: dice.choice("abc"), "rack": dice.choice(["1", "2", "3", ""])})
    taints = [
        {"key": key, "effect": dice.choice(["NoSchedule", "PreferNoSchedule", "PreferNoSchedule"])}
        for key in "xy"
        if dice.random() < 0.2
    ]
    room = {"cpu": dice.choice(["1", "3500m", "16"]), "pods": dice.choice(["3", "110", "110"])}
    room |= some(dice, 0.9, {"memory": dice.choice(["2Gi", "7G", "64Gi"])}) | some(
        dice, 0.6, {GPU: "3", "ephemeral-storage": "50Gi"}
    )
    images = [{"names": [image], "sizeBytes": size} for image, size in some(dice, 0.5, IMAGES).items()]
    spec = {"taints": taints, "unschedulable": dice.random() < 0.05}
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": spec,
        "status": {"capacity": room, "allocatable": room, "images": images},
    }


def _container(dice: Random, name: str) -> Object:
    devices = some(dice, 0.15, {GPU: "1"})
    asked = some(
        dice,
        0.6,
        {
            "cpu": dice.choice(["0", "150m", "700m", "2"]),
            "memory": dice.choice(["100Mi", "1Gi", "3G"]),
            "ephemeral-storage": "7Gi",
        },
    )
    ports = some(dice, 0.1, {"ports": [{"containerPort": 80, "hostPort": 80}]})
    return {
        "name": name,
        "image": dice.choice(["small", "large:1", "other"]),
        "resources": {"requests": asked | devices, "limits": devices},
        **ports,
    }


def _node_term(dice: Random) -> Object:
    expressions = [
        {"key": ZONE, "operator": dice.choice(["In", "NotIn"]), "values": dice.sample("abc", 2)},
        {"key": "rack", "operator": dice.choice(["Gt", "Lt"]), "values": ["2"]},
        {"key": "rack", "operator": dice.choice(["Exists", "DoesNotExist"])},
    ]
    field = {"key": "metadata.name", "operator": dice.choice(["In", "NotIn"]), "values": [f"n{dice.randrange(9)}"]}
    return {"matchExpressions": [dice.choice(expressions)], **some(dice, 0.25, {"matchFields": [field]})}


def affinity_to_names(terms: list[list[str]]) -> Object:
    """Return the affinity to each node that has all the names of some term."""
    fields = [[{"key": "metadata.name", "operator": "In", "values": [name]} for name in names] for names in terms]
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchFields": one} for one in fields]}}}


def _node_affinity(dice: Random) -> Object:
    preferred = [{"weight": dice.randint(1, 100), "preference": _node_term(dice)} for _ in range(2)]
    return some(
        dice,
        0.6,
        {REQUIRED: {"nodeSelectorTerms": [_node_term(dice) for _ in range(dice.randint(1, 2))]}, PREFERRED: preferred},
    )


def _selecting(dice: Random) -> Object:
    other = {"matchExpressions": [{"key": "tier", "operator": dice.choice(["In", "NotIn"]), "values": ["1"]}]}
    return some(
        dice, 0.95, {"labelSelector": dice.choice([*({"matchLabels": {"app": app}} for app in "pqr"), other, {}])}
    )


def _pod_term(dice: Random) -> Object:
    scope = some(
        dice,
        0.2,
        {
            "namespaces": [dice.choice(NAMESPACES)],
            "namespaceSelector": dice.choice([{}, {"matchLabels": {"team": "a"}}]),
        },
    )
    return {"topologyKey": dice.choice([HOSTNAME, ZONE, "rack"]), **_selecting(dice), **scope}


def _pod_affinity(dice: Random) -> Object:
    preferred = [{"weight": dice.randint(1, 100), "podAffinityTerm": _pod_term(dice)}]
    return some(dice, 0.35, {REQUIRED: [_pod_term(dice) for _ in range(dice.randint(1, 2))]}) | some(
        dice, 0.7, {PREFERRED: preferred}
    )


def _constraints(dice: Random) -> list[Object]:
    found = []
    for key in dice.sample([HOSTNAME, ZONE, "rack"], dice.randint(1, 2)):
        action = dice.choice(
            [
                {"whenUnsatisfiable": "ScheduleAnyway"},
                {"whenUnsatisfiable": "DoNotSchedule", **some(dice, 0.3, {"minDomains": 4})},
            ]
        )
        found.append(
            {
                "topologyKey": key,
                "maxSkew": dice.randint(1, 2),
                **action,
                **some(dice, 0.3, {"nodeAffinityPolicy": "Ignore", "nodeTaintsPolicy": "Honor"}),
            }
        )
    return found


def pod(dice: Random, name: str) -> Object:
    spec = {
        "containers": [_container(dice, "main")],
        "tolerations": [
            {"key": key, "operator": "Exists"}
            for key in ("x", "y", "node.kubernetes.io/unschedulable")
            if dice.random() < 0.3
        ],
        "affinity": some(
            dice,
            0.25,
            {
                "nodeAffinity": _node_affinity(dice),
                "podAffinity": _pod_affinity(dice),
                "podAntiAffinity": _pod_affinity(dice),
            },
        ),
        **some(
            dice, 0.15, {"initContainers": [_container(dice, "init")], "nodeSelector": {"rack": dice.choice(["1", ""])}}
        ),
        **some(dice, 0.4, {"topologySpreadConstraints": [one | _selecting(dice) for one in _constraints(dice)]}),
    }
    labels = some(dice, 0.9, {"app": dice.choice("pqr"), "tier": dice.choice("12")})
    return {
        "metadata": {"name": name, "namespace": dice.choices(NAMESPACES, (4, 1))[0], "labels": labels},
        "spec": spec,
    }


def profile(dice: Random, name: str) -> Object:
    resources = ["cpu", "memory", GPU, "ephemeral-storage"]
    shape = [{"utilization": percent, "score": dice.randint(0, 10)} for percent in (5, 42, 90)]
    strategy = dice.choice(
        [
            {"type": "LeastAllocated"},
            {"type": "MostAllocated"},
            {"type": "RequestedToCapacityRatio", "requestedToCapacityRatio": {"shape": shape}},
        ]
    )
    strategy["resources"] = [{"name": one, "weight": dice.randint(1, 5)} for one in dice.sample(resources, 3)]
    arguments = {
        "NodeResourcesFit": {
            "scoringStrategy": strategy,
            **some(dice, 0.3, {"ignoredResourceGroups": ["example.com"]}),
        },
        "NodeResourcesBalancedAllocation": {
            "resources": [{"name": one} for one in dice.sample(resources, dice.randint(1, 4))]
        },
        "InterPodAffinity": {
            "hardPodAffinityWeight": dice.choice([0, 40]),
            "ignorePreferredTermsOfExistingPods": dice.random() < 0.3,
        },
        "PodTopologySpread": {"defaultingType": "List", "defaultConstraints": _constraints(dice)},
        **some(dice, 0.4, {"NodeAffinity": {"addedAffinity": _node_affinity(dice)}}),
    }
    plugins = {
        "multiPoint": {"enabled": [{"name": "ImageLocality", "weight": 7}], "disabled": [{"name": "NodePorts"}]},
        "filter": {"enabled": [{"name": "NodeResourcesFit"}], "disabled": [{"name": "NodeUnschedulable"}]},
        "score": {"enabled": [{"name": "NodeAffinity"}], "disabled": [{"name": "TaintToleration"}]},
    }
    configured = [{"name": plugin, "args": args} for plugin, args in some(dice, 0.6, arguments).items()]
    return {"schedulerName": name, "pluginConfig": configured, "plugins": some(dice, 0.3, plugins)}
