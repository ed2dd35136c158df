"""Pure: where the content of a volume comes from, in pods and in persistent volumes (upstream's `validateVolumeSource`,
`ValidatePersistentVolumeSpec`).

Most sources are of storage that nobody can reach from here. They are checked nevertheless: a manifest is right or wrong
wherever it is applied.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from kubette.api.pod_spec import downward_references
from kubette.api.validation import claim_specs, field_checks
from kubette.api.validation.field_checks import INT32_MAX
from kubette.api.validation.signers import signer_name
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, object_meta, quantity, repeated_parts
from kubette.apimachinery.field_errors import Errors, child, key
from kubette.stdx.mappings import get_in

_DIRECTORY_MODE_MAX = 0o1777
FILE_MODE_MAX = 0o777
_MODE_TEXT = "must be a number between 0 and 0777 (octal), both inclusive"
_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_CSI_DRIVER_LENGTH_MAX = 63
_LUN_MAX = 255
_PARTITION_MAX = 255
_TOKEN_LIFE_S_MIN = 600
_TOKEN_LIFE_S_MAX = 2**32

# The required fields of each kind of source. A reference to a secret, if present, must have a name.
_REQUIRED: dict[str, tuple[str, ...]] = {
    "gitRepo": ("repository",),
    "gcePersistentDisk": ("pdName",),
    "awsElasticBlockStore": ("volumeID",),
    "secret": ("secretName",),
    "configMap": ("name",),
    "nfs": ("server", "path"),
    "iscsi": ("targetPortal", "iqn"),
    "glusterfs": ("endpoints", "path"),
    "persistentVolumeClaim": ("claimName",),
    "rbd": ("monitors", "image"),
    "cinder": ("volumeID",),
    "cephfs": ("monitors",),
    "flexVolume": ("driver",),
    "azureFile": ("secretName", "shareName"),
    "vsphereVolume": ("volumePath",),
    "photonPersistentDisk": ("pdID",),
    "portworxVolume": ("volumeID",),
    "azureDisk": ("diskName", "diskURI"),
    "storageos": ("volumeName",),
    "scaleIO": ("gateway", "system", "volumeName"),
    "local": ("path",),
}
_NAMED_SECRET = frozenset({"cinder", "storageos"})
# One source has a different name in upstream's internal types.
_PATHS = {"gcePersistentDisk": "persistentDisk"}
_PATHS_OF_EXTRA_SOURCES = {"cephfs": "cephFS", "downwardAPI": "downwarAPI"}  # The typo is upstream's.
# This is upstream's order. If there are several sources, the first is validated and the others are refused.
_ORDER = (
    *(
        "emptyDir",
        "hostPath",
        "gitRepo",
        "gcePersistentDisk",
        "awsElasticBlockStore",
        "secret",
        "nfs",
        "iscsi",
        "glusterfs",
        "flocker",
    ),
    *(
        "persistentVolumeClaim",
        "rbd",
        "cinder",
        "cephfs",
        "quobyte",
        "downwardAPI",
        "fc",
        "flexVolume",
        "configMap",
        "azureFile",
        "vsphereVolume",
    ),
    *(
        "photonPersistentDisk",
        "portworxVolume",
        "azureDisk",
        "local",
        "storageos",
        "projected",
        "scaleIO",
        "csi",
        "ephemeral",
        "image",
    ),
)
_PERSISTENT_ORDER = (
    *("hostPath", "gcePersistentDisk", "awsElasticBlockStore", "glusterfs", "flocker", "nfs", "rbd", "quobyte"),
    *("cephfs", "iscsi", "cinder", "fc", "flexVolume", "azureFile", "vsphereVolume", "photonPersistentDisk"),
    *("portworxVolume", "azureDisk", "scaleIO", "local", "storageos", "csi"),
)
_RANKS = {name: rank for rank, name in enumerate(_ORDER)}


def kind(holder: k8s.Volume | k8s.PersistentVolumeSpec) -> str:
    return next((name for name in _ORDER if holder.get(name) is not None), "")


def source(holder: Mapping[str, Any], path: str, *, persistent: bool = False) -> Errors:
    """Validate the volume source of `holder`, which is a pod's volume or the spec of a persistent volume."""
    kinds = [name for name, value in holder.items() if name in _RANKS and value is not None]
    kinds.sort(key=_PERSISTENT_ORDER.index if persistent else _RANKS.__getitem__)
    if persistent and len(kinds) > 1 and "flexVolume" in kinds[1:]:
        # Upstream does not count flexVolume as a second source, and validates it along with the other.
        flex = (
            [field_errors.required(child(path, "flexVolume.driver"))] if not holder["flexVolume"].get("driver") else []
        )
        return (
            source({name: value for name, value in holder.items() if name != "flexVolume"}, path, persistent=True)
            + flex
        )
    if not kinds:
        return [field_errors.required(path, "must specify a volume type")]
    name = kinds[0]
    found = holder[name]
    where = child(path, _PATHS.get(name, name))
    errors = [field_errors.required(child(where, field)) for field in _REQUIRED.get(name, ()) if not found.get(field)]
    secret = found.get("secretRef")
    if name in _NAMED_SECRET and secret is not None:
        fields = ("name", "namespace") if persistent else ("name",)
        errors += [
            field_errors.required(child(where, f"secretRef.{field}")) for field in fields if not secret.get(field)
        ]
    check = (_OF_PERSISTENT_VOLUMES.get(name) if persistent else None) or _CHECKS.get(name)
    if check is not None:
        errors += check(found, where)
    others = [_PATHS_OF_EXTRA_SOURCES.get(other, other) for other in kinds[1:]]
    return errors + [
        field_errors.forbidden(child(path, other), "may not specify more than 1 volume type") for other in others
    ]


