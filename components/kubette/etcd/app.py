"""Wiring: opens the data directory, builds every part, starts the tasks, listens; runs until cancelled."""

import asyncio
import contextlib
import gc
import ssl
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.cli.flags import FlagError
from kubette.component_base.crypto import tls
from kubette.component_base.http.http2 import Settings
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.node import notify
from kubette.component_base.run import StartupError
from kubette.etcd import announcements, bootstrap, compactor, housekeeping, memory_lock, shutdown, tls_contexts
from kubette.etcd.member import jwt_tokens
from kubette.etcd.member.callers import Credentials
from kubette.etcd.member.limits import REQUEST_OVERHEAD_BYTES, Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.options.config import Config, Tls
from kubette.etcd.peers import peer_snapshots, version_monitor
from kubette.etcd.peers.corruption import Checker
from kubette.etcd.peers.snapshot_transfer import Arrivals
from kubette.etcd.peers.transport import Transport
from kubette.etcd.peers.version_monitor import VersionMonitor
from kubette.etcd.services import metrics, network_metrics, origin, pprof
from kubette.etcd.services.auth import Auth
from kubette.etcd.services.cluster import Cluster
from kubette.etcd.services.election import Election
from kubette.etcd.services.http import Health, Questions
from kubette.etcd.services.introspection import GrpcHealth, Reflection
from kubette.etcd.services.json_gateway import JsonGateway, streams_body
from kubette.etcd.services.kv import KV
from kubette.etcd.services.lease import Lease
from kubette.etcd.services.lock import Lock
from kubette.etcd.services.maintenance import Maintenance
from kubette.etcd.services.session import Sessions
from kubette.etcd.services.timings import Timings
from kubette.etcd.services.v2_auth import V2Auth
from kubette.etcd.services.v2_keys import V2Keys
from kubette.etcd.services.v2_members import V2Members
from kubette.etcd.services.v2_users import V2Users
from kubette.etcd.services.watch import Watch
from kubette.etcd.serving import http1, listener
from kubette.etcd.serving.draining import ClientConnections
from kubette.etcd.serving.grpc import Call, GrpcHandler
from kubette.etcd.state import v2_apply
from kubette.etcd.storage import wal
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.pinned_disk import PinnedDisk
from kubette.etcd.version import is_before
from kubette.etcd_api import errors
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope, uninterrupted

log = logs.logger(__name__)
# The calls that a learner serves. The KV service decides for each request.
_BY_LEARNERS = (b"/etcdserverpb.KV/", b"/etcdserverpb.Maintenance/Status", b"/etcdserverpb.Maintenance/Snapshot")
CERTIFICATE_REFRESH_S = 10.0
DEFAULT_PING_MIN_S = 300.0  # grpc-go's default, which applies unless etcd sets a value
# Requests wait at most this long for the thread that writes a snapshot. Python's default is ten times as long.
THREAD_SWITCH_S = 0.0005


class MemberFailure(StartupError):
    """A member that has started cannot go on."""


async def serve(config: Config, version: str) -> None:
    """Run one member. Raises StartupError, also when the disk fails."""
    path = Path(config.data_dir, "member/snap/db")
    with PinnedDisk() as disk, contextlib.closing(DatabaseFile(path, disk)) as database:
        database.fsyncs = config.fsync
        await _serve(config, version, disk, database)


