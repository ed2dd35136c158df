"""Pure: the plugins of one entry of `profiles`. The entry changes upstream's default plugins, order and weights."""

from collections.abc import Callable
from dataclasses import dataclass

from kubette.api.changes import NODE_NAME_FILTERS_FIRST, REFUSES_CLOUD_VOLUME_LIMITS
from kubette.api.releases import Release
from kubette.apimachinery.objects import Object
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_scheduler.config_fields import POINTS
from kubette.kube_scheduler.framework import Plugin, Profile
from kubette.kube_scheduler.plugins.dynamic_resources import DynamicResources
from kubette.kube_scheduler.plugins.image_locality import ImageLocality
from kubette.kube_scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kubette.kube_scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kubette.kube_scheduler.plugins.node_placement import NodeAffinity, NodeName, NodePorts, NodeUnschedulable
from kubette.kube_scheduler.plugins.node_resources import NodeResourcesBalancedAllocation, NodeResourcesFit
from kubette.kube_scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kubette.kube_scheduler.plugins.pod_topology_spread import PodTopologySpread
from kubette.kube_scheduler.plugins.taint_toleration import TaintToleration
from kubette.kube_scheduler.plugins.volume_binding import VolumeBinding
from kubette.kube_scheduler.plugins.volume_restrictions import VolumeRestrictions
from kubette.kube_scheduler.plugins.volume_zone import VolumeZone

DEFAULT_SCHEDULER = "default-scheduler"
_NO_END = 1000
_FILTERS = ("preFilter", "filter")
_SCORES = ("preScore", "score")
_BINDS = ("reserve", "preBind")
_POINTS_OF: dict[str, tuple[str, ...]] = {
    "SchedulingGates": ("preEnqueue",),
    "PrioritySort": ("queueSort",),
    "NodeUnschedulable": ("filter",),
    "NodeName": ("filter",),
    "TaintToleration": ("filter", *_SCORES),
    "NodeAffinity": _FILTERS + _SCORES,
    "NodePorts": _FILTERS,
    "NodeResourcesFit": _FILTERS + _SCORES,
    "VolumeRestrictions": _FILTERS,
    "NodeVolumeLimits": _FILTERS,
    "VolumeBinding": _FILTERS + _SCORES + _BINDS,
    "VolumeZone": _FILTERS,
    "PodTopologySpread": _FILTERS + _SCORES,
    "InterPodAffinity": _FILTERS + _SCORES,
    "DynamicResources": ("preEnqueue", "postFilter", *_FILTERS, *_BINDS),
    "DefaultPreemption": ("preEnqueue", "postFilter"),
    "NodeResourcesBalancedAllocation": _SCORES,
    "ImageLocality": ("score",),
    "DefaultBinder": ("bind",),
    "NodeDeclaredFeatures": _FILTERS,
}
RESIZES = "DeferredPodScheduling"
_RESIZE_GATE = "InPlacePodVerticalScalingSchedulerPreemption"
# The points that a plugin has in some minors. One that is not in `_POINTS_OF` exists only then. All but RESIZES and
# DynamicResources do nothing at these points here.
_LATER_POINTS = (
    ("DynamicResources", ("score",), range(35, _NO_END)),
    ("GangScheduling", ("preEnqueue", "reserve", "permit"), range(35, 36)),
    ("GangScheduling", ("preEnqueue", "permit"), range(36, 38)),
    ("GangScheduling", ("preEnqueue", "placementFeasible"), range(37, _NO_END)),
    ("TopologyPlacementGenerator", ("placementGenerate",), range(36, _NO_END)),
    ("PodGroupPodsCount", ("placementScore",), range(36, _NO_END)),
    ("NodeResourcesFit", ("placementScore",), range(36, _NO_END)),
    ("DynamicResources", ("podGroupPostFilter",), range(37, _NO_END)),
    ("DefaultPreemption", ("podGroupPostFilter",), range(37, _NO_END)),
    ("NodeName", ("preFilter",), range(37, _NO_END)),
    ("NodeUnschedulable", ("preFilter",), range(37, 38)),
    ("TaintToleration", ("preFilter",), range(37, 38)),
    (RESIZES, (*_FILTERS, "permit"), range(37, 38)),
    (RESIZES, (*_FILTERS, "bind"), range(38, _NO_END)),
    ("DefaultPreemption", ("reserve",), range(38, _NO_END)),
)
# Until 1.30, these counted the volumes of the clouds' in-tree drivers. No node here has such a volume.
CLOUD_VOLUME_LIMITS = ("AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits")
_WEIGHTS = {
    "TaintToleration": 3,
    "NodeAffinity": 2,
    "PodTopologySpread": 2,
    "InterPodAffinity": 2,
    "DynamicResources": 2,
}
_MADE_OF_ARGUMENTS: tuple[type[Plugin], ...] = (
    *(NodeUnschedulable, NodeName, NodeAffinity, NodePorts, NodeResourcesFit, NodeDeclaredFeatures),
    *(VolumeRestrictions, VolumeZone, InterPodAffinity),
)


