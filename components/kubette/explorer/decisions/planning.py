"""Pure: derives the trials from the undisturbed runs, in the order of `ranks.py`."""

import collections
import random
from collections.abc import Iterator

from kubette.explorer.decisions import clients, ranks
from kubette.explorer.decisions.clients import operators
from kubette.explorer.decisions.recording import Request
from kubette.explorer.decisions.reference import Reference
from kubette.explorer.decisions.trial import (
    Crash,
    FailedRequest,
    Lag,
    MissedEvents,
    ShortPause,
    SkippedState,
    StaleCache,
    Stall,
    Takeover,
    Trial,
)
from kubette.tools.chaos import names

Ranked = Iterator[tuple[int, Trial]]

REPEATS_MAX = 4  # the most repetitions of one write, such as a status update
REPEATS_IN_STEP_MAX = 2  # A second write to an object often has another purpose. A third is usually a retry.
AT_ONCE_S = 0.5  # Between writes that are closer than this, the operator has waited for nothing.
LAG = "1s"
SHORT_PAUSE = "3s"  # client-go's leaders lose their Lease after ten seconds.
_NEED_A_PROCESS = (Crash, ShortPause, Takeover, StaleCache)


def plan(reference: Reference, dice: random.Random) -> list[Trial]:
    """Return the trials, with the likeliest first. Trials of equal rank are in random order."""
    ranked = []
    for client in operators(reference):
        for rank, trial in _Planner(reference, client).trials():
            if names.can_be_stopped(client) or not isinstance(trial, _NEED_A_PROCESS):
                ranked.append((rank, trial))
    ranked.sort(key=lambda each: str(each[1]))  # The order of sets must not depend on the process.
    dice.shuffle(ranked)
    ranked.sort(key=lambda each: each[0])
    return list(dict.fromkeys(trial for _, trial in ranked))


def plan_each_write(reference: Reference, step: int) -> list[Trial]:
    """Return one error and one crash for each write that follows a step, with the likeliest first."""
    ranked: list[tuple[int, Trial]] = []
    for client in operators(reference):
        ranked += _Planner(reference, client).at_writes_in(step)
    return [trial for _, trial in sorted(ranked, key=lambda each: (each[0], isinstance(each[1], Crash)))]


