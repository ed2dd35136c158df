"""`pods/log`, `pods/exec`, `pods/attach`, `pods/portforward`, and the proxies of pods, services and nodes."""

from dataclasses import replace
from typing import cast
from urllib.parse import quote, unquote

from aiohttp import web
from multidict import MultiDict

from kubette.api.changes import Change
from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.request_info import is_true
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.proxying import kubelet_location, node_proxy, websocket_log
from kubette.kube_apiserver.proxying.kubelet_location import Location
from kubette.kube_apiserver.subresources import log_options
from kubette.kube_apiserver.verbs import write
from kubette.stdx import go_integers
from kubette.stdx.go_quoting import quoted
from kubette.stdx.mappings import get_in

_PROXIES_BY_SLICES = Change(37)
_Backends = list[tuple[k8s.EndpointAddress, int]]  # each with its port
Streamed = Answer | web.StreamResponse


async def _pod(call: Call, name: str) -> k8s.Pod:
    store = call.resource.store
    assert store is not None
    return cast(k8s.Pod, (await store.get(call.info.namespace, name)).object())


async def _kubelet(call: Call, pod: k8s.Pod, target: str) -> Location:
    name = kubelet_location.node_name(pod)
    node: k8s.Node | None = await call.core.lister.get("", "nodes", "", name)
    if node is None:
        raise status.not_found("pods", name)  # Upstream names the request's resource, though the node is missing.
    return _node_location(call, node, target)


def _node_location(call: Call, node: k8s.Node, target: str) -> Location:
    host = kubelet_location.node_address(node, call.core.config.options.kubelet_preferred_address_types)
    return Location("https", host, kubelet_location.kubelet_port(node), target)


async def _admit(call: Call) -> Object:
    """Admit a CONNECT before anything is looked up. Its object is the query, as PodExecOptions or a similar kind."""
    subresource = call.info.subresource
    query = call.request.query
    if "dryRun" in query:
        raise status.bad_request("dryRun is not supported")
    row = call.resource.kind.subresource(subresource)
    assert row is not None
    given: Object = {"kind": row.kind, "apiVersion": "v1"}
    if subresource == "proxy":
        given["path"] = unquote(call.info.tail)
    elif subresource == "portforward":
        given["ports"] = [_forwarded_port(port) for ports in query.getall("ports", []) for port in ports.split(",")]
    else:
        given |= {name: is_true(query.get(name)) for name in ("stdin", "stdout", "stderr", "tty")}
        given |= {
            "container": query.get("container"),
            "command": query.getall("command", None) if subresource == "exec" else None,
        }
    return await write.admit_body(call, Operation.connect, {name: value for name, value in given.items() if value})


def _forwarded_port(text: str) -> int:
    try:
        return go_integers.parse_uint(text, bits=16)
    except ValueError as error:
        raise status.bad_request(f"cannot convert to []int32: {error}") from None


def _as_query(admitted: Object) -> MultiDict[str]:
    """Turn a stream's options back into a query, because a webhook may have changed the command or the container."""
    query = MultiDict[str]()
    for name, value in admitted.items():
        for one in value if isinstance(value, list) else [value]:
            query.add(name, str(one))
    return query


async def log(call: Call) -> Streamed:
    log_options.check(call.query, call.info.name)
    pod = await _pod(call, call.info.name)
    target = kubelet_location.log_target(pod, call.query)
    if not get_in(pod, "spec", "nodeName"):
        return Answer(b"", 204, content_type="")
    location = replace(await _kubelet(call, pod, target), may_use_proxy=True)
    if websocket_log.is_wanted(call.request):
        return await node_proxy.log_over_websocket(call.core.dialer, call.request, location)
    return await node_proxy.stream(call.core.dialer, call.request, location, kubelet=True, method="GET", checked=True)


async def connect(call: Call) -> Streamed:
    """exec, attach and portforward: only as an upgraded connection."""
    query = _as_query(await _admit(call))
    if call.info.verb != "create" and call.core.features["AuthorizePodWebsocketUpgradeCreatePermission"]:
        await _require_create(call)
    pod = await _pod(call, call.info.name)
    location = await _kubelet(call, pod, kubelet_location.stream_target(pod, call.info.subresource, query))
    if "upgrade" not in call.request.headers.get("Connection", "").lower():
        raise status.bad_request("Upgrade request required")
    return await node_proxy.upgrade(call.core.dialer, call.request, location, kubelet=True)


async def _require_create(call: Call) -> None:
    """Require the verb `create`. A WebSocket begins with a GET, but a user who may only read must not run commands."""
    info = call.info
    question = AuthzAttributes(
        call.user,
        "create",
        info.group,
        info.version,
        info.resource,
        info.subresource,
        info.namespace,
        info.name,
        info.path,
    )
    decision = await call.core.authorizer.authorize(question)
    if decision.error:
        raise status.untyped(decision.error)
    if not decision.allowed:
        raise status.forbidden(info.resource, info.name, decision.reason)


def _target(call: Call) -> str:
    """Return the path after `/proxy`, with the query."""
    return (call.info.tail or "/") + _query(call)


def _query(call: Call) -> str:
    raw = call.request.rel_url.raw_query_string
    return f"?{raw}" if raw else ""


async def _forward(call: Call, location: Location, kubelet: bool) -> Streamed:
    location = await call.core.dialer.resolve(location)
    if "upgrade" in call.request.headers.get("Connection", "").lower():
        return await node_proxy.upgrade(call.core.dialer, call.request, location, kubelet=kubelet)
    path = call.request.rel_url.raw_path
    if not call.info.tail and call.request.method in ("GET", "HEAD"):
        # A page's relative links need a path that ends with a slash.
        return web.Response(status=301, headers={"Location": f"{path}/{_query(call)}"})
    prefix = path.removesuffix(call.info.tail)
    location = replace(location, may_use_proxy=True)
    return await node_proxy.stream(call.core.dialer, call.request, location, kubelet=kubelet, page_prefix=prefix)


