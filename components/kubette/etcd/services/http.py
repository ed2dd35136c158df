"""Serves `/health`, `/livez`, `/readyz`, `/version` and `/metrics` over HTTP/1.1 on the client and metrics ports. It
also serves the requests of other members that are not Raft messages.
"""

import asyncio
import json
from urllib.parse import parse_qs

from google.protobuf.message import DecodeError

from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Registry
from kubette.etcd import version
from kubette.etcd.member.server import Server
from kubette.etcd.mvcc.store import CompactedError, FutureRevisionError
from kubette.etcd.peers import peer_errors
from kubette.etcd.peers.version_monitor import VersionMonitor
from kubette.etcd.services import variables
from kubette.etcd.services.cluster import Cluster
from kubette.etcd.services.lease import Lease
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.state import membership
from kubette.etcd.storage import storage_version
from kubette.etcd.wire import bytes_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import Code, RpcError
from kubette.etcd_api.lease_pb2 import LeaseInternalRequest

log = logs.logger(__name__)
_JSON = {"Content-Type": "application/json"}
_PROTOBUF = {"Content-Type": "application/protobuf"}
_METRICS = {"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
_TEXT = {"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"}
# The checks of each endpoint.
_CHECKS = {
    "livez": ("serializable_read",),
    "readyz": ("data_corruption", "serializable_read", "linearizable_read", "non_learner"),
}

_PROMOTE = "/members/promote/"
_QUESTIONS = {
    "/leases": "POST",
    "/leases/internal": "POST",
    _PROMOTE: "POST",
    "/members/hashkv": "GET",
    "/version": "GET",
    "/downgrade/enabled": "GET",
}


def _versions(server: Server, own: str, cluster: str) -> Response:
    said = {"etcdserver": own, "etcdcluster": cluster or "not_decided"}
    if not version.is_before(own, storage_version.text(storage_version.FIRST_MARKED)):
        said["storage"] = server.storage_version(own)
    return Response(body=json.dumps(said, separators=(",", ":")).encode(), headers=_JSON)


def _get_only() -> Response:
    return Response(405, b"Method Not Allowed\n", {"Allow": "GET", **_TEXT})


class Health:
    """Serves a member's health, version and metrics."""

    def __init__(self, server: Server, version: str, registry: Registry) -> None:
        self._server = server
        self._version = version
        self._registry = registry
        self._succeeded = registry.counter(
            "etcd_server_health_success", "Requests for /health that found the member healthy."
        )
        self._failed = registry.counter("etcd_server_health_failures", "Requests for /health that found a problem.")
        self._result = registry.gauge(
            "etcd_server_healthcheck",
            "1 if a check of /livez or /readyz passed last time, and 0 if it failed.",
            ("type", "name"),
        )
        self._results = registry.counter(
            "etcd_server_healthchecks_total",
            "How often each check of /livez and /readyz has passed and failed.",
            ("type", "name", "status"),
        )
        self._scrapes = registry.counter(
            "promhttp_metric_handler_requests_total", "Requests for /metrics that have been served.", ("code",)
        )
        for code in ("200", "500", "503"):
            self._scrapes.inc(code, by=0)
        # A scrape is rendered without yielding, so it is always the only one in flight.
        registry.function(
            "promhttp_metric_handler_requests_in_flight", "Requests for /metrics that are under way.", lambda: 1.0
        )

    async def handle(self, request: Request) -> Response:
        """Serve the metrics and health paths, which `--listen-metrics-urls` also expose."""
        if request.path == "/metrics":  # with any HTTP method
            body = self._registry.render().encode()
            self._scrapes.inc("200")
            return Response(body=body, headers=dict(_METRICS))
        endpoint, _, check = request.path[1:].partition("/")
        known = _CHECKS.get(endpoint, ())
        if request.path != "/health" and (not known or (check and check not in known)):
            return Response(404, b"404 page not found\n", dict(_TEXT))
        if request.method != "GET":
            return _get_only()
        query = parse_qs(request.query, keep_blank_values=True)
        if not known:
            return await self._health(query)
        names = [check] if check else [name for name in known if name not in query.get("exclude", ())]
        return await self._checks(endpoint, names, "verbose" in query)

    async def handle_client(self, request: Request) -> Response:
        """Serve `/version` and `/debug/vars` as well as the metrics and health paths."""
        if request.path not in ("/version", variables.PATH):
            return await self.handle(request)
        if request.method != "GET":
            return _get_only()
        if request.path == variables.PATH:
            return variables.response(self._server.node)
        return _versions(self._server, self._version, self._server.state.membership.version)

    async def _health(self, query: dict[str, list[str]]) -> Response:
        excluded = query.get("exclude", [])
        reason = ""
        for kind, member in self._server.state.alarms:
            name = pb.AlarmType.Name(kind)  # type: ignore[arg-type]
            if name not in excluded:
                reason = f"ALARM {name}"
                log.warning("serving /health false due to an alarm", alarm=f"memberID:{member} alarm:{name} ")
        serializable = query.get("serializable", [""])[0] == "true"
        if not reason and not serializable:
            if not self._server.lead:
                reason = "RAFT NO LEADER"
                log.warning("serving /health false; no leader")
            elif failure := await self._read_failure():
                reason = f"RANGE ERROR:{failure}"
                log.warning("serving /health false; Range fails", err=failure)
        (self._failed if reason else self._succeeded).inc()
        body = json.dumps({"health": "false" if reason else "true", "reason": reason}, separators=(",", ":")).encode()
        if reason:
            log.warning("/health error", output=body.decode(), status_code=503)
            return Response(503, body + b"\n", dict(_TEXT))
        return Response(body=body)

    async def _read_failure(self) -> str:
        """Try a linearizable read, and return its error message, or an empty string if it succeeds."""
        try:
            await self._server.linearizable()
        except RpcError as error:
            return error.message
        return ""

    async def _check(self, name: str) -> str:
        if name == "data_corruption":
            return "alarm activated: CORRUPT" if self._server.state.has_alarm(pb.CORRUPT) else ""
        if name == "linearizable_read":
            return await self._read_failure()
        if name == "non_learner":
            return "not supported for learner" if self._server.is_learner else ""
        return ""

    async def _checks(self, endpoint: str, names: list[str], verbose: bool) -> Response:
        lines = ""
        failed = False
        for name in names:
            reason = await self._check(name)
            failed |= bool(reason)
            lines += f"[-]{name} failed: {reason}\n" if reason else f"[+]{name} ok\n"
            self._result.set(0.0 if reason else 1.0, endpoint, name)
            self._results.inc(endpoint, name, "error" if reason else "success")
        if failed:
            log.warning("Health check error", path=f"/{endpoint}", reason=lines, status_code=503)
            return Response(503, f"{lines}\n".encode(), dict(_TEXT))
        return Response(body=((lines if verbose else "") + "ok\n").encode(), headers=dict(_TEXT))


class Questions:
    """Serves peer requests outside Raft: hashes, and lease renewals and learner promotions, which need the leader."""

    def __init__(self, server: Server, lease: Lease, cluster: Cluster, versions: VersionMonitor) -> None:
        self._server = server
        self._lease = lease
        self._cluster = cluster
        self._versions = versions

    async def handle(self, request: Request) -> Response | None:
        """Handle a peer's request. Return None if the path belongs to another handler."""
        try:
            return await self._handle(request)
        except (DecodeError, ValueError):
            return Response(400, b"error unmarshalling request\n")
        except RpcError as error:
            status = {Code.NOT_FOUND: 404, Code.UNAVAILABLE: 503}.get(error.code, 412)
            return Response(status, peer_errors.told(error).encode() + b"\n")

    async def _handle(self, request: Request) -> Response | None:
        path = request.path
        allowed = _QUESTIONS.get(_PROMOTE if path.startswith(_PROMOTE) else path)
        if allowed is None:
            return None
        if request.method != allowed:
            return Response(405, b"Method Not Allowed\n", {"Allow": allowed})
        if path == "/leases":
            renewal = pb.LeaseKeepAliveRequest.FromString(request.body)
            ttl = await self._lease.renew_as_leader(renewal.ID)
            if not ttl:
                raise errors.error(errors.LEASE_NOT_FOUND)
            return Response(
                body=pb.LeaseKeepAliveResponse(ID=renewal.ID, TTL=ttl).SerializeToString(), headers=_PROTOBUF
            )
        if path == "/leases/internal":
            asked = LeaseInternalRequest.FromString(request.body).LeaseTimeToLiveRequest
            await self._server.linearizable()
            found = self._lease.time_to_live_as_leader(asked)
            if not found:
                raise errors.error(errors.LEASE_NOT_FOUND)
            # Include an empty header, which upstream's members fill in.
            return Response(body=bytes_field(1, bytes_field(1, b"") + found), headers=_PROTOBUF)
        if path.startswith(_PROMOTE):
            if not (member := path.removeprefix(_PROMOTE)).isdecimal():
                return Response(404, f"member {member} not found in cluster\n".encode())
            if not self._server.is_leader:
                return Response(503, b"etcdserver: not leader")
            await self._cluster.promote_as_leader(int(member))
            return Response(body=membership.list_json(self._server.state.membership.sorted()), headers=_JSON)
        if path == "/downgrade/enabled":
            await self._server.linearizable()
            return Response(body=b"true" if self._server.state.downgrade else b"false", headers=_TEXT)
        if path == "/members/hashkv":
            return await self._hash_kv(request)
        return _versions(self._server, self._versions.own, self._versions.joining())

    async def _hash_kv(self, request: Request) -> Response:
        """Serve a peer's HashKV request in upstream's format, with the revision in the body and errors as text."""
        store = self._server.state.store
        server = self._server
        known = f"{server.cluster_id:x}"
        if request.headers.get("x-etcd-cluster-id", known) != known:
            return Response(412, f"mismatch cluster ID\n{request.headers['x-etcd-cluster-id']} got {known}\n".encode())
        try:
            at = int(json.loads(request.body or b"{}").get("revision", 0))
        except (ValueError, AttributeError, TypeError):
            return Response(400, b"error unmarshalling request\n")
        try:
            header = {
                "cluster_id": server.cluster_id,
                "member_id": server.member_id,
                "revision": store.current,
                "raft_term": server.term,
            }
            body = {"header": header, "compact_revision": store.compacted, "hash_revision": at or store.current}
            body["hash"] = await asyncio.to_thread(store.hashing(at))
        except CompactedError:
            return Response(400, b"mvcc: required revision has been compacted\n")
        except FutureRevisionError:
            return Response(400, b"mvcc: required revision is a future revision\n")
        return Response(body=json.dumps(body).encode(), headers={**_JSON, "X-Etcd-Cluster-ID": known})
