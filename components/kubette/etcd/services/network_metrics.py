"""`/metrics` of the network: calls of clients, and traffic with other members, in upstream's names."""

from collections.abc import Callable, Mapping

from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Histogram, Registry, Table
from kubette.etcd.member.server import Server
from kubette.etcd.peers.transport import Transport
from kubette.etcd.serving.grpc import Call, GrpcHandler
from kubette.etcd_api.errors import Code

log = logs.logger(__name__)
_KINDS = {
    b"Watch": "bidi_stream",
    b"LeaseKeepAlive": "bidi_stream",
    b"RangeStream": "server_stream",
    b"Snapshot": "server_stream",
    b"Observe": "server_stream",
}
# The counters per peer (see Transport.counts): name, help, label, count.
_BY_PEER = (
    ("etcd_network_peer_sent_bytes_total", "Bytes of Raft traffic to each other member.", "To", "sent"),
    ("etcd_network_peer_received_bytes_total", "Bytes of Raft traffic from each other member.", "From", "received"),
    (
        "etcd_network_peer_sent_failures_total",
        "Messages that could not be delivered to each other member.",
        "To",
        "send_failures",
    ),
    (
        "etcd_network_peer_received_failures_total",
        "Messages from each other member that could not be read.",
        "From",
        "receive_failures",
    ),
    (
        "etcd_network_snapshot_send_success",
        "Snapshots that were delivered to a member that had fallen behind.",
        "To",
        "snapshots_sent",
    ),
    ("etcd_network_snapshot_send_failures", "Snapshots that could not be delivered.", "To", "snapshots_failed"),
    (
        "etcd_network_snapshot_receive_success",
        "Snapshots that arrived whole from a leader.",
        "From",
        "snapshots_received",
    ),
    (
        "etcd_network_snapshot_receive_failures",
        "Snapshots from a leader that could not be taken in.",
        "From",
        "snapshots_broken_off",
    ),
    (
        "etcd_network_snapshot_send_inflights_total",
        "Snapshots that are on their way to another member.",
        "To",
        "snapshots_leaving",
    ),
    (
        "etcd_network_snapshot_receive_inflights_total",
        "Snapshots that are arriving now.",
        "From",
        "snapshots_arriving",
    ),
)


def register_network(registry: Registry, server: Server, peers: Transport) -> None:
    """Register the metrics for the traffic to and from peers."""
    for name, help_text, label, what in _BY_PEER:
        kind = "gauge" if "inflights" in name else "counter"
        registry.add(Table(name, help_text, (label,), kind, lambda what=what: peers.counts(what)))  # type: ignore[misc]
    for histogram in (peers.round_trip, peers.snapshots.sent, peers.snapshots.received):
        registry.add(histogram)
    own = f"{server.member_id:x}"
    pairs = ("Local", "Remote")
    tables: tuple[tuple[str, str, str, Callable[[], Mapping[tuple[str, ...], float]]], ...] = (
        (
            "etcd_network_known_peers",
            "1 for each member that this one knows of.",
            "gauge",
            lambda: {(own, f"{node:x}"): 1.0 for node in peers.active()},
        ),
        (
            "etcd_network_active_peers",
            "1 for each member that this one is connected to.",
            "gauge",
            lambda: {(own, f"{node:x}"): float(active) for node, active in peers.active().items()},
        ),
        (
            "etcd_network_disconnected_peers_total",
            "How often the connection to each other member was lost.",
            "counter",
            lambda: {(own, *peer): count for peer, count in peers.counts("disconnects").items()},
        ),
    )
    for name, help_text, kind, read in tables:
        registry.add(Table(name, help_text, pairs, kind, read))


def _kind(path: bytes) -> str:
    return _KINDS.get(path.rpartition(b"/")[2], "unary")


def register_grpc(registry: Registry, handler: GrpcHandler, slow_call_s: float, extensive: bool) -> None:
    """Register the client port's metrics, with durations if `extensive`. Log unary calls beyond `slow_call_s`."""
    seconds = Histogram(
        "grpc_server_handling_seconds",
        "Seconds from the start of a gRPC call to its end.",
        ("grpc_method", "grpc_service", "grpc_type"),
    )
    if extensive:
        registry.add(seconds)

    def observe(call: Call, code: int, took: float) -> None:
        if extensive:
            seconds.observe(took, *_labels(call.path))
        if took > slow_call_s and call.method.unary is not None:
            size = sum(map(len, call.messages))
            log.warning(
                "request stats",
                time_spent=f"{took:.6f}s",
                response_type=call.path.decode(),
                request_size=size,
                code=_code_name(code),
            )

    if extensive or slow_call_s > 0:
        handler.observe = observe

    _register_call_counts(registry, handler)


def _labels(path: bytes) -> tuple[str, str, str]:
    service, _, method = path.strip(b"/").rpartition(b"/")
    return method.decode(), service.decode(), _kind(path)


def _register_call_counts(registry: Registry, handler: GrpcHandler) -> None:
    def by_method(name: str, help_text: str, count: Callable[[bytes], int]) -> None:
        def read() -> dict[tuple[str, ...], float]:
            return {_labels(path): float(count(path)) for path in handler.started}

        registry.add(Table(name, help_text, ("grpc_method", "grpc_service", "grpc_type"), "counter", read))

    # Only the messages of streams are counted. A unary call has one request, and one response if it succeeds.
    def requests(path: bytes) -> int:
        return handler.started[path] if _kind(path) == "unary" else handler.received_messages.get(path, 0)

    def responses(path: bytes) -> int:
        return handler.handled.get((path, 0), 0) if _kind(path) == "unary" else handler.sent_messages.get(path, 0)

    def handled() -> dict[tuple[str, ...], float]:
        # As upstream, every series starts at zero. Dashboards subtract these from the started calls.
        counts: dict[tuple[str, ...], float] = {}
        names = {code: _code_name(code) for code in Code}
        for path in handler.started:
            labels = _labels(path)
            counts |= {(name, *labels): handler.handled.get((path, code), 0) for code, name in names.items()}
        return counts

    by_method("grpc_server_started_total", "gRPC calls that have begun.", handler.started.__getitem__)
    by_method("grpc_server_msg_received_total", "Messages that clients have sent in gRPC calls.", requests)
    by_method("grpc_server_msg_sent_total", "Messages that clients were sent in gRPC calls.", responses)
    registry.add(
        Table(
            "grpc_server_handled_total",
            "gRPC calls that have ended, by their status code.",
            ("grpc_code", "grpc_method", "grpc_service", "grpc_type"),
            "counter",
            handled,
        )
    )
    registry.add(
        Table(
            "etcd_server_client_requests_total",
            "Calls by the API version that their client announced.",
            ("type", "client_api_version"),
            "counter",
            lambda: {
                ("stream" if streams else "unary", version.decode("ascii", "replace") or "unknown"): float(count)
                for (version, streams), count in handler.clients.items()
            },
        )
    )
    received = "Bytes in the gRPC requests of clients."
    sent = "Bytes in the gRPC responses to clients."
    registry.function(
        "etcd_network_client_grpc_received_bytes_total", received, lambda: float(handler.received_bytes), "counter"
    )
    registry.function("etcd_network_client_grpc_sent_bytes_total", sent, lambda: float(handler.sent_bytes), "counter")


def _code_name(code: int) -> str:
    return (
        "OK"
        if code == Code.OK
        else "".join(word.capitalize() for word in Code(code).name.split("_")).replace("Cancelled", "Canceled")
    )
