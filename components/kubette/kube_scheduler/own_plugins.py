"""Plugins of other Python packages: subclasses of `framework.Plugin`, named in the entry-point group
`kubette.scheduler_plugins`.

If such a plugin raises or returns an invalid result, only that pod's attempt fails. The scheduler keeps running.
"""

import operator
from collections.abc import Callable, Sequence
from typing import TypeVar

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import MAX_SCORE, Plugin, Rejection, SchedulingError, Snapshot
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.kube_scheduler.profiles import ProfileError

GROUP = "kubette.scheduler_plugins"

T = TypeVar("T")


def load(name: str, args: Object) -> Plugin | None:
    """Load a plugin, or return None if no installed package has it. Raises ProfileError."""
    from importlib import metadata

    for entry_point in metadata.entry_points(group=GROUP, name=name):
        try:
            plugin = entry_point.load()(args)
            if not isinstance(plugin, Plugin):
                raise TypeError(f"{entry_point.value} is no subclass of {Plugin.__module__}.Plugin")
            return _Guarded(name, plugin)
        except Exception as error:
            raise ProfileError(f'initializing plugin "{name}": {type(error).__name__}: {error}') from error
    return None


class _Guarded(Plugin):
    def __init__(self, name: str, plugin: Plugin) -> None:
        super().__init__(plugin.args)
        self.name = name
        self.is_filter = plugin.is_filter
        self.is_scorer = plugin.is_scorer
        self._plugin = plugin

    def _run(self, point: str, method: Callable[..., T], *arguments: object) -> T:
        try:
            return method(*arguments)
        except Exception as error:
            raise SchedulingError(f'running {point} plugin "{self.name}": {type(error).__name__}: {error}') from error

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> object:
        return self._run("PreFilter", self._plugin.pre_filter, pod, snapshot)

    def filter(self, state: object, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        answer = self._run("Filter", self._plugin.filter, state, pod, node)
        if answer is None or isinstance(answer, Rejection):
            return answer
        raise SchedulingError(
            f'plugin "{self.name}" returns {answer!r}, it should return None, unschedulable(...) or unresolvable(...)'
        )

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> object:
        return self._run("PreScore", self._plugin.pre_score, pod, snapshot, nodes)

    def score(self, state: object, pod: k8s.Pod, node: NodeInfo) -> int:
        return self._run("Score", self._plugin.score, state, pod, node)

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        answer = self._run("NormalizeScore", self._plugin.normalize, state, dict(scores))
        normalized = self._run("Score", lambda: {name: operator.index(answer[name]) for name in scores})
        for score in normalized.values():
            if not 0 <= score <= MAX_SCORE:
                raise SchedulingError(
                    f'plugin "{self.name}" returns an invalid score {score}, it should in the range of [0, '
                    f"{MAX_SCORE}] after normalizing"
                )
        return normalized
