"""Pure: a quota's `status.used` (pkg/quota/v1). Objects are counted by `api.quota`, as they are in admission."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, cast

from kubette.api import device_quota, pod_resources
from kubette.api import quota as counting
from kubette.apimachinery import k8s, meta, quantity
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.objects import spec, status

_BY_NAME = frozenset({"configmaps", "secrets", "replicationcontrollers", "resourcequotas"})
DEVICE_CLASSES = "deviceclasses.resource.k8s.io"
# For these kinds a quota counts more than the number of objects, so their full content is needed.
WHOLE = frozenset({"persistentvolumeclaims", "pods", counting.CLAIMS, DEVICE_CLASSES, "services"})
_OF_PODS = frozenset(
    {"pods", "count/pods", "cpu", "memory", "ephemeral-storage"}
    | {"requests.cpu", "requests.memory", "requests.ephemeral-storage"}
    | {"limits.cpu", "limits.memory", "limits.ephemeral-storage"}
)


def counted_part(obj: Object) -> list[object]:
    """Return what the usage and the scopes of an object depend on. Changes of anything else need no new sum."""
    found = obj.get("status") or {}
    return [
        obj.get("spec") or {},
        found.get("phase") in ("Succeeded", "Failed"),
        found.get("allocatedResources"),
        found.get("extendedResourceClaimStatus"),
        pod_resources.reported(cast(k8s.Pod, obj)),
        counting.attributes_classes(cast(k8s.PersistentVolumeClaim, obj)),
    ]


def needed_resources(hard: Iterable[str]) -> set[str]:
    """Return the group-resources whose objects must be looked at for these limits."""
    found = set()
    for name in hard:
        if name.startswith("count/"):
            found.add(name.removeprefix("count/"))
        elif name in _BY_NAME:
            found.add(name)
        elif name == "services" or name.startswith("services."):
            found.add("services")
        elif name.endswith(("persistentvolumeclaims", "requests.storage")):
            found.add("persistentvolumeclaims")
        elif name.endswith(counting.DEVICES_OF_CLASS):
            found.add(counting.CLAIMS)
        else:
            found.add("pods")
    return found


def is_counted(name: str) -> bool:
    """Return whether any kind counts towards this limit. None counts towards the valid `limits.example.com/gpu`."""
    if needed_resources([name]) != {"pods"} or name in _OF_PODS:
        return True
    if name.startswith(("hugepages-", "requests.hugepages-", "requests.deviceclass.resource.kubernetes.io/")):
        return True
    return name.startswith("requests.") and "/" in name and "kubernetes.io/" not in name


def used(
    quota: k8s.ResourceQuota,
    contents: Mapping[str, Sequence[Any]],
    unknown: Sequence[str] = (),
    now: float | None = None,
    device_classes: Sequence[k8s.DeviceClass] | None = None,
) -> dict[str, str]:
    """Compute the `status.used` of a quota. `contents` are the namespace's objects by group-resource.

    `unknown` kinds keep their previous usage. With `device_classes`, claims count as extended resources too.
    """
    total = {name: quantity.zero() for name in spec(quota).get("hard") or {} if is_counted(name)}
    usages = []
    for group_resource, found in contents.items():
        covered = [obj for obj in found if counting.covers(quota, group_resource, obj)]
        usages += [counting.usage(group_resource, obj, now) for obj in covered]
    if device_classes is not None and device_quota.counts_claims(total, device_classes):
        pods = {meta.name(pod): pod for pod in contents.get("pods", ())}
        around = device_quota.Surroundings(device_classes, contents.get(counting.CLAIMS, ()), pods.get)
        covered = [claim for claim in around.claims if counting.covers(quota, counting.CLAIMS, claim)]
        usages += [device_quota.usage(claim, around) for claim in covered]
    for usage in usages:
        pod_resources.add(total, {name: amount for name, amount in usage.items() if name in total})
    before = {name: amount for name, amount in (status(quota).get("used") or {}).items() if name in total}
    return before | {
        name: str(amount) for name, amount in total.items() if needed_resources([name]).isdisjoint(unknown)
    }
