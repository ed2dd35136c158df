"""Pure: a container's environment (kubelet_pods' makeEnvironmentVariables and third_party/forked/golang/expansion).

Order, later wins: the variables of services, envFrom in order, env in order; `$(NAME)` is expanded from what came
before it (and from the services' variables), `$$` is a dollar sign, an unknown reference stays as it is written.
"""

import base64
import re
from collections.abc import Callable, Mapping
from typing import cast

from kubette.apimachinery import k8s, meta, quantity
from kubette.kubelet.pods import pod_spec
from kubette.stdx import go_quoting, ip_family
from kubette.stdx.mappings import get_in

Source = k8s.ConfigMap | k8s.Secret | dict[str, str]  # The last one holds the variables of an env file.


class InvalidEnvironment(Exception):
    """The environment cannot be made; the container waits with CreateContainerConfigError and this message."""


def expand(text: str, lookup: Callable[[str], str | None]) -> str:
    """Expand `$(NAME)` references as Kubernetes does."""

    def replace(match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        value = lookup(match[1])
        return match[0] if value is None else value

    return re.sub(r"\$\$|\$\(([^)]*)\)", replace, text)


def sub_path(mount: k8s.VolumeMount, variables: Mapping[str, str]) -> str:
    """Return the path inside the volume that a volume mount asks for. Raises InvalidEnvironment."""
    missing = set()

    def lookup(name: str) -> str:
        if not variables.get(name):
            missing.add(name)
        return variables.get(name, "")

    path = expand(mount["subPathExpr"], lookup) if mount.get("subPathExpr") else str(mount.get("subPath") or "")
    if missing:
        raise InvalidEnvironment(f"missing value for {', '.join(sorted(missing))}")
    if path.startswith("/"):
        raise InvalidEnvironment(f"error SubPath `{path}` must not be an absolute path")
    if ".." in path.split("/"):
        raise InvalidEnvironment(f"unable to provision SubPath `{path}`: must not contain '..'")
    return path


def service_variables(services: list[k8s.Service], namespace: str, enable_service_links: bool) -> dict[str, str]:
    """Return the docker-link variables of the Services that the pod sees. It always sees default/kubernetes."""
    variables: dict[str, str] = {}
    chosen: dict[str, k8s.Service] = {}
    for service in services:
        name = service["metadata"]["name"]
        space = service["metadata"].get("namespace", "default")
        if not _has_cluster_ip(service):
            continue
        if space == "default" and name == "kubernetes":
            chosen.setdefault(name, service)
        elif space == namespace and enable_service_links:
            chosen[name] = service
    for name in sorted(chosen):
        variables.update(_links(chosen[name]))
    return variables


def _has_cluster_ip(service: k8s.Service) -> bool:
    return get_in(service, "spec", "clusterIP") not in (None, "", "None")


def _links(service: k8s.Service) -> dict[str, str]:
    prefix = service["metadata"]["name"].upper().replace("-", "_")
    ip = str(service["spec"]["clusterIP"])
    host = ip_family.bracketed(ip)
    ports = service["spec"].get("ports") or []
    variables = {f"{prefix}_SERVICE_HOST": ip}
    if not ports:
        return variables
    variables[f"{prefix}_SERVICE_PORT"] = str(ports[0]["port"])
    for port in ports:
        if port.get("name"):
            variables[f"{prefix}_SERVICE_PORT_{port['name'].upper().replace('-', '_')}"] = str(port["port"])
    for index, port in enumerate(ports):
        protocol = port.get("protocol") or "TCP"
        url = f"{protocol.lower()}://{host}:{port['port']}"
        if index == 0:
            variables[f"{prefix}_PORT"] = url
        port_prefix = f"{prefix}_PORT_{port['port']}_{protocol.upper()}"
        variables[port_prefix] = url
        variables[f"{port_prefix}_PROTO"] = protocol.lower()
        variables[f"{port_prefix}_PORT"] = str(port["port"])
        variables[f"{port_prefix}_ADDR"] = ip
    return variables


def needed_objects(container: k8s.Container) -> set[tuple[str, str]]:
    """Return the resource and name of each ConfigMap and Secret that the environment refers to."""
    needed = set()
    for source in container.get("envFrom") or []:
        if "configMapRef" in source:
            needed.add(("configmaps", source["configMapRef"]["name"]))
        if "secretRef" in source:
            needed.add(("secrets", source["secretRef"]["name"]))
    for entry in container.get("env") or []:
        value_from = entry.get("valueFrom") or {}
        if "configMapKeyRef" in value_from:
            needed.add(("configmaps", value_from["configMapKeyRef"]["name"]))
        if "secretKeyRef" in value_from:
            needed.add(("secrets", value_from["secretKeyRef"]["name"]))
    return needed


def needed_files(container: k8s.Container) -> list[k8s.FileKeySelector]:
    """Return the container's references to variables in files."""
    references = [get_in(entry, "valueFrom", "fileKeyRef") for entry in container.get("env") or []]
    return [reference for reference in references if reference]


def file_key(reference: k8s.FileKeySelector) -> tuple[str, str]:
    return f"files/{reference['volumeName']}/{reference['path']}", reference["key"]


def make_environment(
    pod: k8s.Pod,
    container: k8s.Container,
    objects: Mapping[tuple[str, str], Source | None],
    services: Mapping[str, str],
    allocatable: Mapping[str, str],
) -> dict[str, str]:
    """Return the variables of one container. Raises InvalidEnvironment.

    `objects` has the `needed_objects`, and under their `file_key` the `needed_files`. A missing one is None.
    """
    result: dict[str, str] = {}
    for source in container.get("envFrom") or []:
        result.update(_env_from(source, objects))
    for entry in container.get("env") or []:
        name = entry["name"]
        if entry.get("valueFrom"):
            value = _value_from(pod, container, entry["valueFrom"], objects, allocatable)
            if value is None:
                continue
        else:
            value = expand(str(entry.get("value") or ""), lambda key: result.get(key, services.get(key)))
        result[name] = value
    return {**services, **result}


def _env_from(source: k8s.EnvFromSource, objects: Mapping[tuple[str, str], Source | None]) -> dict[str, str]:
    prefix = source.get("prefix") or ""
    for kind, reference in (("configmaps", source.get("configMapRef")), ("secrets", source.get("secretRef"))):
        if reference is not None:
            return {prefix + key: value for key, value in _data(kind, reference, objects).items()}
    return {}


def _data(
    kind: str, reference: k8s.SecretEnvSource, objects: Mapping[tuple[str, str], Source | None]
) -> dict[str, str]:
    """Return the keys of a ConfigMap or Secret. An optional one that is missing has none."""
    found = cast(k8s.ConfigMap | k8s.Secret | None, objects.get((kind, reference["name"])))
    if found is None and not reference.get("optional"):
        raise InvalidEnvironment(f'{kind[:-1]} "{reference["name"]}" not found')
    data = (found or {}).get("data") or {}
    if kind == "configmaps":
        return data
    return {key: base64.b64decode(value).decode(errors="surrogateescape") for key, value in data.items()}


def _value_from(
    pod: k8s.Pod,
    container: k8s.Container,
    source: k8s.EnvVarSource,
    objects: Mapping[tuple[str, str], Source | None],
    allocatable: Mapping[str, str],
) -> str | None:
    if "fieldRef" in source:
        return field_value(pod, source["fieldRef"]["fieldPath"])
    if "resourceFieldRef" in source:
        return resource_value(pod, container, source["resourceFieldRef"], allocatable)
    if file := source.get("fileKeyRef"):
        variables: Mapping[str, object] = objects.get(file_key(file)) or {}
        return str(variables[file["key"]]) if variables else None
    for title, reference in (("ConfigMap", source.get("configMapKeyRef")), ("Secret", source.get("secretKeyRef"))):
        if reference is None:
            continue
        data = _data(f"{title.lower()}s", reference, objects)
        if reference["key"] not in data and not reference.get("optional"):
            raise InvalidEnvironment(
                f"couldn't find key {reference['key']} in {title} {pod_spec.namespace(pod)}/{reference['name']}"
            )
        return data.get(reference["key"])
    raise InvalidEnvironment(f"invalid environment source {sorted(source)}")


def field_value(pod: k8s.Pod, path: str) -> str:
    """Return a downward API field of the pod (fieldpath.ExtractFieldPathAsString, plus the kubelet's own fields)."""
    metadata = pod["metadata"]
    spec = pod["spec"]
    status = pod.get("status") or {}
    if subscript := re.fullmatch(r"metadata\.(annotations|labels)\['(.+)'\]", path):
        return str(get_in(metadata, subscript[1], subscript[2], default=""))
    if path in ("metadata.annotations", "metadata.labels"):
        pairs = meta.labels(pod) if path == "metadata.labels" else meta.annotations(pod)
        return "\n".join(f"{k}={go_quoting.quoted(v)}" for k, v in sorted(pairs.items()))
    simple = {
        "metadata.name": metadata["name"],
        "metadata.namespace": pod_spec.namespace(pod),
        "metadata.uid": metadata.get("uid", ""),
        "spec.nodeName": spec.get("nodeName", ""),
        "spec.host": spec.get("nodeName", ""),  # Upstream accepts this alias.
        "spec.serviceAccountName": spec.get("serviceAccountName", ""),
        "status.hostIP": status.get("hostIP", ""),
        "status.hostIPs": ",".join(e["ip"] for e in status.get("hostIPs") or []),
        "status.podIP": status.get("podIP", ""),
        "status.podIPs": ",".join(e["ip"] for e in status.get("podIPs") or []),
    }
    if path not in simple:
        raise InvalidEnvironment(f"unsupported fieldPath: {path}")
    return str(simple[path])


def resource_value(
    pod: k8s.Pod, container: k8s.Container, reference: k8s.ResourceFieldSelector, allocatable: Mapping[str, str]
) -> str:
    """Return a resource field rounded up to the divisor. A missing limit is the pod's, or the node's allocatable."""
    if name := reference.get("containerName"):
        chosen = pod_spec.find_container(pod, name)
        if chosen is None:
            raise InvalidEnvironment(f"container {name} not found")
        container = chosen
    group, _, resource = str(reference["resource"]).partition(".")
    resources = container.get("resources") or {}
    text = get_in(resources, group, resource)
    if text is None and group == "requests":
        text = get_in(resources, "limits", resource)
    if group == "limits" and not quantity.parse(text or "0"):
        of_pod = get_in(pod["spec"], "resources", "limits") or {}
        text = of_pod.get(resource) or allocatable.get(resource)
    value = quantity.parse(text or "0")
    divisor = quantity.parse(reference.get("divisor") or "1")
    if not divisor:
        divisor = quantity.parse("1")
    if resource == "cpu":
        return str(-(-value.milli_value // max(divisor.milli_value, 1)))
    return str(-(-value.value // max(divisor.value, 1)))
