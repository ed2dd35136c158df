"""Pure: which claims get a volume, what that volume is, when its directory goes, and how a claim grows."""

from collections.abc import Iterable

from kubette.api import volumes
from kubette.apimachinery import go_template, k8s, meta, quantity
from kubette.machines import spec
from kubette.machines.gateway.local_path.settings import BASE, DEFAULT, Refused, Settings
from kubette.stdx.mappings import get_in

PROVISIONER = volumes.LOCAL_PATH_PROVISIONER
DEFAULT_CLASS = "standard"
SHARED_MARK = "kubette.dev/shared-volumes"
SELECTED_NODE = "local.path.provisioner/selected-node"
HOSTNAME = "kubernetes.io/hostname"
# Upstream's finalizer for a volume whose files still exist (KEP-2644). Without it, a volume that is deleted before its
# claim would leave its files behind.
FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"

_EVERY_NODE: k8s.NodeSelectorRequirement = {"key": HOSTNAME, "operator": "Exists"}
_OF_ONE_NODE = ("ReadWriteOnce", "ReadWriteOncePod")
_RESIZING = ("Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError")


def is_ours(claim: k8s.PersistentVolumeClaim) -> bool:
    """Return whether the binder has called us for an unbound claim."""
    return (
        not claim["spec"].get("volumeName")
        and not meta.is_being_deleted(claim)
        and any(meta.annotations(claim).get(key) == PROVISIONER for key in volumes.STORAGE_PROVISIONERS)
    )


def is_due(claim: k8s.PersistentVolumeClaim, storage_class: k8s.StorageClass) -> bool:
    """Return whether to provision now. With WaitForFirstConsumer, the scheduler must have chosen a node."""
    return not volumes.waits_for_consumer(storage_class) or bool(meta.annotations(claim).get(volumes.SELECTED_NODE))


def volume_name(claim: k8s.PersistentVolumeClaim) -> str:
    """Return the volume's name. It depends only on the claim, so a retry creates no second volume."""
    return f"pvc-{meta.uid(claim)}"


def is_shared_class(storage_class: k8s.StorageClass) -> bool:
    """Return whether the class keeps its volumes in the directory that all machines share."""
    return meta.annotations(storage_class).get(SHARED_MARK) == "true"


def is_in_shared_directory(volume: k8s.PersistentVolume) -> bool:
    return _path(volume).startswith(spec.SHARED_VOLUMES + "/")


def path_of(claim: k8s.PersistentVolumeClaim, storage_class: k8s.StorageClass, settings: Settings = DEFAULT) -> str:
    """Return the path of the claim's directory on the machine. Raises Refused."""
    parameters = storage_class.get("parameters") or {}
    node = meta.annotations(claim).get(volumes.SELECTED_NODE) or ""
    base = settings.base(node, parameters.get("nodePath") or "")
    pattern = parameters.get("pathPattern")
    if not pattern:
        return f"{base}/{volume_name(claim)}_{meta.namespace(claim)}_{meta.name(claim)}"
    path = _filled(pattern, claim)
    own = f"{meta.namespace(claim)}/{meta.name(claim)}/"
    if not path.startswith(own) and str(parameters.get("allowUnsafePathPattern")).lower() != "true":
        raise Refused(
            f"failed to create path from pattern {pattern}: pathPattern must start with {{{{ .PVC.Namespace }}}}/{{{{ "
            f".PVC.Name }}}}/: {path}"
        )
    parts = [part for part in path.split("/") if part not in ("", ".")]
    if not parts or ".." in parts:
        raise Refused(f"folder path contains invalid references: {path}")
    return "/".join((base, *parts))


def _filled(pattern: str, claim: k8s.PersistentVolumeClaim) -> str:
    metadata = {
        "Name": meta.name(claim),
        "Namespace": meta.namespace(claim),
        "Labels": meta.labels(claim),
        "Annotations": meta.annotations(claim),
    }
    try:
        path = go_template.render(pattern, {"PVName": volume_name(claim), "PVC": metadata})
    except go_template.GoTemplateError as error:
        raise Refused(f"failed to create path from pattern {pattern}: {error}") from error
    if "<no value>" in path:
        raise Refused(f"failed to create path from pattern {pattern}: the claim has not all that it names: {path}")
    return path