def no_backsteps(found: str, path: str) -> Errors:
    return [field_errors.invalid(path, found, "must not contain '..'")] if ".." in found.split("/") else []


def descending_path(found: str, path: str) -> Errors:
    """Check that the path is relative and has no `..`."""
    errors = [field_errors.invalid(path, found, "must be a relative path")] if found.startswith("/") else []
    return errors + no_backsteps(found, path)


def file_path(found: str, path: str) -> Errors:
    """Check the path of a file that the kubelet writes. Names that begin with two dots are reserved for it."""
    errors = descending_path(found, path)
    if found.startswith("..") and not found.startswith("../"):
        errors.append(field_errors.invalid(path, found, "must not start with '..'"))
    return errors


def _mode_and_user(holder: Mapping[str, Any], path: str, *, is_default: bool = False) -> Errors:
    """Check the mode and the owner of one file, or their defaults for a volume."""
    fields = Field(holder, path)
    mode = fields["defaultMode" if is_default else "mode"]
    errors = mode.invalid(_MODE_TEXT) if mode.is_set and not 0 <= mode.value <= FILE_MODE_MAX else []
    return errors + fields["defaultUser" if is_default else "user"].check(file_user)


def file_user(user: int | None, path: str) -> Errors:
    is_valid = 0 <= (user or 0) <= INT32_MAX
    return [] if is_valid else [field_errors.invalid(path, user, names.between(0, INT32_MAX))]


def _items(found: k8s.SecretVolumeSource | k8s.ConfigMapVolumeSource, path: str) -> Errors:
    errors: Errors = []
    for index, item in enumerate(found.get("items") or []):
        where = child(child(path, "items"), index)
        errors += [field_errors.required(child(where, name)) for name in ("key", "path") if not item.get(name)]
        errors += file_path(item.get("path") or "", child(where, "path")) + _mode_and_user(item, where)
    return errors


def _files(found: k8s.DownwardAPIProjection, path: str) -> Errors:
    """Check the files of the downward API. As upstream, an error does not give the file's index."""
    errors: Errors = []
    for item in found.get("items") or []:
        if not item.get("path"):
            errors.append(field_errors.required(child(path, "path")))
        errors += file_path(item.get("path") or "", child(path, "path"))
        field = item.get("fieldRef")
        resource = item.get("resourceFieldRef")
        if field is not None:
            errors += downward_references.field(field, downward_references.IN_FILES, child(path, "fieldRef"))
            if resource is not None:
                errors.append(
                    field_errors.invalid(
                        path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously"
                    )
                )
        elif resource is not None:
            errors += downward_references.resource(resource, child(path, "resourceFieldRef"), in_file=True)
        else:
            errors.append(field_errors.required(path, "one of fieldRef and resourceFieldRef is required"))
        errors += _mode_and_user(item, path)
    return errors


