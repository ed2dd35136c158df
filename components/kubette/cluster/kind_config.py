"""Turns a configuration of kind (kind.x-k8s.io/v1alpha4) into the settings of a `ClusterConfig`.

A field is honoured, or refused by name. Where something similar serves the same purpose, the cluster gets that and the
user gets a warning. Only what kind itself ignores is left out silently.
"""

import re
import socket
import warnings
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NoReturn

from kubette.api import releases
from kubette.cluster import setting_types
from kubette.cluster.errors import ConfigError
from kubette.cluster.machine_config import Role
from kubette.cluster.setting_types import Text
from kubette.component_base.configuration.containerd import document as toml_document
from kubette.machines import attachments, spec
from kubette.machines.attachments import LOOPBACK, Mount, PortMapping
from kubette.stdx import ip_family, nesting

API_VERSION = "kind.x-k8s.io/v1alpha4"
Warn = Callable[[str], None]

_IMAGE = re.compile(r"(?:.+/)?kindest/node:(v\d+\.\d+\.\d+)(?:@sha256:[0-9a-f]+)?")
# kind skips a patch for a version of kubeadm's API that the release does not use. Files often list several versions.
_SKIPPED_VERSIONS = ("kubeadm.k8s.io/v1beta1", "kubeadm.k8s.io/v1beta2")
_NETWORKING = {"podSubnet": "pod_network", "serviceSubnet": "service_network", "dnsDomain": "dns_domain"}
_CRI_PLUGINS = ("io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images")
_REGISTRY_DIRECTORY = "/etc/containerd/certs.d"
_API_ADDRESSES = (LOOPBACK, "0.0.0.0")
_CLOUD_PROVIDER = {"name": "cloud-provider", "value": "external"}


# These classes only describe the file's keys and types, for `setting_types.checked_fields`.
@dataclass
class _JsonPatch:
    group: str
    version: str
    kind: str
    patch: str


@dataclass
class _Mount:
    container_path: str
    host_path: str
    read_only: bool
    selinux_relabel: bool
    propagation: Literal["None", "HostToContainer", "Bidirectional"]


@dataclass
class _Port:
    container_port: int
    host_port: int
    listen_address: str
    protocol: str


@dataclass
class _Node:
    role: Role
    image: str
    labels: Mapping[str, Text]
    extra_mounts: Sequence[_Mount]
    extra_port_mappings: Sequence[_Port]
    kubeadm_config_patches: Sequence[str]
    kubeadm_config_patches_json6902: Sequence[_JsonPatch]


@dataclass
class _Networking:
    ip_family: Literal["ipv4", "ipv6", "dual"]
    api_server_port: int
    api_server_address: str
    pod_subnet: str
    service_subnet: str
    disable_default_cni: bool
    kube_proxy_mode: Literal["iptables", "nftables", "ipvs", "none"]
    dns_search: Sequence[str]


@dataclass
class _Cluster:
    kind: str
    api_version: str
    name: Text
    nodes: Sequence[_Node]
    networking: _Networking
    feature_gates: Mapping[str, bool]
    runtime_config: Mapping[str, Text]
    kubeadm_config_patches: Sequence[str]
    kubeadm_config_patches_json6902: Sequence[_JsonPatch]
    containerd_config_patches: Sequence[str]
    containerd_config_patches_json6902: Sequence[str]


def _spell(name: str) -> str:
    return setting_types.camel_case(name).replace("Json6902", "JSON6902")


