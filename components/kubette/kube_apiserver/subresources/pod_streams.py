"""`pods/log`, `pods/exec`, `pods/attach`, `pods/portforward`, and the proxies of pods, services and nodes."""

from typing import cast

from aiohttp import web

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.request_info import is_true
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.proxying import kubelet_location, node_proxy, websocket_log
from kubette.kube_apiserver.proxying.kubelet_location import Location
from kubette.kube_apiserver.verbs import write
from kubette.stdx.mappings import get_in

Streamed = Answer | web.StreamResponse


async def _pod(call: Call, name: str) -> k8s.Pod:
    store = call.resource.store
    assert store is not None
    return cast(k8s.Pod, (await store.get(call.info.namespace, name)).object())


async def _kubelet(call: Call, pod: k8s.Pod, target: str) -> Location:
    name = kubelet_location.node_name(pod)
    node: k8s.Node | None = await call.core.lister.get("", "nodes", "", name)
    if node is None:
        raise status.not_found("nodes", name)
    return _node_location(call, node, target)


def _node_location(call: Call, node: k8s.Node, target: str) -> Location:
    host = kubelet_location.node_address(node, call.core.config.options.kubelet_preferred_address_types)
    return Location("https", host, kubelet_location.kubelet_port(node), target)


async def _admit(call: Call) -> None:
    """Admit a CONNECT before anything is looked up. Its object is the query, as PodExecOptions or a similar kind."""
    subresource = call.info.subresource
    query = call.request.query
    row = call.resource.kind.subresource(subresource)
    assert row is not None
    given: Object = {"kind": row.kind, "apiVersion": "v1"}
    if subresource == "proxy":
        given["path"] = call.info.tail
    elif subresource == "portforward":
        given["ports"] = [_port(port) for ports in query.getall("ports", []) for port in ports.split(",")]
    else:
        given |= {name: is_true(query.get(name)) for name in ("stdin", "stdout", "stderr", "tty")}
        given |= {
            "container": query.get("container"),
            "command": query.getall("command", None) if subresource == "exec" else None,
        }
    await write.admit_body(call, Operation.connect, {name: value for name, value in given.items() if value})


async def log(call: Call) -> Streamed:
    pod = await _pod(call, call.info.name)
    location = await _kubelet(call, pod, kubelet_location.log_target(pod, call.query))
    if websocket_log.is_wanted(call.request):
        return await node_proxy.log_over_websocket(call.core.dialer, call.request, location)
    return await node_proxy.stream(call.core.dialer, call.request, location, kubelet=True, method="GET", checked=True)


async def connect(call: Call) -> Streamed:
    """exec, attach and portforward: only as an upgraded connection."""
    await _admit(call)
    if call.info.verb != "create" and call.core.features["AuthorizePodWebsocketUpgradeCreatePermission"]:
        await _require_create(call)
    pod = await _pod(call, call.info.name)
    if "upgrade" not in call.request.headers.get("Connection", "").lower():
        raise status.bad_request("Upgrade request required")
    subresource = call.info.subresource
    location = await _kubelet(call, pod, kubelet_location.stream_target(pod, subresource, call.query))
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
    location = await node_proxy.checked(location)
    if "upgrade" in call.request.headers.get("Connection", "").lower():
        return await node_proxy.upgrade(call.core.dialer, call.request, location, kubelet=kubelet)
    path = call.request.rel_url.raw_path
    if not call.info.tail and call.request.method in ("GET", "HEAD"):
        # A page's relative links need a path that ends with a slash.
        return web.Response(status=301, headers={"Location": f"{path}/{_query(call)}"})
    prefix = path.removesuffix(call.info.tail)
    return await node_proxy.stream(call.core.dialer, call.request, location, kubelet=kubelet, page_prefix=prefix)


def split_name(text: str) -> tuple[str, str, str]:
    """Split `https:web:443` into scheme, name and port (upstream's SplitSchemeNamePort). Raises BadRequest."""
    parts = text.split(":")
    if len(parts) == 1:
        return "http", text, ""
    if len(parts) == 2:
        return "http", parts[0], parts[1]
    if len(parts) == 3 and parts[0] in ("", "http", "https"):
        return parts[0] or "http", parts[1], parts[2]
    raise status.bad_request(f"invalid request {text!r}")


async def proxy_node(call: Call) -> Streamed:
    await _admit(call)
    scheme, name, port = split_name(call.info.name)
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
    await _admit(call)
    scheme, name, port = split_name(call.info.name)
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
    await _admit(call)
    scheme, name, wanted = split_name(call.info.name)
    store = call.resource.store
    assert store is not None
    service = (await store.get(call.info.namespace, name)).object()
    ports = get_in(service, "spec", "ports") or []
    chosen = (
        next((one for one in ports if wanted in (one.get("name"), str(one.get("port")))), None)
        if wanted
        else (ports[0] if len(ports) == 1 else None)
    )
    if chosen is None:
        raise status.service_unavailable(f"no service port {wanted!r} found for service {name!r}")
    slices: list[k8s.EndpointSlice] = await call.core.lister.list(
        "discovery.k8s.io", "endpointslices", call.info.namespace
    )
    for one in slices:
        if meta.labels(one).get("kubernetes.io/service-name") != name:
            continue
        number = next(
            (p.get("port") for p in one.get("ports") or [] if (p.get("name") or "") == (chosen.get("name") or "")), None
        )
        ready = [e for e in one.get("endpoints") or [] if get_in(e, "conditions", "ready", default=True)]
        if number and ready:
            endpoint = call.core.rng.choice(ready)
            return await _forward(
                call, Location(scheme, endpoint["addresses"][0], int(number), _target(call)), kubelet=False
            )
    raise status.service_unavailable(f'no endpoints available for service "{name}"')