async def _serve(config: Config, version: str, disk: PinnedDisk, database: DatabaseFile) -> None:
    sys.setswitchinterval(THREAD_SWITCH_S)
    if config.memory_lock:
        memory_lock.lock_all()
    config = replace(
        config,
        client_tls=tls_contexts.prepare(
            config.client_tls, "client", config.data_dir, config.listen_client_urls, config.certificate_years
        ),
        peer_tls=tls_contexts.prepare(
            config.peer_tls, "peer", config.data_dir, config.listen_peer_urls, config.certificate_years
        ),
    )
    peer_server = tls_contexts.server_context(config.peer_tls)
    peer_client = tls_contexts.client_context(config.peer_tls)
    announcements.starting(config, version)
    with _uncollected():
        booted = await bootstrap.open_member(config, peer_client, version, disk, database)
    announcements.started(booted.member_id, booted.cluster_id, booted.node.committed, not booted.fresh)
    limits = Limits(
        max_request_bytes=config.max_request_bytes,
        max_txn_ops=config.max_txn_ops,
        quota_bytes=config.quota_bytes,
        snapshot_count=config.snapshot_count,
        catch_up_entries=config.catch_up_entries,
        max_snapshots=config.max_snapshots,
        token_ttl_s=config.token_ttl_s,
        request_timeout_s=5.0 + 2 * config.election_s,
        slow_apply_s=config.slow_apply_s,
    )
    server = Server(
        booted.member_id,
        booted.cluster_id,
        booted.state,
        booted.snap_directory,
        limits,
        SYSTEM_CLOCK,
        config.election_s,
        disk,
        database=database,
    )
    try:
        server.callers.jwt = jwt_tokens.parse(config.auth_token, SYSTEM_CLOCK)
    except FlagError as error:
        raise StartupError(str(error)) from None
    async with Scope() as scope:
        timeouts = (config.peer_read_timeout_s, config.peer_write_timeout_s, config.peer_dial_timeout_s)
        arrivals = Arrivals(booted.snap_directory, SYSTEM_CLOCK.monotonic, disk)
        versions = VersionMonitor(
            server, version, lambda member: version_monitor.ask(member, peer_client), booted.seeds
        )
        peers = Transport(server, versions, config.advertise_peer_urls, peer_client, scope, arrivals, *timeouts)
        checker = Checker(server, peer_client)
        raft = RaftLoop(booted.node, booted.wal, server, peers.send, config.heartbeat_s)
        server.attach(raft)
        server.on_members_changed.append(peers.update)
        for member in booted.seeds:
            peers.add_seed(member)
        peers.update()
        services = _Services(config, versions, server, peers)
        connections = ClientConnections()
        async with contextlib.AsyncExitStack() as stack:
            try:
                members = _Port(peer_server, config.peer_tls, "peer", scope, config)
                for url in config.listen_peer_urls:
                    await members.listen(
                        stack, url, None, services.handle_peer, lambda path: path == peer_snapshots.PATH
                    )
                    announcements.serving_members(url)
                if config.initial_corrupt_check:
                    await checker.initial()
                _start(scope, config, versions, booted, server, raft, peers, services, checker)
                pairs = [(peer_server, config.peer_tls), (peer_client, tls_contexts.when_calling(config.peer_tls))]
                await _run(stack, scope, config, server, services, pairs, connections)
            except BaseException as cause:
                with announcements.closing(config):
                    if isinstance(cause, asyncio.CancelledError):
                        # As upstream, a second signal changes nothing.
                        with contextlib.suppress(asyncio.CancelledError):
                            await uninterrupted(shutdown.run(server, peers, connections, config))
                    await stack.aclose()
                    await scope.cancel()
                    # The log's lock keeps other programs off the directory until the database is complete. A thread
                    # writes it, and would go on with closed files if a second signal ended this wait.
                    with contextlib.suppress(asyncio.CancelledError):
                        await uninterrupted(server.snapshots.flush())
                    raft.close()
                raise


@contextlib.contextmanager
def _uncollected() -> Iterator[None]:
    """Hide what the block creates from the garbage collector, which would walk a large index many times in vain."""
    gc.collect()  # Otherwise the garbage of the imports would stay for good.
    gc.disable()
    try:
        yield
        gc.freeze()
    finally:
        gc.enable()


class _Port:
    """The listeners for either clients or peers, with their TLS and their checks of client certificates."""

    def __init__(self, context: ssl.SSLContext | None, files: Tls, endpoint: str, scope: Scope, config: Config) -> None:
        self._context = context
        if context is not None:
            tls_contexts.tell_failures(context, endpoint)
        self._scope = scope
        self._config = config
        verifier = tls_contexts.ClientVerifier(files, endpoint, check_address=endpoint == "peer")
        self._verifier = verifier if verifier.is_needed else None

    async def listen(
        self,
        stack: contextlib.AsyncExitStack,
        url: str,
        grpc: GrpcHandler | None,
        http: http1.Handler | None,
        streams_body: Callable[[str], bool] = lambda _: False,
        connections: ClientConnections | None = None,
    ) -> asyncio.Server:
        """Listen on a URL while the stack is open. A client port has `connections`, and is not served yet."""
        server = await listener.listen(
            url,
            self._context,
            grpc,
            http,
            self._scope,
            streams_body=streams_body,
            gatekeeper=self._verifier if url.startswith(("https", "unixs")) else None,
            reuse_port=self._config.reuse_port,
            later=connections is not None,
            connections=connections,
            max_request_bytes=self._config.max_request_bytes,
        )
        stack.callback(server.close)
        return server

    async def listen_clients(
        self,
        stack: contextlib.AsyncExitStack,
        url: str,
        grpc: GrpcHandler | None,
        http: http1.Handler | None,
        connections: ClientConnections,
    ) -> None:
        """Open a client port without serving it yet. HTTP requests must pass the host name and origin checks."""
        if http is not None:
            http = origin.guarded(
                http,
                secure=url.startswith(("https", "unixs")),
                hosts=self._config.host_whitelist,
                origins=self._config.cors,
            )
        connections.listeners.append(await self.listen(stack, url, grpc, http, streams_body, connections))


