"""Tracks the progress and startup time of the test's pods. It is a reflector's sink that keeps no objects."""

from collections import Counter

from kubette.apimachinery import k8s, meta, timestamps
from kubette.stdx.clock import Clock


class Census:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.counts = Counter({"created": 0, "scheduled": 0, "ready": 0})
        self.startups: list[float] = []
        self._reached: dict[str, list[str]] = {}
        self._starting_since: dict[str, float] = {}

    def replace(self, objects: list[k8s.Pod]) -> None:
        for uid in self._reached.keys() - set(map(meta.uid, objects)):
            self._forget(uid)
        for pod in objects:
            self.apply("MODIFIED", pod)

    def apply(self, kind: str, obj: k8s.Pod) -> None:
        uid = meta.uid(obj)
        now = self._clock.wall()
        status = obj.get("status") or {}
        if kind == "DELETED":
            self._forget(uid)
            return
        if uid not in self._reached:
            # The timestamp has whole seconds, and the watch may be late. Use the earlier of these two upper bounds.
            self._starting_since[uid] = min(now, timestamps.parse_time(meta.creation_timestamp(obj)) + 1)
        if status.get("phase") in ("Running", "Succeeded") and uid in self._starting_since:
            self.startups.append(now - self._starting_since.pop(uid))
        is_ready = (
            meta.is_condition_true(obj, "Ready") or status.get("phase") == "Succeeded"
        ) and not meta.is_being_deleted(obj)
        self.counts.subtract(self._reached.get(uid, ()))
        self._reached[uid] = [
            stage
            for stage, has in (("created", True), ("scheduled", obj["spec"].get("nodeName")), ("ready", is_ready))
            if has
        ]
        self.counts.update(self._reached[uid])

    def _forget(self, uid: str) -> None:
        self.counts.subtract(self._reached.pop(uid, ()))
        self._starting_since.pop(uid, None)
