"""Pure: the Secrets, ConfigMaps and claims that a pod uses, and that its kubelet may therefore read."""

from collections.abc import Iterator

from kubette.api.pod_containers import all_containers
from kubette.api.volumes import ephemeral_claim
from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in

# The API resource that each type of volume or projected source needs, as upstream names it.
_VOLUME_NEEDS = {
    "azureFile": "secrets",
    "csi": "csidrivers (via CSI volumes)",
    "ephemeral": "persistentvolumeclaims (via ephemeral volumes)",
    "glusterfs": "endpoints (via glusterFS volumes)",
    "persistentVolumeClaim": "persistentvolumeclaims",
    "clusterTrustBundle": "clustertrustbundles",
    "podCertificate": "podcertificates",
    "serviceAccountToken": "serviceaccounts (via projected volumes)",
}
SOURCES_WITH_SECRET_REF = ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")


def api_resources(pod: k8s.Pod) -> Iterator[str]:
    """Yield the API resources that a pod refers to, in the order and the words of HasAPIObjectReference."""
    spec = pod["spec"]
    if spec.get("serviceAccountName") or spec.get("serviceAccount"):
        yield "serviceaccounts"
    named = {resource for resource, name in references(pod) if name}
    for resource in ("secrets", "configmaps"):
        if resource in named:
            yield resource
    if spec.get("resourceClaims"):
        yield "resourceclaims"
    for volume in spec.get("volumes") or ():
        for source in (volume, *(get_in(volume, "projected", "sources") or ())):
            for field, resource in _VOLUME_NEEDS.items():
                if source.get(field) is not None:
                    yield resource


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
    yield "secrets", get_in(volume, "azureFile", "secretName", default="")
    for field in SOURCES_WITH_SECRET_REF:
        if field in volume:
            yield "secrets", get_in(volume, field, "secretRef", "name", default="")
    if "ephemeral" in volume:
        yield "persistentvolumeclaims", ephemeral_claim(pod, volume)
    for source in get_in(volume, "projected", "sources") or ():
        yield "secrets", get_in(source, "secret", "name", default="")
        yield "configmaps", get_in(source, "configMap", "name", default="")
