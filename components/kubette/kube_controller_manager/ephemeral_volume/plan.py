"""Pure: the claim for a pod's ephemeral volume. The pod owns it, so it is deleted with the pod."""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.objects import spec


def ephemeral_volumes(pod: k8s.Pod) -> list[k8s.Volume]:
    return [volume for volume in spec(pod).get("volumes") or () if volume.get("ephemeral")]


def claim_for(pod: k8s.Pod, volume: k8s.Volume) -> k8s.PersistentVolumeClaim:
    """Make the claim from the volume's template."""
    template = volume["ephemeral"]["volumeClaimTemplate"]
    given = objects.only(template.get("metadata") or k8s.ObjectMeta(), "labels", "annotations")
    identity: k8s.ObjectMeta = {"name": volumes.ephemeral_claim(pod, volume), "namespace": meta.namespace(pod)}
    owners = [meta.controller_reference(pod, "v1", "Pod")]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {**given, **identity, "ownerReferences": owners},
        "spec": template["spec"],
    }
