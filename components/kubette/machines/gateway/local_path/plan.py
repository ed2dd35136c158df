"""Pure: which claims get a volume, what that volume is, when its directory goes, and how a claim grows."""

from collections.abc import Iterable

from kubette.api import volumes
from kubette.apimachinery import go_template, meta, quantity
from kubette.apimachinery.objects import Object
from kubette.machines import spec
from kubette.stdx.mappings import get_in

PROVISIONER = "rancher.io/local-path"
BASE = "/var/local-path-provisioner"  # kind's
SELECTED_NODE = "local.path.provisioner/selected-node"
HOSTNAME = "kubernetes.io/hostname"
# Upstream's word for "its files are still there" (KEP-2644): a volume that somebody deletes before its claim would else
# leave them behind.
FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"

_ACCESS_MODES = ("ReadWriteOnce", "ReadWriteOncePod")
_RESIZING = ("Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError")


class Refused(Exception):
    """No volume can be made for the claim as it is; the text goes into its event `ProvisioningFailed`."""


def is_ours(claim: Object) -> bool:
    """Whether the binder has called us for an unbound claim."""
    return (
        not claim["spec"].get("volumeName")
        and not meta.is_being_deleted(claim)
        and any(meta.annotations(claim).get(key) == PROVISIONER for key in volumes.STORAGE_PROVISIONERS)
    )


def is_due(claim: Object, storage_class: Object) -> bool:
    """A class that waits for the first consumer is served when the scheduler has chosen a node."""
    return not volumes.waits_for_consumer(storage_class) or bool(meta.annotations(claim).get(volumes.SELECTED_NODE))


def volume_name(claim: Object) -> str:
    """The same for the same claim, so that whoever tries twice makes one."""
    return f"pvc-{meta.uid(claim)}"


def path_of(claim: Object, storage_class: Object) -> str:
    """Where on the machine the claim's directory is. Raises Refused."""
    parameters = storage_class.get("parameters") or {}
    wanted = parameters.get("nodePath")
    if wanted and wanted.rstrip("/") != BASE:
        raise Refused(
            f"config doesn't contain path {wanted} on node {meta.annotations(claim).get(volumes.SELECTED_NODE)}"
        )
    pattern = parameters.get("pathPattern")
    if not pattern:
        return f"{BASE}/{volume_name(claim)}_{meta.namespace(claim)}_{meta.name(claim)}"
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
    return "/".join((BASE, *parts))


def _filled(pattern: str, claim: Object) -> str:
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


def volume_for(claim: Object, storage_class: Object, node: Object | None) -> Object:
    """The volume, on the node that was chosen. Raises Refused."""
    if (claim["spec"].get("volumeMode") or "Filesystem") == "Block":
        raise Refused(f"{PROVISIONER} does not support block volume provisioning")
    if any(mode not in _ACCESS_MODES for mode in claim["spec"].get("accessModes") or ()):
        raise Refused("NodePath only supports ReadWriteOnce and ReadWriteOncePod (1.22+) access modes")
    # An empty volume is not what was asked for.
    if wanted := claim["spec"].get("dataSourceRef") or claim["spec"].get("dataSource"):
        raise Refused(f'{PROVISIONER} cannot fill a volume from {wanted.get("kind")} "{wanted.get("name")}"')
    if options := storage_class.get("mountOptions"):
        name = meta.name(storage_class)
        raise Refused(
            f'Mount options are not supported by the provisioner but StorageClass "{name}" has mount options '
            f"[{' '.join(options)}]"
        )
    if node is None:
        raise Refused("configuration error, no node was specified")
    path = path_of(claim, storage_class)
    kind = (
        meta.annotations(claim).get("volumeType")
        or meta.annotations(storage_class).get("defaultVolumeType")
        or "hostPath"
    )
    if kind.lower() not in ("hostpath", "local"):
        raise Refused(f'failed to create persistent volume source: "{kind}" is not a recognised volume type')
    source = (
        {"local": {"path": path}}
        if kind.lower() == "local"
        else {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}
    )
    expression = {"key": HOSTNAME, "operator": "In", "values": [meta.labels(node).get(HOSTNAME) or meta.name(node)]}
    body = {
        "capacity": {"storage": requested(claim)},
        "accessModes": claim["spec"].get("accessModes"),
        "claimRef": volumes.claim_ref(claim),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy") or "Delete",
        "storageClassName": meta.name(storage_class),
        "volumeMode": "Filesystem",
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}},
        **source,
    }
    marks = {SELECTED_NODE: meta.name(node), volumes.PROVISIONED_BY: PROVISIONER}
    metadata: Object = {"name": volume_name(claim), "annotations": marks}
    if body["persistentVolumeReclaimPolicy"] == "Delete":
        metadata["finalizers"] = [FINALIZER]
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": body}


