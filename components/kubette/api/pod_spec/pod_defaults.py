"""Pure: defaults of pods and pod templates (upstream's `pkg/apis/core/v1/defaults.go`)."""

from collections.abc import Mapping
from typing import Any

from kubette.api import pod_resources
from kubette.api.changes import Change
from kubette.api.pod_containers import all_containers, without_ephemeral
from kubette.api.validation import claim_specs, resource_lists
from kubette.apimachinery import k8s, quantity
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

# PodLevelResourcesFixDefaulting is on: requests alone bring defaults too, and an update that omits them keeps them.
FULLER_POD_RESOURCES = Change(37)
_IMAGE_NAME_LENGTH_MAX = 255
DEFAULT_MODE = 0o644
TOKEN_EXPIRATION_S = 3600


def default_pod_spec(spec: k8s.PodSpec) -> None:
    """Set the defaults that pods and templates share."""
    spec.setdefault("dnsPolicy", "ClusterFirst")
    spec.setdefault("restartPolicy", "Always")
    spec.setdefault("securityContext", {})
    spec.setdefault("terminationGracePeriodSeconds", 30)
    spec.setdefault("schedulerName", "default-scheduler")
    # The deprecated alias is kept equal to its successor.
    account = spec.get("serviceAccountName") or spec.get("serviceAccount")
    if account:
        spec["serviceAccountName"] = spec["serviceAccount"] = account
    for container in all_containers(spec):
        default_container(container)
    for volume in spec.get("volumes") or []:
        default_volume(volume)
    resource_lists.round_up(spec.get("overhead"))


def default_pod(pod: k8s.Pod) -> None:
    """Set a pod's defaults. Templates get fewer, so that their hashes do not change with the release."""
    spec = pod.setdefault("spec", {})
    default_pod_spec(spec)
    spec.setdefault("enableServiceLinks", True)
    for container in without_ephemeral(spec):
        if spec.get("hostNetwork"):
            default_container(container, host_network=True)
        resources = container.get("resources") or {}
        limits = resources.get("limits")
        if limits:
            requests = resources.setdefault("requests", {})
            for name, amount in limits.items():
                requests.setdefault(name, amount)


def http_actions(container: k8s.Container) -> list[k8s.HTTPGetAction]:
    """Return the HTTP requests of a container's probes and hooks."""
    lifecycle = container.get("lifecycle") or {}
    handlers = (
        container.get("livenessProbe"),
        container.get("readinessProbe"),
        container.get("startupProbe"),
        lifecycle.get("postStart"),
        lifecycle.get("preStop"),
    )
    return [handler["httpGet"] for handler in handlers if handler and "httpGet" in handler]


def default_pod_level_resources(spec: k8s.PodSpec, minor: int) -> None:
    """Default the requests of a pod with its own resources to its containers' total requests, or else to its limits."""
    resources = spec.get("resources")
    if not resources or not any(map(_is_of_pods, (*resources.get("requests", ()), *resources.get("limits", ())))):
        return
    containers_only = spec.copy()
    del containers_only["resources"]
    total_limits = pod_resources.total(containers_only, "limits", with_overhead=False)
    for name, amount in total_limits.items():
        if name.startswith("hugepages-") and name not in resources.get("requests", {}):
            resources.setdefault("limits", {}).setdefault(name, str(amount))
    if not resources.get("limits") and not FULLER_POD_RESOURCES.is_in(minor):
        return
    requests = resources.get("requests", {})
    for name, amount in pod_resources.total(containers_only, "requests", with_overhead=False).items():
        if name in ("cpu", "memory"):
            requests.setdefault(name, str(amount))
    for name, limit in resources.get("limits", {}).items():
        if _is_of_pods(name):
            requests.setdefault(name, limit)
    if requests:
        resources["requests"] = requests
    if not FULLER_POD_RESOURCES.is_in(minor):
        return
    # A pod whose containers all have a limit gets their total, but never less than it requests.
    for name in filter(_is_of_pods, requests):
        if name in total_limits and all(get_in(one, "resources", "limits", name) for one in all_containers(spec)):
            total = max(total_limits[name], quantity.parse(requests[name]))
            resources.setdefault("limits", {}).setdefault(name, str(total))


def _is_of_pods(resource: str) -> bool:
    return resource in ("cpu", "memory") or resource.startswith("hugepages-")


def image_tag(image: str) -> str:
    """Return the image's tag, which defaults to `latest`. Return "" for a digest or a malformed name."""
    if "@" in image:
        return ""
    name, _, tag = image.rpartition("/")[2].partition(":")
    return tag or ("latest" if name == name.lower() and 0 < len(image) <= _IMAGE_NAME_LENGTH_MAX else "")