class _Planner:
    """Plans the trials of one client. The first undisturbed run stands for all of them."""

    def __init__(self, reference: Reference, client: str) -> None:
        self._reference = reference
        self._client = client
        self._run = reference.runs[0]
        self._writes = self._run.writes(client)
        self._steps = dict(enumerate(self._run.steps, 1))
        self._watched = self._run.watched(client)
        self._has_replicas = clients.has_replicas(self._run, client)

    def trials(self) -> Ranked:
        yield from self._at_writes()
        yield from self._stale_caches()
        yield from self._skipped_states()
        yield from self._late_events()
        yield from self._lags()

    def at_writes_in(self, step: int) -> Ranked:
        """Yield faults that are armed at the step, so that it does not matter how many writes have come before."""
        # An error leaves the same work undone as a crash after the write before it.
        earlier_rank = ranks.AFTER_LAST_WRITE
        for index, nth in self._certain_writes(step).items():
            write = self._writes[index]
            if nth > REPEATS_IN_STEP_MAX:
                continue
            filters = self._filters(write)
            yield earlier_rank, FailedRequest(("fail", self._client, "500", f"--nth={nth}", *filters), step)
            earlier_rank = self._rank_of_crash(index)
            if names.can_be_stopped(self._client):
                yield earlier_rank, Crash(("kill", self._client, f"--after-write={nth}", *filters), step)

    def _filters(self, write: Request) -> tuple[str, ...]:
        name = [f"--object={self._reference.masked(write.name)}"] if write.name else []
        return f"--verb={write.verb}", f"--resource={write.resource}", *name

    def _certain_writes(self, step: int = 0) -> dict[int, int]:
        """Return the index of each write that every run has, and which repetition it is in the run or in one step."""
        counts = []
        for run in self._reference.runs:
            writes = run.writes_in(step, self._client) if step else run.writes(self._client)
            counts.append(collections.Counter(map(self._filters, writes)))
        seen = collections.Counter[tuple[str, ...]]()
        certain = {}
        for index, write in enumerate(self._writes):
            if step and self._run.step_of(write.since) != step:
                continue
            filters = self._filters(write)
            seen[filters] += 1
            if seen[filters] <= min(REPEATS_MAX, *(count[filters] for count in counts)):
                certain[index] = seen[filters]
        return certain

    def _at_writes(self) -> Ranked:
        certain = self._certain_writes()
        verbs = set()
        for index, nth in certain.items():
            write = self._writes[index]
            filters = self._filters(write)
            rank = self._rank_of_crash(index)
            after = (self._client, f"--after-write={nth}", *filters)
            yield rank, Crash(("kill", *after))
            if self._has_replicas:
                yield rank + ranks.TAKEOVER, Takeover(("pause", *after))
            # The crash after the write before has the same effect, unless the operator has waited in between.
            if index - 1 not in certain or write.at - self._writes[index - 1].at > AT_ONCE_S:
                yield rank + ranks.CRASH_BEFORE_WRITE, Crash(("kill", self._client, f"--before-write={nth}", *filters))
            # A client library treats these faults alike wherever they hit, so one write of each verb stands for all.
            failures = _failures(write)
            if write.verb not in verbs:
                verbs.add(write.verb)
                failures |= {"429": ranks.THROTTLING, "timeout": ranks.TIMEOUT}
                yield rank + ranks.SHORT_PAUSE, ShortPause(("pause", *after, f"--for={SHORT_PAUSE}"))
            for failure, added in failures.items():
                yield rank + added, FailedRequest(("fail", self._client, failure, f"--nth={nth}", *filters))

    def _rank_of_crash(self, index: int) -> int:
        write = self._writes[index]
        later = self._writes[index + 1 :]
        if not later or self._run.step_of(later[0].since) != self._run.step_of(write.since):
            return ranks.AFTER_LAST_WRITE
        following = later[0]
        if write.is_creation:
            is_alike = (following.verb, following.resource) == (write.verb, write.resource)
            rank = ranks.BETWEEN_LIKE_CREATIONS if is_alike else ranks.AFTER_CREATION
        else:
            rank = ranks.WITHIN_OBJECT if following.object == write.object else ranks.BETWEEN_OBJECTS
        if "*" not in write.name and any(each.is_creation and each.object == write.object for each in later):
            rank += ranks.IF_CREATED_AGAIN
        if self._is_revisited(following):
            rank += ranks.IF_REVISITED
        return rank

    def _is_revisited(self, write: Request) -> bool:
        later = [each for each in self._run.requests if each.at > write.at and each.client == self._client]
        return any(each.object == write.object and not each.has_written for each in later)

    def _stale_caches(self) -> Ranked:
        for at in self._places_for_restart():
            last_before = at - 1 if at else len(self._steps)
            for number in range(1, last_before):  # The last step's state is the present, and not the past.
                resource = self._steps[number].base
                if resource not in self._watched or not self._reads_from_cache(resource):
                    continue
                if self._next_on_object(number) or self._run.writes_in(number, self._client):
                    rank = ranks.STALE_BEFORE_RETURN if self._deletes_what_returns(number) else ranks.STALE_OTHERWISE
                    yield rank, StaleCache(("stale", self._client, f"--resource={resource}"), at, back_to=number)
                    yield rank + ranks.IF_ALL_STALE, StaleCache(("stale", self._client), at, back_to=number)

    def _places_for_restart(self) -> list[int]:
        """Return the step with which the scenario begins to clean up, and 0 for its end if something is left then."""
        cleanup = self._run.last_deletions()
        places = [len(self._steps) - len(cleanup) + 1] if cleanup else []
        return places if any(step.is_teardown for step in cleanup) else [*places, 0]

    def _reads_from_cache(self, resource: str) -> bool:
        """Return whether the client may read from a cache.

        If it started before the recording, only a trial can tell.
        """
        reads = [each for each in self._run.requests if (each.client, each.resource) == (self._client, resource)]
        has_started = self._client.startswith(names.PROGRAM) or any(map(self._is_own_account, self._run.steps))
        return not has_started or any(read.may_be_stale for read in reads)

    def _is_own_account(self, step: Request) -> bool:
        return step.base == "serviceaccounts" and self._client.endswith(f"/{step.name}")

    def _deletes_what_returns(self, number: int) -> bool:
        deleted = tuple(write.name for write in self._run.writes_in(number, self._client) if write.is_deletion)
        created = (change for change in self._run.changes if change.action == "created")
        return any(self._run.step_of(change.revision) > number and change.label.endswith(deleted) for change in created)

    def _next_on_object(self, number: int) -> int:
        wanted = self._steps[number].object
        return next((later for later, step in self._steps.items() if later > number and step.object == wanted), 0)

    def _skipped_states(self) -> Ranked:
        """Yield the states that the scenario makes and later replaces."""
        for number, step in self._steps.items():
            through = self._next_on_object(number)
            if not through or step.base not in self._watched or step.is_pending or not self._can_send_from(number):
                continue
            rank = ranks.SKIPPED_CREATION if step.is_creation else ranks.SKIPPED_CHANGE
            if not self._run.writes_in(number, self._client):
                rank += ranks.IF_NO_REACTION
            yield rank, SkippedState(("hide", self._client, f"--resource={step.base}"), number, through)

    def _can_send_from(self, number: int) -> bool:
        """Return whether the explorer can send the steps from here on.

        It learns random names only from earlier steps.
        """
        for run in self._reference.runs[1:]:
            if len(run.steps) != len(self._steps):
                return False
            renamed = renaming(self._run.steps, run.steps[: number - 1])
            for ours, theirs in zip(self._run.steps, run.steps, strict=True):
                if tuple(renamed.get(part, part) for part in ours.object) != theirs.object:
                    return False
        return True

    def _lags(self) -> Ranked:
        """Yield a constant lag of each watch that reports the client's own writes."""
        has_generated_names = any("*" in self._reference.masked(write.name) for write in self._writes)
        rank = ranks.LAG_WITH_GENERATED_NAMES if has_generated_names else ranks.LAG
        for resource in self._watched & {write.base for write in self._writes}:
            yield rank, Lag(("delay", self._client, f"--resource={resource}", f"--delay={LAG}"))

    def _late_events(self) -> Ranked:
        """Yield a stall and a loss for each watch that has had events in a step to which the client reacted."""
        events = [event for event in self._run.events if event.client == self._client]
        counts = collections.Counter((self._run.step_of(event.revision), event.resource) for event in events)
        for (number, resource), count in counts.items():
            writes = self._run.writes_in(number, self._client)
            if not number or not writes:
                continue
            words = (self._client, f"--resource={resource}")
            is_own = any(write.is_creation and write.resource == resource for write in writes)
            yield ranks.STALL_OF_OWN_CREATIONS if is_own else ranks.OTHER_LATE_EVENTS, Stall(("delay", *words), number)
            yield _rank_of_loss(self._steps[number], resource, count), MissedEvents(("hide", *words), number)