def _in_range(found: Mapping[str, Any], name: str, limit: int, path: str, text: str) -> Errors:
    value = found.get(name) or 0
    return [] if 0 <= value <= limit else [field_errors.invalid(child(path, name), value, text)]


def _empty_dir(found: k8s.EmptyDirVolumeSource, path: str) -> Errors:
    limit = found.get("sizeLimit")
    errors: Errors = []
    if limit is not None and quantity.parse(limit).nanos < 0:
        errors += Field(found, path)["sizeLimit"].forbidden("SizeLimit field must be a valid resource quantity")
    if not 0 <= found.get("mode", 0) <= _DIRECTORY_MODE_MAX:
        errors += Field(found, path)["mode"].invalid("must be a number between 0 and 01777 (octal), both inclusive")
    return errors


def _host_path(found: k8s.HostPathVolumeSource, path: str) -> Errors:
    where = found.get("path") or ""
    if not where:
        return [field_errors.required(child(path, "path"))]
    errors = no_backsteps(where, child(path, "path"))
    if found.get("type") is not None and found["type"] not in _HOST_PATH_TYPES:
        errors.append(field_errors.not_supported(child(path, "type"), found["type"], _HOST_PATH_TYPES))
    return errors


def _disk(found: k8s.GCEPersistentDiskVolumeSource | k8s.AWSElasticBlockStoreVolumeSource, path: str) -> Errors:
    return _in_range(found, "partition", _PARTITION_MAX, path, names.between(1, _PARTITION_MAX))


def _key_files(found: k8s.SecretVolumeSource | k8s.ConfigMapVolumeSource, path: str) -> Errors:
    return _mode_and_user(found, path, is_default=True) + _items(found, path)


def _nfs(found: k8s.NFSVolumeSource, path: str) -> Errors:
    where = found.get("path") or ""
    return (
        [] if where.startswith("/") else [field_errors.invalid(child(path, "path"), where, "must be an absolute path")]
    )


_ISCSI_NAMES = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([a-zA-Z0-9.-]+)(:[^,;*&$|\s]+)"),
    "eui": re.compile(r"eui.[a-zA-Z0-9]{16}"),
    "naa": re.compile(r"naa.[a-zA-Z0-9]{32}"),
}


def _iscsi(found: k8s.ISCSIVolumeSource, path: str) -> Errors:
    errors: Errors = []
    for value, where in ((found.get("iqn") or None, "iqn"), (found.get("initiatorName"), "initiatorname")):
        if value is None:
            continue
        pattern = _ISCSI_NAMES.get(value[:3])
        if pattern is None:
            errors.append(
                field_errors.invalid(child(path, where), value, "must be valid format starting with iqn, eui, or naa")
            )
        elif not pattern.fullmatch(value):
            errors.append(field_errors.invalid(child(path, where), value, "must be valid format"))
    errors += _in_range(found, "lun", _LUN_MAX, path, names.between(0, _LUN_MAX))
    if (found.get("chapAuthDiscovery") or found.get("chapAuthSession")) and found.get("secretRef") is None:
        errors.append(field_errors.required(child(path, "secretRef")))
    return errors


def _iscsi_of_volume(found: Any, path: str) -> Errors:
    errors = [replace(one, detail=one.detail.partition(" starting with")[0]) for one in _iscsi(found, path)]
    if "secretRef" in found and not found["secretRef"].get("name"):
        errors.append(field_errors.required(child(path, "secretRef.name")))
    return errors


def iscsi_interface(iscsi: Field, volume_name: str, blamed: Field) -> Errors:
    """Check the name of the iSCSI interface, which a volume gets if it has its own initiator."""
    if not iscsi["initiatorName"].is_set or len(f"{volume_name}:{iscsi['targetPortal'].value or ''}") <= 64:
        return []
    return blamed.invalid(
        "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is "
        "specified."
    )


