"""Pure: where the content of a volume comes from, in pods and in persistent volumes (upstream's `validateVolumeSource`,
`ValidatePersistentVolumeSpec`).

Most sources are of storage that nobody can reach from here. They are checked nevertheless: a manifest is right or wrong
wherever it is applied.
"""

import re
from collections.abc import Callable

from kubette.apimachinery import field_errors, names, object_meta, quantity
from kubette.apimachinery.field_errors import FieldError, child, key
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds.core import persistent_volume_claim
from kubette.kube_apiserver.kinds.pod_spec import downward_references

Errors = list[FieldError]

FILE_MODE_MAX = 0o777
_MODE_TEXT = "must be a number between 0 and 0777 (octal), both inclusive"
_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_CSI_DRIVER_LENGTH_MAX = 63
_LUN_MAX = 255
_PARTITION_MAX = 255
_TOKEN_LIFE_S_MIN = 600
_TOKEN_LIFE_S_MAX = 2**32

# Of each kind of source the fields it cannot do without. A reference to a secret, if there is one, names it.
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
# Upstream names one source differently inside itself.
_PATHS = {"gcePersistentDisk": "persistentDisk"}
# In the order in which upstream looks: of several sources the first is judged and the others are too many.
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


def kind(holder: Object) -> str:
    return next((name for name in _ORDER if holder.get(name) is not None), "")


def source(holder: Object, path: str, *, persistent: bool = False) -> Errors:
    """`holder` is a volume of a pod, or the spec of a persistent volume."""
    kinds = [name for name in _ORDER if holder.get(name) is not None]
    if persistent and len(kinds) > 1 and "flexVolume" in kinds[1:]:
        # Upstream forgot to count it: it is judged beside the other.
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
    others = ["cephFS" if other == "cephfs" else other for other in kinds[1:]]
    return errors + [
        field_errors.forbidden(child(path, other), "may not specify more than 1 volume type") for other in others
    ]


# --- what several have ------------------------------------------------------------------------------------------------


def no_backsteps(found: str, path: str) -> Errors:
    return [field_errors.invalid(path, found, "must not contain '..'")] if ".." in found.split("/") else []


def descending_path(found: str, path: str) -> Errors:
    """Relative, and never upwards."""
    errors = [field_errors.invalid(path, found, "must be a relative path")] if found.startswith("/") else []
    return errors + no_backsteps(found, path)


def _file_path(found: str, path: str) -> Errors:
    """A path in a volume that the kubelet writes; names that begin with two dots are its own."""
    errors = descending_path(found, path)
    if found.startswith("..") and not found.startswith("../"):
        errors.append(field_errors.invalid(path, found, "must not start with '..'"))
    return errors


def _mode(holder: Object, name: str, path: str) -> Errors:
    mode = holder.get(name)
    return (
        [field_errors.invalid(child(path, name), mode, _MODE_TEXT)]
        if mode is not None and not 0 <= mode <= FILE_MODE_MAX
        else []
    )


def _items(found: Object, path: str) -> Errors:
    errors: Errors = []
    for index, item in enumerate(found.get("items") or []):
        where = child(child(path, "items"), index)
        errors += [field_errors.required(child(where, name)) for name in ("key", "path") if not item.get(name)]
        errors += _file_path(item.get("path") or "", child(where, "path")) + _mode(item, "mode", where)
    return errors


def _files(found: Object, path: str) -> Errors:
    """Of the downward API. Upstream does not say which one."""
    errors: Errors = []
    for item in found.get("items") or []:
        if not item.get("path"):
            errors.append(field_errors.required(child(path, "path")))
        errors += _file_path(item.get("path") or "", child(path, "path"))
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
        errors += _mode(item, "mode", path)
    return errors


def _in_range(found: Object, name: str, limit: int, path: str, text: str) -> Errors:
    value = found.get(name) or 0
    return [] if 0 <= value <= limit else [field_errors.invalid(child(path, name), value, text)]


# --- one by one -------------------------------------------------------------------------------------------------------


def _empty_dir(found: Object, path: str) -> Errors:
    limit = found.get("sizeLimit")
    if limit is None or quantity.parse(limit).nanos >= 0:
        return []
    return [field_errors.forbidden(child(path, "sizeLimit"), "SizeLimit field must be a valid resource quantity")]


