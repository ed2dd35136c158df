"""The filter of priority and fairness: a request waits here for a seat, or gets a 429.

The requests that a busy level begins in one turn form a batch. The turn lasts until the batch has passed its stages,
which takes several iterations of the event loop. The requests of other levels begin and go on in each of them, so it is
the longest iteration that must stay short, and not the whole turn.
"""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes
from kubette.kube_apiserver.batch import ALONE, Batch
from kubette.kube_apiserver.bootstrap import flow_control as defaults
from kubette.kube_apiserver.filters import in_flight
from kubette.kube_apiserver.flow_control import matching
from kubette.kube_apiserver.flow_control.retry_after import RetryAfter
from kubette.kube_apiserver.flow_control.seats import TURN_S, Level, Rejected, Seats
from kubette.stdx.clock import SYSTEM_CLOCK

CATCH_ALL = "catch-all"
MANDATORY = ("exempt", CATCH_ALL)
USERS_MAX = 10_000  # the most users whose rules are cached
_WAIT_BUCKETS = (0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30)
# A level's first requests in a turn run alone, unless more are let in with them. So pauses do not delay a heartbeat.
_BATCH_SIZE_MIN = 4
_BATCH_S_MAX = 4 * TURN_S  # The queues wait no longer than this for a batch.


class Class(NamedTuple):
    """The requests of one FlowSchema."""

    schema: k8s.FlowSchema
    level: Level
    labels: tuple[str, str]
    headers: dict[str, str]


class _Ticket(asyncio.Event):
    """A request's place in a queue. It is set when the request has a seat, or has waited too long."""

    is_seated = False


