"""Pure: locates the kubelet of a pod or node, and its path for a subresource (upstream's pod and node strategies)."""

import ipaddress
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from kubette.api.pod_containers import all_containers
from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.request_info import is_true
from kubette.stdx.mappings import get_in

KUBELET_PORT = 10250


@dataclass(frozen=True, slots=True)
class Location:
    """Where a proxied request goes.

    `target` is the path and query. `address` is the host's IP address, if it has already been resolved. With
    `may_use_proxy`, HTTPS_PROXY and its like apply. Upstream obeys them except for upgraded connections.
    """

    scheme: str
    host: str
    port: int
    target: str
    address: str = ""
    may_use_proxy: bool = False


def is_proxyable(address: str) -> bool:
    """Return whether an address may be proxied to (Go's IsGlobalUnicast).

    A user who may write a node's or a pod's status must not reach the server's own loopback, or a cloud's metadata
    service.
    """
    parsed = ipaddress.ip_address(address)
    ip = getattr(parsed, "ipv4_mapped", None) or parsed
    return not (
        ip.is_loopback or ip.is_link_local or ip.is_multicast or ip.is_unspecified or str(ip) == "255.255.255.255"
    )


def node_address(node: k8s.Node, preferred: Sequence[str]) -> str:
    """Return the first address of the preferred types. Raises an ApiError when there is none."""
    addresses = get_in(node, "status", "addresses") or []
    for kind in preferred:
        for one in addresses:
            if one.get("type") == kind and one.get("address"):
                return one["address"]
    known = " ".join(f"{{{one.get('type', '')} {one.get('address', '')}}}" for one in addresses)
    raise status.untyped(f"no preferred addresses found; known addresses: [{known}]")


def kubelet_port(node: k8s.Node) -> int:
    return get_in(node, "status", "daemonEndpoints", "kubeletEndpoint", "Port") or KUBELET_PORT


def container_of(pod: k8s.Pod, name: str) -> str:
    """Return the named container, or else the pod's only one. Raises BadRequest."""
    spec = pod.get("spec") or {}
    every = [c["name"] for c in all_containers(spec)]
    if name:
        if name not in every:
            raise status.bad_request(f"container {name} is not valid for pod {meta.name(pod)}")
        return name
    main = [c["name"] for c in spec.get("containers") or []]
    if len(main) == 1:
        return main[0]
    listed = f"[{' '.join(every)}]"
    raise status.bad_request(f"a container name must be specified for pod {meta.name(pod)}, choose one of: {listed}")


def node_name(pod: k8s.Pod) -> str:
    """Return the node of a pod. Raises BadRequest if it has none."""
    name = get_in(pod, "spec", "nodeName")
    if not name:
        raise status.bad_request(f"pod {meta.name(pod)} does not have a host assigned")
    return name


def log_target(pod: k8s.Pod, query: Mapping[str, str]) -> str:
    """Return the kubelet's path and query for a container's log."""
    container = container_of(pod, query.get("container", ""))
    flags = [(name, "true") for name in ("follow", "previous", "timestamps") if is_true(query.get(name))]
    values = [
        (name, query[name]) for name in ("sinceSeconds", "sinceTime", "tailLines", "limitBytes") if query.get(name)
    ]
    given = urlencode(flags + values)
    return f"/containerLogs/{meta.namespace(pod)}/{meta.name(pod)}/{container}" + (f"?{given}" if given else "")


def stream_target(pod: k8s.Pod, subresource: str, query: Any) -> str:
    """Return the kubelet's path and query for exec, attach or port-forward. It has its own parameter names."""
    path = f"/{'portForward' if subresource == 'portforward' else subresource}/{meta.namespace(pod)}/{meta.name(pod)}"
    if subresource == "portforward":
        given = [("port", ",".join(query.getall("ports")))] if "ports" in query else []
        return path + (f"?{urlencode(given)}" if given else "")
    container = container_of(pod, query.get("container", ""))
    kubelet = {"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"}
    given = [(theirs, "1") for ours, theirs in kubelet.items() if is_true(query.get(ours))]
    if subresource == "exec":
        given += [("command", word) for word in query.getall("command", [])]
    return f"{path}/{container}?{urlencode(given)}"
