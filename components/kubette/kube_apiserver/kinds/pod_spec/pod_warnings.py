"""Pure: what the API server warns of in pods and templates (upstream: `pkg/api/pod/warnings.go`)."""

from collections.abc import Mapping

from kubette.api.pod_spec import label_keys, pod_annotations, release_rules
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.kube_apiserver.kinds.shared import node_labels
from kubette.stdx.go_quoting import quoted

_EMPTY_SOURCES_SINCE_MINOR = 32
_LABEL_VALUES_SINCE_MINOR = 33
_PORT_NAMES_SINCE_MINOR = 33
_NO_GIT_REPO_SINCE_MINOR = 33

_NO_SYSCTLS = 'non-functional in v1.11+; use the "sysctls" field instead'
_DEPRECATED_ANNOTATIONS = {
    "scheduler.alpha.kubernetes.io/critical-pod": 'non-functional in v1.16+; use the "priorityClassName" field instead',
    "security.alpha.kubernetes.io/sysctls": _NO_SYSCTLS,
    "security.alpha.kubernetes.io/unsafe-sysctls": _NO_SYSCTLS,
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


def of_name(obj: Mapping[str, object], used_in: str = "Pod names and hostnames") -> list[str]:
    problems = names.dns1123_label(meta.name(obj))
    if not problems:
        return []
    advice = f"this is used in {used_in}, which can result in surprising behavior; a DNS label is recommended"
    return [f"metadata.name: {advice}: [{' '.join(problems)}]"]


def of_template(template: Field, minor: int = NEWEST_MINOR) -> list[str]:
    """Return the warnings about a template or a pod."""
    return warnings(template["spec"], template["metadata"]["annotations"], minor)


def warnings(spec: Field, annotations: Field, minor: int) -> list[str]:
    containers = release_rules.containers(spec)
    texts = _placement_warnings(spec, minor)
    texts += _annotation_warnings(annotations, spec)
    texts += _volume_warnings(spec["volumes"], minor)
    if spec.has_any("hostAliases"):
        texts += _duplicates(spec["hostAliases"], "ip")
    if spec.has_any("imagePullSecrets"):
        texts += _pull_secret_warnings(spec["imagePullSecrets"])
    for container in containers:
        texts += _amount_warnings(container["resources"]) + _hidden_variables(container["env"])
    texts += _port_warnings(containers, minor)
    grace = spec["terminationGracePeriodSeconds"].otherwise(0)
    if grace.value < 0:
        texts += grace.warning("must be >= 0; negative values are invalid and will be treated as 1")
    for term in label_keys.affinity_terms(spec):
        texts += _missing_selector(term)
    return texts + addresses.ip_warnings(release_rules.ip_addresses(spec), minor)


def _placement_warnings(spec: Field, minor: int) -> list[str]:
    if not spec.has_any("nodeSelector", "affinity", "topologySpreadConstraints"):
        return []
    deprecated = node_labels.deprecated(minor)
    texts: list[str] = []
    for label in spec["nodeSelector"].value or ():
        if label in deprecated:
            texts += spec["nodeSelector"].entry(label).warning(deprecated[label])
    affinity = spec["affinity"]["nodeAffinity"]
    for term in affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]:
        texts += of_node_selector_term(term, minor)
    for weighted in affinity["preferredDuringSchedulingIgnoredDuringExecution"]:
        texts += of_node_selector_term(weighted["preference"], minor)
    for constraint in spec["topologySpreadConstraints"]:
        texts += _deprecated_key(constraint["topologyKey"], deprecated) + _missing_selector(constraint)
    return texts


def of_node_selector_term(term: Field, minor: int) -> list[str]:
    texts: list[str] = []
    for requirement in term["matchExpressions"]:
        texts += _deprecated_key(requirement["key"], node_labels.deprecated(minor))
        if minor >= _LABEL_VALUES_SINCE_MINOR:
            for value in requirement["values"]:
                texts += (f"{value.path}: {value.value} is invalid, {text}" for text in names.label_value(value.value))
    return texts


def _deprecated_key(key: Field, deprecated: dict[str, str]) -> list[str]:
    return key.warning(f"{key.value} is {deprecated[key.value]}") if key.value in deprecated else []


def _missing_selector(term: Field) -> list[str]:
    return [] if term["labelSelector"].is_set else term["labelSelector"].warning(_NO_SELECTOR)


def _annotation_warnings(annotations: Field, spec: Field) -> list[str]:
    texts: list[str] = []
    if not annotations:
        return texts
    for name, advice in _DEPRECATED_ANNOTATIONS.items():
        if name in annotations.value:
            texts += annotations.entry(name).warning(advice)
    for name, profile in pod_annotations.seccomp_profiles(annotations, spec).items():
        if not profile.is_set:
            texts += annotations.entry(name).warning('non-functional in v1.27+; use the "seccompProfile" field instead')
    return texts


