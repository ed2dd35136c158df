"""Pure: feature gates: which of the features that are still maturing are on in a process (upstream:
component-base/featuregate and pkg/features).

`GATES` has the features that exist here and no other: somebody asks for each of them, so that setting one changes what
the process does.
"""

from collections.abc import Mapping
from typing import NamedTuple

from kubette.component_base.flags import FlagSet, parse_bool
from kubette.component_base.metrics import Registry

ALPHA = "ALPHA"
BETA = "BETA"
STABLE = ""


class Stage(NamedTuple):
    """From which minor line on a feature is how mature, and whether it is on when nobody says otherwise; one that is
    locked stays as it is.
    """

    since: int
    maturity: str
    is_on: bool
    is_locked: bool = False


GATES: dict[str, tuple[Stage, ...]] = {
    "AllowUnsafeMalformedObjectDeletion": (Stage(32, ALPHA, False), Stage(37, BETA, True)),
    "APIResponseCompression": (Stage(16, BETA, True),),
    "ClusterTrustBundleProjection": (Stage(29, ALPHA, False), Stage(33, BETA, False), Stage(37, STABLE, True)),
    "ContainerRestartRules": (Stage(34, ALPHA, False), Stage(35, BETA, True)),
    "ContainerStopSignals": (Stage(33, ALPHA, False),),
    "DeploymentReplicaSetTerminatingReplicas": (Stage(33, ALPHA, False), Stage(35, BETA, True)),
    "DRAAdminAccess": (Stage(32, ALPHA, False), Stage(34, BETA, True), Stage(36, STABLE, True)),
    "DRAConsumableCapacity": (Stage(34, ALPHA, False), Stage(36, BETA, True)),
    "DRADerivedAttributes": (Stage(37, ALPHA, False),),
    "DRADeviceBindingConditions": (Stage(34, ALPHA, False), Stage(36, BETA, True)),
    "DRADeviceCompatibilityGroups": (Stage(37, ALPHA, False),),
    "DRADeviceTaints": (Stage(33, ALPHA, False), Stage(36, BETA, True), Stage(37, STABLE, True)),
    "DRAExtendedResource": (Stage(34, ALPHA, False), Stage(36, BETA, True), Stage(37, STABLE, True)),
    "DRAListTypeAttributes": (Stage(36, ALPHA, False),),
    "DRANodeAllocatableResources": (Stage(36, ALPHA, False),),
    "DRAOptionalNodeOperations": (Stage(37, ALPHA, False),),
    "DRAPartitionableDevices": (Stage(33, ALPHA, False), Stage(36, BETA, True)),
    "DRAPartitionableDevicesType": (Stage(37, ALPHA, False),),
    "DRAPrioritizedList": (Stage(33, ALPHA, False), Stage(34, BETA, True), Stage(36, STABLE, True)),
    "DRAResourceClaimDeviceStatus": (Stage(32, ALPHA, False), Stage(33, BETA, True), Stage(37, STABLE, True)),
    "DynamicResourceAllocation": (
        Stage(26, ALPHA, False),
        Stage(30, BETA, False),
        Stage(34, STABLE, True),
        Stage(35, STABLE, True, True),
    ),
    "MutableCSINodeAllocatableCount": (
        Stage(33, ALPHA, False),
        Stage(34, BETA, False),
        Stage(35, BETA, True),
        Stage(36, STABLE, True, True),
    ),
    "CoordinatedLeaderElection": (Stage(31, ALPHA, False), Stage(33, BETA, False)),
    "EnvFiles": (Stage(34, ALPHA, False), Stage(35, BETA, True)),
    "HPAConfigurableTolerance": (Stage(33, ALPHA, False), Stage(35, BETA, True), Stage(37, STABLE, True, True)),
    "HostnameOverride": (Stage(34, ALPHA, False), Stage(35, BETA, True), Stage(37, STABLE, True, True)),
    "ImageVolume": (
        Stage(31, ALPHA, False),
        Stage(33, BETA, False),
        Stage(35, BETA, True),
        Stage(36, STABLE, True, True),
    ),
    "KubeletCrashLoopBackOffMax": (Stage(32, ALPHA, False), Stage(35, BETA, True)),
    "KubeletFineGrainedAuthz": (Stage(32, ALPHA, False), Stage(33, BETA, True), Stage(36, STABLE, True, True)),
    "MatchLabelKeysInPodTopologySpread": (Stage(27, BETA, True),),
    "MaxUnavailableStatefulSet": (Stage(24, ALPHA, False), Stage(35, BETA, False), Stage(37, BETA, True)),
    "PodCertificateRequest": (Stage(34, ALPHA, False), Stage(35, BETA, False), Stage(37, STABLE, True)),
    "PodLevelResources": (Stage(32, ALPHA, False), Stage(34, BETA, True)),
    "PodObservedGenerationTracking": (Stage(33, ALPHA, False), Stage(34, BETA, True), Stage(35, STABLE, True, True)),
    "PodTopologyLabelsAdmission": (Stage(33, ALPHA, False), Stage(35, BETA, True)),
    "PreferSameTrafficDistribution": (Stage(33, ALPHA, False), Stage(34, BETA, True), Stage(35, STABLE, True, True)),
    "PreventStaticPodAPIReferences": (Stage(34, BETA, True),),
    "ReduceDefaultCrashLoopBackOffDecay": (Stage(33, ALPHA, False),),
    "WatchList": (Stage(27, ALPHA, False), Stage(32, BETA, True), Stage(33, BETA, False), Stage(34, BETA, True)),
}
# Each stands for all gates of a stage that are not named themselves.
_GROUPS = {"AllAlpha": Stage(0, ALPHA, False), "AllBeta": Stage(0, BETA, False)}