class _Services:
    """The services of one server, and the routing of paths to them."""

    def __init__(self, config: Config, versions: VersionMonitor, server: Server, peers: Transport) -> None:
        version = versions.own
        self._peers = peers
        self._server = server
        self._cert_auth = config.client_tls.client_cert_auth
        self.registry = Registry()
        self.kv = KV(server)
        self.watch = Watch(server, config.progress_notify_s)
        metrics.register(self.registry, server, version, self.watch.statistics)
        metrics.register_features(self.registry, config.features)
        network_metrics.register_network(self.registry, server, peers)
        self.lease = Lease(server, peers.ask_leader)
        self._pprof = config.pprof
        self._timings = Timings(server)
        self.cluster = Cluster(server, config.token, peers.ask_leader, config.strict_reconfig, peers.active_s)
        self.maintenance = Maintenance(server, version)
        sessions = Sessions(server, self.kv, self.lease)
        self.health = Health(server, version, self.registry)
        self._questions = Questions(server, self.lease, self.cluster, versions)
        self.methods = {
            **self.kv.methods(),
            **({} if is_before(version, "3.7") else self.kv.methods_since_3_7()),
            **self.watch.methods(),
            **self.lease.methods(),
            **self.cluster.methods(),
            **self.maintenance.methods(),
            **Auth(server, config.bcrypt_cost).methods(),
            **Lock(sessions).methods(),
            **Election(server, sessions).methods(),
            **GrpcHealth().methods(),
            **Reflection(self._names).methods(),
        }

        rooms: list[JsonGateway | V2Keys | V2Members | V2Auth] = []
        if config.enable_grpc_gateway:
            login = tls_contexts.GatewayLogin(config.client_tls)
            login.refusal()  # Upstream's gateway connects at the start, so its log has the warning at once.
            rooms.append(JsonGateway(self.methods, self._admit, login.check))
        self._enables_v2 = config.enable_v2
        # Earlier kubettes served the v2 API unasked, and from 3.6 on no flag could open their data again.
        if config.enable_v2 or (config.keeps_v2_data and not is_before(version, "3.6")):
            users = V2Users(server, config.client_tls.client_cert_auth)
            rooms += [
                V2Keys(server, self.registry, users),
                V2Members(server, self.cluster, config.name, users, peers.appends),
                V2Auth(server, users),
            ]
        self._rooms = rooms

    def admit(self, call: Call) -> "asyncio.Future[None] | None":
        """Admit a gRPC call. This costs almost nothing if there are no users. Raises RpcError."""
        server = self._server
        if not server.lead and call.header(b"hasleader") == b"true":
            raise errors.error(errors.NO_LEADER)
        if not server.state.auth.enabled:
            return self._admit(call.path, "")
        token = call.header(b"token") or call.header(b"authorization")
        name = call.common_name if self._cert_auth else ""
        return self._admit(call.path, token.decode("latin-1"), name)

    def _admit(self, path: bytes, token: str, common_name: str = "") -> "asyncio.Future[None] | None":
        """Admit a call and identify its caller. The call must await any future returned (see Callers.identify)."""
        server = self._server
        if not path.startswith(_BY_LEARNERS) and server.is_learner:
            raise errors.error(errors.NOT_SUPPORTED_FOR_LEARNER)
        return server.callers.identify(Credentials(token, common_name)) if server.state.auth.enabled else None

    def _names(self) -> set[str]:
        """Return the names of the gRPC services."""
        return {path.decode().split("/")[1] for path in self.methods}

    async def handle_client(self, request: http1.Request) -> http1.Response:
        # All requests of a connection run in one task, so clear the previous request's credentials.
        self._server.callers.identify(Credentials())
        if self._pprof and (answer := await pprof.handle(request)) is not None:
            return answer
        if (answer := self._timings.handle(request)) is not None:
            return answer
        if request.path.startswith("/v2/") and not self._serves_v2():
            return await self.health.handle_client(request)
        for room in self._rooms:
            answer = await room.handle(request)
            if answer is not None:
                return answer
        return await self.health.handle_client(request)

    def _serves_v2(self) -> bool:
        return self._enables_v2 or v2_apply.has_custom_content(self._server.state.v2)

    async def handle_peer(self, request: http1.Request) -> http1.Response:
        answer = await self._questions.handle(request)
        return answer if answer is not None else await self._peers.handle(request)