class ProfileError(Exception):
    """The profile's configuration is invalid."""


@dataclass(frozen=True, slots=True)
class Policy:
    """Holds the complete configuration of one scheduler name."""

    name: str
    profile: Profile
    enabled: dict[str, dict[str, int]]  # extension point -> plugin -> weight
    arguments: dict[str, Object]
    percentage_to_score: int


def build(
    entry: Object,
    release: Release,
    features: FeatureGates,
    load: Callable[[str, Object], Plugin | None] = lambda *_: None,
) -> Policy:
    """Build a profile's policy. `load` makes an out-of-tree plugin from its name and args. Raises ProfileError."""
    arguments = {one["name"]: one.get("args", {}) for one in entry.get("pluginConfig", ())}
    made = [kind(arguments.get(kind.__name__)) for kind in _MADE_OF_ARGUMENTS]
    made += [
        TaintToleration(release),
        DynamicResources(arguments.get("DynamicResources"), release.minor),
        ImageLocality(release.minor),
        VolumeBinding(arguments.get("VolumeBinding"), scores_capacity=features["StorageCapacityScoring"]),
        NodeVolumeLimits(requires_drivers=features["VolumeLimitScaling"]),
        PodTopologySpread(
            arguments.get("PodTopologySpread"), features["MatchLabelKeysInPodTopologySpread"], release.minor
        ),
    ]
    is_from_1_36 = (release.major, release.minor) >= (1, 36)
    made.append(
        NodeResourcesBalancedAllocation(
            arguments.get("NodeResourcesBalancedAllocation"), scores_the_change=is_from_1_36
        )
    )
    plugins = {one.name: one for one in made}
    points_of = dict(_POINTS_OF)
    for name, points, minors in _LATER_POINTS:
        if release.minor in minors:
            points_of[name] = points_of.get(name, ()) + points
    if not REFUSES_CLOUD_VOLUME_LIMITS.is_in(release.minor):
        points_of |= dict.fromkeys(CLOUD_VOLUME_LIMITS, _FILTERS)
    changes = entry.get("plugins", {})
    for point, change in changes.items():
        # Upstream resolves multiPoint for each point in turn, so its error names the first.
        interface = "PreFilterPlugin" if point == "multiPoint" else f"{point[0].upper()}{point[1:]}Plugin"
        for name in _named(change, "enabled"):
            if name not in points_of:
                if (own := load(name, arguments.get(name, {}))) is None:
                    raise ProfileError(f'{interface} "{name}" does not exist')
                plugins[name] = own
                points_of[name] = _FILTERS * own.is_filter + _SCORES * own.is_scorer
            if point not in ("multiPoint", *points_of[name]):
                raise ProfileError(f'plugin "{name}" does not extend {interface} plugin')
    defaults = _defaults(release, features)
    everywhere = _kept(defaults, changes.get("multiPoint", {})) | _named(changes.get("multiPoint", {}), "enabled")
    enabled = {}
    for point in POINTS:
        inherited = _kept(
            {name: weight for name, weight in everywhere.items() if point in points_of[name]}, changes.get(point, {})
        )
        named = _named(changes.get(point, {}), "enabled")
        # Inherited plugins that are listed again come first, and new plugins come last.
        enabled[point] = {name: weight for name, weight in named.items() if name in inherited} | inherited | named
    name = entry.get("schedulerName") or DEFAULT_SCHEDULER
    if not enabled["queueSort"]:
        raise ProfileError(f'only one queue sort plugin required for profile with scheduler name "{name}", but got 0')
    if not features[_RESIZE_GATE]:
        enabled["filter"].pop(RESIZES, None)
    if not enabled["bind"]:
        raise ProfileError(f'at least one bind plugin is needed for profile with scheduler name "{name}"')
    filters = [plugins[one] for one in enabled["filter"] if one in plugins]
    scorers = [(plugins[one], weight) for one, weight in enabled["score"].items() if plugins[one].is_scorer]
    return Policy(name, Profile(filters, scorers), enabled, arguments, entry.get("percentageOfNodesToScore") or 100)


def _defaults(release: Release, features: FeatureGates) -> dict[str, int]:
    """Return the default plugins in their order, with their weights."""
    names = list(_POINTS_OF)
    if NODE_NAME_FILTERS_FIRST.is_in(release.minor):
        names.remove("NodeName")
        names.insert(names.index("NodeUnschedulable"), "NodeName")
    if not features["DynamicResourceAllocation"]:
        names.remove("DynamicResources")
    if not features["NodeDeclaredFeatures"]:
        names.remove("NodeDeclaredFeatures")
    if features[_RESIZE_GATE]:
        names.append(RESIZES)
    return {name: _WEIGHTS.get(name, 1) for name in names}


def _named(change: Object, which: str) -> dict[str, int]:
    return {one["name"]: one.get("weight") or 1 for one in change.get(which, ())}


def _kept(plugins: dict[str, int], change: Object) -> dict[str, int]:
    return {
        name: weight for name, weight in plugins.items() if _named(change, "disabled").keys().isdisjoint((name, "*"))
    }
