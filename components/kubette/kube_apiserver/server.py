"""One handler for every request: what upstream's chain of filters does, in one readable function.

A router of hundreds of routes is not needed: the path says what is asked for (`request_info`), a table says how it is
done. The order is upstream's: request info, deadline, authentication, impersonation, limits, authorization, verb; every
failure becomes a Status.
"""

import asyncio
import functools
import math
import traceback
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import cast

from aiohttp import web

from kubette.apimachinery import names, request_info, status
from kubette.apimachinery.request_info import RequestInfo
from kubette.apimachinery.status import ApiError
from kubette.component_base import logs
from kubette.component_base.cli import flags
from kubette.component_base.http import http2_requests
from kubette.component_base.monitoring.metrics import Table
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver import deprecation, long_responses
from kubette.kube_apiserver.audit import auditor as audit
from kubette.kube_apiserver.audit.trail import UNRECORDED, Trail
from kubette.kube_apiserver.auth import request_selectors
from kubette.kube_apiserver.auth.interfaces import (
    ALL_UNAUTHENTICATED,
    ANONYMOUS,
    PRIVILEGED_GROUP,
    Authenticator,
    AuthzAttributes,
    UserInfo,
)
from kubette.kube_apiserver.batch import ALONE, Batch
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.core import Call, Core
from kubette.kube_apiserver.extensions.copies import reminder
from kubette.kube_apiserver.extensions.custom_resources.serving import Serving
from kubette.kube_apiserver.filters import answer, authentication, negotiation
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.filters.in_flight import RETRY_AFTER_S, InFlight
from kubette.kube_apiserver.filters.long_running import LONG_SUBRESOURCES, LongRunning
from kubette.kube_apiserver.flow_control.gate import Class, Gate
from kubette.kube_apiserver.non_resources import NonResources
from kubette.kube_apiserver.recent_requests import Entry, RecentRequests
from kubette.kube_apiserver.request_metrics import COUNTED_PATHS, RequestMetrics
from kubette.kube_apiserver.storage import store
from kubette.kube_apiserver.storage.record import Unreadable
from kubette.kube_apiserver.verbs import create, delete, deletecollection, get, patch, update, watch
from kubette.kube_apiserver.verbs import list as list_verb
from kubette.stdx.go_quoting import quoted

log = logs.logger(__name__)

Handler = Callable[[Call], Awaitable[Answer | web.StreamResponse]]

VERBS: dict[str, Handler] = {
    "create": create.handle,
    "delete": delete.handle,
    "deletecollection": deletecollection.handle,
    "get": get.handle,
    "list": list_verb.handle,
    "patch": patch.handle,
    "update": update.handle,
    "watch": watch.handle,
}
AUDIT_ID_MAX = 64  # characters of an id that the client chose
NOBODY = UserInfo("")
READ_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
# how much of its time a request may wait for a seat
QUEUE_SHARE = 0.25
QUEUE_S_MAX = 60.0


@dataclass(slots=True)
class _Progress:
    """The state that the stages of a request collect for its response and its metrics."""

    audit_id: str
    trail: Trail = UNRECORDED
    warnings: list[str] = field(default_factory=list)
    classified: Mapping[str, str] | None = None  # the headers that name its FlowSchema and priority level
    queued_s: float = 0.0
    batch: Batch = ALONE
    is_refused: bool = False
    recorded: Entry | None = None
    is_long_running: bool = False
    call: Call | None = None  # once it has reached the handler of a resource
    deadline: float | None = None  # in the event loop's time
    leave_seat: Callable[[], None] | None = None  # set if it keeps its seat while the response is sent

    def refuse(self, retry_after_s: int) -> Answer:
        self.is_refused = True
        return answer.refusal(retry_after_s)


