"""The contract of admission plugins (apiserver's admission package).

A plugin is asked twice: `admit` may change `attrs.object`, `validate` may only refuse. Both raise an `ApiError` to
refuse; `forbidden(attrs, …)` words it as upstream does. A plugin overrides `handles` when it does not care for every
operation. Reading other objects goes through the `Lister` the plugin got when it was built, never through HTTP.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from time import perf_counter
from typing import Any, Generic, NamedTuple, Protocol

from kubette.apimachinery import status
from kubette.apimachinery.gvk import GroupVersionKind, GroupVersionResource
from kubette.apimachinery.status import ApiError
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.admission.measures import Measures, Timer
from kubette.kube_apiserver.admission.reinvocation import Reinvocation
from kubette.kube_apiserver.auth.interfaces import UserInfo
from kubette.kube_apiserver.lister import Lister
from kubette.kube_apiserver.object_type import Stored
from kubette.stdx.mappings import get_in


class Operation(StrEnum):
    create = "CREATE"
    update = "UPDATE"
    delete = "DELETE"
    connect = "CONNECT"


class Phase(Enum):
    """When a plugin's `validate` runs. The first two see the object as it was sent, so it may still be invalid."""

    among_mutations = auto()
    after_mutations = auto()
    after_validation = auto()


class Version(NamedTuple):
    """One of the API versions in which a request can be expressed."""

    resource: GroupVersionResource
    kind: GroupVersionKind


class Request(Protocol):
    """Converts a request's objects for plugins that pass them on. Plugins themselves see the stored version."""

    @property
    def asked(self) -> Version: ...

    @property
    def equivalents(self) -> Sequence[Version]: ...

    @property
    def subresource(self) -> str: ...

    @property
    def has_empty_overhead(self) -> bool:
        """Return whether the client has sent a pod with `overhead: {}`, which decoding has dropped."""

    def waited_for_webhooks(self, seconds: float) -> None:
        """Note time that does not count against the server's own latency."""

    def options(self) -> dict[str, Any] | None:
        """CreateOptions, UpdateOptions or DeleteOptions."""

    async def shown(self, obj: dict[str, Any] | None, version: Version) -> dict[str, Any] | None:
        """Return the object converted to that version. The caller must not change it."""

    async def taken(
        self, changed: dict[str, Any], version: Version, before: dict[str, Any] | None = None
    ) -> dict[str, Any]:
        """Convert a changed object back, and prune and default it. `before` was shown. Raises InternalError."""


@dataclass(slots=True)
class AdmissionAttributes(Generic[Stored]):
    """One write that is about to happen. `object` is None for DELETE; `old_object` is None for CREATE and CONNECT."""

    operation: Operation
    group: str
    version: str
    kind: str
    resource: str
    subresource: str
    namespace: str
    name: str
    user: UserInfo
    object: Stored | None = None
    old_object: Stored | None = None
    dry_run: bool = False
    options: dict[str, Any] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)  # become Warning headers of the response
    # Adds an audit annotation. It is None if the request is not audited.
    record: Callable[[str, str], None] | None = None
    records_bodies: bool = False  # the audit's level is Request or more
    request: Request = field(init=False, repr=False, compare=False)
    reinvocations: dict[str, Reinvocation] = field(default_factory=dict)
    verb: str = ""  # as it was authorized, so `patch` for an apply that creates

    def creates(self, group: str, resource: str) -> bool:
        """Return whether the request creates an object of this resource."""
        return self.writes(group, resource) and self.operation is Operation.create

    def writes(self, group: str, resource: str) -> bool:
        """Return whether the request creates or updates an object of this resource, and not a subresource."""
        if self.resource != resource or self.group != group or self.subresource:
            return False
        return self.operation in (Operation.create, Operation.update)

    def reinvocation(self, plugin: str) -> Reinvocation:
        return self.reinvocations.setdefault(plugin, Reinvocation())

    def warn(self, message: str) -> None:
        """Add a warning unless it is there already, because admission runs again after a conflict."""
        if message not in self.warnings:
            self.warnings.append(message)

    def annotate(self, key: str, value: str) -> None:
        """Add an annotation to the request's audit event."""
        if self.record is not None:
            self.record(key, value)


