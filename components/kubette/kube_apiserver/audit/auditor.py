"""The audit of requests: one `Trail` for each that the policy wants recorded, written stage by stage (upstream:
endpoints/filters/audit.go).

Other requests get the trail `UNRECORDED`, so that callers need not check.
"""

import asyncio
import functools
from collections.abc import Mapping
from typing import Any

import orjson
from aiohttp import web

from kubette.apimachinery import codec, status, timestamps
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.component_base import logs, version
from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.audit import event, log_backend
from kubette.kube_apiserver.audit import policy as audit_policy
from kubette.kube_apiserver.audit.log_backend import Backend, RotatedFile, Standard
from kubette.kube_apiserver.audit.policy import Level, Policy
from kubette.kube_apiserver.audit.trail import UNRECORDED, Trail
from kubette.kube_apiserver.audit.webhook_backend import WebhookBackend
from kubette.kube_apiserver.auth import config_reload
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, Decision, UserInfo
from kubette.kube_apiserver.filters.answer import Answer
from kubette.program_options.kube_apiserver import audit_options
from kubette.program_options.kube_apiserver.audit_options import BLOCKING_STRICT, AuditOptions, Delivery
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope, shielded

log = logs.logger(__name__)

PLUGIN = "log"
LATENCY = "apiserver.latency.k8s.io/"
DECISION = "authorization.k8s.io/decision"
REASON = "authorization.k8s.io/reason"


def read_policy(path: str) -> Policy:
    """Load the audit policy. Raises StartupError."""
    try:
        policy, unknown = audit_policy.load(config_file.read_document(path), version.minor())
    except ConfigFileError as error:
        why = (
            f'failed to read file path "{path}": {error}'
            if error.is_unreadable
            else f"failed decoding: {error.cause}: from file {path}"
        )
        raise StartupError(f"loading audit policy file: {why}") from error
    except audit_policy.PolicyError as error:
        message = f"loading audit policy file: {error}: from file {path}"
        if error.fields:
            message = str(config_reload.read(path).error(message, error.fields))
        raise StartupError(message) from error
    if unknown:
        log.warning(audit_policy.lenient_warning(unknown))
    return policy


def build(options: Options, clock: Clock, registry: Registry) -> "Auditor | NoAuditor":
    """Build the auditor, which needs both a policy and a backend. Raises StartupError."""
    policy = read_policy(options.audit_policy_file) if options.audit_policy_file else None
    if not options.audit_log_path and not options.audit_webhook_config_file:
        return NoAuditor()
    if policy is None:
        plugin = "log" if options.audit_log_path else "webhook"
        log.v(2, f"No audit policy file provided, no events will be recorded for {plugin} backend")
        return NoAuditor()
    output = _output(options, clock)
    try:
        return Auditor(policy, output, options.audit_log_mode, options.audit_log_format, clock, registry, options)
    except ConfigError as error:
        raise StartupError(f"initializing audit webhook: {error}") from error


def _output(options: Options, clock: Clock) -> log_backend.Output | None:
    if not options.audit_log_path:
        return None
    if options.audit_log_path == "-":
        return Standard()
    return RotatedFile(
        options.audit_log_path,
        options.audit_log_maxsize,
        options.audit_log_maxbackup,
        options.audit_log_maxage,
        clock,
        rotates=bool(options.audit_log_maxsize) or version.minor() < audit_options.LIMITED_LOGS_SINCE,
        compresses=options.audit_log_compress,
    )


class NoAuditor:
    def begin(self, *_: object, is_known: bool = True) -> Trail:
        return UNRECORDED

    async def run(self) -> None: ...
    async def shut_down(self) -> None: ...
    def close(self) -> None: ...


