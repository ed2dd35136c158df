"""Pure: feature gates: which of the features that are still maturing are on in a process (upstream:
component-base/featuregate and pkg/features).

Every gate of the release is known (`upstream/gates.txt`). That table also says whether setting a gate works, has no
effect, or is refused.
"""

import functools
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from kubette.component_base.cli.flags import FlagSet, LateValueError, Notice, parse_bool
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.upstream import support, tables
from kubette.component_base.upstream.support import Support

ALPHA = "ALPHA"
BETA = "BETA"
STABLE = ""
DEPRECATED = "DEPRECATED"


class Stage(NamedTuple):
    """A feature's maturity and default from some minor release on. A locked default cannot be changed."""

    since: int
    maturity: str
    is_on: bool
    is_locked: bool = False


@dataclass(frozen=True, slots=True)
class Gate:
    """A row of the table. `removed` is the first minor release that no longer has the gate."""

    name: str
    stages: tuple[Stage, ...]
    removed: int
    section: str
    reason: str

    @property
    def support(self) -> Support:
        return Support(self.section) if self.section in ("works", "idle") else Support.REFUSED

    def at(self, minor: int) -> Stage | None:
        """Return the gate's stage in a minor release, or None if that release does not have the gate."""
        passed = [stage for stage in self.stages if stage.since <= minor < self.removed]
        return passed[-1] if passed else None

    def fixed_value(self, stage: Stage) -> bool:
        """Return whether the feature is on here, for a gate that cannot be switched."""
        return {"always": True, "never": False}.get(self.section, stage.is_on)


_OLDEST_MINOR = 30  # The table begins here. Older releases are taken to have the same gates.


@functools.cache
def table() -> dict[str, Gate]:
    """Return the gates of all releases by name."""
    gates = {}
    for line in support.lines(tables.GATES):
        name, _, history = line.text.partition(": ")
        stages = []
        removed = 99
        for step in history.split(", "):
            minor, maturity, *words = step.split()
            since = 0 if int(minor) == _OLDEST_MINOR else int(minor)
            if maturity == "removed":
                removed = since
            else:
                stages.append(
                    Stage(since, STABLE if maturity == "ga" else maturity.upper(), "on" in words, "locked" in words)
                )
        gates[name] = Gate(name, tuple(stages), removed, line.section, line.reason)
    return gates


# Each stands for all gates of a stage that are not named themselves.
_GROUPS = {"AllAlpha": Stage(0, ALPHA, False), "AllBeta": Stage(0, BETA, False)}
# The scheduler has never known these gates, and the other programs have forgotten them.
_OF_CONTROLLER_MANAGER = ("ControllerManagerReleaseLeaderElectionLockOnExit", "LeaderElectionRecovery")
_FORGOTTEN_SINCE_MINOR = 38
_DEPENDENCIES_SINCE_MINOR = 35
# What each feature needs. A gate that is locked to on is left out.
_DEPENDENCIES = {
    "ClusterTrustBundleProjection": ("ClusterTrustBundle",),
    "CompositePodGroup": ("GenericWorkload", "TopologyAwareWorkloadScheduling"),
    "DRADeviceBindingConditions": ("DRAResourceClaimDeviceStatus",),
    "DRADeviceCompatibilityGroups": ("DRAPartitionableDevices",),
    "DRADeviceTaintRules": ("DRADeviceTaints",),
    "DRAExtendedResourceCapacity": ("DRAConsumableCapacity",),
    "DRAFractionalCapacityRange": ("DRAConsumableCapacity",),
    "DRAPartitionableDevicesType": ("DRAPartitionableDevices", "DRAResourcePoolStatus"),
    "DRAResourceClaimGranularStatusAuthorization": ("DRAResourceClaimDeviceStatus",),
    "DRASharedConsumableCapacity": ("DRAConsumableCapacity",),
    "DRAWorkloadResourceClaims": ("GenericWorkload",),
    "DeclarativeValidationTakeover": ("DeclarativeValidation",),
    "ExtendWebSocketsToKubelet": ("NodeDeclaredFeatures",),
    "GangScheduling": ("GenericWorkload",),
    "GracefulNodeShutdownBasedOnPodPriority": ("GracefulNodeShutdown",),
    "InPlacePodLevelResourcesVerticalScaling": ("PodLevelResources", "NodeDeclaredFeatures"),
    "InPlacePodVerticalScalingInitContainers": ("NodeDeclaredFeatures",),
    "KubeAPIServerWorkloadsTrust": ("ClusterTrustBundle", "ClusterTrustBundleProjection"),
    "KubeServingCertificatesSigner": ("ClusterTrustBundle",),
    "MatchLabelKeysInPodTopologySpreadSelectorMerge": ("MatchLabelKeysInPodTopologySpread",),
    "NodeControllerLeaseCircuitBreaker": ("AtomicFIFO",),
    "NodeMemoryReservationPolicy": ("MemoryQoS",),
    "PodGroupPreemptionPolicy": ("GenericWorkload",),
    "PodLevelResourceManagers": ("PodLevelResources",),
    "PodLevelResourcesFixDefaulting": ("PodLevelResources",),
    "PodLevelResourcesFixKubeletQOSClass": ("PodLevelResources",),
    "ProcMountType": ("UserNamespacesSupport",),
    "ResourceHealthStatusMessage": ("ResourceHealthStatus",),
    "RestartAllContainersOnContainerExits": ("ContainerRestartRules", "NodeDeclaredFeatures"),
    "StaleControllerConsistencyDaemonSet": ("AtomicFIFO",),
    "StaleControllerConsistencyHPA": ("AtomicFIFO",),
    "StaleControllerConsistencyJob": ("AtomicFIFO",),
    "StaleControllerConsistencyReplicaSet": ("AtomicFIFO",),
    "StaleControllerConsistencyStatefulSet": ("AtomicFIFO",),
    "StorageVersionAPI": ("APIServerIdentity",),
    "TopologyAwareWorkloadScheduling": ("GenericWorkload",),
    "UnknownVersionInteroperabilityProxy": ("APIServerIdentity",),
    "UserNamespacesHostNetworkSupport": ("UserNamespacesSupport",),
    "WindowsGracefulNodeShutdown": ("GracefulNodeShutdown",),
    "WorkloadAwarePreemption": ("GangScheduling",),
    "WorkloadWithDeployment": ("GenericWorkload",),
    "WorkloadWithJob": ("GenericWorkload",),
}


