"""Pure: the fields of KubeSchedulerConfiguration and of its plugins' arguments (upstream:
pkg/scheduler/apis/config).
"""

from typing import Any

from kubette.api import changes
from kubette.component_base.configuration.config_shape import Between, Required, duration
from kubette.kube_scheduler.plugins import node_resources, pod_topology_spread
from kubette.stdx import go_base64

POINTS = (
    "preEnqueue",
    "queueSort",
    "preFilter",
    "filter",
    "postFilter",
    "preScore",
    "score",
    "reserve",
    "permit",
    "preBind",
    "bind",
    "postBind",
)
# The points for groups of pods, with the first minor that has each. Groups are alpha, and are not scheduled here.
_GROUP_POINTS_SINCE = {"placementGenerate": 36, "placementScore": 36, "podGroupPostFilter": 37, "placementFeasible": 38}
PLACEMENTS_TO_SCORE = "percentageOfPlacementsToScore"


def _pem(text: str) -> str:
    return go_base64.decode(text).decode()


_PERCENT = Between(0, 100)
_PLUGINS = [{"name": Required(str), "weight": Between(0)}]
_EXTENDER = {
    "urlPrefix": Required(str),
    **dict.fromkeys(("filterVerb", "preemptVerb", "prioritizeVerb", "bindVerb"), str),
    **dict.fromkeys(("enableHTTPS", "nodeCacheCapable", "ignorable"), bool),
    "weight": Between(0),
    "httpTimeout": duration,
    "managedResources": [{"name": Required(str), "ignoredByScheduler": bool}],
    "tlsConfig": {
        "insecure": bool,
        **dict.fromkeys(("serverName", "certFile", "keyFile", "caFile"), str),
        **dict.fromkeys(("certData", "keyData", "caData"), _pem),
    },
}
_COMMON = {
    "apiVersion": str,
    "kind": str,
    "clientConnection": {
        "kubeconfig": str,
        "acceptContentTypes": str,
        "contentType": str,
        "qps": float,
        "burst": Between(0),
    },
    "leaderElection": {
        "leaderElect": bool,
        **dict.fromkeys(("leaseDuration", "renewDeadline", "retryPeriod"), duration),
        **dict.fromkeys(("resourceLock", "resourceName", "resourceNamespace"), str),
    },
    **dict.fromkeys(("enableProfiling", "enableContentionProfiling", "delayCacheUntilActive"), bool),
    **dict.fromkeys(("parallelism", "podInitialBackoffSeconds", "podMaxBackoffSeconds"), Between(1)),
    "percentageOfNodesToScore": _PERCENT,
    "extenders": [_EXTENDER],
}
# A valid file is accepted, and the log names its fields that have no effect here.
WITHOUT_EFFECT = {
    "parallelism": "all nodes are decided at once",
    "delayCacheUntilActive": "only the leader has a cache",
    **dict.fromkeys(("enableProfiling", "enableContentionProfiling"), "there is no Go runtime to profile"),
    **dict.fromkeys(("acceptContentTypes", "contentType"), "the client speaks JSON"),
    "filterTimeout": "the search for devices is limited by its number of steps",
}

_RESOURCES = [{"name": Required(str), "weight": _PERCENT}]
_SHAPE = [{"utilization": _PERCENT, "score": Between(0, node_resources.SHAPE_SCORE_MAX)}]
_TERM = {
    "matchExpressions": [
        {
            "key": Required(str),
            "operator": Required(("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt")),
            "values": [str],
        }
    ],
    "matchFields": [
        {"key": Required(("metadata.name",)), "operator": Required(("In", "NotIn")), "values": Required([str])}
    ],
}
ARGUMENTS: dict[str, dict[str, Any]] = {
    "DefaultPreemption": {"minCandidateNodesPercentage": _PERCENT, "minCandidateNodesAbsolute": Between(0)},
    "DynamicResources": {"filterTimeout": duration, "bindingTimeout": duration},
    "InterPodAffinity": {"hardPodAffinityWeight": _PERCENT, "ignorePreferredTermsOfExistingPods": bool},
    "NodeAffinity": {
        "addedAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [_TERM]},
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": Required(_PERCENT), "preference": Required(_TERM)}
            ],
        }
    },
    "NodeResourcesBalancedAllocation": {"resources": [{"name": Required(str), "weight": Between(0, 1)}]},
    "NodeResourcesFit": {
        "ignoredResources": [str],
        "ignoredResourceGroups": [str],
        "scoringStrategy": {
            "type": Required(node_resources.STRATEGIES),
            "resources": _RESOURCES,
            "requestedToCapacityRatio": {"shape": _SHAPE},
        },
    },
    "PodTopologySpread": {
        "defaultingType": ("System", "List"),
        "defaultConstraints": [
            {
                "topologyKey": Required(str),
                "maxSkew": Required(Between(1)),
                "whenUnsatisfiable": Required((pod_topology_spread.HARD, pod_topology_spread.SOFT)),
                "minDomains": Between(1),
                **dict.fromkeys(("nodeAffinityPolicy", "nodeTaintsPolicy"), ("Honor", "Ignore")),
            }
        ],
    },
    "VolumeBinding": {"bindTimeoutSeconds": Between(0), "shape": _SHAPE},
}


def configuration(minor: int) -> dict[str, Any]:
    """Return the shape of a release's KubeSchedulerConfiguration."""
    points = [*POINTS, "multiPoint", *(point for point, since in _GROUP_POINTS_SINCE.items() if since <= minor)]
    placements = {PLACEMENTS_TO_SCORE: _PERCENT} if changes.LIMITS_PLACEMENTS_TO_SCORE.is_in(minor) else {}
    profile = {
        "schedulerName": str,
        "percentageOfNodesToScore": _PERCENT,
        "plugins": {point: {"enabled": _PLUGINS, "disabled": _PLUGINS} for point in points},
        "pluginConfig": [{"name": Required(str), "args": dict}],
    }
    return {**_COMMON, **placements, "profiles": [profile | placements]}
