"""Pure: leaves out the beta APIs whose resources are stable in the cluster's release.

Many configurations for kind turn one on. Upstream's server would serve it, and ours serves only the stable version. So
the cluster starts without the setting, and the user gets a warning.
"""

from collections.abc import Mapping
from typing import Any

from kubette.api import kinds, releases
from kubette.machines import spec
from kubette.program_options.kube_apiserver import runtime_config
from kubette.stdx import go_booleans

# People turn a group's beta version on for these resources.
_BETA_RESOURCES = {
    "admissionregistration.k8s.io": ("mutatingadmissionpolicies",),
    "certificates.k8s.io": ("clustertrustbundles", "podcertificaterequests"),
    "networking.k8s.io": ("servicecidrs",),
    "resource.k8s.io": ("resourceclaims",),
    "storage.k8s.io": ("volumeattributesclasses",),
}


def left_out(cluster: spec.Cluster, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return flags or a document without such APIs."""
    return _filtered(cluster, settings, [])


def warnings(cluster: spec.Cluster) -> list[str]:
    """Say what is left out of the cluster's settings."""
    components = cluster.components
    sources: list[Mapping[str, Any]] = [
        {"runtimeConfig": components.runtime_config},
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
        if name in ("runtimeConfig", "runtime-config"):
            result[key] = _kept(value, minor, found)
        elif isinstance(value, Mapping):
            result[key] = _filtered(cluster, value, found)
        elif isinstance(value, list):
            result[key] = [_filtered(cluster, one, found) if isinstance(one, Mapping) else one for one in value]
    return result


def _kept(switches: object, minor: int, found: list[str]) -> object:
    """Filter a mapping of switches, or a flag's text such as `batch/v1=true,apps/v1=false`."""

    def is_kept(switch: str) -> bool:
        name, _, value = switch.strip().partition("=")
        warning = _warning(name, minor) if go_booleans.of_flag(value) else ""
        if warning:
            found.append(warning)
        return not warning

    if isinstance(switches, Mapping):
        return {name: value for name, value in switches.items() if is_kept(f"{name}={value}")}
    return ",".join(filter(is_kept, switches.split(","))) if isinstance(switches, str) else switches


def _warning(key: str, minor: int) -> str:
    group, _, rest = key.partition("/")
    version, _, resource = rest.partition("/")
    is_beta = group in _BETA_RESOURCES and version.startswith("v1beta")
    if not is_beta or not runtime_config.is_registered(f"{group}/{version}", minor):
        return ""
    table = kinds.KindTable(minor)
    stable = {kind.resource for kind in table.kinds if kind.api_version == f"{group}/v1"}
    if version in table.versions(group) or not stable.issuperset([resource] if resource else _BETA_RESOURCES[group]):
        return ""
    return f"the API {key} is not served: manifests and clients must use {group}/v1"