def reached(release: str) -> dict[str, Stage]:
    """Return the gates of a release such as `v1.37.0`, with their stages.

    Features advance late in a minor's development, so its alpha releases have the stages of the previous minor. A new
    feature is therefore off in the alpha releases, and on from the first beta.
    """
    return _GROUPS | _stages_at(_minor(release))


@functools.cache  # A program asks several times while it reads its flags.
def _stages_at(minor: int) -> dict[str, Stage]:
    found = {name: gate.at(minor) for name, gate in table().items()}
    return {name: stage for name, stage in found.items() if stage is not None}


def _minor(release: str) -> int:
    return int(release.split(".")[1]) - ("-alpha" in release)


def of_program(program: str, release: str) -> dict[str, Stage]:
    """Return those gates of a release that a program knows."""
    is_shared = _minor(release) < _FORGOTTEN_SINCE_MINOR and program != "kube-scheduler"
    if is_shared or program == "kube-controller-manager":
        return reached(release)
    return {name: stage for name, stage in reached(release).items() if name not in _OF_CONTROLLER_MANAGER}


def problems(program: str, release: str, wanted: Mapping[str, object]) -> dict[str, str]:
    """Map each gate that the program lacks, or that cannot have the wanted value, to the error."""
    stages = of_program(program, release)
    return {name: problem for name in wanted if (problem := _problem(stages, wanted, name))}


def _problem(stages: Mapping[str, Stage], wanted: Mapping[str, object], name: str) -> str:
    value = wanted[name]
    if name not in stages:
        return f"unrecognized feature gate: {name}"
    if not isinstance(value, bool):  # from a file
        return f"invalid value of {name}={value}: not a bool"
    stage = stages[name]
    if value == stage.is_on or name in _GROUPS:
        return ""
    if stage.is_locked:
        return f"cannot set feature gate {name} to {_text(value)}, feature is locked to {_text(stage.is_on)}"
    gate = table()[name]
    if gate.support is Support.REFUSED and value != gate.fixed_value(stage) and not _goes_with_another(wanted, name):
        return f"feature gate {name}={_text(value)} is {support.refusal(gate.reason)}"
    return ""


def _goes_with_another(wanted: Mapping[str, object], name: str) -> bool:
    """Return whether a feature is switched off together with one that it needs. That works for every gate."""
    return wanted.get(name) is False and any(wanted.get(each) is False for each in _DEPENDENCIES.get(name, ()))


def unmet_dependencies(release: str, wanted: Mapping[str, bool]) -> list[str]:
    """Return upstream's error for each feature that is on without one that it needs."""
    if _minor(release) < _DEPENDENCIES_SINCE_MINOR or not wanted:
        return []
    is_on = _switched(reached(release), wanted)
    errors = []
    for name, needs in _DEPENDENCIES.items():
        missing = [each for each in needs if is_on.get(each) is False]
        if is_on.get(name) and missing:
            errors.append(f"{name} is enabled, but depends on features that are disabled: [{' '.join(missing)}]")
    return errors


def is_on_upstream(release: str, wanted: Mapping[str, bool], name: str) -> bool:
    """Return whether upstream's program has a feature on, even if ours cannot switch it."""
    return _switched(reached(release), wanted).get(name, table()[name].removed <= _minor(release))