def of_removed_source(volume: Field, kind: str, minor: int) -> list[str]:
    is_still_enabled = kind == "gitRepo" and minor < _NO_GIT_REPO_SINCE_MINOR
    shown = "storageOS" if kind == "storageos" else kind
    return volume[shown].warning("deprecated in v1.11" if is_still_enabled else _REMOVED_VOLUMES[kind])


def _volume_warnings(volumes: Field, minor: int) -> list[str]:
    texts: list[str] = []
    for volume in volumes:
        for kind in volume.value.keys() & _REMOVED_VOLUMES.keys():
            texts += of_removed_source(volume, kind, minor)
        sources = volume["projected"]["sources"]
        if minor >= _EMPTY_SOURCES_SINCE_MINOR and sources and not any(sources.value):
            texts.append(f'volume "{volume["name"].value}" (Projected) has no sources provided')
    return texts


def _pull_secret_warnings(secrets: Field) -> list[str]:
    texts = _duplicates(secrets, "name")
    for secret in secrets:
        if not secret["name"]:
            texts += secret["name"].warning('invalid empty name ""')
    return texts


def _duplicates(items: Field, name: str) -> list[str]:
    texts: list[str] = []
    seen: set[str] = set()
    for item in items:
        field = item[name].otherwise("")
        if field.value in seen:
            texts += field.warning(f'duplicate {name} "{field.value}"')
        seen.add(field.value)
    return texts


def _amount_warnings(resources: Field) -> list[str]:
    texts: list[str] = []
    if not resources:
        return texts
    for name in ("memory", "ephemeral-storage"):
        for side in ("limits", "requests"):
            if name in (resources.value.get(side) or ()):
                texts += field_checks.fractional_bytes(resources[side].entry(name))
    return texts


def _hidden_variables(variables: Field) -> list[str]:
    texts: list[str] = []
    seen: set[str] = set()
    for variable in variables:
        name = variable["name"].value
        value = variable["value"].value or ""
        # A definition such as `PATH=$(PATH):/opt` extends the previous one on purpose.
        is_extension = f"$({name})" in value and value != f"$({name})"
        if name in seen and not is_extension:
            texts += variable.warning(
                f"hides previous definition of {quoted(name)}, which may be dropped when using apply"
            )
        seen.add(name)
    return texts


def _port_warnings(containers: list[Field], minor: int) -> list[str]:
    ports: list[Field] = []
    for container in containers:
        ports += container["ports"]
    texts: list[str] = []
    if len(ports) == 1 and not ports[0].has_any("hostIP"):
        return texts
    by_number: dict[str, list[Field]] = {}
    for port in ports:
        if port["hostIP"] and not port["hostPort"]:
            texts += port.warning(f"hostIP set without hostPort: {_go_text(port.value)}")
        earlier = by_number.setdefault(f"{port['containerPort'].value}/{port['protocol'].value}", [])
        for other in earlier:
            if conflict := _conflict(port, other):
                texts += port.warning(f"{conflict} port definition with {other.path}")
        earlier.append(port)
    if minor >= _PORT_NAMES_SINCE_MINOR:
        texts += _duplicate_port_names(ports)
    return texts


def _go_text(port: k8s.ContainerPort) -> str:
    numbers = f"HostPort:0 ContainerPort:{port.get('containerPort')}"
    return f"{{Name:{port.get('name', '')} {numbers} Protocol:{port.get('protocol')} HostIP:{port['hostIP']}}}"


def _conflict(port: Field, other: Field) -> str:
    """Name the conflict between two definitions of one container port, if there is one."""
    has_same_host_port = port["hostPort"].otherwise(0).value == other["hostPort"].otherwise(0).value
    if has_same_host_port and port["hostIP"].otherwise("").value == other["hostIP"].otherwise("").value:
        return "duplicate"
    if not port["hostPort"] or not other["hostPort"]:
        return "overlapping"
    if has_same_host_port and bool(port["hostIP"]) != bool(other["hostIP"]):
        return "dangerously ambiguous"
    return ""


def _duplicate_port_names(ports: list[Field]) -> list[str]:
    texts: list[str] = []
    first_paths: dict[str, str] = {}
    for port in ports:
        name = port["name"].value
        first = first_paths.setdefault(name, port.path)
        if name and first != port.path:
            texts += port.warning(
                f'duplicate port name "{name}" with {first}, services and probes that select ports by name '
                f"will use {first}"
            )
    return texts
