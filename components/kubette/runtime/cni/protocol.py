"""Pure: what a CNI plugin is told, and what its output means, as in the CNI specification and in containerd."""

import ipaddress
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import quantity
from kubette.apimachinery.objects import Object
from kubette.cri import api_pb2
from kubette.stdx import ip_family

INTERFACE = "eth0"
_BURST_BITS = 2**32 - 1
_BANDWIDTH_RANGE = (10**3, 10**15)
_VERSIONS_WITHOUT_RESULT_IN_DEL = ("", "0.1.0", "0.2.0", "0.3.0", "0.3.1")
_TEXT_MAX = 500
_REFERENCE_PLUGIN_MISSING = re.compile(
    r'failed to find plugin "(bandwidth|bridge|firewall|host-local|ipvlan|loopback|macvlan|portmap|ptp|static|tuning)"'
)


class CniError(Exception):
    """A CNI call has failed. The kubelet puts the message into its event."""


@dataclass(frozen=True, slots=True)
class Network:
    name: str
    version: str
    plugins: tuple[Object, ...]

    def to_json(self) -> dict[str, object]:
        return {"cniVersion": self.version, "name": self.name, "plugins": list(self.plugins)}

    def host_local_directory(self, default_parent: str) -> str | None:
        """Return where host-local keeps this network's addresses, or None if another plugin gives them out."""
        first = self.plugins[0]
        ipam = first.get("ipam") or {}
        default_type = "host-local" if first["type"] == "flannel" else ""
        if not isinstance(ipam, dict) or ipam.get("type", default_type) != "host-local":
            return None
        return f"{ipam.get('dataDir') or default_parent}/{self.name}"


def parse_network(text: str, is_list: bool) -> Network:
    """Read a .conflist file, or a .conf file with one plugin. Raises CniError."""
    try:
        document = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise CniError(f"error parsing configuration: {error}") from error
    if not isinstance(document, dict):
        raise CniError("error parsing configuration: it is not a JSON object")
    name = document.get("name")
    if not isinstance(name, str) or not name or "/" in name:
        raise CniError("error parsing configuration: no valid name")
    plugins = document.get("plugins") if is_list else [document]
    if not isinstance(plugins, list) or not plugins:
        raise CniError("error parsing configuration list: no 'plugins' key")
    for number, plugin in enumerate(plugins):
        if not isinstance(plugin, dict) or not isinstance(plugin.get("type"), str) or not plugin["type"]:
            raise CniError(f"failed to parse plugin config {number}: missing 'type'")
        if not isinstance(plugin.get("capabilities") or {}, dict):
            raise CniError(f"failed to parse plugin config {number}: 'capabilities' is not an object")
    return Network(name, str(document.get("cniVersion") or ""), tuple(plugins))


def arguments(sandbox_id: str, config: api_pb2.PodSandboxConfig) -> str:
    """Return the value of CNI_ARGS."""
    values = {
        "IgnoreUnknown": "1",
        "K8S_POD_NAMESPACE": config.metadata.namespace,
        "K8S_POD_NAME": config.metadata.name,
        "K8S_POD_INFRA_CONTAINER_ID": sandbox_id,
        "K8S_POD_UID": config.metadata.uid,
    }
    return ";".join(f"{name}={value}" for name, value in values.items())


def capability_values(config: api_pb2.PodSandboxConfig) -> dict[str, object]:
    """Return what a plugin gets if it declares the capability. Raises CniError for a bad annotation."""
    dns = config.dns_config
    values = {
        "portMappings": [_port_mapping(port) for port in config.port_mappings if port.host_port > 0],
        "bandwidth": _bandwidth(config.annotations),
        "dns": {"Servers": list(dns.servers), "Searches": list(dns.searches), "Options": list(dns.options)},
        "cgroupPath": config.linux.cgroup_parent,
        "io.kubernetes.cri.pod-annotations": dict(config.annotations),
    }
    return {name: value for name, value in values.items() if value}