def _flocker(found: k8s.FlockerVolumeSource, path: str) -> Errors:
    name = found.get("datasetName") or ""
    uuid = found.get("datasetUUID") or ""
    errors: Errors = []
    if not name and not uuid:
        errors.append(field_errors.required(path, "one of datasetName and datasetUUID is required"))
    if name and uuid:
        errors.append(
            field_errors.invalid(path, "resource", "datasetName and datasetUUID can not be specified simultaneously")
        )
    if "/" in name:
        errors.append(field_errors.invalid(child(path, "datasetName"), name, "must not contain '/'"))
    return errors


_QUOBYTE_TEXT = "must be a host:port pair or multiple pairs separated by commas"


def _quobyte(found: k8s.QuobyteVolumeSource, path: str) -> Errors:
    registry = found.get("registry") or ""
    if not registry:
        errors = [field_errors.required(child(path, "registry"), _QUOBYTE_TEXT)]
    elif len(found.get("tenant") or "") > 64:
        errors = [
            field_errors.required(child(path, "tenant"), "must be a UUID and may not exceed a length of 64 characters")
        ]
    else:
        bad = [pair for pair in registry.split(",") if not re.fullmatch(r"[^:\[\]]*:[^:]*|\[[^\[\]]*\]:[^:]*", pair)]
        errors = [field_errors.invalid(child(path, "registry"), registry, _QUOBYTE_TEXT) for _ in bad]
    return errors + ([] if found.get("volume") else [field_errors.required(child(path, "volume"))])


def _downward_api(found: k8s.DownwardAPIVolumeSource, path: str) -> Errors:
    return _mode_and_user(found, path, is_default=True) + _files(found, path)


def _fibre_channel(found: k8s.FCVolumeSource, path: str) -> Errors:
    targets = found.get("targetWWNs") or []
    where = child(path, "targetWWNs")
    if not targets and not found.get("wwids"):
        return [field_errors.required(where, "must specify either targetWWNs or wwids, but not both")]
    errors: Errors = []
    if targets and found.get("wwids"):
        errors.append(field_errors.invalid(where, targets, "targetWWNs and wwids can not be specified simultaneously"))
    if targets and found.get("lun") is None:
        errors.append(field_errors.required(child(path, "lun"), "lun is required if targetWWNs is specified"))
    elif targets:
        errors += _in_range(found, "lun", _LUN_MAX, path, names.between(0, _LUN_MAX))
    return errors


def _flex(found: k8s.FlexVolumeSource, path: str) -> Errors:
    return [
        field_errors.invalid(
            key(child(path, "options"), name), name, "kubernetes.io and k8s.io namespaces are reserved"
        )
        for name in found.get("options") or {}
        if ("." + name.partition("/")[0].lower()).endswith((".kubernetes.io", ".k8s.io"))
    ]


_AZURE_MANAGED = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
_AZURE_BLOB = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"


def _azure_disk(found: k8s.AzureDiskVolumeSource, path: str) -> Errors:
    caching = found.get("cachingMode")
    kind = found.get("kind")
    uri = found.get("diskURI") or ""
    errors: Errors = []
    if caching not in (None, "None", "ReadOnly", "ReadWrite"):
        errors.append(
            field_errors.not_supported(child(path, "cachingMode"), caching, ("None", "ReadOnly", "ReadWrite"))
        )
    if kind not in (None, "Dedicated", "Managed", "Shared"):
        errors.append(field_errors.not_supported(child(path, "kind"), kind, ("Dedicated", "Managed", "Shared")))
    start, example = ("/subscriptions/", _AZURE_MANAGED) if kind == "Managed" else ("https://", _AZURE_BLOB)
    if kind is not None and not uri.startswith(start):
        errors.append(field_errors.not_supported(child(path, "diskURI"), uri, [example]))
    return errors


def _storage_os(found: Mapping[str, Any], path: str) -> Errors:
    given = [name for name in ("volumeName", "volumeNamespace") if found.get(name)]
    return [
        field_errors.invalid(child(path, name), found[name], text)
        for name in given
        for text in names.dns1123_label(found[name])
    ]