class Auditor:
    """Writes to `output`, to the webhook that `options` name, or to both. The constructor raises ConfigError."""

    def __init__(
        self,
        policy: Policy,
        output: log_backend.Output | None,
        mode: str,
        form: str,
        clock: Clock,
        registry: Registry,
        options: AuditOptions | None = None,
    ) -> None:
        self._policy = policy
        self._clock = clock
        self._encode = event.json_line if form == "json" else event.legacy_line
        self._is_strict = mode == BLOCKING_STRICT
        self._log_delivery = audit_options.delivery(options, PLUGIN) if options is not None else None
        self._backend = None
        if output is not None:
            self._backend = Backend(output, mode, functools.partial(self._lost, PLUGIN), self._log_delivery)
        self._webhook = None
        if options is not None and options.audit_webhook_config_file:
            self._webhook = WebhookBackend(
                options.audit_webhook_config_file,
                options.audit_webhook_initial_backoff,
                audit_options.delivery(options, "webhook"),
                self._lost,
            )
        self._events = registry.counter(
            "apiserver_audit_event_total", "[ALPHA] Audit events that were handed to the log or the webhook."
        )
        self._errors = registry.counter(
            "apiserver_audit_error_total",
            "[ALPHA] Audit events that the log or the webhook has lost.",
            ("plugin",),
        )
        self._levels = registry.counter(
            "apiserver_audit_level_total",
            "[ALPHA] Requests by the level of detail that the audit policy gave them.",
            ("level",),
        )
        self._rejected = registry.counter(
            "apiserver_audit_requests_rejected_total",
            "[ALPHA] Requests that failed in the mode blocking-strict, because they could not be audited.",
        )

    def _lost(self, plugin: str, count: int, why: str) -> None:
        self._errors.inc(plugin, by=count)
        log.error(f"Error in audit plugin '{plugin}' affecting audit events", err=why, events=count)

    async def run(self) -> None:
        """Write and send the batches, until cancelled."""
        async with Scope() as scope:
            for backend in (self._backend, self._webhook):
                if backend is not None:
                    scope.start(backend.run(), "audit-batches")
            await scope.wait()

    async def shut_down(self) -> None:
        """Deliver the events that still wait."""
        self.close()
        if self._webhook is not None:
            await self._webhook.shut_down()

    def close(self) -> None:
        if self._backend is not None:
            self._backend.flush()

    def rejection(self) -> ApiError:
        self._rejected.inc()
        return status.internal("failed to store audit event")

    def begin(
        self,
        request: web.BaseRequest,
        attrs: AuthzAttributes,
        audit_id: str,
        received: float,
        is_long_running: bool,
        is_known: bool = True,
    ) -> Trail:
        """Start the trail of a request and write its first stage.

        Raises InternalError when that fails and the mode is strict.
        """
        outcome = self._policy.evaluate(attrs, is_known)
        self._levels.inc(outcome.level.text)
        if outcome.level is Level.NONE:
            return UNRECORDED
        record = event.head(outcome.level, audit_id, request.path_qs, attrs, received)
        record["sourceIPs"] = event.source_ips(request.headers, request.remote or "")
        agent = request.headers.get("User-Agent", "")
        if agent:
            record["userAgent"] = event.user_agent(agent)
        trail = RecordedTrail(self, record, outcome, is_long_running)
        request[_KEY] = trail
        if is_known:
            is_written = trail.emit(audit_policy.REQUEST_RECEIVED, record["requestReceivedTimestamp"])
            if not is_written and self._is_strict:
                raise self.rejection()
        return trail

    def emit(
        self,
        record: Object,
        stage: str,
        outcome: audit_policy.Outcome,
        moment: str = "",
        sending: list[asyncio.Task[bool]] | None = None,
    ) -> bool:
        """Write the record as it is at a stage, and return whether the log could be written.

        The task of a blocking webhook is appended to `sending`.
        """
        if stage in outcome.omit_stages:
            return True
        record["stage"] = stage
        record["stageTimestamp"] = moment or timestamps.format_micro_time(self._clock.wall())
        self._events.inc()
        if self._webhook is not None and (shown := self._truncated(record, self._webhook.delivery)):
            task = self._webhook.put(event.list_item(shown))
            if task is not None and sending is not None:
                sending.append(task)
        if self._backend is not None and (shown := self._truncated(record, self._log_delivery)):
            return self._backend.put(self._encode(shown))
        return True

    def _truncated(self, record: Object, delivery: Delivery | None) -> Mapping[str, Any] | None:
        if delivery is None or not delivery.truncates:
            return record
        shorter = event.within(record, delivery.event_bytes_max)
        if shorter is None:
            self._lost("truncate", 1, "event is too large even after truncating")
        return shorter