class Server:
    """Takes each request through the filters to its verb. `handle` is aiohttp's raw handler."""

    def __init__(
        self,
        core: Core,
        authenticator: Authenticator,
        subresources: Mapping[tuple[str, str, str], Handler],
        others: NonResources,
        custom: Serving | None,
        gate: Gate | None,
        recent: RecentRequests,
        copy_name: str,
    ) -> None:
        self._copy_name = copy_name  # It is empty unless the cluster is a copy of another one.
        self._recent = recent
        self._custom = custom
        self._gate = gate
        self._core = core
        self._authenticator = authenticator
        self._subresources = subresources
        self._others = others
        options = core.config.options
        self._in_flight = InFlight(options.max_requests_inflight, options.max_mutating_requests_inflight)
        self._deadline_s = options.request_timeout
        self._long_running = LongRunning()
        self._metrics = RequestMetrics(core.metrics, core.catalogue)
        core.metrics.add(
            Table(
                "apiserver_current_inflight_requests",
                "[STABLE] The most reads and writes that were worked on at once during the past second.",
                ("request_kind",),
                "gauge",
                self._peaks,
            )
        )

    def _peaks(self) -> Mapping[tuple[str, ...], float]:
        since = self._core.clock.monotonic() - 1.0
        return {("mutating",): self._in_flight.peak(True, since), ("readOnly",): self._in_flight.peak(False, since)}

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer one request, whatever happens."""
        request = _as_text(request)
        expected = request.headers.get("Expect")
        if expected and "100-continue" not in expected.lower() and request.version.major == 1:
            refusal = web.Response(status=417)
            refusal.force_close()
            return refusal
        progress = _Progress(request.headers.get("Audit-Id", "")[:AUDIT_ID_MAX] or self._core.new_uid())
        try:
            response = await self._respond(request, progress)
            if progress.leave_seat is None:
                return response
            return await long_responses.send(request, cast(web.Response, response), progress.deadline)
        finally:
            if progress.leave_seat is not None:
                progress.leave_seat()

    async def _respond(self, request: web.BaseRequest, progress: _Progress) -> web.StreamResponse:
        """Return the response to a request or to its failure, and record it in the audit log and the metrics."""
        core = self._core
        audit_id = progress.audit_id
        started = core.clock.monotonic()
        info = request_info.resolve(request.method, request.rel_url.raw_path, request.query)
        if self._copy_name:  # This comes before every filter, so that a refusal has the warning too.
            is_write = request.method not in READ_METHODS
            if reminder.is_due(is_write, request.headers.get("Kubectl-Command", "")):
                progress.warnings.append(reminder.text(self._copy_name))
        try:
            result = await self._serve(request, info, progress)
        except ApiError as error:
            result = answer.error(error)
        except EtcdError as error:
            result = answer.error(store.translate(error))
        except asyncio.CancelledError:
            audit.of(request).completed()
            raise
        except ConnectionError:
            # The client disconnected during a write. Its reader would cancel us a moment later anyway, so this is not
            # logged as a failure.
            audit.of(request).completed()
            raise asyncio.CancelledError from None
        except Exception as error:
            # This is a bug. Send a Status, log where it happened, and keep serving (upstream's WithPanicRecovery).
            log.error("Recovered from a panic", err=error, method=request.method, path=info.path)
            traceback.print_exception(error)
            result = answer.error(
                ApiError(500, "InternalError", "This request caused apiserver to panic. Look in the logs for details.")
            )
            audit.of(request).panicked(error)
        code = result.status
        if progress.recorded is not None:
            progress.recorded.code = code
        trail = audit.of(request)
        if isinstance(result, Answer):
            trail.answered(result)
        trail.completed()
        await trail.wait_sent()
        if isinstance(result, Answer):
            result.headers.update(progress.classified or ())
            # Responses with their own format (keys, OpenAPI) keep it.
            if (code >= 400 or info.path.startswith("/api")) and answer.is_read_by_people(request):
                result = answer.indented(result)
            result = answer.response(
                result, request, audit_id, progress.warnings, is_compressed=core.features["APIResponseCompression"]
            )
            size = len(cast(bytes, result.body))
        else:
            size = result.body_length
        # As upstream, a request that authentication or authorization has turned away is not counted.
        if progress.is_refused:
            self._metrics.count(info, request, code)
        elif progress.call is not None or (info.path in COUNTED_PATHS and code not in (401, 403)):
            waited_s = progress.queued_s + (progress.call.webhooks_s if progress.call else 0.0)
            self._metrics.observe(info, request, code, core.clock.monotonic() - started, waited_s, size)
        return result

    async def _serve(
        self, request: web.BaseRequest, info: RequestInfo, progress: _Progress
    ) -> Answer | web.StreamResponse:
        core = self._core
        audit_id = progress.audit_id
        long_running = progress.is_long_running = is_long_running(info)
        received = core.clock.wall()
        began = core.clock.monotonic()
        try:
            user = await authentication.authenticate(self._authenticator, request)
        except ApiError as error:
            self._limit_stranger(request)
            core.auditor.begin(
                request, attributes(request, info, NOBODY), audit_id, received, True, is_known=False
            ).unauthenticated(request, error)
            raise
        if user.name == ANONYMOUS or ALL_UNAUTHENTICATED in user.groups:
            self._limit_stranger(request)
        attrs = attributes(request, info, user)
        trail = progress.trail = core.auditor.begin(request, attrs, audit_id, received, long_running)
        trail.took("authentication", core.clock.monotonic() - began)
        if not await trail.wait_sent():
            raise trail.rejection()
        if authentication.is_impersonating(request):
            wanted, constraint = await authentication.impersonate(core.authorizer, request, attrs, core.release.minor)
            attrs = attributes(request, info, wanted)
            trail.impersonated(wanted, constraint)
        progress.recorded = self._recent.begin(attrs, request.headers.get("User-Agent", ""))
        if long_running:
            if info.verb == "watch" and self._gate is not None:
                progress.classified = self._gate.classify(attrs).headers
            request[answer.STREAM_HEADERS] = {
                "Audit-Id": audit_id,
                "Cache-Control": "no-cache, private",
                **(progress.classified or {}),
            }
            self._long_running.enter(user.name)  # Count the real user, who could impersonate any number of others.
            try:
                return await self._authorized(request, info, attrs, progress)
            finally:
                self._long_running.leave(user.name)
        deadline_s = self._deadline_of(request.query)
        kind = None
        if self._gate is not None:
            kind = self._gate.classify(attrs)
            progress.classified = kind.headers
            if retry_after_s := self._gate.maybe_refuse(kind, attrs):
                return progress.refuse(retry_after_s)
        mutating = request.method not in READ_METHODS
        core.requests_under_way += 1
        try:
            async with asyncio.timeout(deadline_s) as timeout:
                try:
                    await self._take_seat(kind, attrs, mutating, deadline_s, progress)
                except ApiError as error:
                    return progress.refuse(error.retry_after_s or RETRY_AFTER_S)
                try:
                    result = await self._authorized(request, info, attrs, progress)
                    if isinstance(result, Answer) and long_responses.is_long(request, result):
                        progress.deadline = timeout.when()
                        progress.leave_seat = functools.partial(self._leave_seat, kind, mutating)
                    return result
                finally:
                    if progress.leave_seat is None:
                        self._leave_seat(kind, mutating)
        except TimeoutError:
            self._metrics.timed_out(info, request)
            raise status.timeout(
                "request did not complete within requested timeout - context deadline exceeded"
            ) from None
        finally:
            core.requests_under_way -= 1

    def _limit_stranger(self, request: web.BaseRequest) -> None:
        """Take no further requests on the HTTP/2 connection of a client that has not authenticated."""
        if self._core.features["UnauthenticatedHTTP2DOSMitigation"]:
            http2_requests.make_last(request)

    async def _take_seat(
        self, kind: Class | None, attrs: AuthzAttributes, mutating: bool, deadline_s: float | None, progress: _Progress
    ) -> None:
        """Take a seat from priority and fairness, or else from the in-flight limit. Raises TooManyRequests."""
        if self._gate is not None and kind is not None:
            came = self._core.clock.monotonic()
            patience_s = min((deadline_s or math.inf) * QUEUE_SHARE, QUEUE_S_MAX)
            progress.batch = await self._gate.enter(kind, attrs, patience_s)
            progress.queued_s = self._core.clock.monotonic() - came
        self._in_flight.enter(mutating, kind is not None or PRIVILEGED_GROUP in attrs.user.groups)

    def _leave_seat(self, kind: Class | None, mutating: bool) -> None:
        self._in_flight.leave(mutating, self._core.clock.monotonic())
        if self._gate is not None and kind is not None:
            self._gate.leave(kind)

    def _deadline_of(self, query: Mapping[str, str]) -> float | None:
        """--request-timeout, or less if the client says so (`?timeout=5s`, kubectl's --request-timeout).

        Raises BadRequest.
        """
        asked = query.get("timeout")
        if not asked:
            return self._deadline_s or None
        try:
            seconds = flags.parse_duration(asked)
        except ValueError as error:
            raise status.bad_request(f"invalid timeout specified in the request URL - {error}") from None
        return min(seconds, self._deadline_s or seconds) if seconds > 0 else self._deadline_s or None

    async def _authorized(
        self, request: web.BaseRequest, info: RequestInfo, attrs: AuthzAttributes, progress: _Progress
    ) -> Answer | web.StreamResponse:
        core = self._core
        user = attrs.user
        trail = progress.trail
        began = core.clock.monotonic()
        decision = await core.authorizer.authorize(attrs)
        trail.took("authorization", core.clock.monotonic() - began)
        trail.decided(decision)
        if decision.error and not decision.allowed:
            return authentication.authorizer_failure(request, decision.error)
        if not decision.allowed:
            raise authentication.forbidden(attrs, decision.reason)
        if self._custom is not None and self._may_be_behind(info, self._custom):
            try:
                await self._custom.catch_up()
            except Unreadable:
                # CRDs whose encryption key is lost must not break discovery, because the repair needs kubectl.
                if info.is_resource:
                    raise
        if not info.is_resource:
            return await self._others.answer(request, info, user)
        resource = core.resources.find(info.group, info.version, info.resource)
        if resource is None or (resource.kind.is_custom and not is_in_scope(info, resource)):
            return await self._others.unknown_resource(request, info, user)
        handler = self._handler(info, resource)
        _check_target(request.method, info, resource)
        if resource.deprecation:
            progress.warnings.append(resource.deprecation)
            trail.annotate("k8s.io/deprecated", "true")
            removed = deprecation.removed_release(resource.kind)
            if removed:
                trail.annotate("k8s.io/removed-release", removed)
            self._metrics.deprecated(info, removed)
        form = _form(request.headers.get("Accept", ""), info, resource)
        call = progress.call = Call(
            core,
            request,
            info,
            user,
            resource,
            progress.audit_id,
            request.query,
            form,
            progress.warnings,
            trail,
            progress.recorded,
            batch=progress.batch,
        )
        return await (self._stream(handler, call, attrs) if progress.is_long_running else handler(call))

    async def _stream(self, handler: Handler, call: Call, attrs: AuthzAttributes) -> Answer | web.StreamResponse:
        began = self._core.clock.monotonic()
        try:
            # A watch may name its one object in a field selector.
            with self._metrics.streaming(replace(call.info, name=attrs.name), call.request):
                return await handler(call)
        except (asyncio.CancelledError, ConnectionError):
            # It is normal for a stream to end because its client has left.
            self._metrics.observe(call.info, call.request, 200, self._core.clock.monotonic() - began, 0.0)
            raise

    def _may_be_behind(self, info: RequestInfo, custom: Serving) -> bool:
        """Return whether this server might not yet know a custom resource that was established through another server a
        moment ago, or before this one started.

        The garbage collector would conclude from the response that the resource's objects do not exist.
        """
        if not info.is_resource:
            return not custom.has_synced and info.path.startswith(("/apis", "/openapi"))
        served = self._core.resources
        return (
            "." in info.group
            and served.find(info.group, info.version, info.resource) is None
            and served.remote(info.group, info.version) is None
        )

    def _handler(self, info: RequestInfo, resource: Definition) -> Handler:
        """Return the function that serves a request's verb or subresource. Raises NotFound or MethodNotAllowed."""
        kind = resource.kind
        if info.subresource:
            # OPTIONS has no verb of its own. Only a proxy takes it, and passes it on.
            verb = info.verb or ("get" if info.subresource == "proxy" else "")
            # Else a role in one namespace would reach the status and the proxy of every node.
            if bool(info.namespace) != kind.namespaced and kind.resource != "namespaces":
                raise status.path_not_found()
            found = self._subresources.get((kind.resource, info.subresource, verb)) or self._subresources.get(
                ("", info.subresource, verb)
            )
            row = kind.subresource(info.subresource)
            if row is None or row.since > resource.minor:
                raise status.not_found(kind.group_resource, info.name) if kind.is_custom else status.path_not_found()
            if found is None or verb not in row.verbs:
                raise status.method_not_allowed()
            return found
        if (
            bool(info.namespace) != kind.namespaced
            and info.verb not in ("list", "watch", "deletecollection")
            and kind.resource != "namespaces"
        ):
            # A cluster-scoped kind inside a namespace, or a namespaced object without one, is no path at all.
            is_of_all_namespaces = kind.namespaced and not info.name and "list" in kind.verbs
            raise status.method_not_allowed() if is_of_all_namespaces else status.path_not_found()
        if info.namespace and not kind.namespaced and kind.resource != "namespaces":
            raise status.path_not_found()
        deletes_everywhere = info.verb == "deletecollection" and kind.namespaced and not info.namespace
        is_misdirected = info.verb == "create" if info.name else info.verb in ("update", "patch")
        if info.verb not in kind.verbs or deletes_everywhere or is_misdirected:
            raise status.method_not_allowed()
        if not kind.stored:
            found = self._subresources.get((kind.resource, "", info.verb))
            if found is None:
                raise status.path_not_found()
            return found
        return VERBS[info.verb]


def _check_target(method: str, info: RequestInfo, resource: Definition) -> None:
    if method == "HEAD" and info.subresource != "proxy" and not resource.kind.is_custom:
        raise status.method_not_allowed()
    if info.name and (problems := names.path_segment(info.name)):
        raise status.bad_request(f"Name parameter invalid: {quoted(info.name)}: {';'.join(problems)}")


def _form(accept: str, info: RequestInfo, resource: Definition) -> negotiation.Form:
    offered: tuple[str, ...] = negotiation.ENCODABLE
    if info.verb in ("list", "watch"):
        offered = negotiation.OF_LISTS
    elif info.subresource == "log":
        offered = negotiation.OF_LOGS
    elif info.subresource in LONG_SUBRESOURCES:
        return negotiation.PLAIN  # The header is meant for the backend.
    return negotiation.negotiate(accept, True, resource.kind.is_custom, has_table(info, resource), offered)


def _as_text(request: web.BaseRequest) -> web.BaseRequest:
    """Return the request with invalid UTF-8 in its URL and headers replaced by U+FFFD.

    Such bytes could not be written to the audit log, and the request would go unrecorded.
    """
    if "".join((request.path_qs, *request.headers.keys(), *request.headers.values())).isascii():
        return request

    def mended(text: str) -> str:
        return text.encode(errors="surrogateescape").decode(errors="replace")

    headers = [(mended(name), mended(value)) for name, value in request.headers.items()]
    return request.clone(rel_url=mended(request.raw_path), headers=headers)


def attributes(request: web.BaseRequest, info: RequestInfo, user: UserInfo) -> AuthzAttributes:
    """Return the attributes of a request for the authorizers and the audit policy."""
    name = request_info.authorized_name(info, request.query)
    has_selectors = request_info.has_selectors(info)
    return AuthzAttributes(
        user,
        info.verb,
        info.group,
        info.version,
        info.resource,
        info.subresource,
        info.namespace,
        name,
        info.path,
        info.is_resource,
        request_selectors.of_fields(request.query.get("fieldSelector", "")) if has_selectors else (),
        request_selectors.of_labels(request.query.get("labelSelector", "")) if has_selectors else (),
    )


def is_in_scope(info: RequestInfo, resource: Definition) -> bool:
    """Across namespaces, objects can only be listed and watched."""
    return (bool(info.namespace) or info.verb in ("list", "watch")) if resource.kind.namespaced else not info.namespace


def has_table(info: RequestInfo, resource: Definition) -> bool:
    """Return whether a Table is available. Reviews and bindings are not stored, and have no columns."""
    return "list" in resource.kind.verbs and info.subresource not in ("binding", "eviction", "token")


def is_long_running(info: RequestInfo) -> bool:
    """Watches, logs and streams to a kubelet have no deadline and do not count as in flight."""
    return info.is_resource and (info.verb == "watch" or info.subresource in LONG_SUBRESOURCES)
