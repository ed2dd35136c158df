"""Pure: random stories about quotas, garbage collection, volume binding, taints and scheduling."""

from judging.played_kubelets import START_ANNOTATION
from judging.story import HOSTNAME, PRIORITIES, Create, Delete, Patch, Step, Story, named
from kubette.apimachinery.objects import Object
from kubette.client import resources

ZONE = "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def _selecting(scope: str, operator: str, *values: str) -> Object:
    return {"scopeSelector": {"matchExpressions": [{"scopeName": scope, "operator": operator, "values": list(values)}]}}


def quota(story: Story, length: int) -> None:
    dice = story.dice
    story.add_node("a")
    compute = {"pods": "3", "requests.cpu": "1", "requests.memory": "1Gi"}
    storage = {"requests.storage": "5Gi", "persistentvolumeclaims": "2"}
    others = {
        "services.nodeports": "2",
        "services.loadbalancers": "1",
        "count/absent.example.com": "1",
        "limits.example.com/gpu": "1",
    }
    specs = [
        {"hard": story.maybe(0.6, **compute, **storage, **others)},
        {"hard": compute, "scopes": [dice.choice(["Terminating", "NotTerminating", "NotBestEffort"])]},
        {"hard": {"pods": "1"}, "scopes": ["BestEffort"]},
        {"hard": compute, **_selecting("PriorityClass", dice.choice(["In", "NotIn"]), "high")},
        {"hard": storage, **_selecting("VolumeAttributesClass", dice.choice(["In", "NotIn"]), "gold")},
    ]
    for number, spec in enumerate(dice.sample(specs, 2)):
        story.steps.append(Create(resources.RESOURCEQUOTAS, named(f"quota-{number}", spec=spec)))
    for number in range(length):
        requests = story.maybe(0.85, cpu=dice.choice(["100m", "600m"]), memory=dice.choice(["100Mi", "600Mi"]))
        fields = story.maybe(0.35, activeDeadlineSeconds=3600, priorityClassName=dice.choice(list(PRIORITIES)))
        pod = Create(resources.PODS, named(f"pod-{number}", spec=story.pod_spec(requests=requests, **fields)))
        deadline = Patch(resources.PODS, f"pod-{dice.randint(0, number)}", {"spec": {"activeDeadlineSeconds": 1800}})
        claim_spec = _claim_spec(dice.choice(["1Gi", "3Gi"]), "") | story.maybe(0.5, volumeAttributesClassName="gold")
        claim = Create(resources.PERSISTENTVOLUMECLAIMS, named(f"claim-{number}", spec=claim_spec))
        service_spec = {"type": dice.choice(["NodePort", "LoadBalancer"]), "ports": [{"port": 80}]}
        service = Create(resources.SERVICES, named(f"service-{number}", spec=service_spec))
        story.steps.append(dice.choice([pod, pod, pod, deadline, claim, service, story.hit_pod("delete", "succeed")]))


def garbage(story: Story, length: int) -> None:
    """ConfigMaps own each other at random. Some have a finalizer that holds them until the story removes it."""
    dice = story.dice
    names = [f"map-{number}" for number in range(length + 2)]
    held = []
    for number, name in enumerate(names):
        owners = dice.sample(names[:number], min(number, dice.choice([0, 1, 1, 2])))
        # A dependent that does not block a held owner would race with the end of that owner's foreground deletion.
        references = [{"name": owner, "blockOwnerDeletion": dice.random() < 0.6 or owner in held} for owner in owners]
        metadata = {"name": name, "ownerReferences": references, **story.maybe(0.25, finalizers=["example.com/hold"])}
        if "finalizers" in metadata:
            held.append(name)
        story.setting.append(Create(resources.CONFIGMAPS, {"metadata": metadata}))
    for name in dice.sample(names, length):
        if held and dice.random() < 0.25:
            story.steps.append(Patch(resources.CONFIGMAPS, dice.choice(held), {"metadata": {"finalizers": None}}))
        else:
            story.steps.append(Delete(resources.CONFIGMAPS, name, dice.choice(["Background", "Foreground", "Orphan"])))


def _claim_spec(size: str, storage_class: str, mode: str = "ReadWriteOnce") -> Object:
    return {"accessModes": [mode], "resources": {"requests": {"storage": size}}, "storageClassName": storage_class}


