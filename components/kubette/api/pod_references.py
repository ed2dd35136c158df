"""Pure: the Secrets, ConfigMaps and claims that a pod uses, and that its kubelet may therefore read."""

from collections.abc import Iterator

from kubette.api.pod_containers import all_containers
from kubette.api.volumes import ephemeral_claim
from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in


def references(pod: k8s.Pod) -> Iterator[tuple[str, str]]:
    """Yield the resource and the name of every Secret, ConfigMap and claim that a pod's spec names."""
    spec = pod.get("spec") or {}
    for secret in spec.get("imagePullSecrets") or ():
        yield "secrets", secret.get("name", "")
    for container in all_containers(spec):
        yield from _container_references(container)
    for volume in spec.get("volumes") or ():
        yield from _volume_references(pod, volume)


def _container_references(container: k8s.Container) -> Iterator[tuple[str, str]]:
    for source in container.get("envFrom") or ():
        yield "configmaps", get_in(source, "configMapRef", "name", default="")
        yield "secrets", get_in(source, "secretRef", "name", default="")
    for variable in container.get("env") or ():
        yield "configmaps", get_in(variable, "valueFrom", "configMapKeyRef", "name", default="")
        yield "secrets", get_in(variable, "valueFrom", "secretKeyRef", "name", default="")


def _volume_references(pod: k8s.Pod, volume: k8s.Volume) -> Iterator[tuple[str, str]]:
    yield "secrets", get_in(volume, "secret", "secretName", default="")
    yield "configmaps", get_in(volume, "configMap", "name", default="")
    yield "persistentvolumeclaims", get_in(volume, "persistentVolumeClaim", "claimName", default="")
    yield "secrets", get_in(volume, "csi", "nodePublishSecretRef", "name", default="")
    if "ephemeral" in volume:
        yield "persistentvolumeclaims", ephemeral_claim(pod, volume)
    for source in get_in(volume, "projected", "sources") or ():
        yield "secrets", get_in(source, "secret", "name", default="")
        yield "configmaps", get_in(source, "configMap", "name", default="")
