"""Pure: the claim that a pod's ephemeral volume is made of. The pod owns it, so it goes with the pod."""

from kubette.api import volumes
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.objects import spec


def ephemeral_volumes(pod: Object) -> list[Object]:
    return [volume for volume in spec(pod).get("volumes") or () if volume.get("ephemeral")]


def claim_for(pod: Object, volume: Object) -> Object:
    """By the template that the volume carries."""
    template = volume["ephemeral"]["volumeClaimTemplate"]
    given = {key: value for key, value in (template.get("metadata") or {}).items() if key in ("labels", "annotations")}
    identity = {"name": volumes.ephemeral_claim(pod, volume), "namespace": meta.namespace(pod)}
    owners = [meta.controller_reference(pod, "v1", "Pod")]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {**given, **identity, "ownerReferences": owners},
        "spec": template["spec"],
    }
