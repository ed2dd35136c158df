"""Pure: leaves out the feature gates and beta APIs that ask for what is stable in the cluster's release.

A configuration often outlives the release that it was written for. Upstream's components refuse a gate that has been
removed, and so do ours. But the feature is on, so the cluster starts without the setting, and the user gets a warning.
"""

from collections.abc import Callable, Mapping
from typing import Any

from kubette.api import kinds, releases
from kubette.component_base import feature_gates
from kubette.machines import spec
from kubette.stdx import go_booleans

# These were stable and removed before the table of gates begins.
_EARLY_GATES = (
    "BoundServiceAccountTokenVolume",
    "CronJobTimeZone",
    "EndpointSlice",
    "EndpointSliceProxying",
    "EndpointSliceTerminatingCondition",
    "EphemeralContainers",
    "GRPCContainerProbe",
    "GenericEphemeralVolume",
    "IPv6DualStack",
    "IndexedJob",
    "MixedProtocolLBService",
    "NetworkPolicyEndPort",
    "PodSecurity",
    "ServiceAccountIssuerDiscovery",
    "ServiceInternalTrafficPolicy",
    "StartupProbe",
    "SuspendJob",
    "TTLAfterFinished",
    "TokenRequest",
    "TokenRequestProjection",
)
# People turn a group's beta version on for these resources.
_BETA_RESOURCES = {
    "admissionregistration.k8s.io": ("mutatingadmissionpolicies",),
    "certificates.k8s.io": ("clustertrustbundles", "podcertificaterequests"),
    "networking.k8s.io": ("servicecidrs",),
    "resource.k8s.io": ("resourceclaims",),
    "storage.k8s.io": ("volumeattributesclasses",),
}


def left_out(cluster: spec.Cluster, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return flags or a document without such gates and APIs."""
    return _filtered(cluster, settings, [])


def warnings(cluster: spec.Cluster) -> list[str]:
    """Say what is left out of the cluster's settings."""
    components = cluster.components
    sources: list[Mapping[str, Any]] = [
        {"featureGates": components.feature_gates, "runtimeConfig": components.runtime_config},
        components.extra_args,
        *components.kubeadm_patches,
    ]
    for machine in cluster.machines:
        sources += machine.kubeadm_patches
    found: list[str] = []
    for source in sources:
        _filtered(cluster, source, found)
    return list(dict.fromkeys(found))


def _filtered(cluster: spec.Cluster, settings: Mapping[str, Any], found: list[str]) -> dict[str, Any]:
    result = dict(settings)
    if cluster.foreign_programs or "target" in settings:  # These get exactly what the user wrote.
        return result
    minor = releases.parse(cluster.kubernetes_version).minor
    for key, value in settings.items():
        name = str(settings.get("name")) if key == "value" else key  # kubeadm's v1beta4 has lists of flags.
        if name in ("featureGates", "feature-gates"):
            result[key] = _kept(value, _gate_warning, minor, found)
        elif name in ("runtimeConfig", "runtime-config"):
            result[key] = _kept(value, _api_warning, minor, found)
        elif isinstance(value, Mapping):
            result[key] = _filtered(cluster, value, found)
        elif isinstance(value, list):
            result[key] = [_filtered(cluster, one, found) if isinstance(one, Mapping) else one for one in value]
    return result


def _kept(switches: object, warning_for: Callable[[str, int], str], minor: int, found: list[str]) -> object:
    """Filter a mapping of switches, or a flag's text such as `A=true,B=false`."""

    def is_kept(switch: str) -> bool:
        name, _, value = switch.strip().partition("=")
        warning = warning_for(name, minor) if go_booleans.of_flag(value) else ""
        if warning:
            found.append(warning)
        return not warning

    if isinstance(switches, Mapping):
        return {name: value for name, value in switches.items() if is_kept(f"{name}={value}")}
    return ",".join(filter(is_kept, switches.split(","))) if isinstance(switches, str) else switches


def _gate_warning(name: str, minor: int) -> str:
    if gate := feature_gates.table().get(name):
        last = gate.stages[-1]
        is_graduated = gate.removed <= minor and last.maturity == feature_gates.STABLE and gate.fixed_value(last)
    else:
        is_graduated = name in _EARLY_GATES
    if not is_graduated:
        return ""
    return f"feature gate {name} is left out: the feature is always on, and Kubernetes 1.{minor} refuses the gate"


def _api_warning(key: str, minor: int) -> str:
    group, _, rest = key.partition("/")
    version, _, resource = rest.partition("/")
    if group not in _BETA_RESOURCES or not version.startswith("v1beta"):
        return ""
    table = kinds.KindTable(minor)
    stable = {kind.resource for kind in table.kinds if kind.api_version == f"{group}/v1"}
    if version in table.versions(group) or not stable.issuperset([resource] if resource else _BETA_RESOURCES[group]):
        return ""
    return f"the API {key} is not served: manifests and clients must use {group}/v1"
