"""Pure: turns a manifest into a static pod, and that pod into its mirror (upstream: config/common.go).

Its uid is a hash of the manifest, the file and the node: the same file gives the same pod after a restart, a changed
file gives another pod.
"""

import copy
import hashlib
from typing import Any, cast

import orjson

from kubette.api import changes, pod_references, priorities
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta
from kubette.component_base.feature_gates import FeatureGates
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.sources import manifest_checks

_NODE_CRITICAL = "system-node-critical"
BACKUPS = ("~", ".bak", ".backup", ".old", ".orig", ".save", ".swp", ".swo", ".swx", ".rpmsave", ".dpkg-old")


class InvalidManifest(Exception):
    """The file is not a valid pod. The message says why."""


def checked(document: Any, path: str) -> k8s.Pod:
    """Return the document if it is a Pod. Raises InvalidManifest."""
    for field, label in (("kind", "Kind"), ("apiVersion", "apiVersion")):
        if not isinstance(document, dict) or not document.get(field):
            raise no_pod(
                path,
                f"Object '{label}' is missing in '{orjson.dumps(document, option=orjson.OPT_NON_STR_KEYS).decode()}'",
            )
    if document["kind"] != "Pod":
        raise no_pod(path, f"invalid pod: {document['kind']}; a file describes one Pod")
    if document.get("apiVersion") != "v1":
        raise no_pod(path, f'no kind "Pod" is registered for version "{document["apiVersion"]}"')
    return cast(k8s.Pod, document)


def no_pod(path: str, why: str) -> InvalidManifest:
    return InvalidManifest(f"{path}: couldn't parse as pod({why}), please check config file")


def is_backup(path: str) -> bool:
    """Return whether the file's name marks it as a backup that an editor or a person has made.

    It still counts as a manifest, because upstream's kubelet ignores only the names that begin with a dot.
    """
    name = path.rpartition("/")[2]
    return name.endswith(BACKUPS) or (name.startswith("#") and name.endswith("#"))


def may_reference(features: FeatureGates) -> bool:
    """Return whether a static pod may refer to API objects.

    NodeRestriction refuses the mirror of such a pod, so it would run unseen.
    """
    return not features["PreventStaticPodAPIReferences"]


def from_manifest(
    document: k8s.Pod,
    path: str,
    node_name: str,
    now_text: str,
    source: str = "file",
    may_reference: bool = False,
    salt: str = "",
    minor: int = NEWEST_MINOR,
) -> k8s.Pod:
    """Build the static pod of one manifest. Raises InvalidManifest.

    `path` is its URL when `source` is http. `salt` goes into the hash (`static_pod_upgrade.py`).
    """
    try:
        pod = manifest_checks.decoded(document, minor)
    except (ValueError, orjson.JSONEncodeError) as error:
        raise no_pod(path, str(error)) from None
    if not meta.name(pod):
        raise InvalidManifest("invalid pod: name is needed for the pod")
    origin = f"url:{path}" if source == "http" else f"host:{node_name}file:{path}"
    _place(pod, meta.uid(pod) or hash_of(document, salt + origin), node_name, now_text, source)
    if problems := manifest_checks.problems(pod, minor):
        raise InvalidManifest(f"invalid pod: [{' '.join(map(str, problems))}]")
    _check_references(pod, may_reference)
    return pod


def _check_references(pod: k8s.Pod, may_reference: bool) -> None:
    """Raise InvalidManifest if the pod names an object of the API that it may not."""
    resources = list(pod_references.api_resources(pod))
    if resources and not may_reference:
        raise InvalidManifest(f"static pods may not reference {resources[0]}")
    if "clustertrustbundles" in resources:
        raise InvalidManifest("static pods may not use ClusterTrustBundle projected volume sources")
    if "resourceclaims" in resources:
        raise InvalidManifest("static pods may not use ResourceClaims")


def _place(pod: k8s.Pod, digest: str, node_name: str, now_text: str, source: str) -> None:
    """Give a decoded manifest its identity on this node."""
    metadata = pod["metadata"]
    spec = pod["spec"]
    pod.pop("status", None)  # A manifest that was saved from the API has that of another pod.
    metadata["uid"] = digest
    metadata["name"] = f"{metadata['name']}-{node_name}"
    metadata.setdefault("namespace", "default")
    metadata["annotations"] = {
        **(metadata.get("annotations") or {}),
        pod_spec.CONFIG_HASH: digest,
        pod_spec.CONFIG_SEEN: now_text,
        pod_spec.CONFIG_SOURCE: source,
    }
    spec["nodeName"] = node_name
    tolerations = spec.setdefault("tolerations", [])
    everything: k8s.Toleration = {"effect": "NoExecute", "operator": "Exists"}
    if everything not in tolerations:
        tolerations.append(everything)


def priority_warning(spec: k8s.PodSpec, minor: int) -> str:
    """Return upstream's warning about the priority in a manifest, or an empty string."""
    priority = spec.get("priority")
    name = spec.get("priorityClassName")
    highest = priorities.SYSTEM_PRIORITY_CLASSES[_NODE_CRITICAL]
    if not changes.WARNS_OF_STATIC_POD_PRIORITY.is_in(minor) or (priority is None and not name):
        return ""
    if priority is None:
        return (
            "Static pod has priorityClassName and nil priority. Kubelet will not use priorityClassName, and mirror pod "
            "creation may fail."
        )
    if not name:
        return (
            "Static pod has priority without priorityClassName. Mirror pod creation may fail if the default priority "
            "class doesn't match the given priority."
        )
    if (priority, name) == (highest, _NODE_CRITICAL):
        return ""
    return (
        f"Static pod has a priority other than {highest} or a priorityClassName other than {_NODE_CRITICAL}. Mirror "
        "pod may be attempted to be evicted from the node ineffectively."
    )


def hash_of(document: k8s.Pod, origin: str) -> str:
    """Hash a manifest to 32 hex digits, which are stable across restarts."""
    content = orjson.dumps(document, option=orjson.OPT_SORT_KEYS | orjson.OPT_NON_STR_KEYS)
    return hashlib.md5(origin.encode() + content, usedforsecurity=False).hexdigest()


def owned_by(node: k8s.Node) -> k8s.OwnerReference:
    return {"apiVersion": "v1", "kind": "Node", "name": meta.name(node), "uid": meta.uid(node), "controller": True}


def mirror_of(pod: k8s.Pod, node: k8s.Node) -> k8s.Pod:
    """Return a static pod's mirror. The node owns it, and an annotation holds the pod's hash."""
    mirror = copy.deepcopy(pod)
    metadata = mirror["metadata"]
    metadata["annotations"][pod_spec.CONFIG_MIRROR] = metadata["annotations"][pod_spec.CONFIG_HASH]
    metadata["ownerReferences"] = [owned_by(node)]
    metadata.pop("uid", None)
    metadata.pop("resourceVersion", None)
    metadata.pop("creationTimestamp", None)
    mirror.pop("status", None)
    return mirror


def is_mirror_of(mirror: k8s.Pod, pod: k8s.Pod) -> bool:
    """Return whether the mirror pod matches the current manifest."""
    return pod_spec.annotations(mirror).get(pod_spec.CONFIG_MIRROR) == pod_spec.annotations(pod).get(
        pod_spec.CONFIG_HASH
    )