def default_container(container: k8s.Container, host_network: bool = False) -> None:
    if not container.get("imagePullPolicy"):
        container["imagePullPolicy"] = (
            "Always" if image_tag(container.get("image") or "") == "latest" else "IfNotPresent"
        )
    container.setdefault("terminationMessagePath", "/dev/termination-log")
    container.setdefault("terminationMessagePolicy", "File")
    # Resources are a Go struct that is always written.
    resources = container.setdefault("resources", {})
    for name in ("limits", "requests"):
        if resources.get(name):
            resource_lists.round_up(resources[name])
    for port in container.get("ports") or []:
        port.setdefault("protocol", "TCP")
        if host_network and not port.get("hostPort"):
            port["hostPort"] = port.get("containerPort", 0)
    for variable in container.get("env") or []:
        reference = get_in(variable, "valueFrom", "fieldRef")
        if reference is not None:
            reference.setdefault("apiVersion", "v1")
        _default_divisor(get_in(variable, "valueFrom", "resourceFieldRef"))
    for probe in (container.get("livenessProbe"), container.get("readinessProbe"), container.get("startupProbe")):
        if probe is not None:
            _default_probe(probe)
    lifecycle = container.get("lifecycle") or {}
    for hook in (lifecycle.get("postStart"), lifecycle.get("preStop")):
        if hook is not None:
            _default_http_get(hook)
            if hook.get("sleep") is not None:
                hook["sleep"].setdefault("seconds", 0)


def _default_probe(probe: k8s.Probe) -> None:
    probe["timeoutSeconds"] = probe.get("timeoutSeconds") or 1
    probe["periodSeconds"] = probe.get("periodSeconds") or 10
    probe["successThreshold"] = probe.get("successThreshold") or 1
    probe["failureThreshold"] = probe.get("failureThreshold") or 3
    _default_http_get(probe)
    grpc = probe.get("grpc")
    if grpc is not None:
        grpc.setdefault("service", "")


def _default_http_get(handler: k8s.Probe | k8s.LifecycleHandler) -> None:
    action = handler.get("httpGet")
    if action is not None:
        action.setdefault("path", "/")
        action.setdefault("scheme", "HTTP")


_VOLUME_SOURCE_DEFAULTS: dict[str, Object] = {
    "secret": {"defaultMode": DEFAULT_MODE},
    "configMap": {"defaultMode": DEFAULT_MODE},
    "downwardAPI": {"defaultMode": DEFAULT_MODE},
    "projected": {"defaultMode": DEFAULT_MODE},
    "hostPath": {"type": ""},
    "iscsi": {"iscsiInterface": "default"},
    "rbd": {"pool": "rbd", "user": "admin", "keyring": "/etc/ceph/keyring"},
    "azureDisk": {"cachingMode": "ReadWrite", "kind": "Shared", "fsType": "ext4", "readOnly": False},
    "scaleIO": {"storageMode": "ThinProvisioned", "fsType": "xfs"},
}


def default_volume(volume: k8s.Volume) -> None:
    """Fill in a volume's defaults, such as file modes. A volume without a source becomes an emptyDir."""
    if not any(value is not None for name, value in volume.items() if name != "name"):
        volume["emptyDir"] = {}
    default_volume_source(volume)
    _default_field_refs(get_in(volume, "downwardAPI", "items") or [])
    for source in get_in(volume, "projected", "sources") or []:
        token = source.get("serviceAccountToken")
        if token is not None:
            token.setdefault("expirationSeconds", TOKEN_EXPIRATION_S)
        _default_field_refs(get_in(source, "downwardAPI", "items") or [])
    template = get_in(volume, "ephemeral", "volumeClaimTemplate")
    if template is not None:
        claim_specs.default_spec(template.setdefault("spec", {}))
    image = volume.get("image")
    if image is not None and not image.get("pullPolicy"):
        image["pullPolicy"] = "Always" if image_tag(image.get("reference") or "") == "latest" else "IfNotPresent"


def default_volume_source(source: Mapping[str, Any]) -> None:
    """Set the defaults of the source in a volume or in a persistent volume's spec."""
    for name, defaults in _VOLUME_SOURCE_DEFAULTS.items():
        found = source.get(name)
        if found is not None:
            for field, value in defaults.items():
                found.setdefault(field, value)


def _default_field_refs(items: list[k8s.DownwardAPIVolumeFile]) -> None:
    for item in items:
        if item.get("fieldRef") is not None:
            item["fieldRef"].setdefault("apiVersion", "v1")
        _default_divisor(item.get("resourceFieldRef"))


def _default_divisor(reference: k8s.ResourceFieldSelector | None) -> None:
    """Set the divisor, because Go always writes this field."""
    if reference is not None:
        reference.setdefault("divisor", "0")