def settings(document: Mapping[str, Any], name: str, warn: Warn = warnings.warn) -> dict[str, Any]:
    """Return the settings for a cluster called `name`. Its machines get kind's names. Raises ConfigError."""
    cluster = setting_types.checked_fields(_Cluster, _without_empty(document), spell=_spell)
    nodes = cluster.get("nodes") or [{}]
    networking = cluster.get("networking", {})
    loopback = _loopback(networking)
    result: dict[str, Any] = {
        "name": name,
        "machines": list(_machines(nodes, name, loopback)),
        "feature_gates": cluster.get("feature_gates", {}),
        "runtime_config": cluster.get("runtime_config", {}),
        "kubeadm_patches": _patches(cluster, ""),
        **_networking(networking),
        **_release(nodes),
    }
    if patches := list(_containerd_patches(cluster, warn)):
        result["containerd_patches"] = patches
    first = next((machine for machine in result["machines"] if machine["role"] == "control-plane"), None)
    if first is None:
        raise ConfigError("nodes: must have at least one control-plane node")
    for machine in result["machines"]:
        _keep_own_patches(machine, is_first=machine is first)
    init_patches = [*result["kubeadm_patches"], *first["kubeadm_patches"]]
    for patch in init_patches:
        # The machines' network must know these too, so they become settings.
        result |= {_NETWORKING[key]: value for key, value in _patched_networking(patch).items() if key in _NETWORKING}
        if patch.get("kind") == "ClusterConfiguration" and patch.get("kubernetesVersion"):
            result.setdefault("kubernetes_version", patch["kubernetesVersion"])
    if "ipvs" in (networking.get("kube_proxy_mode"), *(patch.get("mode") for patch in init_patches)):
        warn("kubette's kube-proxy has no ipvs mode, so Services use the first other mode that works")
    _drop_cloud_provider([result, *result["machines"]], warn)
    if propagating := _propagating_paths(nodes):
        warn(
            f"mounts below {', '.join(propagating)} propagate between a node and its pods, but not to or from the host"
        )
    if result.get("disable_default_cni") and len(nodes) > 1 and isinstance(result.get("pod_network"), str):
        result["pod_network"] = ",".join(_widened(network, warn) for network in result["pod_network"].split(","))
    # Nobody looks for the API at kind's default address unless the file also names the port.
    api_address = networking.get("api_server_address") or ("api_port" in result and loopback)
    if api_address and "api_address" not in result:
        _publish_api(first, api_address, result.get("api_port", spec.API_PORT), warn)
    return result


def release_of(image: str) -> str:
    """Return the release of Kubernetes in one of kind's node images. Raises ConfigError."""
    found = _IMAGE.fullmatch(image)
    if found is None:
        raise ConfigError(f'cannot use the image "{image}": kubette only takes the release from kindest/node:vX.Y.Z')
    if not releases.is_known(releases.parse(found[1])):
        raise ConfigError(
            f'cannot use the image "{image}": kubette has Kubernetes v1.{releases.OLDEST_MINOR} '
            f"to v1.{releases.NEWEST_MINOR}"
        )
    return found[1]


def _without_empty(value: Any) -> Any:
    """Drop the keys without a value, which kind treats as absent."""
    if isinstance(value, Mapping):
        return {key: _without_empty(item) for key, item in value.items() if item is not None}
    return [_without_empty(item) for item in value] if isinstance(value, list) else value


def _refuse(path: str, value: object, reason: str) -> NoReturn:
    shown = str(value).lower() if isinstance(value, bool) else value
    raise ConfigError(f"{path}: {shown} is not supported: {reason}")