class Gate:
    """Gives seats to requests. It uses upstream's suggested configuration until it gets the stored one."""

    def __init__(self, seats: int, registry: Registry) -> None:
        self._seats = Seats(seats)
        self._has_turn_coming = False
        self._batch = Batch()
        self._retry_after: dict[str, RetryAfter] = {}  # by level
        prefix = "apiserver_flowcontrol_"
        by = ("flow_schema", "priority_level")
        self._dispatched = registry.counter(
            prefix + "dispatched_requests_total", "[BETA] Number of requests that got a seat.", by
        )
        self._rejected = registry.counter(
            prefix + "rejected_requests_total", "[BETA] Number of requests that were refused.", (*by, "reason")
        )
        self._executing = registry.gauge(
            prefix + "current_executing_requests", "[BETA] Number of requests that have a seat.", by
        )
        self._waiting = registry.gauge(
            prefix + "current_inqueue_requests", "[BETA] Number of requests that wait for a seat.", by
        )
        self._nominal = registry.gauge(prefix + "nominal_limit_seats", "[BETA] Seats of each priority level.", by[1:])
        self._waited = registry.histogram(
            prefix + "request_wait_duration_seconds", "[BETA] Time spent in a queue.", ("execute", *by), _WAIT_BUCKETS
        )
        self.configure(defaults.flow_schemas(), defaults.priority_levels())

    def configure(self, schemas: Sequence[k8s.FlowSchema], levels: Sequence[k8s.PriorityLevelConfiguration]) -> None:
        """Install the flow schemas and priority levels. A schema whose level does not exist is skipped."""
        named = _with_mandatory(levels, defaults.priority_levels())
        self._seats.configure(named.values())
        # A level that stays keeps its history of refusals, on which its Retry-After depends.
        self._retry_after = {name: self._retry_after.get(name) or RetryAfter() for name in named}
        self._nominal.clear()
        for name in named:
            self._nominal.set(self._seats.levels[name].nominal, name)
        self._classes: list[Class] = []
        for schema in sorted(_with_mandatory(schemas, defaults.flow_schemas()).values(), key=matching.precedence):
            if (name := schema["spec"]["priorityLevelConfiguration"]["name"]) in named:
                level = self._seats.levels[name]
                headers = {
                    "X-Kubernetes-Pf-Flowschema-Uid": schema["metadata"].get("uid", ""),
                    "X-Kubernetes-Pf-Prioritylevel-Uid": level.uid,
                }
                self._classes.append(Class(schema, level, (meta.name(schema), name), headers))
        # The remembered rules point at the classes that have just been replaced.
        self._rules: dict[tuple[str, ...], list[tuple[k8s.PolicyRulesWithSubjects, Class]]] = {}

    def classify(self, asked: AuthzAttributes) -> Class:
        # Which rules apply depends only on the user, so that half of the matching is done once.
        who = (asked.user.name, *asked.user.groups)
        if who not in self._rules:
            if len(self._rules) >= USERS_MAX:
                self._rules.clear()
            self._rules[who] = []
            for each in self._classes:
                for rule in matching.rules_for(each.schema, asked.user):
                    self._rules[who].append((rule, each))
        for rule, found in self._rules[who]:
            if matching.covers(rule, asked):
                return found
        # An administrator may have changed the catch-all schema so that it no longer catches everything.
        for each in self._classes:
            if each.labels[0] == CATCH_ALL:
                return each
        return self._classes[-1]

    def maybe_refuse(self, kind: Class, asked: AuthzAttributes) -> int:
        """If the request's queues are full, count it as refused and return its Retry-After. Otherwise return 0.

        Most requests of a flood end here, which costs much less than the exception of `enter`.
        """
        if kind.level.queues and kind.level.is_full_for(matching.flow(kind.schema, asked)):
            return self._refuse(kind, "queue-full")
        return 0

    def _refuse(self, kind: Class, reason: str) -> int:
        self._rejected.inc(*kind.labels, reason)
        # The level may have been deleted while the request waited.
        retry_after = self._retry_after.get(kind.level.name) or RetryAfter()
        return retry_after.refused(SYSTEM_CLOCK.monotonic())

    async def enter(self, kind: Class, asked: AuthzAttributes, patience_s: float) -> Batch:
        """Take a seat, which `leave` gives back, and return the request's batch. Raises TooManyRequests."""
        self._plan_turn()
        if not self._seats.maybe_take(kind.level):
            try:
                await self._wait(kind, matching.flow(kind.schema, asked), patience_s)
            except Rejected as reason:
                raise in_flight.too_many(self._refuse(kind, str(reason))) from None
        else:
            self._waited.observe(0, "true", *kind.labels)
        self._dispatched.inc(*kind.labels)
        self._executing.inc(*kind.labels)
        # A level without queues has no limit for a turn, so its batch could keep the other levels waiting.
        if kind.level.queuing is None or kind.level.begun < _BATCH_SIZE_MIN:
            return ALONE
        return self._batch

    def leave(self, kind: Class) -> None:
        self._executing.inc(*kind.labels, by=-1)
        self._release(kind.level)

    def _release(self, level: Level) -> None:
        self._seats.release(level)
        self._plan_turn()

    async def _wait(self, kind: Class, flow: str, patience_s: float) -> None:
        loop = asyncio.get_running_loop()
        ticket = _Ticket()
        is_let_in = False
        number = kind.level.enqueue(flow, ticket)
        # A busy server queues most requests for one turn, and `asyncio.timeout` costs several times as much as this.
        timer = loop.call_later(patience_s, ticket.set)
        began = loop.time()
        self._waiting.inc(*kind.labels)
        try:
            await ticket.wait()
            is_let_in = ticket.is_seated
            if not is_let_in:
                raise Rejected("time-out")
        finally:
            timer.cancel()
            self._waiting.inc(*kind.labels, by=-1)
            self._waited.observe(loop.time() - began, str(is_let_in).lower(), *kind.labels)
            if not ticket.is_seated:
                kind.level.withdraw(number, ticket)
            elif not is_let_in:  # The request got its seat just as it gave up.
                self._release(kind.level)

    def _plan_turn(self) -> None:
        if not self._has_turn_coming:
            self._has_turn_coming = True
            now = SYSTEM_CLOCK.monotonic()
            asyncio.get_running_loop().call_soon(self._follow_batch, now + _BATCH_S_MAX, now, 0.0)

    def _follow_batch(self, deadline: float, planned_at: float, longest_s: float) -> None:
        """Run in each iteration of the event loop, and begin the next turn once the batch is through."""
        now = SYSTEM_CLOCK.monotonic()
        longest_s = max(longest_s, now - planned_at)
        if self._batch.is_at_work and now < deadline:
            asyncio.get_running_loop().call_soon(self._follow_batch, deadline, now, longest_s)
        else:
            self._turn(longest_s)

    def _turn(self, longest_iteration_s: float) -> None:
        self._batch.end()
        self._batch = Batch()
        self._has_turn_coming = False
        tickets = list(self._seats.next_turn(longest_iteration_s))
        for ticket in tickets:
            ticket.is_seated = True
            ticket.set()
        if tickets:
            self._plan_turn()  # This comes last, so that the requests have begun before their turn can end.


def _with_mandatory(stored: Sequence[Kind], suggested: Sequence[Kind]) -> dict[str, Kind]:
    """Return the stored and the mandatory objects by name, so that deleting the latter locks nobody out."""
    mandatory = [each for each in suggested if meta.name(each) in MANDATORY]
    return {meta.name(each): each for each in (*mandatory, *stored)}
