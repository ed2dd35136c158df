"""Pure: volumes of pods and how containers mount them (upstream's `ValidateVolumes`, `ValidateVolumeMounts`)."""

from kubette.api.pod_spec import volume_sources
from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx.mappings import get_in

_PROPAGATIONS = ("Bidirectional", "HostToContainer", "None")


def volumes(found: list[k8s.Volume], path: str, pod_name: str = "") -> tuple[dict[str, k8s.Volume], Errors]:
    """Return the valid volumes by name, and the errors of the others."""
    errors: Errors = []
    known: dict[str, k8s.Volume] = {}
    made = {f"{pod_name}-{volume.get('name')}" for volume in found if volume.get("ephemeral") is not None and pod_name}
    for index, volume in enumerate(found):
        where = child(path, index)
        name = volume.get("name") or ""
        wrong = volume_sources.source(volume, where)
        if "iscsi" in volume:
            fields = Field(volume, where)
            wrong += volume_sources.iscsi_interface(fields["iscsi"], name, fields["name"])
        if "ephemeral" in volume and pod_name and name:
            wrong += _claim_name(f"{pod_name}-{name}", name, child(where, "name"))
        wrong += field_checks.required_name(name, child(where, "name"), names.dns1123_label)
        if name in known:
            wrong.append(field_errors.duplicate(child(where, "name"), name))
        if not wrong:
            known[name] = volume
        claim = get_in(volume, "persistentVolumeClaim", "claimName")
        if claim and claim in made:
            text = "must not reference a PVC that gets created for an ephemeral volume"
            wrong.append(field_errors.invalid(child(where, "persistentVolumeClaim.claimName"), claim, text))
        errors += wrong
    return known, errors


def _claim_name(claim: str, volume: str, path: str) -> Errors:
    """Check the name that the claim of an ephemeral volume will get."""
    return [
        field_errors.invalid(path, volume, f'PVC name "{claim}": {text}') for text in names.dns1123_subdomain(claim)
    ]


def mounts(container: k8s.Container, known: dict[str, k8s.Volume], path: str) -> Errors:
    """Validate one container's volumeMounts and volumeDevices."""
    errors: Errors = []
    paths: set[str] = set()
    found = container.get("volumeMounts") or []
    devices = container.get("volumeDevices") or []
    device_names = {one.get("name") for one in devices}
    device_paths = {one.get("devicePath") for one in devices}
    for index, mount in enumerate(found):
        where = child(child(path, "volumeMounts"), index)
        name = mount.get("name") or ""
        mount_path = mount.get("mountPath") or ""
        if not name:
            errors.append(field_errors.required(child(where, "name")))
        if name not in known:
            errors.append(field_errors.not_found(child(where, "name"), name))
        if not mount_path:
            errors.append(field_errors.required(child(where, "mountPath")))
        if mount_path in paths:
            errors.append(field_errors.invalid(child(where, "mountPath"), mount_path, "must be unique"))
        paths.add(mount_path)
        if name in device_names:
            errors.append(field_errors.invalid(child(where, "name"), name, "must not already exist in volumeDevices"))
        if mount_path in device_paths:
            errors.append(
                field_errors.invalid(
                    child(where, "mountPath"), mount_path, "must not already exist as a path in volumeDevices"
                )
            )
        errors += _mount_options(mount, container, where, child(path, "volumeMounts"))
    if devices:
        errors += _devices(devices, found, known, child(path, "volumeDevices"))
    return errors


def _mount_options(mount: k8s.VolumeMount, container: k8s.Container, where: str, list_path: str) -> Errors:
    """Validate a mount's options. As upstream, some of the errors omit the mount's index."""
    errors: Errors = []
    for name in ("subPath", "subPathExpr"):
        if not mount.get(name):
            continue
        if name == "subPathExpr" and mount.get("subPath"):
            errors.append(
                field_errors.invalid(child(where, name), mount[name], "subPathExpr and subPath are mutually exclusive")
            )
        errors += volume_sources.descending_path(mount[name], child(list_path, name))
    propagation = mount.get("mountPropagation")
    at = child(list_path, "mountPropagation")
    if propagation is not None and propagation not in _PROPAGATIONS:
        errors.append(field_errors.not_supported(at, propagation, _PROPAGATIONS))
    if propagation == "Bidirectional" and not get_in(container, "securityContext", "privileged"):
        errors.append(
            field_errors.forbidden(at, "Bidirectional mount propagation is available only to privileged containers")
        )
    recursive = mount.get("recursiveReadOnly")
    at = child(list_path, "recursiveReadOnly")
    if recursive in ("Enabled", "IfPossible"):
        if not mount.get("readOnly"):
            errors.append(field_errors.forbidden(at, "may only be specified when readOnly is true"))
        if propagation not in (None, "None"):
            errors.append(
                field_errors.forbidden(at, "may only be specified when mountPropagation is None or not specified")
            )
    elif recursive not in (None, "Disabled"):
        errors.append(field_errors.not_supported(at, recursive, ("Disabled", "Enabled", "IfPossible")))
    return errors


def _devices(
    devices: list[k8s.VolumeDevice], found: list[k8s.VolumeMount], known: dict[str, k8s.Volume], path: str
) -> Errors:
    errors: Errors = []
    seen_names: set[str] = set()
    seen_paths: set[str] = set()
    mount_names = {one.get("name") for one in found}
    mount_paths = {one.get("mountPath") for one in found}
    for index, device in enumerate(devices):
        where = child(path, index)
        name = device.get("name") or ""
        device_path = device.get("devicePath") or ""
        volume = known.get(name)
        if not name:
            errors.append(field_errors.required(child(where, "name")))
        if name in seen_names:
            errors.append(field_errors.invalid(child(where, "name"), name, "must be unique"))
        if volume is None:
            errors.append(field_errors.not_found(child(where, "name"), name))
        elif volume.get("persistentVolumeClaim") is None and volume.get("ephemeral") is None:
            text = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            errors.append(field_errors.invalid(child(where, "name"), name, text))
        if not device_path:
            errors.append(field_errors.required(child(where, "devicePath")))
        if device_path in seen_paths:
            errors.append(field_errors.invalid(child(where, "devicePath"), device_path, "must be unique"))
        if ".." in device_path.split("/"):
            errors.append(
                field_errors.invalid(child(where, "devicePath"), device_path, "can not contain backsteps ('..')")
            )
        else:
            seen_paths.add(device_path)
        if name in mount_names:
            errors.append(field_errors.invalid(child(where, "name"), name, "must not already exist in volumeMounts"))
        if device_path in mount_paths:
            errors.append(
                field_errors.invalid(
                    child(where, "devicePath"), device_path, "must not already exist as a path in volumeMounts"
                )
            )
        if name:
            seen_names.add(name)
    return errors
