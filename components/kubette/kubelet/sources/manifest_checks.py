"""Pure: finds the mistakes that people make when they edit a static pod's manifest.

Upstream's kubelet decodes and validates the whole Pod. The schemas for that would slow every boot, so this covers the
fields that such edits touch.
"""

from collections.abc import Iterator

from kubette.apimachinery import field_errors, k8s, names, quantity
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import Struct
from kubette.component_base.configuration.versioned_config import INT32
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_RESTART_POLICIES = ("Always", "OnFailure", "Never")
_PROBE = Struct(
    "Probe", dict.fromkeys(("initialDelaySeconds", "periodSeconds", "timeoutSeconds", "failureThreshold"), INT32)
)
_CONTAINER = Struct(
    "Container",
    {
        "name": str,
        "image": str,
        "command": [str],
        "args": [str],
        "env": [Struct("EnvVar", {"name": str, "value": str})],
        "ports": [Struct("ContainerPort", {"containerPort": INT32, "hostPort": INT32})],
        "volumeMounts": [Struct("VolumeMount", {"name": str, "mountPath": str, "readOnly": bool})],
        **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), _PROBE),
    },
)
_VOLUME = Struct("Volume", {"name": str, "hostPath": Struct("HostPathVolumeSource", {"path": str, "type": str})})
_METADATA = Struct("ObjectMeta", {"name": str, "namespace": str, "labels": {str: str}, "annotations": {str: str}})
_SPEC = Struct(
    "PodSpec", {"containers": [_CONTAINER], "initContainers": [_CONTAINER], "volumes": [_VOLUME], "hostNetwork": bool}
)


def check_types(pod: k8s.Pod) -> None:
    """Raise ValueError for what Go cannot decode."""
    versioned_config.unmarshal(pod, Struct("Pod", {"metadata": _METADATA, "spec": _SPEC}), "v1")
    for container in pod_spec.all_containers(pod) if get_in(pod, "spec", "containers") else ():
        for amounts in (get_in(container, "resources", "requests"), get_in(container, "resources", "limits")):
            for amount in filter(None, (amounts or {}).values()):
                quantity.parse(str(amount))


def problems(pod: k8s.Pod) -> Iterator[field_errors.FieldError]:
    yield from field_errors.malformed("metadata.name", pod["metadata"]["name"], names.dns1123_subdomain)
    spec = pod["spec"]
    volumes: set[str] = set()
    for index, volume in enumerate(spec.get("volumes") or ()):
        found = list(_of_volume(volume, f"spec.volumes[{index}]", volumes))
        yield from found
        if not found:  # As upstream, a mount of an invalid volume is reported too.
            volumes.add(volume["name"])
    for field, containers in (("containers", spec["containers"]), ("initContainers", spec.get("initContainers"))):
        for index, container in enumerate(containers or ()):
            yield from _of_container(container, f"spec.{field}[{index}]", volumes)
    if (policy := spec.get("restartPolicy")) and policy not in _RESTART_POLICIES:
        yield field_errors.not_supported("spec.restartPolicy", policy, _RESTART_POLICIES)


def _of_volume(volume: k8s.Volume, path: str, earlier: set[str]) -> Iterator[field_errors.FieldError]:
    if (host_path := volume.get("hostPath")) is not None:
        if not host_path.get("path"):
            yield field_errors.required(f"{path}.hostPath.path")
        elif (host_path.get("type") or "") not in _HOST_PATH_TYPES:
            yield field_errors.not_supported(f"{path}.hostPath.type", host_path["type"], _HOST_PATH_TYPES)
    if not volume.get("name"):
        yield field_errors.required(f"{path}.name")
    elif volume["name"] in earlier:
        yield field_errors.duplicate(f"{path}.name", volume["name"])


def _of_container(container: k8s.Container, path: str, volumes: set[str]) -> Iterator[field_errors.FieldError]:
    yield from field_errors.malformed(f"{path}.name", container["name"], names.dns1123_label)
    for index, mount in enumerate(container.get("volumeMounts") or ()):
        if mount.get("name") not in volumes:
            yield field_errors.not_found(f"{path}.volumeMounts[{index}].name", mount.get("name", ""))
        if not mount.get("mountPath"):
            yield field_errors.required(f"{path}.volumeMounts[{index}].mountPath")
    if (policy := container.get("imagePullPolicy")) and policy not in _PULL_POLICIES:
        yield field_errors.not_supported(f"{path}.imagePullPolicy", policy, _PULL_POLICIES)
