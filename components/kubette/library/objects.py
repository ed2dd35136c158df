"""Reads, deletes and waits for API objects by the names that kubectl accepts. `Cluster` documents these calls."""

import json
from collections.abc import Callable
from typing import Literal

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client.resources import Resource
from kubette.cluster.errors import ClusterError
from kubette.library.api import LOST, PAUSE_S, TIMEOUT_S, Api, is_passing, items_of
from kubette.library.events import Event, Events
from kubette.library.timeouts import WaitTimeoutError
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK

Condition = Callable[[Object], object] | str
Cascade = Literal["background", "foreground", "orphan"]

SHOWN_CHARACTERS_MAX = 2000


def get(api: Api, resource: str, name: str, namespace: str) -> Object:
    found = api.resource(resource)
    try:
        return api.get(found.path(namespace, name))
    except ApiError as error:
        if error.code == 404 and found.namespaced:
            error.add_note(f'get() looked in the namespace "{namespace}" only; namespace=... selects another.')
        raise


def listed(api: Api, /, resource: str, *, namespace: str = "default", selector: str = "") -> list[Object]:
    return items_of(api.get(api.resource(resource).path(namespace), {"labelSelector": selector}))


def exists(api: Api, resource: str, name: str, namespace: str) -> bool:
    path = _resource_of_one(api, resource, name, namespace).path(namespace, name)
    try:
        api.get(path)
    except ApiError as error:
        if error.code != 404:
            raise
        return False
    return True


def delete(
    api: Api,
    /,
    resource: str,
    name: str,
    namespace: str = "default",
    *,
    missing_ok: bool = False,
    cascade: Cascade = "background",
    grace_period: int | None = None,
) -> None:
    path = _resource_of_one(api, resource, name, namespace).path(namespace, name)
    try:
        uid = api.get(path)["metadata"].get("uid")
    except ApiError as error:
        if error.code == 404 and missing_ok:
            return
        raise
    # The precondition makes a retry safe: it cannot delete a successor that a controller has created meanwhile.
    options: Object = {"preconditions": {"uid": uid}, "propagationPolicy": cascade.capitalize()}
    if grace_period is not None:
        options["gracePeriodSeconds"] = grace_period
    for _ in polling.Attempts(TIMEOUT_S, PAUSE_S):
        try:
            api.write("DELETE", path, json.dumps(options).encode())
            return
        except (ApiError, *LOST) as error:
            if isinstance(error, ApiError) and (error.code == 404 or (error.code == 409 and "UID" in error.message)):
                return
            if not is_passing(error):
                raise
            cause = str(error)
    raise WaitTimeoutError(f"no response to DELETE {path} within {TIMEOUT_S:g} s: {cause}")


def wait(
    api: Api, resource: str, name: str, condition: Condition | None, namespace: str, timeout_s: float, deleted: bool
) -> Object | None:
    __tracebackhide__ = True
    if deleted and condition is not None:
        raise TypeError("wait() takes either a condition or deleted=True")
    if not (condition is None or isinstance(condition, str) or callable(condition)):
        raise TypeError(f'expected a function or a condition type such as "Ready", got {condition!r}')
    deadline = SYSTEM_CLOCK.monotonic() + timeout_s
    found = _resource_of_one(api, resource, name, namespace, timeout_s)
    goal = _Goal(condition, deleted)
    selectors = {"fieldSelector": f"metadata.name={name}"}
    with Events(api, found.path(namespace), selectors, max(0, deadline - SYSTEM_CLOCK.monotonic())) as events:
        if deleted and not events.objects:
            return None
        try:
            event = events.until(goal.is_reached, deadline - SYSTEM_CLOCK.monotonic())
        except TimeoutError:
            if SYSTEM_CLOCK.monotonic() < deadline:  # The user's function has raised it.
                raise
            where = f' in the namespace "{namespace}"' if found.namespaced else ""
            last = _describe(next(iter(events.objects.values()), None))
            raise WaitTimeoutError(
                f'waited {timeout_s:g} s for {found.kind} "{name}"{where} to {goal}; {last}'
            ) from goal.lookup_error
    return None if deleted else event.object


class _Goal:
    """What `wait` waits for. `lookup_error` is kept for the timeout's message, because it may be a misspelt key."""

    def __init__(self, condition: Condition | None, deleted: bool) -> None:
        self._condition = condition
        self._deleted = deleted
        self.lookup_error: LookupError | None = None

    def __str__(self) -> str:
        if self._condition is None:
            return "be deleted" if self._deleted else "exist"
        if isinstance(self._condition, str):
            return f'have the condition "{self._condition}"'
        return "meet the condition" + (f", which raised {self.lookup_error!r}" if self.lookup_error else "")

    def is_reached(self, event: Event) -> bool:
        self.lookup_error = None
        if event.type == "DELETED":
            return self._deleted
        if self._condition is None:
            return not self._deleted
        if isinstance(self._condition, str):
            return _has_condition(event, self._condition)
        try:
            return bool(self._condition(event.object))
        except LookupError as error:
            self.lookup_error = error
            return False


def _has_condition(event: Event, wanted: str) -> bool:
    """As in `kubectl wait`, case does not matter, and a condition about an earlier generation does not count."""
    generation = event.object["metadata"].get("generation", 0)
    for condition in event.status.get("conditions") or ():
        if condition.get("type", "").lower() == wanted.lower():
            observed = condition.get("observedGeneration", event.status.get("observedGeneration", generation))
            is_stale = isinstance(observed, int) and observed < generation
            return str(condition.get("status")).lower() == "true" and not is_stale
    return False


def _describe(last: Object | None) -> str:
    if last is None:
        return "it did not exist"
    metadata = last["metadata"]
    shown = {key: metadata[key] for key in ("generation", "deletionTimestamp", "finalizers") if key in metadata}
    hidden = {"apiVersion", "kind", "metadata"}
    if last["kind"] == "Secret":
        hidden.add("data")  # The message may end up in a public log.
    # The status comes before the spec, because the end may be cut off.
    shown |= {key: last[key] for key in ("status", *last) if key in last and key not in hidden}
    text = json.dumps(shown, ensure_ascii=False)
    return f"it was last seen with {text[:SHOWN_CHARACTERS_MAX]}{'…' if len(text) > SHOWN_CHARACTERS_MAX else ''}"


def _resource_of_one(api: Api, resource: str, name: str, namespace: str, timeout_s: float = TIMEOUT_S) -> Resource:
    """Return the resource of one object. Without a name, a request would apply to the whole collection."""
    if not isinstance(name, str) or name in ("", ".", ".."):
        raise ClusterError(f"expected the name of an object, got {name!r}")
    found = api.resource(resource, timeout_s)
    if found.namespaced and not namespace:
        raise ClusterError(f'expected the namespace of {found.kind} "{name}", got {namespace!r}')
    return found
