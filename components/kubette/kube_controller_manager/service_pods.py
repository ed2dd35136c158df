"""Pure: finds the pods and ports behind a Service, for both Endpoints and EndpointSlices."""

from collections.abc import Iterable

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx import ip_family

HEADLESS = "service.kubernetes.io/headless"
TRIGGER_TIME = "endpoints.kubernetes.io/last-change-trigger-time"


def has_endpoints(service: k8s.Service) -> bool:
    """Return whether the controllers write the Service's endpoints. It needs a selector, and no type ExternalName."""
    return bool(spec(service).get("selector")) and spec(service).get("type") != "ExternalName"


def selects(service: k8s.Service, pod: k8s.Pod) -> bool:
    labels = meta.labels(pod)
    selector = spec(service).get("selector") or {}
    return bool(selector) and all(labels.get(k) == v for k, v in selector.items())


def is_headless(service: k8s.Service) -> bool:
    return spec(service).get("clusterIP") == "None"


def pod_ips(pod: k8s.Pod) -> list[str]:
    several = [ip["ip"] for ip in status(pod).get("podIPs") or () if ip.get("ip")]
    single = status(pod).get("podIP")
    return several or ([single] if single else [])


def ips_of_family(pod: k8s.Pod, family: str) -> list[str]:
    """Return the pod's addresses of one family, in the spelling that an endpoint must have."""
    return ip_family.BY_NAME[family].among(map(ip_family.canonical, pod_ips(pod)))


def belongs(pod: k8s.Pod, include_terminating: bool) -> bool:
    """Return whether the pod has an address and has not ended."""
    if pods.is_terminal(pod) or not pod_ips(pod):
        return False
    return include_terminating or not meta.is_being_deleted(pod)


def target_port(service_port: k8s.ServicePort, pod: k8s.Pod) -> int | None:
    """Return the number behind a service's port on this pod, or None when the pod has no port of that name."""
    target = service_port.get("targetPort")
    if target in (None, 0, ""):
        return service_port["port"]
    if isinstance(target, int):
        return target
    protocol = service_port.get("protocol", "TCP")
    for container in [*(spec(pod).get("containers") or ()), *pods.sidecars(pod)]:
        for port in container.get("ports") or ():
            if port.get("name") == target and port.get("protocol", "TCP") == protocol:
                return port["containerPort"]
    return None


def ports(service: k8s.Service, pod: k8s.Pod) -> list[k8s.EndpointPort]:
    """Return the service's ports as this pod serves them; those it does not serve are left out."""
    found = []
    for service_port in spec(service).get("ports") or ():
        number = target_port(service_port, pod)
        if number is None:
            continue
        port: k8s.EndpointPort = {
            "name": service_port.get("name") or "",
            "port": number,
            "protocol": service_port.get("protocol", "TCP"),
        }
        if service_port.get("appProtocol"):
            port["appProtocol"] = service_port["appProtocol"]
        found.append(port)
    return found


def hostname(service: k8s.Service, pod: k8s.Pod) -> str:
    """Return the name a pod of a headless service has in DNS."""
    if (
        spec(pod).get("hostname")
        and spec(pod).get("subdomain") == meta.name(service)
        and meta.namespace(pod) == meta.namespace(service)
    ):
        return spec(pod)["hostname"]
    return ""


def target_reference(pod: k8s.Pod) -> k8s.ObjectReference:
    return {"kind": "Pod", "namespace": meta.namespace(pod), "name": meta.name(pod), "uid": meta.uid(pod)}


def trigger_time(service: k8s.Service, members: Iterable[k8s.Pod]) -> str:
    """Return the last moment something changed that matters here: the service's creation or a pod's readiness."""
    moments = [meta.creation_timestamp(service)]
    for pod in members:
        ready = pods.ready_condition(pod)
        if ready is not None and ready.get("lastTransitionTime"):
            moments.append(ready["lastTransitionTime"])
    return max((m for m in moments if m), key=timestamps.parse_time, default="")


def significant(pod: k8s.Pod) -> dict[str, object]:
    """Return the parts of a pod that matter to its Services. An update that changes none of them is skipped."""
    return {
        "labels": meta.labels(pod),
        "ips": pod_ips(pod),
        "ready": pods.is_ready(pod),
        "terminal": pods.is_terminal(pod),
        "deleting": meta.is_being_deleted(pod),
        "node": spec(pod).get("nodeName"),
        "hostname": (spec(pod).get("hostname"), spec(pod).get("subdomain")),
    }
