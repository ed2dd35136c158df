"""Pure: turns a manifest into a static pod, and that pod into its mirror (upstream: config/common.go).

There is no API server to default a static pod, so its defaults are set here. Its uid is a hash of the manifest, the
file and the node: the same file gives the same pod after a restart, a changed file gives another pod.
"""

import copy
import hashlib
from typing import Any, cast

import orjson

from kubette.api import changes, pod_references, priorities
from kubette.apimachinery import k8s, meta
from kubette.component_base.feature_gates import FeatureGates
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.sources import manifest_checks

_NODE_CRITICAL = "system-node-critical"
BACKUPS = ("~", ".bak", ".backup", ".old", ".orig", ".save", ".swp", ".swo", ".swx", ".rpmsave", ".dpkg-old")
PROBE_DEFAULTS: k8s.Probe = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}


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
) -> k8s.Pod:
    """Build the static pod of one manifest. Raises InvalidManifest.

    `path` is its URL when `source` is http. `salt` goes into the hash (`static_pod_upgrade.py`).
    """
    try:
        manifest_checks.check_types(document)
        pod = _pod(document, path, node_name, now_text, source, salt)
        if problems := list(manifest_checks.problems(pod)):
            raise InvalidManifest(f"invalid pod: [{' '.join(map(str, problems))}]")
        if not may_reference and (resource := next(pod_references.api_resources(pod), "")):
            raise InvalidManifest(f"static pods may not reference {resource}")
        return pod
    except ValueError as error:
        raise no_pod(path, str(error)) from None
    except (AttributeError, LookupError, TypeError) as error:  # The kubelet has no schemas to validate the file with.
        raise no_pod(path, f"a field is missing or of the wrong type: {error}") from None


def _pod(document: k8s.Pod, path: str, node_name: str, now_text: str, source: str, salt: str) -> k8s.Pod:
    pod = copy.deepcopy(document)
    metadata = pod.setdefault("metadata", {})
    spec = pod.get("spec")
    if not metadata.get("name") or not isinstance(spec, dict) or not spec.get("containers"):
        raise InvalidManifest("invalid pod: [metadata.name, spec.containers: Required value]")
    for container in pod_spec.all_containers(pod):
        if not container.get("name") or not container.get("image"):
            raise InvalidManifest("invalid pod: [spec.containers[].name, spec.containers[].image: Required value]")
    origin = f"url:{path}" if source == "http" else f"host:{node_name}file:{path}"
    digest = metadata.get("uid") or hash_of(document, salt + origin)
    metadata["uid"] = digest
    metadata["name"] = f"{metadata['name']}-{node_name.lower()}"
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
    set_defaults(pod)
    return pod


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


def set_defaults(pod: k8s.Pod) -> None:
    """Apply core/v1's defaults to the pod's fields that this kubelet reads."""
    spec = pod["spec"]
    spec.setdefault("restartPolicy", "Always")
    spec.setdefault("dnsPolicy", "ClusterFirst")
    spec.setdefault("terminationGracePeriodSeconds", pod_spec.DEFAULT_GRACE_PERIOD_S)
    spec.setdefault("enableServiceLinks", True)
    spec.setdefault("schedulerName", "default-scheduler")
    spec.setdefault("securityContext", {})
    if str(spec.get("priorityClassName", "")).startswith("system-") and "priority" not in spec:
        # Admission would have resolved the priority. Every cluster has the two system classes.
        spec["priority"] = priorities.SYSTEM_PRIORITY_CLASSES.get(spec["priorityClassName"], 0)
    for volume in spec.get("volumes") or []:
        for kind in ("configMap", "secret", "projected", "downwardAPI"):
            if kind in volume:
                volume[kind] = volume[kind] or {}
                volume[kind].setdefault("defaultMode", 0o644)
        if "hostPath" in volume:
            volume["hostPath"].setdefault("type", "")
    for container in pod_spec.all_containers(pod):
        _container_defaults(pod, container)


def _container_defaults(pod: k8s.Pod, container: k8s.Container) -> None:
    image = container["image"]
    tagged = ":" in image.rsplit("/", 1)[-1] or "@" in image
    latest = not tagged or image.endswith(":latest")
    container.setdefault("imagePullPolicy", "Always" if latest else "IfNotPresent")
    container.setdefault("terminationMessagePath", "/dev/termination-log")
    container.setdefault("terminationMessagePolicy", "File")
    resources = container.setdefault("resources", {})
    for name, value in (resources.get("limits") or {}).items():
        resources.setdefault("requests", {}).setdefault(name, value)
    for port in container.get("ports") or []:
        port.setdefault("protocol", "TCP")
        if pod_spec.host_network(pod):
            port.setdefault("hostPort", port["containerPort"])
    for probe in (container.get("livenessProbe"), container.get("readinessProbe"), container.get("startupProbe")):
        if probe:
            probe.update(PROBE_DEFAULTS | probe)
            if "httpGet" in probe:
                probe["httpGet"].setdefault("path", "/")
                probe["httpGet"].setdefault("scheme", "HTTP")
    for entry in container.get("env") or []:
        if "fieldRef" in (entry.get("valueFrom") or {}):
            entry["valueFrom"]["fieldRef"].setdefault("apiVersion", "v1")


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
