"""Pure: fields of pods whose features are off in a release: they are as if nobody had sent them (upstream's `dropDisabledFields`).

What an object has from a time when the feature was on stays.
"""

from collections.abc import Callable, Iterator
from typing import Any

from kubette.api.pod_containers import all_containers
from kubette.component_base.feature_gates import FeatureGates

Object = dict[str, Any]
Places = Iterator[tuple[Object, str]]

_CONTAINERS = ("initContainers", "containers", "ephemeralContainers")


def drop_disabled(spec: Object, old: Object | None, features: FeatureGates) -> None:
    """Of the spec of a pod or a template; `old` is what it was before an update."""
    for gate, places in _FIELDS.items():
        if features[gate]:
            continue
        found = [(holder, name) for holder, name in places(spec) if holder.get(name) is not None]
        if not found or (old is not None and any(holder.get(name) is not None for holder, name in places(old))):
            continue
        for holder, name in found:
            del holder[name]
        _tidy(spec)


def _tidy(spec: Object) -> None:
    """Without its only source a volume is nothing, and neither is a mount of it."""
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


def _in_spec(*names: str) -> Callable[[Object], Places]:
    return lambda spec: ((spec, name) for name in names)


def _stop_signals(spec: Object) -> Places:
    return ((container["lifecycle"], "stopSignal") for container in all_containers(spec) if container.get("lifecycle"))


def _restart_rules(spec: Object) -> Places:
    """Before there were rules only sidecars had a policy of their own."""
    for field in _CONTAINERS:
        for container in spec.get(field) or []:
            yield container, "restartPolicyRules"
            if field != "initContainers" or container.get("restartPolicy") != "Always":
                yield container, "restartPolicy"


def _file_variables(spec: Object) -> Places:
    for container in all_containers(spec):
        yield from ((variable["valueFrom"], "fileKeyRef") for variable in container.get("env") or [] if variable.get("valueFrom"))


def _projected(name: str) -> Callable[[Object], Places]:
    def places(spec: Object) -> Places:
        for volume in spec.get("volumes") or []:
            yield from ((source, name) for source in (volume.get("projected") or {}).get("sources") or [])

    return places


def _images(spec: Object) -> Places:
    return ((volume, "image") for volume in spec.get("volumes") or [])


_FIELDS: dict[str, Callable[[Object], Places]] = {
    "ClusterTrustBundleProjection": _projected("clusterTrustBundle"),
    "ContainerRestartRules": _restart_rules,
    "ContainerStopSignals": _stop_signals,
    "EnvFiles": _file_variables,
    "HostnameOverride": _in_spec("hostnameOverride"),
    "ImageVolume": _images,
    "PodCertificateRequest": _projected("podCertificate"),
    "PodLevelResources": _in_spec("resources"),
}