def _switched(stages: Mapping[str, Stage], wanted: Mapping[str, bool]) -> dict[str, bool]:
    """Return which gates are on in upstream's program."""
    of_group = {stage.maturity: wanted[group] for group, stage in _GROUPS.items() if group in wanted}
    return {name: wanted.get(name, of_group.get(stage.maturity, stage.is_on)) for name, stage in stages.items()}


class FeatureGates:
    """The gates of one process. `gates["WatchList"]` says whether that feature is on.

    Raises ValueError in upstream's words for gates that the release lacks, or that cannot have the given value.
    `notices` has what the log should say about the gates that were set.
    """

    def __init__(self, release: str, wanted: Mapping[str, bool] | None = None) -> None:
        self._stages = reached(release)
        self._minor = _minor(release)
        wanted = wanted or {}
        self.notices: list[Notice] = []
        for name, value in wanted.items():
            if problem := _problem(self._stages, wanted, name):
                raise ValueError(problem)
            if not _goes_with_another(wanted, name) and (notice := self._notice(name, value)):
                self.notices.append(notice)
        self._on = _switched(self._stages, wanted)
        for name, stage in self._stages.items():
            if name not in _GROUPS and table()[name].support is Support.REFUSED:
                self._on[name] = table()[name].fixed_value(stage) and not _goes_with_another(wanted, name)

    def _notice(self, name: str, value: bool) -> Notice | None:
        setting = f"{name}={_text(value)}"
        if name in _GROUPS:
            return Notice(
                "Only the feature gates that kubette can switch were set", setting, self._unmoved(name, value)
            )
        gate = table()[name]
        stage = self._stages[name]
        if gate.support is Support.IDLE:
            return Notice(support.NO_EFFECT, setting, gate.reason)
        if gate.support is Support.REFUSED and value != gate.fixed_value(stage):
            return Notice("kubette differs from the default of this feature gate", setting, gate.reason)
        if stage.maturity in (STABLE, DEPRECATED):
            maturity = "GA" if stage.maturity == STABLE else "deprecated"
            return Notice(f"Setting {maturity} feature gate", setting, "it will be removed in a future release")
        return None

    def _unmoved(self, group: str, value: bool) -> str:
        names = []
        for name, gate in table().items():
            stage = self._stages.get(name)
            if stage is None or stage.maturity != _GROUPS[group].maturity:
                continue
            if gate.support is Support.REFUSED and gate.fixed_value(stage) != value:
                names.append(name)
        return f"these stay {_text(not value)}: {', '.join(sorted(names))}"

    def __getitem__(self, name: str) -> bool:
        """Return whether a feature is on.

        A feature that the release does not know yet is off. A gate that was removed keeps its last default.
        """
        if name in self._on:
            return self._on[name]
        gate = table()[name]
        return self._minor >= gate.removed and gate.stages[-1].is_on

    def show(self, registry: Registry) -> None:
        """Export the gates as upstream's metric `kubernetes_feature_enabled`."""
        gauge = registry.gauge(
            "kubernetes_feature_enabled",
            "1 for each feature gate that is on, and 0 for each that is off.",
            ("name", "stage"),
        )
        for name, is_on in self._on.items():
            gauge.set(int(is_on), name, self._stages[name].maturity)


class UpstreamGates(FeatureGates):
    """The gates as upstream's program has them, even those that ours cannot switch. `wanted` has been checked."""

    def __init__(self, release: str, wanted: Mapping[str, bool]) -> None:
        super().__init__(release)
        self._on = _switched(self._stages, wanted)


def parse(text: str) -> dict[str, bool]:
    """Parse `WatchList=false,AllAlpha=true` or `kube:WatchList=false`. Raises ValueError in upstream's words."""
    found = {}
    for part in filter(None, text.split(",")):
        name, separator, value = (word.strip() for word in part.removeprefix("kube:").partition("="))
        if not separator:
            raise ValueError(f"missing bool value for {name}")
        try:
            found[name] = parse_bool(value)
        except ValueError as error:
            raise ValueError(f"invalid value of {name}={value}, err: {error}") from None
    return found


def add_flag(flags: FlagSet, release: str) -> None:
    """Add `--feature-gates`, with the gates of the release."""
    known = of_program(flags.program, release)

    def checked(text: str) -> dict[str, bool]:
        found = parse(text)
        for problem in problems(flags.program, release, found).values():
            raise LateValueError(problem)
        return found

    options = [
        f"{name}=true|false ({stage.maturity} - default={_text(stage.is_on)})"
        for name, stage in sorted(known.items())
        if stage.maturity in (ALPHA, BETA)
    ]
    text = "Turn features on or off, as in Name=true,Other=false. This release has these gates:"
    flags.custom("feature-gates", {}, checked, "\n".join((text, *options)), kind="mapStringBool")
    flags.flags["feature-gates"].notices = lambda found: FeatureGates(release, found).notices


def _text(value: bool) -> str:
    return str(value).lower()
