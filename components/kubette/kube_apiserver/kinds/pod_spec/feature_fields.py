"""Pure: drops the pod fields whose features are off in a release (upstream's `dropDisabledFields`).

An object keeps the fields that it got while the feature was on.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from kubette.api.pod_containers import all_containers
from kubette.api.pod_spec import label_keys, release_rules
from kubette.api.pod_spec.container_lists import CONTAINER_LISTS
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.shared import gated_fields
from kubette.stdx.mappings import get_in

Places = Iterator[tuple[Any, str]]  # Each is a part of the spec and the name of a field in it.

_PROC_MOUNT_SINCE_MINOR = 33
_HOST_USERS_SINCE_MINOR = 33


def drop_unsupported(
    obj: Mapping[str, object], spec: k8s.PodSpec, old: k8s.PodSpec | None, minor: int, features: FeatureGates
) -> None:
    """Drop the fields of the object's pod spec that the feature gates or the release do not allow."""
    drop_disabled(spec, old, features, minor)
    drop_newer(obj, spec, old, minor, features)


def drop_disabled(
    spec: k8s.PodSpec, old: k8s.PodSpec | None, features: FeatureGates, minor: int = NEWEST_MINOR
) -> None:
    """Drop the fields whose feature gate is off, unless the old spec already uses them."""
    gated_fields.drop_alpha(_ALPHA, spec, old)
    gated_fields.drop_disabled(_GATED, spec, old, features)
    if spec.get("podNetwork") == "Default":  # Validation refuses the other values.
        del spec["podNetwork"]
    for gate, places in _FIELDS.items():
        if features[gate]:
            continue
        if gate == "ContainerRestartRules" and minor < release_rules.OWN_RESTART_POLICY_SINCE_MINOR:
            continue  # These releases refuse a container's own policy.
        found = [(holder, name) for holder, name in places(spec) if holder.get(name) is not None]
        if not found or (old is not None and any(holder.get(name) is not None for holder, name in places(old))):
            continue
        for holder, name in found:
            del holder[name]
        _tidy(spec)


def drop_newer(
    obj: Mapping[str, object],
    spec: k8s.PodSpec,
    old: k8s.PodSpec | None,
    minor: int,
    features: FeatureGates | None = None,
) -> None:
    """Drop the fields that are off, and that templates stored by an earlier kubette may have all the same.

    `spec` is the pod spec of `obj`. Only `hostUsers` and the claims have gates here. The others follow the release.
    """
    if release_rules.is_made_from_template(obj):
        return
    allows_users = minor >= _HOST_USERS_SINCE_MINOR if features is None else features["UserNamespacesSupport"]
    if not allows_users and (old or {}).get("hostUsers") is None:
        spec.pop("hostUsers", None)
    if features is not None:
        gated_fields.drop_disabled(_OF_CLAIMS, spec, old, features)
    if minor >= _LAST_INTRODUCTION:
        return
    gated_fields.drop_newer(_INTRODUCED, spec, old, minor)
    if minor < _PROC_MOUNT_SINCE_MINOR and not _unmasked(old or {}):
        for context in _unmasked(spec):
            context["procMount"] = "Default"
    if minor < label_keys.AFFINITY_SINCE_MINOR and not _terms_with_label_keys(old or {}):
        for term in _terms_with_label_keys(spec):
            term.pop("matchLabelKeys", None)
            term.pop("mismatchLabelKeys", None)


def _unmasked(spec: k8s.PodSpec) -> list[k8s.SecurityContext]:
    contexts = [container.get("securityContext") or {} for container in all_containers(spec)]
    return [context for context in contexts if context.get("procMount") not in (None, "Default")]


def _terms_with_label_keys(spec: k8s.PodSpec) -> list[k8s.PodAffinityTerm]:
    terms = label_keys.affinity_terms(Field(spec))
    return [term.value for term in terms if term["matchLabelKeys"] or term["mismatchLabelKeys"]]


def _tidy(spec: k8s.PodSpec) -> None:
    """Remove volumes that have lost their only source, the mounts of those volumes, and empty lifecycles."""
    gone = {volume.get("name") for volume in spec.get("volumes") or [] if set(volume) <= {"name"}}
    if gone:
        spec["volumes"] = [volume for volume in spec["volumes"] if volume.get("name") not in gone]
        if not spec["volumes"]:
            del spec["volumes"]
    for container in all_containers(spec):
        if gone and container.get("volumeMounts"):
            container["volumeMounts"] = [mount for mount in container["volumeMounts"] if mount.get("name") not in gone]
        if container.get("lifecycle") == {}:
            del container["lifecycle"]