def volume_for(
    claim: k8s.PersistentVolumeClaim,
    storage_class: k8s.StorageClass,
    node: k8s.Node | None,
    settings: Settings = DEFAULT,
) -> k8s.PersistentVolume:
    """Return the PersistentVolume for a claim on the chosen node. Raises Refused."""
    if (claim["spec"].get("volumeMode") or "Filesystem") == "Block":
        raise Refused(f"{PROVISIONER} does not support block volume provisioning")
    # An empty volume is not what was asked for.
    if wanted := claim["spec"].get("dataSourceRef") or claim["spec"].get("dataSource"):
        raise Refused(f'{PROVISIONER} cannot fill a volume from {wanted.get("kind")} "{wanted.get("name")}"')
    if options := storage_class.get("mountOptions"):
        name = meta.name(storage_class)
        raise Refused(
            f'Mount options are not supported by the provisioner but StorageClass "{name}" has mount options '
            f"[{' '.join(options)}]"
        )
    is_shared = bool(settings.shared_path)
    if not is_shared:
        _check_for_one_node(claim, node)
    source = _source(claim, storage_class, path_of(claim, storage_class, settings))
    body: k8s.PersistentVolumeSpec = {
        "capacity": {"storage": requested(claim)},
        "accessModes": claim["spec"].get("accessModes") or [],
        "claimRef": volumes.claim_ref(claim),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy") or "Delete",
        "storageClassName": meta.name(storage_class),
        "volumeMode": "Filesystem",
        **source,
    }
    if node is not None and not is_shared:
        hostname = meta.labels(node).get(HOSTNAME) or meta.name(node)
        expression: k8s.NodeSelectorRequirement = {"key": HOSTNAME, "operator": "In", "values": [hostname]}
        body["nodeAffinity"] = _affinity(expression)
    elif "local" in source:  # The API server refuses a local volume without an affinity.
        body["nodeAffinity"] = _affinity(_EVERY_NODE)
    marks = {SELECTED_NODE: meta.name(node) if node else "", volumes.PROVISIONED_BY: PROVISIONER}
    metadata: k8s.ObjectMeta = {"name": volume_name(claim), "annotations": marks}
    if body["persistentVolumeReclaimPolicy"] == "Delete":
        metadata["finalizers"] = [FINALIZER]
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": body}


def _check_for_one_node(claim: k8s.PersistentVolumeClaim, node: k8s.Node | None) -> None:
    """Raise Refused if a directory on one node cannot serve the claim."""
    if claim["spec"].get("selector") is not None:
        raise Refused("claim.Spec.Selector is not supported")
    if any(mode not in _OF_ONE_NODE for mode in claim["spec"].get("accessModes") or ()):
        raise Refused("NodePath only supports ReadWriteOnce and ReadWriteOncePod (1.22+) access modes")
    if node is None:
        raise Refused("configuration error, no node was specified")


def _source(claim: k8s.PersistentVolumeClaim, storage_class: k8s.StorageClass, path: str) -> k8s.PersistentVolumeSpec:
    """Return the source of a new volume. Raises Refused.

    Upstream's default is `hostPath`, which backup tools skip. So the default class makes `local` volumes.
    It goes by the class's name, so that it also holds in the clusters of earlier releases.
    """
    default = "local" if meta.name(storage_class) == DEFAULT_CLASS else "hostPath"
    kind = meta.annotations(claim).get("volumeType") or meta.annotations(storage_class).get("defaultVolumeType")
    match (kind or default).lower():
        case "local":
            return {"local": {"path": path}}
        case "hostpath":
            return {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}
    raise Refused(f'failed to create persistent volume source: "{kind}" is not a recognised volume type')


def _affinity(expression: k8s.NodeSelectorRequirement) -> k8s.VolumeNodeAffinity:
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression.copy()]}]}}


def machine_of(node: k8s.Node | None, name: str, machines: Iterable[spec.Machine]) -> spec.Machine | None:
    """Return a node's machine by its name, or by its address if it joined under another name."""
    addresses = [one.get("address") for one in get_in(node, "status", "addresses") or ()]
    found = list(machines)
    named = next((m for m in found if m.node_name == name), None)
    return named or next((m for m in found if m.address in addresses), None)


def is_provided(volume: k8s.PersistentVolume | None) -> bool:
    """Return whether a volume is one of ours."""
    return volume is not None and meta.annotations(volume).get(volumes.PROVISIONED_BY) == PROVISIONER


def is_to_go(volume: k8s.PersistentVolume) -> bool:
    """Return whether a volume of ours is no longer needed, and its reclaim policy says to delete its data."""
    return (
        is_provided(volume)
        and not (meta.is_being_deleted(volume) and FINALIZER not in meta.finalizers(volume))
        and get_in(volume, "status", "phase") == "Released"
        and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
    )