def csi_driver(name: str, path: str) -> Errors:
    if not name:
        return [field_errors.required(path)]
    errors: Errors = []
    if len(name) > _CSI_DRIVER_LENGTH_MAX:
        errors.append(field_errors.too_long(path, _CSI_DRIVER_LENGTH_MAX))
    return errors + [field_errors.invalid(path, name, text) for text in names.dns1123_subdomain(name.lower())]


def _csi(found: k8s.CSIVolumeSource, path: str) -> Errors:
    errors = csi_driver(found.get("driver") or "", child(path, "driver"))
    secret = found.get("nodePublishSecretRef")
    if secret is None:
        return errors
    if not secret.get("name"):
        return [*errors, field_errors.required(child(path, "nodePublishSecretRef.name"))]
    return errors + field_errors.malformed(child(path, "name"), secret["name"], names.dns1123_subdomain)


def _csi_of_volume(found: k8s.CSIPersistentVolumeSource, path: str) -> Errors:
    errors = csi_driver(found.get("driver") or "", child(path, "driver"))
    if not found.get("volumeHandle"):
        errors.append(field_errors.required(child(path, "volumeHandle")))
    for name in (
        "controllerPublishSecretRef",
        "controllerExpandSecretRef",
        "nodePublishSecretRef",
        "nodeExpandSecretRef",
    ):
        if found.get(name) is None:
            continue
        for part, check in (("name", names.dns1123_subdomain), ("namespace", names.dns1123_label)):
            errors += field_checks.required_name(get_in(found, name, part), child(child(path, name), part), check)
    return errors


def _ephemeral(found: k8s.EphemeralVolumeSource, path: str) -> Errors:
    template = found.get("volumeClaimTemplate")
    where = child(path, "volumeClaimTemplate")
    if template is None:
        return [field_errors.required(where)]
    errors = object_meta.of_template(template.get("metadata") or {}, child(where, "metadata"))
    return errors + claim_specs.claim_spec(template.get("spec") or {}, child(where, "spec"))


def _image(found: k8s.ImageVolumeSource, path: str) -> Errors:
    policy = found.get("pullPolicy")
    supported = ("Always", "IfNotPresent", "Never")
    return (
        [] if policy in supported else [field_errors.not_supported(child(path, "pullPolicy"), policy or "", supported)]
    )


def _glusterfs_of_volume(found: k8s.GlusterfsPersistentVolumeSource, path: str) -> Errors:
    namespace = found.get("endpointsNamespace")
    where = child(path, "endpointsNamespace")
    if namespace == "":
        return [field_errors.invalid(where, "", "if the endpointnamespace is set, it must be a valid namespace name")]
    return field_errors.malformed(where, namespace, names.dns1123_label) if namespace else []


def _azure_file_of_volume(found: k8s.AzureFilePersistentVolumeSource, path: str) -> Errors:
    return [field_errors.required(child(path, "secretNamespace"))] if found.get("secretNamespace") == "" else []


def _git_repo(found: k8s.GitRepoVolumeSource, path: str) -> Errors:
    return descending_path(found.get("directory") or "", child(path, "directory"))


def _local(found: k8s.LocalVolumeSource, path: str) -> Errors:
    return no_backsteps(found.get("path") or "", child(path, "path"))


