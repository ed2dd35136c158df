"""Pure: the types of all that the page is told. A *thing* is a small value that is replaced and never changed.

The page gets each field under its name in camel case. Times are the host's, unless a type says otherwise.
"""

import dataclasses
import functools
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, TypeVar, cast, dataclass_transform

from kubette.api import drains

_NOT_SENT = {"is_sent": False}
_Class = TypeVar("_Class")


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(field,))
def record(cls: type[_Class]) -> type[_Class]:
    return dataclass(frozen=True, slots=True, kw_only=True)(cls)


@record
class Thing:
    kind: ClassVar[str]

    name: str = ""
    namespace: str = ""

    @property
    def path(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def key(self) -> str:
        """Return a key such as `pod/default/web`. The only thing of its kind has one such as `api/`."""
        return f"{self.kind}/{self.path}"


@record
class ApiObject(Thing):
    """The summary of an object. Its times are those of the cluster's clock."""

    created: float


@record
class Pod(ApiObject):
    """A pod. Its `status`, `ready` and `restarts` are as kubectl prints them, except for the status Unschedulable."""

    kind = "pod"

    uid: str = field(metadata=_NOT_SENT)
    labels: Mapping[str, str] = field(metadata=_NOT_SENT)
    owner: str  # the key of its controller
    node: str
    status: str
    message: str
    health: str
    ready: str
    restarts: int
    address: str
    images: Sequence[str]
    requests: Mapping[str, int]
    conditions: Sequence[Sequence[str]]
    containers: Sequence[str]
    container: str  # the one to look at first
    running: Mapping[str, str] = field(metadata=_NOT_SENT)  # the short IDs of its running containers
    is_ready: bool = field(metadata=_NOT_SENT)
    is_pending: bool = field(metadata=_NOT_SENT)
    is_deleted: bool = field(metadata=_NOT_SENT)
    has_ended: bool
    is_mirror: bool = field(metadata=_NOT_SENT)
    daemon_set: str = field(metadata=_NOT_SENT)
    due_at: float = field(metadata=_NOT_SENT)  # when a pod that is on its way should be ready, or gone
    crashed_at: float
    evicted: str = field(metadata=_NOT_SENT)  # the reason
    evicted_at: float = field(metadata=_NOT_SENT)


@record
class Node(ApiObject):
    kind = "node"

    ready: bool
    cordoned: bool
    pool: str
    zone: str
    taints: Sequence[str]
    is_balanced: bool = field(metadata=_NOT_SENT)
    allocatable: Mapping[str, int]
    conditions: Sequence[Sequence[str]]
    version: str


@record
class Workload(ApiObject):
    """A controller of pods. Its `counts.Tally` says how many of them are ready."""

    wanted: int
    images: Sequence[str]
    template: int  # a checksum


@record
class Deployment(Workload):
    kind = "deployment"


@record
class StatefulSet(Workload):
    kind = "statefulset"


@record
class DaemonSet(Workload):
    kind = "daemonset"


@record
class ReplicaSet(ApiObject):
    """It is not shown, and only leads from a pod to its Deployment."""

    kind = "replicaset"

    owner: str


@record
class Budget(ApiObject):
    kind = "poddisruptionbudget"

    rule: str
    status: drains.Budget


@record
class Service(ApiObject):
    kind = "service"

    type: str
    address: str
    ports: Sequence[str]


@record
class Lease(ApiObject):
    kind = "lease"

    holder: str
    machine: str
    is_election: bool = field(metadata=_NOT_SENT)


@record
class Api(Thing):
    """Whether the API works. `trouble` says why no read has succeeded `since` then. `unready` names failed checks."""

    kind = "api"

    trouble: str = ""
    unready: str = ""
    since: float | None = None


@record
class Clock(Thing):
    kind = "clock"

    lead: float  # the seconds by which the cluster's clock is ahead of the host's


@record
class Machine(Thing):
    kind = "machine"

    role: str
    address: str
    state: str
    reason: str
    node: str
    started_at: float


@record
class Process(Thing):
    """A component on a machine. Only a foreign program has an `owner`, and `crashes` counts those in a row."""

    kind = "process"

    machine: str
    state: str
    unit: str = ""
    pod: str = ""
    pid: int = 0
    restarts: int = 0
    program: str = ""
    owner: str = ""
    ended: str = ""
    has_crashed: bool = field(default=False, metadata=_NOT_SENT)
    crashes: int = 0
    crashed_at: float = 0.0

    @property
    def path(self) -> str:
        return f"{self.machine}/{self.name}"


@record
class Member(Thing):
    """A member of etcd, named after its machine. `voters` is the number of voting members that it knows of."""

    kind = "member"

    role: str
    term: int = 0
    commit: int = 0
    revision: int = 0
    voters: int = 0


@record
class Fault(Thing):
    """A fault in force, named by its number."""

    kind = "fault"

    fault: str
    command: str
    machines: Sequence[str]
    peers: Sequence[str]
    component: str
    proof: str
    has_lapsed: bool = field(metadata=_NOT_SENT)


@record
class Operation(Thing):
    kind = "operation"

    command: str


@record
class Balancer(Thing):
    """The load balancer of a Service, if it uses only the nodes that have the Service's pods."""

    kind = "balancer"

    nodes: Sequence[str]


@record
class Stale(Thing):
    """A node whose kubelet has not reported."""

    kind = "stale"

    since: float | None
    why: str
    is_late: bool


@record
class Expired(Thing):
    """A component whose leader has not renewed its lease."""

    kind = "expired"

    since: float


@record
class Absent(Thing):
    """A pod that is said to run, although these containers have no process."""

    kind = "absent"

    machine: str
    containers: Sequence[str]


@record
class Eviction(Thing):
    """A pod that a drain has evicted, named by its UID. `began` is a time of the cluster's clock."""

    kind = "eviction"

    node: str
    workload: str
    began: float
    seen_at: float


@record
class Run(Thing):
    """An action that changes the cluster, named by its number. It has no `code` while it runs.

    `node` is that of a drain, and `stopped_by` says who has ended the action early.
    """

    kind = "run"

    action: str
    line: str
    node: str = ""
    output: str = ""
    code: int | None = None
    stopped_by: str = ""
    ended_at: float = 0.0


@record
class Trial(Thing):
    """The doctor's last trial. `failed` has the machines for each need, and `confirmed` the needs that failed twice."""

    kind = "trial"

    began: float
    skipped: str = ""
    error: str = ""
    errors: int = 0
    failed: Mapping[str, Sequence[str]] = field(default_factory=dict)
    confirmed: Sequence[str] = ()

    @property
    def is_healthy(self) -> bool:
        return not (self.skipped or self.error or self.errors or self.failed)


@record
class Listed:
    """A problem in the verdict. `about` is the key of a thing that shows more. Only a trial's has `tried_at`."""

    level: str
    text: str
    about: str
    tried_at: float | None


@record
class Verdict(Thing):
    """The top line. It lists only the first of its `count` problems, of which `alarms` are more than doubts."""

    kind = "verdict"

    level: str
    headline: str
    problems: Sequence[Listed]
    count: int
    alarms: int


Kind = TypeVar("Kind", bound=Thing)


class Things(Mapping[str, Thing]):
    """The things of one moment, by key and by type."""

    def __init__(self, things: Mapping[str, Thing | None]) -> None:
        self._by_key: dict[str, Thing] = {}
        self._by_type: dict[type[Thing], dict[str, Thing]] = {}
        for key, thing in things.items():
            self.store(key, thing)

    def __getitem__(self, key: str) -> Thing:
        return self._by_key[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._by_key)

    def __len__(self) -> int:
        return len(self._by_key)

    def store(self, key: str, thing: Thing | None) -> None:
        if thing is not None:
            self._by_key[key] = self._by_type.setdefault(type(thing), {})[key] = thing
        elif gone := self._by_key.pop(key, None):
            del self._by_type[type(gone)][key]

    def one(self, kind: type[Kind], path: str = "") -> Kind | None:
        return cast(Kind | None, self._by_key.get(f"{kind.kind}/{path}"))

    def all(self, kind: type[Kind]) -> list[Kind]:
        found: list[Thing] = []
        for each, table in self._by_type.items():
            if issubclass(each, kind):
                found += table.values()
        return cast(list[Kind], found)

    def workload_of(self, pod: Pod) -> str:
        """Return the key of the topmost controller of a pod, or nothing."""
        owner = self._by_key.get(pod.owner)
        return (isinstance(owner, ReplicaSet) and owner.owner) or pod.owner

    def serves(self, pod: Pod) -> bool:
        """Return whether a pod counts as ready. The API goes on saying so for a while when the processes have gone."""
        return pod.is_ready and not pod.is_deleted and not self.one(Absent, pod.path)

    @property
    def lead_s(self) -> float:
        clock = self.one(Clock)
        return clock.lead if clock else 0.0


def for_page(value: object) -> dict[str, object]:
    """Return the fields that the page gets of a thing, or of a record inside one."""
    cls: type = type(value)
    fields = {theirs: getattr(value, ours) for ours, theirs in _names(cls).items()}
    return {"kind": value.kind, **fields} if isinstance(value, Thing) else fields


@functools.cache
def _names(cls: type) -> dict[str, str]:
    sent = [each.name for each in dataclasses.fields(cls) if each.metadata != _NOT_SENT]
    return {name: re.sub("_(.)", lambda found: found[1].upper(), name) for name in sent}