class RecordedTrail(Trail):
    """Collects the audit record of one request."""

    def __init__(self, auditor: Auditor, record: Object, outcome: audit_policy.Outcome, is_long_running: bool) -> None:
        self._auditor = auditor
        self._record = record
        self._outcome = outcome
        self.is_long_running = is_long_running
        self.records_bodies = outcome.level >= Level.REQUEST
        self._is_started = self._is_over = False
        self._sending: list[asyncio.Task[bool]] = []

    def emit(self, stage: str, moment: str = "") -> bool:
        return self._auditor.emit(self._record, stage, self._outcome, moment, self._sending)

    async def wait_sent(self) -> bool:
        may_go_on = True
        while self._sending:
            # The event is sent even if the client hangs up meanwhile.
            may_go_on &= await shielded(self._sending.pop(0))
        return may_go_on

    def rejection(self) -> ApiError:
        self._is_over = True  # a webhook that has just failed is not waited for again
        return self._auditor.rejection()

    def impersonated(self, user: UserInfo, constraint: str) -> None:
        self._record["impersonatedUser"] = event.user_of(user)
        if constraint:
            self._record["authenticationMetadata"] = {"impersonationConstraint": constraint}

    def decided(self, decision: Decision) -> None:
        """Record the authorization decision."""
        if decision.error and not decision.allowed:
            self.annotate(REASON, "internal error")
            return
        self.annotate(DECISION, "allow" if decision.allowed else "forbid")
        self.annotate(REASON, decision.reason)

    def annotate(self, key: str, value: str) -> None:
        self._record.setdefault("annotations", {})[key] = value

    def took(self, what: str, seconds: float) -> None:
        """Record how long a part of the request took.

        Upstream records this only for slow requests. We always do, since `kubette trace` also explains fast ones.
        """
        self.annotate(LATENCY + what, flags.format_duration(seconds))

    def prepared(self, seconds: float) -> None:
        """Add the time spent on defaults, admission and validation, which are repeated after a conflict."""
        self.preparing_s += seconds
        self.took("admission", self.preparing_s)

    def sent(self, obj: Object) -> None:
        """Record the request's object as the client sent it."""
        reference = self._record.get("objectRef")
        if reference is not None:
            event.complete_reference(reference, obj)
        if self._outcome.level >= Level.REQUEST:
            shown = event.without_managed_fields(obj) if self._outcome.omit_managed_fields else obj
            self._record["requestObject"] = orjson.Fragment(orjson.dumps(shown))

    def named(self, name: str) -> None:
        """Record the name that the server generated for a new object."""
        self._record.get("objectRef", {}).setdefault("name", name)

    def patched(self, body: bytes, media_type: str) -> None:
        """Record the patch as the client sent it. A YAML patch is recorded decoded."""
        if self._outcome.level >= Level.REQUEST:
            try:
                self._record["requestObject"] = (
                    codec.decode_yaml(body, []) if "yaml" in media_type else event.as_json(body, False)
                )
            except codec.CodecError:
                return  # The handler is about to reject it.

    def started(self, code: int) -> None:
        """Record that the response headers were sent. For a long-running request, emit that stage."""
        if self._is_started:
            return
        self._is_started = True
        self._record.setdefault("responseStatus", {"metadata": {}})["code"] = code
        if self.is_long_running:
            self.emit(audit_policy.RESPONSE_STARTED)

    def answered(self, answer: Answer) -> None:
        """Record a complete response."""
        if self._is_over:
            return
        record = self._record
        body = answer.body
        if answer.content_type == codec.YAML:
            body = orjson.dumps(codec.decode_yaml(body))
        record["responseStatus"] = event.response_status(answer.status, body)
        if self._outcome.level >= Level.REQUEST_RESPONSE and "objectRef" in record:
            shown = event.as_json(body, self._outcome.omit_managed_fields)
            if shown is not None:
                record["responseObject"] = shown
        if self.is_long_running:
            self.started(answer.status)

    def completed(self) -> None:
        """Emit the last stage unless the trail has already ended, even if the client has disconnected."""
        if self._is_over:
            return
        self._is_over = True
        if "responseStatus" not in self._record:
            self._record["responseStatus"] = {
                "metadata": {},
                "status": "Success",
                "message": "Connection closed early",
                "code": 200,
            }
        self.emit(audit_policy.RESPONSE_COMPLETE)

    def panicked(self, error: Exception) -> None:
        failure = {
            "metadata": {},
            "status": "Failure",
            "message": f"APIServer panic'd: {error}",
            "reason": "InternalError",
            "code": 500,
        }
        self._record["responseStatus"] = failure
        self._is_over = True
        self.emit(audit_policy.PANIC)

    def unauthenticated(self, request: web.BaseRequest, error: ApiError) -> None:
        """Record a failed authentication as a single event."""
        self._record["responseStatus"] = event.response_status(error.code, orjson.dumps(error.to_status()))
        self._is_over = True
        self.emit(audit_policy.RESPONSE_STARTED)


_KEY = web.RequestKey("trail", Trail)  # Code that streams a response has only the request, and not the call.


def of(request: web.BaseRequest) -> Trail:
    return request.get(_KEY) or UNRECORDED


def started(request: web.BaseRequest, code: int) -> None:
    """Record that a streaming response has started."""
    of(request).started(code)