def _start(
    scope: Scope,
    config: Config,
    versions: VersionMonitor,
    booted: bootstrap.Booted,
    server: Server,
    raft: RaftLoop,
    peers: Transport,
    services: _Services,
    checker: Checker,
) -> None:
    """Start everything that runs beside the requests."""
    scope.start(_drive(raft), name="raft")
    scope.start(raft.tick_forever(), name="tick")
    scope.start(peers.keep_links_alive(), name="links")
    scope.start(peers.probe(), name="probes")
    scope.start(server.leases.revoke_expired(), name="leases")
    scope.start(server.feed_watchers(), name="watchers")
    scope.start(services.watch.notify_progress(), name="progress")
    scope.start(housekeeping.run(server, services.watch, config.election_s), name="housekeeping")
    scope.start(server.publish(config.name, config.advertise_client_urls, versions.may_use_v3), name="publish")
    scope.start(versions.run(), name="cluster version")
    scope.start(_leave(server), name="removal")
    if config.compact_retention:
        scope.start(compactor.run(server, config), name="compactor")
    if config.corrupt_check_s:
        scope.start(checker.periodically(config.corrupt_check_s), name="corruption check")
    if config.compact_hash_check_s:
        scope.start(checker.at_compactions(config.compact_hash_check_s), name="compaction hash check")
    # What the log has committed is applied at once; then a single voter need not wait for an election timeout.
    raft.begin(config.election_ticks if config.tick_advance else 0)


async def _drive(raft: RaftLoop) -> None:
    """Run the Raft loop. Raises StartupError when the disk fails.

    A failed write is never retried, because a second fsync may succeed although the data is gone.
    """
    try:
        await raft.run()
    except wal.WalError as error:
        raise MemberFailure(f"failed to save Raft hard state and entries: {error}") from error
    except OSError as error:
        raise MemberFailure(f"failed to save Raft snapshot: {error}") from error


async def _leave(server: Server) -> None:
    """Wait until this member has been removed, and then raise MemberFailure."""
    await server.departure.wait()
    raise MemberFailure("the member has been permanently removed from the cluster")


async def _run(
    stack: contextlib.AsyncExitStack,
    scope: Scope,
    config: Config,
    server: Server,
    services: _Services,
    pairs: list[tuple[ssl.SSLContext | None, Tls]],
    connections: ClientConnections,
) -> None:
    client_context = tls_contexts.server_context(config.client_tls)
    if client_context is not None:
        # gRPC clients offer only h2. Clients that offer both (curl, browsers) want the HTTP APIs, which use HTTP/1.1.
        client_context.set_alpn_protocols(["http/1.1", "h2"])
    pairs.append((client_context, config.client_tls))
    scope.start(_follow_certificates(pairs), name="certificates")
    clients = _Port(client_context, config.client_tls, "client", scope, config)
    for url in config.listen_metrics_urls:
        await clients.listen(stack, url, None, services.health.handle)
    keepalive = config.keepalive
    settings = Settings(
        config.max_concurrent_streams,
        keepalive.min_time_s or DEFAULT_PING_MIN_S,
        keepalive.interval_s,
        keepalive.timeout_s,
    )
    handler = GrpcHandler(
        services.methods, config.max_request_bytes + REQUEST_OVERHEAD_BYTES, scope, services.admit, settings
    )
    network_metrics.register_grpc(services.registry, handler, config.slow_call_s, config.extensive_metrics)
    http = services.handle_client
    http_elsewhere = bool(config.listen_client_http_urls)
    for url in config.listen_client_urls:
        await clients.listen_clients(stack, url, handler, None if http_elsewhere else http, connections)
    for url in config.listen_client_http_urls:
        await clients.listen_clients(stack, url, None, http, connections)
    # Clients wait until the cluster knows this member's name and client URLs; by then it has everything that was
    # committed before.
    await _until(scope, server.published)
    for port in connections.listeners:
        await port.start_serving()
    log.info("ready to serve client requests")
    for url in config.listen_client_urls:
        announcements.serving_clients(url, "grpc" if http_elsewhere else "grpc+http")
    for url in config.listen_client_http_urls:
        announcements.serving_clients(url, "http")
    notify.ready()
    # The objects loaded so far live as long as the process, so the garbage collector can skip them.
    gc.collect()
    gc.freeze()
    await scope.wait()


async def _follow_certificates(contexts: Sequence[tuple[ssl.SSLContext | None, Tls]]) -> None:
    """Reload renewed certificates, so that new connections use them without a restart."""
    pairs = [
        tls.ReloadingPair(context, files.cert_file, files.key_file)
        for context, files in contexts
        if context is not None
    ]
    while pairs:
        await asyncio.sleep(CERTIFICATE_REFRESH_S)
        for pair in pairs:
            if pair.refresh():
                log.info("Loaded renewed certificates")


async def _until(scope: Scope, event: asyncio.Event) -> None:
    """Wait for `event`.

    If a task fails, its error is raised here. It must not be mistaken for a request to shut down, which makes a leader
    hand over.
    """
    waits = [scope.start(event.wait()), scope.start(scope.wait())]
    try:
        done, _ = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            await task
    finally:
        for task in waits:
            task.cancel()