def _in_spec(*names: str) -> Callable[[k8s.PodSpec], Places]:
    return lambda spec: ((spec, name) for name in names)


def _stop_signals(spec: k8s.PodSpec) -> Places:
    return ((container["lifecycle"], "stopSignal") for container in all_containers(spec) if container.get("lifecycle"))


def _restart_rules(spec: k8s.PodSpec) -> Places:
    """Yield the fields of container restart rules. Before that feature, only sidecars had their own policy."""
    for field in CONTAINER_LISTS:
        for container in spec.get(field) or []:
            yield container, "restartPolicyRules"
            if field != "initContainers" or container.get("restartPolicy") != "Always":
                yield container, "restartPolicy"


def _file_variables(spec: k8s.PodSpec) -> Places:
    for container in all_containers(spec):
        yield from (
            (variable["valueFrom"], "fileKeyRef")
            for variable in container.get("env") or []
            if variable.get("valueFrom")
        )


def _projected(name: str) -> Callable[[k8s.PodSpec], Places]:
    def places(spec: k8s.PodSpec) -> Places:
        for volume in spec.get("volumes") or []:
            for source in get_in(volume, "projected", "sources") or []:
                if name in source:
                    yield source, name

    return places


def _images(spec: k8s.PodSpec) -> Places:
    return ((volume, "image") for volume in spec.get("volumes") or [])


_FIELDS: dict[str, Callable[[k8s.PodSpec], Places]] = {
    "ClusterTrustBundleProjection": _projected("clusterTrustBundle"),
    "ContainerRestartRules": _restart_rules,
    "ContainerStopSignals": _stop_signals,
    "EnvFiles": _file_variables,
    "HostnameOverride": _in_spec("hostnameOverride"),
    "ImageVolume": _images,
    "PodCertificateRequest": _projected("podCertificate"),
    "PodLevelResources": _in_spec("resources"),
}

_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_HANDLERS = (*_PROBES, "lifecycle.postStart", "lifecycle.preStop")


def _of_containers(*paths: str) -> tuple[str, ...]:
    return tuple(f"{name}.{path}" for name in CONTAINER_LISTS for path in paths)


_GATED: gated_fields.Gated = {
    "AtomicWriteVolumeUserFields": (
        *(f"volumes.{kind}.defaultUser" for kind in ("configMap", "downwardAPI", "projected", "secret")),
        *(f"volumes.{kind}.items.user" for kind in ("configMap", "downwardAPI", "secret")),
        *(f"volumes.projected.sources.{kind}.items.user" for kind in ("configMap", "downwardAPI", "secret")),
        *(
            f"volumes.projected.sources.{kind}.user"
            for kind in ("clusterTrustBundle", "podCertificate", "serviceAccountToken")
        ),
    ),
    "EmptyDirVolumeMode": ("volumes.emptyDir.mode",),
    "GRPCContainerProbeTLS": _of_containers(*(f"{probe}.grpc.mode" for probe in _PROBES)),
    "H2CContainerProbe": _of_containers(*(f"{handler}.httpGet.protocol" for handler in _HANDLERS)),
}
# Upstream drops these by default. If they were stored, a pod would seem to have a guarantee that it lacks.
_ALPHA = (
    "evictionResponders",
    "schedulingGroup",
    "workloadRef",
    *_of_containers("hostCgroupNamespace", "securityContext.cgroupOptions", "volumeMounts.bindMountOptions"),
)
_OF_CLAIMS: gated_fields.Gated = {"DynamicResourceAllocation": ("resourceClaims", *_of_containers("resources.claims"))}

_INTRODUCED: gated_fields.Introduced = {
    31: _of_containers("volumeMounts.recursiveReadOnly"),
    33: (
        "securityContext.seLinuxChangePolicy",
        "securityContext.supplementalGroupsPolicy",
        *_of_containers("resizePolicy"),
    ),
}
_LAST_INTRODUCTION = max(_INTRODUCED)
