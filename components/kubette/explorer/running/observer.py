"""Keeps a run's recording up to date, and knows which restarted clients are not back at work."""

import base64
import contextlib
import json
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.explorer.decisions import bug_report
from kubette.explorer.decisions.activity import Activity
from kubette.explorer.decisions.recording import Recording, Request
from kubette.explorer.decisions.reference import Reference
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running import known_secrets, memory
from kubette.library.api import LOST, Api
from kubette.machines import layout
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import daemon_client
from kubette.tools.log_export import stored_secrets

LOOK_S = 0.1


class Observer:
    """Keeps a run's recording up to date. Once `cancelled` is set, every wait raises InterruptedError."""

    def __init__(self, cluster_dir: layout.Layout, clients: Sequence[str], reference: Reference | None) -> None:
        self.recording = Recording(clients, began_at=SYSTEM_CLOCK.host_wall(), salt=memory.salt())
        self.api = Api(cluster_dir.kubeconfig)
        self.watches: set[tuple[str, str]] = set()  # clients and resources
        self.cancelled = threading.Event()
        self._cluster_dir = cluster_dir
        self._reference = reference
        self._activity = Activity(self.recording, self.recording.began_at, reference, changes_max=math.inf)
        self._restarted_at: dict[str, float] = {}
        self._candidates: set[str] = set()  # restarted clients, which may be waiting for their own old lease

    def until(self, condition: Callable[[], object], timeout_s: float = math.inf) -> bool:
        for _ in polling.Attempts(timeout_s, LOOK_S):
            if self.cancelled.is_set():
                raise InterruptedError
            self._fetch()
            if condition():
                return True
        return False

    def _fetch(self) -> None:
        run = self.recording
        requests = len(run.requests)
        steps = len(run.steps)
        fetched = daemon_client.call(self._cluster_dir, "Fetch")
        run.ended_at = SYSTEM_CLOCK.host_wall()
        self.watches = {(run.client_among(names), resource) for names, resource in fetched["watches"]}
        for kind, entry in fetched["entries"]:
            run.add(kind, entry)
        self._learn_secrets([entry for kind, entry in fetched["entries"] if kind == "object"], run.steps[steps:])
        self._activity.catch_up()
        for request in run.requests[requests:]:
            self._notice(request)

    def _learn_secrets(self, changes: Sequence[Mapping[str, Any]], steps: Sequence[Request]) -> None:
        known = known_secrets.values()
        secrets = [change["content"] for change in changes if change["key"].startswith("secrets/")]
        if {} in secrets:  # They are encrypted at rest.
            known.update(stored_secrets.read(self._cluster_dir))
        # The Secret of a step never reaches etcd if the API refuses it.
        secrets += [
            bug_report.decoded(base64.b64decode(step.raw[2])) for step in steps if step.base == "secrets" and step.raw
        ]
        for secret in secrets:
            if isinstance(secret, dict):
                known.add(secret)
        for change in changes:
            if change["revision"]:  # Trials and findings name these objects, and must stay usable.
                known.allow(change["key"])

    def _notice(self, request: Request) -> None:
        if request.client in self._candidates and request.is_election and request.verb == "get":
            self._candidates.remove(request.client)
            if request.code == 200 and not self._is_lease_taken(request.client):
                self._release(request)

    def _elections_since_restart(self, client: str) -> list[Request]:
        """Return the writes of the leases that a client has asked for since its restart."""
        since = self._restarted_at.get(client, math.inf)
        elections = [each for each in self.recording.requests if each.is_election and each.at > since]
        wanted = {each.object for each in elections if each.client == client}
        return [each for each in elections if each.has_written and each.object in wanted]

    def _is_lease_taken(self, client: str) -> bool:
        return bool(self._elections_since_restart(client))

    def _has_successor(self, client: str) -> bool:
        """Return whether another client has taken over, so that this one only stands by."""
        return any(each.client != client for each in self._elections_since_restart(client))

    def _release(self, lease: Request) -> None:
        """Free the lease of a leader that was killed. It would expire anyway, but each run would wait for that."""
        patch = {"metadata": {"resourceVersion": str(lease.revision)}, "spec": {"holderIdentity": ""}}
        path = resources.LEASES.path(lease.namespace, lease.name)
        with contextlib.suppress(ApiError, *LOST):
            self.api.write("PATCH", path, json.dumps(patch).encode(), "application/merge-patch+json")

    def let_pass(self) -> None:
        """Let the step that the proxy holds go on."""
        self.recording.held = None
        daemon_client.call(self._cluster_dir, "Resume")

    def stir(self) -> None:
        """Restart the quiet timer, because the cluster has something to react to."""
        self._activity.stir(SYSTEM_CLOCK.host_wall())

    def quiet_s(self) -> float:
        return self._activity.untouched_s()

    def unchanged_s(self) -> float:
        """Return the quiet time if trivial changes, such as a heartbeat in a status, do not count."""
        return self._activity.quiet_s()

    def note_restart(self, client: str, at: float) -> None:
        self._restarted_at[client] = at
        self._candidates.add(client)
        self._activity.note_restart()
        self.stir()

    def absent(self) -> list[str]:
        """Return the restarted clients that are not at work yet."""
        for client, at in list(self._restarted_at.items()):
            if self._has_worked(client, at) or self._has_successor(client):
                del self._restarted_at[client]
        return list(self._restarted_at)

    def _has_worked(self, client: str, since: float) -> bool:
        """Return whether a client is back at work. A watcher must watch again, and for others any request counts."""
        is_watcher = bool(self._reference and self._reference.runs[0].watched(client))
        for request in reversed(self.recording.requests):
            if request.at <= since:
                break
            if request.client == client and not request.is_routine and (request.verb == "watch" or not is_watcher):
                return True
        return False

    def forget_absent(self) -> None:
        self._restarted_at.clear()


def wait_for_rest(observer: Observer, settings: Settings) -> None:
    """Wait until nothing changes, or until it is clear that something always will."""
    observer.stir()
    settle_s = settings.settle_after([observer.recording])
    observer.until(
        lambda: observer.quiet_s() >= settle_s or observer.unchanged_s() >= 2 * settle_s, settings.patience + settle_s
    )
