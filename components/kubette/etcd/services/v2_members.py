"""`/v2/members`, `/v2/machines`, `/v2/stats/*`: what the v2 client asks about the cluster."""

from kubette.component_base.cli.flags import format_duration
from kubette.etcd.member.server import Server
from kubette.etcd.peers.append_traffic import AppendTraffic
from kubette.etcd.services import v2_http
from kubette.etcd.services.cluster import Cluster
from kubette.etcd.services.v2_http import answer, not_allowed, refusal
from kubette.etcd.services.v2_users import V2Users
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.state.membership import Member
from kubette.etcd.state.v2_store import time_text
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError
from kubette.program_options.etcd import url_rules

_MEMBERS = "/v2/members"
_METHODS = ("GET", "POST", "DELETE", "PUT")
_CONFLICTS = (errors.MEMBER_EXIST[1], errors.PEER_URL_EXIST[1])
# The v2 API's own words for refusals that the v3 API words differently.
_WORDS = {
    errors.MEMBER_EXIST[1]: "membership: ID exists",
    errors.PEER_URL_EXIST[1]: "membership: peerURL exists",
}


class V2Members:
    """Serves the v2 API's members, machines and statistics."""

    def __init__(self, server: Server, cluster: Cluster, name: str, users: V2Users, appends: AppendTraffic) -> None:
        self._server = server
        self._users = users
        self._cluster = cluster
        self._name = name
        self._appends = appends
        self._started = server.clock.wall()

    async def handle(self, request: Request) -> Response | None:
        """Handle a v2 members, machines or stats request. Return None if the path belongs to another handler."""
        path = request.path.rstrip("/")
        if path == _MEMBERS or path.startswith(_MEMBERS + "/"):
            response = await self._members(request, path[len(_MEMBERS) + 1 :])
            response.headers.setdefault("X-Etcd-Cluster-Id", f"{self._server.cluster_id:x}")
            return response
        if path == "/v2/machines":
            urls = [url for member in self._server.state.membership.sorted() for url in member.client_urls]
            return (
                Response(body=", ".join(sorted(urls)).encode())
                if request.method in ("GET", "HEAD")
                else not_allowed("GET", "HEAD")
            )
        if path in ("/v2/stats/self", "/v2/stats/leader", "/v2/stats/store"):
            return self._stats(path.removeprefix("/v2/stats/")) if request.method == "GET" else not_allowed("GET")
        return None

    async def _members(self, request: Request, which: str) -> Response:
        if request.method not in _METHODS:
            return not_allowed(*_METHODS)
        if request.method == "GET":
            return self._show(which)
        if not await self._users.is_root(request):
            return refusal(401, "Insufficient credentials")
        if request.method == "POST" and not which:
            return await self._add(request)
        if request.method in ("DELETE", "PUT") and which:
            return await self._change(request, which)
        return not_allowed(*_METHODS)

    def _show(self, which: str) -> Response:
        members = self._server.state.membership
        if not which:
            return answer(200, {"members": [_document(member) for member in members.sorted()]})
        if which != "leader":
            return refusal(404, "Not found")
        leader = members.members.get(self._server.lead)
        return refusal(503, "During election") if leader is None else answer(200, _document(leader))

    async def _add(self, request: Request) -> Response:
        urls, refused = _peer_urls(request)
        if refused is not None:
            return refused
        try:
            body = await self._cluster.add(pb.MemberAddRequest(peerURLs=urls).SerializeToString())
        except RpcError as error:
            return _failure(error)
        added = pb.MemberAddResponse.FromString(body).member
        return answer(201, _document(self._server.state.membership.members[added.ID]))

    async def _change(self, request: Request, which: str) -> Response:
        try:
            member = int(which, 16)
        except ValueError:
            return refusal(404, f"No such member: {which}")
        try:
            if request.method == "DELETE":
                if member in self._server.state.membership.removed:
                    return refusal(410, f"Member permanently removed: {member:x}")
                await self._cluster.remove(pb.MemberRemoveRequest(ID=member).SerializeToString())
            else:
                urls, refused = _peer_urls(request)
                if refused is not None:
                    return refused
                await self._cluster.update(pb.MemberUpdateRequest(ID=member, peerURLs=urls).SerializeToString())
        except RpcError as error:
            return _failure(error, f"No such member: {member:x}")
        return Response(204)

    def _stats(self, which: str) -> Response:
        server = self._server
        if which == "store":
            return answer(200, {**server.state.v2.stats, "watchers": server.state.v2.watcher_count}, newline=False)
        if which == "self":
            return answer(200, self._own_statistics(), newline=False)
        if not server.is_leader:
            return refusal(403, "not current leader")
        others = [member.id for member in server.state.membership.sorted() if member.id != server.member_id]
        followers = {f"{member:x}": self._appends.followers[member].document for member in others}
        return answer(200, {"leader": f"{server.member_id:x}", "followers": followers}, newline=False)

    def _own_statistics(self) -> dict[str, object]:
        server = self._server
        now = self._server.clock.monotonic()
        document: dict[str, object] = {
            "name": self._name,
            "id": f"{server.member_id:x}",
            "state": "StateLeader" if server.is_leader else "StateFollower",
            "startTime": _time(self._started),
            "leaderInfo": {
                "leader": f"{server.lead:x}",
                "uptime": format_duration(server.clock.wall() - server.led_since),
                "startTime": _time(server.led_since),
            },
        }
        for direction, flow in (("recv", self._appends.received), ("send", self._appends.sent)):
            document[f"{direction}AppendRequestCnt"] = flow.count
            appends, size = flow.rates(now)
            if appends:
                document |= {f"{direction}PkgRate": appends, f"{direction}BandwidthRate": size}
        return document


def _time(seconds: float) -> str:
    return time_text(int(seconds * 1e6) * 1000)


def _document(member: Member) -> dict[str, object]:
    return {
        "id": f"{member.id:x}",
        "name": member.name,
        "peerURLs": list(member.peer_urls),
        "clientURLs": list(member.client_urls),
    }


def _peer_urls(request: Request) -> tuple[list[str], Response | None]:
    """Return the peer URLs in a request's body, or an error response if they are invalid."""
    kind = request.headers.get("content-type", "").split(";")[0].strip().lower()
    if kind != "application/json":
        return [], refusal(415, f"Bad Content-Type {kind}, accept application/json")
    try:
        body = v2_http.body_of(request)
    except ValueError:
        return [], refusal(400, "invalid request body")
    urls = body.get("peerURLs") if isinstance(body, dict) else None
    try:
        if not isinstance(urls, list) or not all(isinstance(url, str) for url in urls):
            raise ValueError("no valid URLs given")
        return list(url_rules.checked(urls)), None
    except ValueError as error:
        return [], refusal(400, str(error))


def _failure(error: RpcError, not_found: str = "") -> Response:
    if error.message in _CONFLICTS:
        return refusal(409, _WORDS[error.message])
    if error.message == errors.MEMBER_NOT_FOUND[1] and not_found:
        return refusal(404, not_found)
    return refusal(500, "Internal Server Error")