@repeated_parts.skips_known_valid
def _projected(found: k8s.ProjectedVolumeSource, path: str) -> Errors:
    errors = _mode_and_user(found, path, is_default=True)
    seen: set[str] = set()
    for index, projection in enumerate(found.get("sources") or []):
        where = child(child(path, "sources"), index)
        kinds = [
            name
            for name in ("secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle")
            if projection.get(name) is not None
        ]
        for kind in kinds:
            one: Any = projection.get(kind)
            at = child(where, kind)
            written: list[tuple[str, str]] = []  # each path, and the name that upstream's error shows for a duplicate
            if kind in ("secret", "configMap"):
                errors += ([] if one.get("name") else [field_errors.required(child(at, "name"))]) + _items(one, at)
                written = [(item.get("path") or "", one.get("name") or "") for item in one.get("items") or []]
            elif kind == "downwardAPI":
                errors += _files(one, at)
                written = [(item.get("path") or "", item.get("path") or "") for item in one.get("items") or []]
            elif kind == "serviceAccountToken":
                errors += _token(one, at, path) + file_user(one.get("user"), child(at, "user"))
            else:
                errors += _trust_bundle(one, at) + file_user(one.get("user"), child(at, "user"))
                written = [(one.get("path") or "", one.get("path") or "")]
            for file, culprit in written:
                if file and file in seen:
                    errors.append(field_errors.invalid(path, culprit, "conflicting duplicate paths"))
                seen.add(file)
        if len(kinds) > 1:
            errors.append(field_errors.forbidden(where, "may not specify more than 1 volume type per source"))
    return errors


def _token(token: k8s.ServiceAccountTokenProjection, path: str, projected: str) -> Errors:
    errors: Errors = []
    seconds = token.get("expirationSeconds") or 0
    where = child(path, "expirationSeconds")
    if seconds < _TOKEN_LIFE_S_MIN:
        errors.append(field_errors.invalid(where, seconds, "may not specify a duration less than 10 minutes"))
    elif seconds > _TOKEN_LIFE_S_MAX:
        errors.append(field_errors.invalid(where, seconds, "may not specify a duration larger than 2^32 seconds"))
    if not token.get("path"):
        return [*errors, field_errors.required(child(projected, "path"))]
    return errors + file_path(token["path"], child(projected, "path"))


def _trust_bundle(bundle: k8s.ClusterTrustBundleProjection, path: str) -> Errors:
    name = bundle.get("name")
    signer = bundle.get("signerName")
    errors: Errors = []
    if name is not None and signer is not None:
        errors.append(field_errors.invalid(path, bundle, "only one of name and signerName may be used"))
    elif name is not None:
        if not name:
            errors.append(field_errors.required(child(path, "name"), "must be a valid object name"))
        problems = names.dns1123_subdomain(name.rpartition(":")[2])
        errors += [
            field_errors.invalid(child(path, "name"), name, f"not a valid clustertrustbundlename: {text}")
            for text in problems
        ]
        if bundle.get("labelSelector") is not None:
            text = "labelSelector must be unset if name is specified"
            errors.append(field_errors.invalid(child(path, "labelSelector"), bundle["labelSelector"], text))
    elif signer is None:
        errors.append(field_errors.required(path, "either name or signerName must be specified"))
    else:
        if not signer:
            errors.append(field_errors.required(child(path, "signerName"), "must be a valid signer name"))
        errors += signer_name(signer, child(path, "signerName"))
        errors += object_meta.label_selector(bundle.get("labelSelector"), child(path, "labelSelector"))
    if not bundle.get("path"):
        errors.append(field_errors.required(child(path, "path")))
    return errors + file_path(bundle.get("path") or "", child(path, "path"))


_Check = Callable[[Any, str], Errors]  # Each takes the source that its key names.
_CHECKS: dict[str, _Check] = {
    "emptyDir": _empty_dir,
    "hostPath": _host_path,
    "gitRepo": _git_repo,
    "gcePersistentDisk": _disk,
    "awsElasticBlockStore": _disk,
    "secret": _key_files,
    "configMap": _key_files,
    "nfs": _nfs,
    "iscsi": _iscsi,
    "flocker": _flocker,
    "quobyte": _quobyte,
    "downwardAPI": _downward_api,
    "fc": _fibre_channel,
    "flexVolume": _flex,
    "azureDisk": _azure_disk,
    "storageos": _storage_os,
    "projected": _projected,
    "csi": _csi,
    "ephemeral": _ephemeral,
    "image": _image,
    "local": _local,
}
# The additional or different checks for persistent volumes.
_OF_PERSISTENT_VOLUMES: dict[str, _Check] = {
    "csi": _csi_of_volume,
    "iscsi": _iscsi_of_volume,
    "glusterfs": _glusterfs_of_volume,
    "azureFile": _azure_file_of_volume,
}
