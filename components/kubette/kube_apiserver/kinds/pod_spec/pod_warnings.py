"""Pure: what the API server warns of in pods and templates (upstream: `pkg/api/pod/warnings.go`)."""

from typing import Any

from kubette.apimachinery.field_errors import child, key
from kubette.kube_apiserver.kinds.shared.walk import Field

Object = dict[str, Any]

_CRITICAL_POD = "scheduler.alpha.kubernetes.io/critical-pod"
_DEPRECATED_NODE_LABELS = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
    "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
    "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
}

_NO_SELECTOR = "a null labelSelector results in matching no pod"
_REMOVED_VOLUMES = {
    "gitRepo": "deprecated in v1.11, and disabled by default in v1.33+",
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}


def of_template(template: Field) -> list[str]:
    return of_spec(template["spec"], template["metadata"]["annotations"].value)


def of_spec(found: Field, annotations: dict[str, str] | None = None) -> list[str]:
    """What upstream warns of in pods and templates (`pkg/api/pod/warnings.go`)."""
    spec, path = found.value or {}, found.path
    texts: list[str] = []
    selected = [label for label in spec.get("nodeSelector") or {} if label in _DEPRECATED_NODE_LABELS]
    texts += [f"{key(child(path, 'nodeSelector'), label)}: {_DEPRECATED_NODE_LABELS[label]}" for label in selected]
    if _CRITICAL_POD in (annotations or {}):
        # Named from the root, also in a template.
        critical = Field(None)["metadata"]["annotations"].entry(_CRITICAL_POD)
        texts += critical.warning('non-functional in v1.16+; use the "priorityClassName" field instead')
    if "topologySpreadConstraints" in spec or "affinity" in spec:
        texts += _affinity_warnings(found)
    texts += _volume_warnings(spec, path) + _pull_secret_warnings(spec, path)
    texts += _duplicate_warnings(spec, path)
    grace = spec.get("terminationGracePeriodSeconds")
    if grace is not None and grace < 0:
        texts.append(f"{child(path, 'terminationGracePeriodSeconds')}: must be >= 0; negative values are invalid and will be treated as 1")
    return texts


def _affinity_warnings(spec: Field) -> list[str]:
    terms = list(spec["topologySpreadConstraints"])
    for affinity in (spec["affinity"]["podAffinity"], spec["affinity"]["podAntiAffinity"]):
        terms += affinity["requiredDuringSchedulingIgnoredDuringExecution"]
        terms += (weighted["podAffinityTerm"] for weighted in affinity["preferredDuringSchedulingIgnoredDuringExecution"])
    return [text for term in terms if not term["labelSelector"].is_set for text in term["labelSelector"].warning(_NO_SELECTOR)]


def _volume_warnings(spec: Object, path: str) -> list[str]:
    texts: list[str] = []
    for index, volume in enumerate(spec.get("volumes") or []):
        for kind in volume.keys() & _REMOVED_VOLUMES.keys():
            shown = "storageOS" if kind == "storageos" else kind
            texts.append(f"{child(child(path, 'volumes'), index)}.{shown}: {_REMOVED_VOLUMES[kind]}")
        projected = volume.get("projected")
        if (projected or {}).get("sources") and not any(projected["sources"]):
            texts.append(f'volume "{volume.get("name")}" (Projected) has no sources provided')
    return texts


def _pull_secret_warnings(spec: Object, path: str) -> list[str]:
    texts: list[str] = []
    names = [secret.get("name") or "" for secret in spec.get("imagePullSecrets") or []]
    for index, name in enumerate(names):
        where = child(child(path, "imagePullSecrets"), index)
        if not name:
            texts.append(f'{where}.name: invalid empty name ""')
        if name in names[:index]:
            texts.append(f'{where}.name: duplicate name "{name}"')
    return texts


def _duplicate_warnings(spec: Object, path: str) -> list[str]:
    texts: list[str] = []
    for field in ("initContainers", "containers"):
        for index, container in enumerate(spec.get(field) or []):
            where = child(child(path, field), index)
            seen: set[Any] = set()
            for number, variable in enumerate(container.get("env") or []):
                if variable.get("name") in seen:
                    text = f'hides previous definition of "{variable.get("name")}", which may be dropped when using apply'
                    texts.append(f"{child(child(where, 'env'), number)}: {text}")
                seen.add(variable.get("name"))
            ports: dict[Any, int] = {}
            for number, port in enumerate(container.get("ports") or []):
                pair = (port.get("containerPort"), port.get("protocol"))
                if pair in ports:
                    first = child(child(where, "ports"), ports[pair])
                    texts.append(f"{child(child(where, 'ports'), number)}: duplicate port definition with {first}")
                ports.setdefault(pair, number)
                if port.get("hostIP") and not port.get("hostPort"):
                    shown = " ".join(f"{name[0].upper()}{name[1:]}:{port.get(name, '')}" for name in ("name",))
                    shown += f" HostPort:0 ContainerPort:{pair[0]} Protocol:{pair[1]} HostIP:{port['hostIP']}"
                    texts.append(f"{child(child(where, 'ports'), number)}: hostIP set without hostPort: {{{shown}}}")
    return texts