def _host_path(found: Object, path: str) -> Errors:
    where = found.get("path") or ""
    if not where:
        return [field_errors.required(child(path, "path"))]
    errors = no_backsteps(where, child(path, "path"))
    if found.get("type") is not None and found["type"] not in _HOST_PATH_TYPES:
        errors.append(field_errors.not_supported(child(path, "type"), found["type"], _HOST_PATH_TYPES))
    return errors


def _disk(found: Object, path: str) -> Errors:
    return _in_range(found, "partition", _PARTITION_MAX, path, names.between(1, _PARTITION_MAX))


def _key_files(found: Object, path: str) -> Errors:
    return _mode(found, "defaultMode", path) + _items(found, path)


def _nfs(found: Object, path: str) -> Errors:
    where = found.get("path") or ""
    return (
        [] if where.startswith("/") else [field_errors.invalid(child(path, "path"), where, "must be an absolute path")]
    )


_ISCSI_NAMES = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([a-zA-Z0-9.-]+)(:[^,;*&$|\s]+)"),
    "eui": re.compile(r"eui.[a-zA-Z0-9]{16}"),
    "naa": re.compile(r"naa.[a-zA-Z0-9]{32}"),
}


def _iscsi(found: Object, path: str) -> Errors:
    errors: Errors = []
    for name, where in (("iqn", "iqn"), ("initiatorName", "initiatorname")):
        value = found.get(name)
        if value is None or (name == "iqn" and not value):
            continue
        pattern = _ISCSI_NAMES.get(value[:3])
        if pattern is None:
            errors.append(
                field_errors.invalid(child(path, where), value, "must be valid format starting with iqn, eui, or naa")
            )
        elif not pattern.match(value):
            errors.append(field_errors.invalid(child(path, where), value, "must be valid format"))
    errors += _in_range(found, "lun", _LUN_MAX, path, names.between(0, _LUN_MAX))
    if (found.get("chapAuthDiscovery") or found.get("chapAuthSession")) and found.get("secretRef") is None:
        errors.append(field_errors.required(child(path, "secretRef")))
    return errors


def _flocker(found: Object, path: str) -> Errors:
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


def _quobyte(found: Object, path: str) -> Errors:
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


def _downward_api(found: Object, path: str) -> Errors:
    return _mode(found, "defaultMode", path) + _files(found, path)


def _fibre_channel(found: Object, path: str) -> Errors:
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


def _flex(found: Object, path: str) -> Errors:
    return [
        field_errors.invalid(
            key(child(path, "options"), name), name, "kubernetes.io and k8s.io namespaces are reserved"
        )
        for name in found.get("options") or {}
        if ("." + name.partition("/")[0].lower()).endswith((".kubernetes.io", ".k8s.io"))
    ]


_AZURE_MANAGED = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
_AZURE_BLOB = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"


def _azure_disk(found: Object, path: str) -> Errors:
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


def _storage_os(found: Object, path: str) -> Errors:
    given = [name for name in ("volumeName", "volumeNamespace") if found.get(name)]
    return [
        field_errors.invalid(child(path, name), found[name], text)
        for name in given
        for text in names.dns1123_label(found[name])
    ]


def csi_driver(name: str, path: str) -> Errors:
    errors = [] if name else [field_errors.required(path)]
    if len(name) > _CSI_DRIVER_LENGTH_MAX:
        errors.append(field_errors.too_long(path, _CSI_DRIVER_LENGTH_MAX))
    return errors + [field_errors.invalid(path, name, text) for text in names.dns1123_subdomain(name.lower())]


def _csi(found: Object, path: str) -> Errors:
    errors = csi_driver(found.get("driver") or "", child(path, "driver"))
    secret = found.get("nodePublishSecretRef")
    if secret is None:
        return errors
    if not secret.get("name"):
        return [*errors, field_errors.required(child(path, "nodePublishSecretRef.name"))]
    return errors + [
        field_errors.invalid(child(path, "name"), secret["name"], text)
        for text in names.dns1123_subdomain(secret["name"])
    ]


def _csi_of_volume(found: Object, path: str) -> Errors:
    errors = csi_driver(found.get("driver") or "", child(path, "driver"))
    if not found.get("volumeHandle"):
        errors.append(field_errors.required(child(path, "volumeHandle")))
    for name in (
        "controllerPublishSecretRef",
        "controllerExpandSecretRef",
        "nodePublishSecretRef",
        "nodeExpandSecretRef",
    ):
        secret = found.get(name)
        if secret is None:
            continue
        for part, check in (("name", names.dns1123_subdomain), ("namespace", names.dns1123_label)):
            where = child(child(path, name), part)
            value = secret.get(part)
            errors += (
                [field_errors.invalid(where, value, text) for text in check(value)]
                if value
                else [field_errors.required(where)]
            )
    return errors