def machine_of(node: Object | None, name: str, machines: Iterable[spec.Machine]) -> spec.Machine | None:
    """The machine that is a node: by its name, or by its address when it was joined under another one."""
    addresses = [one.get("address") for one in get_in(node, "status", "addresses") or ()]
    found = list(machines)
    return next((m for m in found if m.name == name), None) or next((m for m in found if m.address in addresses), None)


def is_provided(volume: Object | None) -> bool:
    """Whether a volume is one of ours."""
    return volume is not None and meta.annotations(volume).get(volumes.PROVISIONED_BY) == PROVISIONER


def is_to_go(volume: Object) -> bool:
    """Whether nobody needs a volume of ours any more, and its policy says that its data then goes too."""
    return (
        is_provided(volume)
        and not (meta.is_being_deleted(volume) and FINALIZER not in meta.finalizers(volume))
        and get_in(volume, "status", "phase") == "Released"
        and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
    )


def finalizers(volume: Object) -> list[str]:
    """Those a volume of ours shall have: people change its policy."""
    has = meta.finalizers(volume)
    if volume["spec"].get("persistentVolumeReclaimPolicy") != "Delete":
        return [one for one in has if one != FINALIZER]
    is_new = FINALIZER not in has and not meta.is_being_deleted(volume) and get_in(volume, "status", "phase") == "Bound"
    return [*has, FINALIZER] if is_new else has


def folder_of(volume: Object) -> tuple[str, tuple[str, ...]]:
    """The node, and the parts of the directory's path below BASE.

    Raises Refused for a path that no volume of ours has: a person may have written it.
    """
    source = volume["spec"].get("hostPath") or volume["spec"].get("local") or {}
    path = str(source.get("path") or "")
    node = _node_of(volume)
    if not path or not node:
        raise Refused(
            f"failed to delete volume {meta.name(volume)}: "
            f"{'no path set' if not path else 'cannot find affinited node'}"
        )
    parts = tuple(part for part in path.removeprefix(BASE + "/").split("/") if part not in ("", "."))
    if not path.startswith(BASE + "/") or not parts or ".." in parts:
        raise Refused(f"failed to delete volume {meta.name(volume)}: path {path} is not below {BASE}")
    return node, parts


def _node_of(volume: Object) -> str:
    terms = get_in(volume["spec"], "nodeAffinity", "required", "nodeSelectorTerms") or ()
    named = [
        e["values"][0]
        for term in terms
        for e in term.get("matchExpressions") or ()
        if e.get("operator") == "In" and len(e["values"]) == 1
    ]
    return str(meta.annotations(volume).get(SELECTED_NODE) or (named[0] if named else ""))


# Growing


def requested(claim: Object) -> str:
    return str(get_in(claim["spec"], "resources", "requests", "storage") or "0")


def wants_more(claim: Object, volume: Object | None) -> bool:
    """Whether a bound claim on a volume of ours asks for more than it has."""
    if volume is None or not is_provided(volume):
        return False
    status = claim.get("status") or {}
    held = quantity.parse(get_in(status, "capacity", "storage") or "0")
    is_bound = status.get("phase") == "Bound" and get_in(volume["spec"], "claimRef", "uid") == meta.uid(claim)
    return is_bound and held < quantity.parse(requested(claim))


def growing(claim: Object, now: str) -> Object:
    """The claim's status while its volume is made larger."""
    status = dict(claim.get("status") or {})
    condition = {"type": "Resizing", "status": "True", "lastProbeTime": None, "lastTransitionTime": now}
    status["conditions"] = [*_others(status), condition]
    status["allocatedResources"] = {**(status.get("allocatedResources") or {}), "storage": requested(claim)}
    status["allocatedResourceStatuses"] = {
        **(status.get("allocatedResourceStatuses") or {}),
        "storage": "ControllerResizeInProgress",
    }
    return status


def grown(claim: Object) -> Object:
    """The claim's status afterwards.

    A directory has no file system of its own: nothing is left to be done on the node.
    """
    status = dict(claim.get("status") or {})
    status["capacity"] = {**(status.get("capacity") or {}), "storage": requested(claim)}
    status["conditions"] = _others(status)
    status["allocatedResourceStatuses"] = {
        k: v for k, v in (status.get("allocatedResourceStatuses") or {}).items() if k != "storage"
    }
    return {
        key: value for key, value in status.items() if value or key not in ("conditions", "allocatedResourceStatuses")
    }


def _others(status: Object) -> list[Object]:
    return [one for one in status.get("conditions") or () if one["type"] not in _RESIZING]