class Writer(Protocol):
    """Lets admission update another object by compare-and-swap."""

    async def change(
        self,
        group: str,
        resource: str,
        namespace: str,
        name: str,
        change: Callable[[Stored], Awaitable[Stored]],
    ) -> None: ...


# Creates an object of a group and resource unless it is there, as the server itself and through admission.
Ensure = Callable[[str, str, dict[str, Any]], Awaitable[object]]


class Plugin:
    """A plugin that admits everything; subclasses override what they decide."""

    name = ""
    phase = Phase.after_validation

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return True

    async def admit(self, attrs: AdmissionAttributes) -> None:
        return

    async def validate(self, attrs: AdmissionAttributes) -> None:
        return


class ListerPlugin(Plugin):
    """A plugin that reads other objects."""

    def __init__(self, lister: Lister) -> None:
        self._lister = lister


_Decide = Callable[[AdmissionAttributes], Awaitable[None]]
# A plugin's `handles`, its `admit` or `validate`, and the timer for that.
_Turn = tuple[Callable[[AdmissionAttributes], bool], _Decide, Timer]


class _Steps:
    """The plugins' turns and the timers for one operation."""

    def __init__(self, plugins: Sequence[Plugin], operation: Operation, measures: Measures) -> None:
        self.admit_timer = measures.of_step(operation, "admit")
        self.validate_timer = measures.of_step(operation, "validate")
        self.mutating: list[_Turn] = []
        self.after_mutations: list[_Turn] = []
        self.validating: list[_Turn] = []
        phases = {
            Phase.among_mutations: (self.mutating, "admit"),
            Phase.after_mutations: (self.after_mutations, "validate"),
            Phase.after_validation: (self.validating, "validate"),
        }
        # Most plugins override one of the two; asking only those keeps a write short.
        for plugin in plugins:
            mutates = type(plugin).admit is not Plugin.admit
            if mutates:
                timer = measures.of_plugin(plugin.name, operation, "admit")
                self.mutating.append((plugin.handles, plugin.admit, timer))
            if type(plugin).validate is not Plugin.validate:
                turns, step = phases[plugin.phase]
                timer = measures.of_plugin(plugin.name, operation, "validate" if mutates else step)
                turns.append((plugin.handles, plugin.validate, timer))


class Chain:
    """The enabled plugins, in upstream's recommended order."""

    def __init__(self, plugins: Sequence[Plugin], registry: Registry | None = None) -> None:
        self.plugins = tuple(plugins)
        measures = Measures(registry or Registry())
        self._steps = {operation: _Steps(self.plugins, operation, measures) for operation in Operation}

    async def admit(self, attrs: AdmissionAttributes) -> None:
        """Run the mutating plugins. Run them again if a webhook or policy made a change, such as adding a container."""
        steps = self._steps[attrs.operation]
        began = perf_counter()
        try:
            await _take_turns(steps.mutating, attrs)
            if attrs.reinvocations and any(one.has_changed for one in attrs.reinvocations.values()):
                await _take_turns(steps.mutating, attrs)
            await _take_turns(steps.after_mutations, attrs)
        except BaseException:
            steps.admit_timer.rejected(perf_counter() - began)
            raise
        steps.admit_timer.allowed(perf_counter() - began)

    async def validate(self, attrs: AdmissionAttributes) -> None:
        steps = self._steps[attrs.operation]
        began = perf_counter()
        try:
            await _take_turns(steps.validating, attrs)
        except BaseException:
            steps.validate_timer.rejected(perf_counter() - began)
            raise
        steps.validate_timer.allowed(perf_counter() - began)


async def _take_turns(turns: Sequence[_Turn], attrs: AdmissionAttributes) -> None:
    for handles, decide, timer in turns:
        if handles(attrs):
            began = perf_counter()
            try:
                await decide(attrs)
            except BaseException:
                timer.rejected(perf_counter() - began)
                raise
            timer.allowed(perf_counter() - began)


def forbidden(attrs: AdmissionAttributes, reason: str) -> ApiError:
    """Return a 403 error in the form `pods "web" is forbidden: <reason>`."""
    name = attrs.name or get_in(attrs.object or {}, "metadata", "generateName") or "Unknown"
    return status.forbidden(f"{attrs.resource}.{attrs.group}" if attrs.group else attrs.resource, name, reason)