def reached(release: str) -> dict[str, Stage]:
    """The gates of a release such as `v1.37.0`, and how far they are.

    Features go on to their next stage late in the making of a minor: its alpha releases have them as the minor before.
    So what is new in a minor is off in its alpha releases and on from its first beta.
    """
    line = int(release.split(".")[1]) - ("-alpha" in release)
    found = {name: [stage for stage in stages if stage.since <= line] for name, stages in GATES.items()}
    return _GROUPS | {name: stages[-1] for name, stages in found.items() if stages}


class FeatureGates:
    """`gates["WatchList"]`: whether it is on.

    Raises ValueError in upstream's words for gates that the release has not, or that cannot be set so.
    """

    def __init__(self, release: str, wanted: Mapping[str, bool] | None = None) -> None:
        self._stages = reached(release)
        wanted = wanted or {}
        for name, value in wanted.items():
            if name not in self._stages:
                raise ValueError(f"unrecognized feature gate: {name}")
            if not isinstance(value, bool):  # from a file
                raise ValueError(f"invalid value of {name}={value}: not a bool")
            default = self._stages[name].is_on
            if self._stages[name].is_locked and value != default:
                raise ValueError(
                    f"cannot set feature gate {name} to {_text(value)}, feature is locked to {_text(default)}"
                )
        of_group = {stage.maturity: wanted[group] for group, stage in _GROUPS.items() if group in wanted}
        self._on = {
            name: wanted.get(name, of_group.get(stage.maturity, stage.is_on)) for name, stage in self._stages.items()
        }

    def __getitem__(self, name: str) -> bool:
        """A feature that the release does not know yet is off."""
        assert name in GATES, name
        return self._on.get(name, False)

    def show(self, registry: Registry) -> None:
        """Upstream's metric of them."""
        gauge = registry.gauge(
            "kubernetes_feature_enabled",
            "This metric records the data about the stage and enablement of a k8s feature.",
            ("name", "stage"),
        )
        for name, is_on in self._on.items():
            gauge.set(int(is_on), name, self._stages[name].maturity)


def parse(text: str) -> dict[str, bool]:
    """`WatchList=false,AllAlpha=true`.

    Control planes may be told whose gates they are: `kube:WatchList=false`. Raises ValueError in upstream's words.
    """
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
    """--feature-gates, with the gates of the release."""

    def checked(text: str) -> dict[str, bool]:
        found = parse(text)
        FeatureGates(release, found)
        return found

    options = [
        f"{name}=true|false ({stage.maturity} - default={_text(stage.is_on)})"
        for name, stage in sorted(reached(release).items())
        if stage.maturity
    ]
    text = "A set of key=value pairs that describe feature gates for alpha/experimental features. Options are:"
    flags.custom("feature-gates", {}, checked, "\n".join((text, *options)), kind="mapStringBool")


def _text(value: bool) -> str:
    return str(value).lower()