def _port_mapping(port: api_pb2.PortMapping) -> dict[str, object]:
    return {
        "hostPort": port.host_port,
        "containerPort": port.container_port,
        "protocol": api_pb2.Protocol.Name(port.protocol).lower(),
        "hostIP": port.host_ip,
    }


def _bandwidth(annotations: Mapping[str, str]) -> dict[str, object]:
    limits: dict[str, object] = {}
    for direction in ("ingress", "egress"):
        name = f"kubernetes.io/{direction}-bandwidth"
        if name not in annotations:
            continue
        try:
            rate = quantity.parse(annotations[name]).value
        except ValueError as error:
            raise CniError(f"reading pod bandwidth annotations: {name}: {error}") from error
        if not _BANDWIDTH_RANGE[0] <= rate <= _BANDWIDTH_RANGE[1]:
            raise CniError(f"reading pod bandwidth annotations: {name} is not between 1k and 1P")
        limits |= {f"{direction}Rate": rate, f"{direction}Burst": _BURST_BITS}
    return limits


def plugin_input(
    network: Network, plugin: Object, values: dict[str, object], previous: Mapping[str, object] | None
) -> bytes:
    document = {**plugin, "name": network.name, "cniVersion": network.version}
    if previous is not None:
        document["prevResult"] = previous
    declared = plugin.get("capabilities") or {}
    if wanted := {name: value for name, value in values.items() if declared.get(name)}:
        document["runtimeConfig"] = wanted
    return json.dumps(document).encode()


def result_for_deletion(network: Network, result: Mapping[str, object] | None) -> Mapping[str, object] | None:
    return None if network.version in _VERSIONS_WITHOUT_RESULT_IN_DEL else result


def described(plugin: dict[str, object]) -> str:
    name = f' name="{plugin["name"]}"' if plugin.get("name") else ""
    return f'plugin type="{plugin["type"]}"{name}'


def parse_result(output: bytes) -> dict[str, object]:
    """Read what a plugin has printed. Raises CniError."""
    result = _document(output)
    if result is None:
        raise CniError(f"failed to unmarshal raw result: {_quoted(output)}")
    return result


def failure(code: int, output: bytes, diagnostics: bytes) -> str:
    """Return the message for a plugin that has ended with a code other than 0."""
    if document := _document(output):
        return "; ".join(str(document[key]) for key in ("msg", "details") if document.get(key))
    if output:
        return f"netplugin failed but error parsing its diagnostic message {_quoted(output)}"
    if diagnostics:
        return f"netplugin failed: {_quoted(diagnostics)}"
    return f"netplugin failed with no error message: {f'exit status {code}' if code > 0 else f'signal {-code}'}"


def with_advice(failure: str) -> str:
    """Say what to install if a reference plugin is missing. A real server gets those with the kubelet's package."""
    if not _REFERENCE_PLUGIN_MISSING.search(failure):
        return failure
    return (
        f"{failure}; install the CNI reference plugins on the host (on Debian and Ubuntu: sudo apt install "
        "containernetworking-plugins), and restart the cluster"
    )


def _document(output: bytes) -> dict[str, object] | None:
    try:
        document = json.loads(output)
    except (ValueError, RecursionError):
        return None
    return document if isinstance(document, dict) else None


def _quoted(output: bytes) -> str:
    return json.dumps(output[:_TEXT_MAX].decode(errors="replace"), ensure_ascii=False)


def pod_address(result: Any) -> str:
    """Return the interface's first address of each family, with a comma between them. Raises CniError."""
    try:
        listed = [result["ip4"]["ip"]] if "ip4" in result else []  # CNI 0.2 and before
        for entry in result.get("ips") or ():
            index = entry.get("interface")
            if index is None or result["interfaces"][index]["name"] == INTERFACE:
                listed.append(entry["address"])
        addresses = [ipaddress.ip_interface(str(address)).ip for address in listed]
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise CniError(f"invalid result: {_quoted(json.dumps(result).encode())}") from error
    if not addresses:
        raise CniError(f"failed to find network info: the result has no address for {INTERFACE}")
    firsts = [family.first(map(str, addresses)) for family in ip_family.BOTH]
    return ",".join(filter(None, firsts))