def volume(story: Story, length: int) -> None:
    dice = story.dice
    node = story.add_node("a")
    storage_class = {
        "metadata": story.own("class"),
        "provisioner": dice.choice(["kubernetes.io/no-provisioner", "example.com/disks"]),
    }
    storage_class["volumeBindingMode"] = dice.choice(["Immediate", "Immediate", "WaitForFirstConsumer"])
    story.setting.append(Create(resources.STORAGECLASSES, storage_class))
    class_name = f"{story.name}-class"
    volumes = []
    # No two volumes have the same size, because upstream chooses between equals at random.
    for size in dice.sample(range(1, 9), 4):
        place = {"key": HOSTNAME, "operator": "In", "values": [dice.choice([node, node, "elsewhere"])]}
        spec = {
            "capacity": {"storage": f"{size}Gi"},
            "accessModes": dice.choice([["ReadWriteOnce"], ["ReadWriteOnce", "ReadWriteMany"]]),
            "storageClassName": class_name,
            "csi": {"driver": "disks.example.com", "volumeHandle": f"{story.name}-{size}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [place]}]}},
            **story.maybe(
                0.12,
                volumeMode="Block",
                volumeAttributesClassName="gold",
                claimRef={"namespace": story.name, "name": "claim-1"},
            ),
        }
        story.setting.append(Create(resources.PERSISTENTVOLUMES, {"metadata": story.own(str(size)), "spec": spec}))
        volumes.append(f"{story.name}-{size}")
    for number in range(length):
        spec = _claim_spec(
            f"{dice.randint(1, 5)}Gi", class_name, dice.choice(["ReadWriteOnce", "ReadWriteOnce", "ReadWriteMany"])
        )
        spec |= story.maybe(0.15, volumeName=dice.choice(volumes), volumeAttributesClassName="gold")
        claim = Create(resources.PERSISTENTVOLUMECLAIMS, named(f"claim-{min(number, 2)}", spec=spec))
        some_claim = f"claim-{dice.randint(0, 2)}"
        mounts = [{"name": "data", "persistentVolumeClaim": {"claimName": some_claim}}]
        pod = Create(resources.PODS, named(f"pod-{number}", spec=story.pod_spec(volumes=mounts)))
        changes: list[Step] = [
            pod,
            pod,
            Delete(resources.PERSISTENTVOLUMECLAIMS, some_claim),
            Delete(resources.PERSISTENTVOLUMES, dice.choice(volumes)),
            Patch(resources.PERSISTENTVOLUMES, dice.choice(volumes), {"spec": {"claimRef": None}}),
            story.hit_pod("delete", "succeed"),
        ]
        story.steps.append(claim if number < 3 else dice.choice(changes))


def taint(story: Story, length: int) -> None:
    dice = story.dice
    nodes = [story.add_node(name, **{"kubernetes.io/os": "linux"}) for name in "ab"]
    keys = ["repair", "drain", "node.kubernetes.io/not-ready"]
    for number in range(6):
        tolerations = [
            {
                "key": key,
                "operator": "Exists",
                "effect": "NoExecute",
                **story.maybe(0.5, tolerationSeconds=dice.choice([0, 3600])),
            }
            for key in dice.choices(keys, k=dice.randint(0, 4))
        ]
        spec = story.pod_spec(nodeName=dice.choice(nodes), tolerations=tolerations)
        story.setting.append(Create(resources.PODS, named(f"pod-{number}", spec=spec)))
    for _ in range(length):
        node = dice.choice(nodes)
        taints = [{"key": dice.choice(keys[:2]), "effect": dice.choice(["NoExecute", "NoSchedule"])}]
        conditions = [
            {"type": "Ready", "status": dice.choice(["True", "True", "False", "Unknown"])},
            {"type": "MemoryPressure", "status": dice.choice(["True", "False"])},
        ]
        changes: list[Step] = [
            Patch(resources.NODES, node, {"spec": {"taints": dice.choice([taints, taints, None])}}),
            Patch(resources.NODES, node, {"spec": {"unschedulable": dice.random() < 0.5}}),
            Patch(resources.NODES, node, {"status": {"conditions": conditions}}, "status"),
            story.hit_pod("succeed"),
        ]
        story.steps.append(dice.choice(changes))


def scheduling(story: Story, length: int) -> None:
    dice = story.dice
    nodes = [
        story.add_node(name, cpu, "8Gi", **{ZONE: dice.choice("xy")})
        for name, cpu in zip("abc", ("2", "3", "4"), strict=True)
    ]
    if dice.random() < 0.3:
        budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "p"}}}
        story.setting.append(Create(resources.PODDISRUPTIONBUDGETS, named("budget", spec=budget)))
    # Strong preferences keep nodes from scoring the same, in which case the scheduler draws lots.
    preferences = [
        {"weight": weight, "preference": {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [node]}]}}
        for weight, node in zip((100, 47), dice.sample(nodes, 2), strict=True)
    ]
    for number in range(length):
        selector = {"matchLabels": {"app": dice.choice("pq")}}
        term = {"topologyKey": dice.choice([HOSTNAME, ZONE]), "labelSelector": selector}
        affinity = story.maybe(0.15, podAffinity={REQUIRED: [term]}, podAntiAffinity={REQUIRED: [term]})
        affinity["nodeAffinity"] = {"preferredDuringSchedulingIgnoredDuringExecution": preferences}
        spread = [{**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]
        requests = {"cpu": dice.choice(["900m", "1500m", "2", "2900m"]), "memory": dice.choice(["1Gi", "3Gi"])}
        spec = story.pod_spec(requests=requests, affinity=affinity, priorityClassName=dice.choice(list(PRIORITIES)))
        spec |= story.maybe(0.2, topologySpreadConstraints=spread)
        metadata = {
            "name": f"pod-{number}",
            "labels": {"app": dice.choice("pq")},
            "annotations": {START_ANNOTATION: str(number)},
        }
        story.steps.append(Create(resources.PODS, {"metadata": metadata, "spec": spec}))