def finalizers(volume: k8s.PersistentVolume) -> list[str]:
    """Return the finalizers that a volume should have. They follow its reclaim policy, which users can change."""
    has = meta.finalizers(volume)
    if volume["spec"].get("persistentVolumeReclaimPolicy") != "Delete":
        return [one for one in has if one != FINALIZER]
    is_new = FINALIZER not in has and not meta.is_being_deleted(volume) and get_in(volume, "status", "phase") == "Bound"
    return [*has, FINALIZER] if is_new else has


def _path(volume: k8s.PersistentVolume) -> str:
    return str(get_in(volume["spec"], "hostPath", "path") or get_in(volume["spec"], "local", "path") or "")


def base_of(volume: k8s.PersistentVolume, settings: Settings) -> str:
    """Return the directory of volumes that this one is in, or BASE if it is in none."""
    bases = {spec.SHARED_VOLUMES, BASE, *settings.bases()}
    path = _path(volume).rstrip("/") + "/"
    return max((base for base in bases if path.startswith(base + "/")), key=len, default=BASE)


def folder_of(volume: k8s.PersistentVolume, base: str = BASE) -> tuple[str, tuple[str, ...]]:
    """Return a volume's node, which is empty if all nodes share it, and its path below `base`.

    Any other path may be a user's, and raises Refused.
    """
    path = _path(volume)
    if not path:
        raise Refused(f"failed to delete volume {meta.name(volume)}: no path set")
    parts = tuple(part for part in path.removeprefix(base + "/").split("/") if part not in ("", "."))
    if not path.startswith(base + "/") or not parts or ".." in parts:
        raise Refused(f"failed to delete volume {meta.name(volume)}: path {path} is not below {base}")
    affinity = volume["spec"].get("nodeAffinity")
    if not affinity or affinity == _affinity(_EVERY_NODE):
        return "", parts
    if not (node := _node_of(volume)):
        raise Refused(f"failed to delete volume {meta.name(volume)}: cannot find affinited node")
    return node, parts


def _node_of(volume: k8s.PersistentVolume) -> str:
    terms = get_in(volume["spec"], "nodeAffinity", "required", "nodeSelectorTerms") or ()
    named = [
        e["values"][0]
        for term in terms
        for e in term.get("matchExpressions") or ()
        if e.get("operator") == "In" and len(e["values"]) == 1
    ]
    return str(meta.annotations(volume).get(SELECTED_NODE) or (named[0] if named else ""))


def requested(claim: k8s.PersistentVolumeClaim) -> str:
    return str(get_in(claim["spec"], "resources", "requests", "storage") or "0")


def wants_more(claim: k8s.PersistentVolumeClaim, volume: k8s.PersistentVolume | None) -> bool:
    """Return whether a bound claim on a volume of ours asks for more than it has."""
    if volume is None or not is_provided(volume):
        return False
    status = claim.get("status") or {}
    held = quantity.parse(get_in(status, "capacity", "storage") or "0")
    is_bound = status.get("phase") == "Bound" and get_in(volume["spec"], "claimRef", "uid") == meta.uid(claim)
    return is_bound and held < quantity.parse(requested(claim))


def growing(claim: k8s.PersistentVolumeClaim, now: str) -> k8s.PersistentVolumeClaimStatus:
    """Return the claim's status during a resize."""
    status = (claim.get("status") or {}).copy()
    condition: k8s.PersistentVolumeClaimCondition = {
        "type": "Resizing",
        "status": "True",
        "lastProbeTime": None,
        "lastTransitionTime": now,
    }
    status["conditions"] = [*_others(status), condition]
    status["allocatedResources"] = {**(status.get("allocatedResources") or {}), "storage": requested(claim)}
    status["allocatedResourceStatuses"] = {
        **(status.get("allocatedResourceStatuses") or {}),
        "storage": "ControllerResizeInProgress",
    }
    return status


def grown(claim: k8s.PersistentVolumeClaim) -> k8s.PersistentVolumeClaimStatus:
    """Return the claim's status after a resize. A directory has no file system for the node to grow."""
    status = (claim.get("status") or {}).copy()
    status["capacity"] = {**(status.get("capacity") or {}), "storage": requested(claim)}
    status["conditions"] = _others(status)
    status["allocatedResourceStatuses"] = {
        k: v for k, v in (status.get("allocatedResourceStatuses") or {}).items() if k != "storage"
    }
    if not status["conditions"]:
        del status["conditions"]
    if not status["allocatedResourceStatuses"]:
        del status["allocatedResourceStatuses"]
    return status


def _others(status: k8s.PersistentVolumeClaimStatus) -> list[k8s.PersistentVolumeClaimCondition]:
    return [one for one in status.get("conditions") or () if one["type"] not in _RESIZING]