def split_name(text: str, noun: str) -> tuple[str, str, str]:
    """Split `https:web:443` into scheme, name and port (upstream's SplitSchemeNamePort). Raises BadRequest."""
    match text.split(":"):
        case [name]:
            return "http", name, ""
        case [name, port] if name:
            return "http", name, port
        case ["" | "http" | "https" as scheme, name, port] if name:
            return scheme or "http", name, port
    raise status.bad_request(f"invalid {noun} request {quoted(text)}")


async def _admit_proxy(call: Call) -> Call:
    """Admit a request to a proxy, and return it with the path that admission has left."""
    path = (await _admit(call)).get("path", "")
    if path == unquote(call.info.tail):
        return call
    return replace(call, info=replace(call.info, tail="/" + quote(path.removeprefix("/"))))


async def proxy_node(call: Call) -> Streamed:
    call = await _admit_proxy(call)
    scheme, name, port = split_name(call.info.name, "node")
    node: k8s.Node | None = await call.core.lister.get("", "nodes", "", name)
    if node is None:
        raise status.not_found("nodes", name)
    location = _node_location(call, node, _target(call))
    if port and port != str(location.port):
        # Any other port of the node is not its kubelet: no client certificate for it.
        return await _forward(call, Location(scheme, location.host, _port(port), location.target), kubelet=False)
    return await _forward(call, location, kubelet=True)


def _port(text: str) -> int:
    if not text.isdecimal() or len(text) > 5 or not 0 < int(text) < 65536:
        raise status.bad_request(f"invalid port {text!r}")
    return int(text)


async def proxy_pod(call: Call) -> Streamed:
    call = await _admit_proxy(call)
    scheme, name, port = split_name(call.info.name, "pod")
    pod = await _pod(call, name)
    address = get_in(pod, "status", "podIP")
    if not address:
        raise status.bad_request("address not allowed")
    if not port:
        ports = [one["containerPort"] for c in pod["spec"]["containers"] for one in c.get("ports") or []]
        port = str(ports[0]) if ports else "80"
    return await _forward(call, Location(scheme, address, _port(port), _target(call)), kubelet=False)


async def proxy_service(call: Call) -> Streamed:
    """Proxy to a Service's ready endpoint instead of its cluster IP, so that the API server needs no kube-proxy."""
    call = await _admit_proxy(call)
    scheme, name, port = split_name(call.info.name, "service")
    port_name = await _port_name(call, name, port) if port.isdecimal() else port
    find = _from_slices if _PROXIES_BY_SLICES.is_in(call.resource.minor) else _from_endpoints
    candidates, shown = await find(call, name, port_name)
    call.core.rng.shuffle(candidates)
    for address, number in candidates:
        if await _is_of_pod(call, address):
            return await _forward(call, Location(scheme, address["ip"], number, _target(call)), kubelet=False)
    raise status.service_unavailable(f"no endpoints available for service {quoted(shown)}")


async def _from_slices(call: Call, name: str, port_name: str) -> tuple[_Backends, str]:
    """Return the ready backends of a Service's port, and the name by which an error calls the Service."""
    backends: _Backends = []
    for one in await call.core.lister.list("discovery.k8s.io", "endpointslices", call.info.namespace):
        if meta.labels(one).get("kubernetes.io/service-name") != name:
            continue
        numbers = [
            port["port"] for port in one.get("ports") or () if port.get("name", "") == port_name and "port" in port
        ]
        for endpoint in one.get("endpoints") or ():
            if get_in(endpoint, "conditions", "ready") is not False:
                address: k8s.EndpointAddress = {
                    "ip": endpoint["addresses"][0],
                    "targetRef": endpoint.get("targetRef", {}),
                }
                backends += [(address, number) for number in numbers]
    return backends, name


async def _from_endpoints(call: Call, name: str, port_name: str) -> tuple[_Backends, str]:
    endpoints: k8s.Endpoints | None = await call.core.lister.get("", "endpoints", call.info.namespace, name)
    if endpoints is None:
        raise status.not_found("services", name)
    backends: _Backends = []
    for subset in endpoints.get("subsets") or ():
        for one in subset.get("ports") or ():
            if one.get("name", "") == port_name:
                backends += [(address, one["port"]) for address in subset.get("addresses") or ()]
    return backends, call.info.name if endpoints.get("subsets") else name


async def _port_name(call: Call, service_name: str, number: str) -> str:
    store = call.resource.store
    assert store is not None
    service = cast(k8s.Service, (await store.get(call.info.namespace, service_name)).object())
    for port in get_in(service, "spec", "ports") or ():
        if str(port["port"]) == number.lstrip("0"):
            return port.get("name", "")
    raise status.service_unavailable(f"no service port {number} found for service {quoted(service_name)}")


async def _is_of_pod(call: Call, address: k8s.EndpointAddress) -> bool:
    """Return whether a pod of the namespace has the address. Otherwise the proxy would lead a tenant anywhere."""
    target = address.get("targetRef") or {}
    if target.get("namespace") != call.info.namespace:
        return False
    pod: k8s.Pod | None = await call.core.lister.get("", "pods", call.info.namespace, target.get("name", ""))
    return any(one.get("ip") == address["ip"] for one in get_in(pod, "status", "podIPs") or ())