def _failures(write: Request) -> dict[str, int]:
    is_generated = "*" in write.name
    failures = {
        "lost-response": ranks.LOST_RESPONSE_OF_GENERATED_NAME if is_generated else ranks.LOST_RESPONSE,
        "500": ranks.SERVER_ERROR,
    }
    if write.is_conditional:
        failures["409"] = ranks.CONFLICT
    return failures


def _rank_of_loss(step: Request, resource: str, events: int) -> int:
    if resource == step.base:
        return ranks.MISSED_DELETION if step.verb == "delete" else ranks.OTHER_LATE_EVENTS
    return ranks.MISSED_TRANSITIONS if events > 1 else ranks.OTHER_LATE_EVENTS


def renaming(recorded: list[Request], present: list[Request]) -> dict[str, str]:
    """Return what the present steps call the random names and namespaces of the recorded ones."""
    renamed: dict[str, str] = {}
    for old, new in zip(recorded, present, strict=False):
        renamed |= {old.namespace: new.namespace, old.name: new.name}
    return {old: new for old, new in renamed.items() if old and new and old != new}


def gaps(reference: Reference, trials: list[Trial]) -> Iterator[str]:
    """Yield what a user should know about the limits of this plan."""
    if reference.restless:
        yield f"These keep changing even without a fault: {', '.join(sorted(reference.restless))}."
    for step in reference.uncompared_deletions():
        yield f'The state before "{step}" is not compared, because the runs take different steps to it.'
    inside = [client for client in operators(reference) if not names.can_be_stopped(client)]
    for client in inside:
        yield f"The scenario itself runs {client}, so the faults kill, pause and stale are left out for it."
    if not reference.runs[0].steps:
        yield "No write of the scenario was seen, so no state is hidden or stale. Create its API client in the test."
    elif not inside and not any(isinstance(trial, StaleCache) for trial in trials):
        yield "No stale cache is tried: the scenario changes nothing twice, or the operator starts with quorum reads."