def _release(nodes: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    found = set()
    for index, node in enumerate(nodes):
        try:
            found |= {release_of(node["image"])} if node.get("image") else set()
        except ConfigError as error:
            raise ConfigError(f"nodes[{index}].image: {error}") from None
    if len(found) > 1:
        _refuse("nodes[].image", " beside ".join(sorted(found)), "all machines of a new cluster have one release")
    return {"kubernetes_version": found.pop()} if found else {}


def _networking(given: Mapping[str, Any]) -> dict[str, Any]:
    address = given.get("api_server_address")
    mode = given.get("kube_proxy_mode")
    values = {
        "api_port": max(given.get("api_server_port", 0), 0),  # Both 0 and -1 ask kind for any port.
        "api_address": address if address in _API_ADDRESSES else None,
        "ip_family": given.get("ip_family"),
        "pod_network": given.get("pod_subnet"),
        "service_network": given.get("service_subnet"),
        "proxy_mode": None if mode == "ipvs" else mode,
        "dns_search": given.get("dns_search"),
        "disable_default_cni": given.get("disable_default_cni"),
    }
    return {name: value for name, value in values.items() if value}


def _widened(network: str, warn: Warn) -> str:
    """Widen a /64 to a /56. A CNI plugin with its own IPAM can share one /64, but here each node needs its own."""
    if not network.endswith("/64"):
        return network
    warn(f"the pod network {network} is widened to a /56, because each node takes a /64")
    return network.removesuffix("/64") + "/56"


def _publish_api(machine: dict[str, Any], text: str, port: int, warn: Warn) -> None:
    """Open a control plane's API on another address of the host. kubette's own clients always use the loopback."""
    address = setting_types.parsed("networking.apiServerAddress", text, attachments.parse_address)
    if address in _API_ADDRESSES:
        return
    machine["ports"].append(str(PortMapping(port, spec.API_PORT, address)))
    reached_at = "::1" if address == "::" else address
    addition = {"op": "add", "path": "/apiServer/certSANs/-", "value": reached_at}
    machine["kubeadm_patches"].append({"kind": "ClusterConfiguration", "jsonPatch": [addition]})
    warn(f"the API is published at https://{ip_family.host_port(reached_at, port)}, but the kubeconfig uses {LOOPBACK}")


def _drop_cloud_provider(owners: Sequence[Mapping[str, Any]], warn: Warn) -> None:
    """Drop the kubelet's cloud-provider flag. It is meant for cloud-provider-kind, whose work the gateway does."""
    is_dropped = False
    for owner in owners:
        for patch in owner["kubeadm_patches"]:
            match patch:
                case {"nodeRegistration": {"kubeletExtraArgs": dict({"cloud-provider": "external"}) as flags}}:
                    del flags["cloud-provider"]
                    is_dropped = True
                case {"nodeRegistration": {"kubeletExtraArgs": list(listed)}} if _CLOUD_PROVIDER in listed:
                    listed.remove(_CLOUD_PROVIDER)
                    is_dropped = True
    if is_dropped:
        warn("cloud-provider=external is left out: nodes wait for no cloud controller, and load balancers are built in")


def _propagating_paths(nodes: Sequence[Mapping[str, Any]]) -> list[str]:
    paths = set()
    for node in nodes:
        for mount in node.get("extra_mounts", ()):
            if mount.get("propagation", "None") != "None":
                paths.add(mount["container_path"])
    return sorted(paths)


def _machines(nodes: Sequence[Mapping[str, Any]], cluster_name: str, loopback: str) -> Iterator[dict[str, Any]]:
    seen: Counter[str] = Counter()
    for index, node in enumerate(nodes):
        path = f"nodes[{index}]."
        role = node.get("role", "control-plane")
        seen[role] += 1
        mounts = enumerate(node.get("extra_mounts", ()))
        ports = enumerate(node.get("extra_port_mappings", ()))
        yield {
            "role": role,
            "name": f"{cluster_name}-{role}{seen[role] if seen[role] > 1 else ''}",
            "labels": node.get("labels", {}),
            "mounts": [_mount(mount, f"{path}extraMounts[{number}]") for number, mount in mounts],
            "ports": [_port(port, f"{path}extraPortMappings[{number}]", loopback) for number, port in ports],
            "kubeadm_patches": _patches(node, path),
        }


def _mount(given: Mapping[str, Any], path: str) -> str:
    """Return one of kind's mounts as our setting.

    `selinuxRelabel` needs nothing: the machines are processes of the user, not of a container engine.
    """
    if not given.get("host_path") or not given.get("container_path", "").startswith("/"):
        raise ConfigError(f"{path}: needs a hostPath and an absolute containerPath")
    # Docker creates a missing source as a directory.
    return str(Mount(given["host_path"], given["container_path"], given.get("read_only", False), create=True))


def _loopback(networking: Mapping[str, Any]) -> str:
    """Return the default address. As in kind's generatePortMappings, it is IPv6 only if the cluster has no IPv4."""
    return "::1" if networking.get("ip_family") == "ipv6" else LOOPBACK


def _port(given: Mapping[str, Any], path: str, loopback: str) -> str:
    """Convert a port mapping. Unlike in kind, a port without a `listenAddress` is not open to other computers."""
    protocol = given.get("protocol", "").upper() or "TCP"
    if protocol not in ("TCP", "UDP"):
        _refuse(f"{path}.protocol", protocol, "only TCP and UDP are forwarded")
    host_port = given["host_port"] if given.get("host_port", 0) > 0 else _free_port()
    address = given.get("listen_address") or loopback
    return str(PortMapping(host_port, given.get("container_port", 0), address, protocol))


def _free_port() -> int:
    with socket.create_server((LOOPBACK, 0)) as listener:
        return int(listener.getsockname()[1])


def _patches(owner: Mapping[str, Any], path: str) -> list[dict[str, Any]]:
    patches = []
    for index, text in enumerate(owner.get("kubeadm_config_patches", ())):
        for patch in _load(text, f"{path}kubeadmConfigPatches[{index}]", dict):
            patch.pop("metadata", None)  # Early releases of kind matched patches by name.
            patches.append(patch)
    for index, given in enumerate(owner.get("kubeadm_config_patches_json6902", ())):
        operations = _load(given.get("patch", ""), f"{path}kubeadmConfigPatchesJSON6902[{index}].patch", list)[0]
        api_version = "/".join(filter(None, (given.get("group"), given.get("version"))))
        patches.append({"apiVersion": api_version, "kind": given.get("kind"), "jsonPatch": operations})
    return [patch for patch in patches if patch and patch.get("apiVersion") not in _SKIPPED_VERSIONS]


def _load(text: str, path: str, expected: type) -> list[Any]:
    """Return the text's YAML documents, or one empty value if it has none."""
    from kubette.stdx import go_yaml

    try:
        values = [document.value for document in go_yaml.documents(text) if document.value is not None]
    except go_yaml.YamlError as error:
        raise ConfigError(f"{path}: {error}") from None
    for value in values:
        if nesting.is_too_deep(value):
            raise ConfigError(f"{path}: the patch is {nesting.TOO_DEEP}")
        if not isinstance(value, expected):
            raise ConfigError(f"{path}: must be a YAML {'mapping' if expected is dict else 'list'}")
    return values or [expected()]


def _keep_own_patches(machine: dict[str, Any], is_first: bool) -> None:
    """Keep only the patches that apply. kind runs `kubeadm init` on the first control plane and `join` elsewhere."""
    patches = [patch for patch in machine["kubeadm_patches"] if (patch.get("kind") != "JoinConfiguration") == is_first]
    machine["kubeadm_patches"] = patches
    for patch in patches:
        registration = patch.get("nodeRegistration")
        if isinstance(registration, dict) and registration.get("name"):
            machine["name"] = registration["name"]


def _patched_networking(patch: dict[str, object]) -> dict[str, object]:
    networking = patch.get("networking")
    return networking if patch.get("kind") == "ClusterConfiguration" and isinstance(networking, dict) else {}


def _containerd_patches(cluster: Mapping[str, Any], warn: Warn) -> Iterator[str]:
    """Yield the patches without what kind's recipe for a local registry asks for, because that holds already.

    The machines read `certs.d`, and images are pulled on the host, where `localhost:PORT` is that registry.
    """
    if cluster.get("containerd_config_patches_json6902"):
        _refuse("containerdConfigPatchesJSON6902", "this field", "write the settings in containerdConfigPatches")
    for index, text in enumerate(cluster.get("containerd_config_patches", ())):
        try:
            values = toml_document.flattened(text)
        except ValueError as error:
            raise ConfigError(f"containerdConfigPatches[{index}]: {error}") from None
        for keys in list(values):
            match keys:
                case ("plugins", _, "registry", "configs", registry, "tls", setting):
                    del values[keys]
                    warn(
                        f"tls.{setting} of the registry {registry} has no effect, as in containerd 2; "
                        f"mount a hosts.toml in {_REGISTRY_DIRECTORY} instead"
                    )
        if needed := {keys: value for keys, value in values.items() if not _holds_already(keys, value)}:
            yield toml_document.text(needed)


def _holds_already(keys: tuple[str, ...], value: object) -> bool:
    match keys:
        case ("plugins", plugin, "registry", "config_path") if plugin in _CRI_PLUGINS:
            return value == _REGISTRY_DIRECTORY
        case ("plugins", plugin, "registry", "mirrors", registry, "endpoint") if plugin in _CRI_PLUGINS:
            return registry.partition(":")[0] in ("localhost", LOOPBACK)
    return False