def _ephemeral(found: Object, path: str) -> Errors:
    template = found.get("volumeClaimTemplate")
    where = child(path, "volumeClaimTemplate")
    if template is None:
        return [field_errors.required(where)]
    errors = object_meta.of_template(template.get("metadata") or {}, child(where, "metadata"))
    return errors + persistent_volume_claim.claim_spec(template.get("spec") or {}, child(where, "spec"))


def _image(found: Object, path: str) -> Errors:
    policy = found.get("pullPolicy")
    supported = ("Always", "IfNotPresent", "Never")
    return (
        [] if policy in supported else [field_errors.not_supported(child(path, "pullPolicy"), policy or "", supported)]
    )


def _glusterfs_of_volume(found: Object, path: str) -> Errors:
    namespace = found.get("endpointsNamespace")
    where = child(path, "endpointsNamespace")
    if namespace == "":
        return [field_errors.invalid(where, "", "if the endpointnamespace is set, it must be a valid namespace name")]
    return (
        [field_errors.invalid(where, namespace, text) for text in names.dns1123_label(namespace)] if namespace else []
    )


def _azure_file_of_volume(found: Object, path: str) -> Errors:
    return [field_errors.required(child(path, "secretNamespace"))] if found.get("secretNamespace") == "" else []


def _git_repo(found: Object, path: str) -> Errors:
    return descending_path(found.get("directory") or "", child(path, "directory"))


def _local(found: Object, path: str) -> Errors:
    return no_backsteps(found.get("path") or "", child(path, "path"))


# --- projected volumes ------------------------------------------------------------------------------------------------


def _projected(found: Object, path: str) -> Errors:
    errors = _mode(found, "defaultMode", path)
    seen: set[str] = set()
    for index, projection in enumerate(found.get("sources") or []):
        where = child(child(path, "sources"), index)
        kinds = [
            name
            for name in ("secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle")
            if projection.get(name) is not None
        ]
        for kind in kinds:
            one = projection[kind]
            at = child(where, kind)
            written: list[tuple[str, str]] = []  # paths, and what upstream calls the culprit when one is there already
            if kind in ("secret", "configMap"):
                errors += ([] if one.get("name") else [field_errors.required(child(at, "name"))]) + _items(one, at)
                written = [(item.get("path") or "", one.get("name") or "") for item in one.get("items") or []]
            elif kind == "downwardAPI":
                errors += _files(one, at)
                written = [(item.get("path") or "", item.get("path") or "") for item in one.get("items") or []]
            elif kind == "serviceAccountToken":
                errors += _token(one, at, path)
            else:
                errors += _trust_bundle(one, at)
                written = [(one.get("path") or "", one.get("path") or "")]
            for file, culprit in written:
                if file and file in seen:
                    errors.append(field_errors.invalid(path, culprit, "conflicting duplicate paths"))
                seen.add(file)
        if len(kinds) > 1:
            errors.append(field_errors.forbidden(where, "may not specify more than 1 volume type per source"))
    return errors


def _token(token: Object, path: str, projected: str) -> Errors:
    errors: Errors = []
    seconds = token.get("expirationSeconds") or 0
    where = child(path, "expirationSeconds")
    if seconds < _TOKEN_LIFE_S_MIN:
        errors.append(field_errors.invalid(where, seconds, "may not specify a duration less than 10 minutes"))
    elif seconds > _TOKEN_LIFE_S_MAX:
        errors.append(field_errors.invalid(where, seconds, "may not specify a duration larger than 2^32 seconds"))
    if not token.get("path"):
        return [*errors, field_errors.required(child(projected, "path"))]
    return errors + _file_path(token["path"], child(projected, "path"))


def _trust_bundle(bundle: Object, path: str) -> Errors:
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
        errors += object_meta.label_selector(bundle.get("labelSelector"), child(path, "labelSelector"))
    if not bundle.get("path"):
        errors.append(field_errors.required(child(path, "path")))
    return errors + _file_path(bundle.get("path") or "", child(path, "path"))


_Check = Callable[[Object, str], Errors]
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
# What persistent volumes say more, or otherwise.
_OF_PERSISTENT_VOLUMES: dict[str, _Check] = {
    "csi": _csi_of_volume,
    "glusterfs": _glusterfs_of_volume,
    "azureFile": _azure_file_of_volume,
}
