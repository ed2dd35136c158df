"""Pure: services (upstream's `pkg/registry/core/service`).

Addresses and node ports are allocated by the caller, between preparation and validation.
"""

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation.addresses import ip_errors
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core import service_validation
from kubette.kube_apiserver.kinds.core.service_validation import NEEDS_NODE_PORT
from kubette.kube_apiserver.kinds.shared import load_balancer
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, drop
from kubette.stdx.mappings import get_in

_CLIENT_IP_TIMEOUT_S = 10800


class ServiceStrategy(Strategy[k8s.Service]):
    rechecks_name = False
    initial_status = {"loadBalancer": {}}
    allow_create_on_update = True
    selectable = ("spec.clusterIP", "spec.type")
    introduced = {31: ("spec.trafficDistribution",)}
    printer_columns = cells.columns("Name", "Type", "Cluster-IP", "External-IP", "Port(s)", "Age", "Selector*")

    def __init__(self, kind: Kind, minor: int = NEWEST_MINOR, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.name_check = service_validation.name_check(minor)

    def default(self, obj: k8s.Service) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("sessionAffinity"):
            spec["sessionAffinity"] = "None"
        if spec["sessionAffinity"] == "None":
            spec.pop("sessionAffinityConfig", None)
        elif spec["sessionAffinity"] == "ClientIP":
            config = spec.setdefault("sessionAffinityConfig", {}).setdefault("clientIP", {})
            config.setdefault("timeoutSeconds", _CLIENT_IP_TIMEOUT_S)
        if not spec.get("type"):
            spec["type"] = "ClusterIP"
        for port in spec.get("ports") or []:
            if not port.get("protocol"):
                port["protocol"] = "TCP"
            if port.get("targetPort") in (None, 0, ""):
                port["targetPort"] = port.get("port", 0)
        if service_validation.is_reachable_from_outside(spec) and not spec.get("externalTrafficPolicy"):
            spec["externalTrafficPolicy"] = "Cluster"
        if spec["type"] == "ExternalName":
            if spec.get("internalTrafficPolicy") in ("Cluster", "Local"):  # Validation refuses any other value.
                del spec["internalTrafficPolicy"]
        elif spec.get("internalTrafficPolicy") is None:
            spec["internalTrafficPolicy"] = "Cluster"
        if spec["type"] == "LoadBalancer":
            spec.setdefault("allocateLoadBalancerNodePorts", True)
            ingress = get_in(obj, "status", "loadBalancer", "ingress")
            for one in ingress or []:
                if one.get("ip"):
                    one.setdefault("ipMode", "VIP")

    def prepare_for_update(
        self, obj: k8s.Service, old: k8s.Service, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if subresource:
            return
        _drop_fields_of_old_type(obj.setdefault("spec", {}), old.get("spec") or {})
        if obj["spec"].get("type") != "LoadBalancer":
            obj["status"] = {**(obj.get("status") or {}), "loadBalancer": {}}

    def validate_spec(self, obj: k8s.Service) -> Errors:
        return service_validation.service(obj)

    def validate_ratcheted(self, obj: k8s.Service) -> Errors:
        return service_validation.of_release(obj, self.minor, self.has_feature("PreferSameTrafficDistribution"))

    def warnings(self, obj: k8s.Service, old: k8s.Service | None = None) -> list[str]:
        return service_validation.warnings(obj, self.minor)

    def validate_transition(self, obj: k8s.Service, old: k8s.Service) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        errors: Errors = []
        types = (spec["type"].value, before["type"].value)
        if "ExternalName" not in types:
            addresses = spec["clusterIPs"].otherwise([])
            for address, earlier in zip(addresses, before["clusterIPs"], strict=False):
                if address.value != earlier.value:
                    errors += addresses.named_as(address).invalid("may not change once set")
            families = spec["ipFamilies"]
            is_headless = "None" in (spec["clusterIP"].value, before["clusterIP"].value)
            if not is_headless and families and before["ipFamilies"] and families[0] != before["ipFamilies"][0]:
                errors += families.named_as(families[0]).invalid("may not change once set")
        if types == ("LoadBalancer", "LoadBalancer") and spec["loadBalancerClass"] != before["loadBalancerClass"]:
            errors += spec["loadBalancerClass"].invalid("may not change once set")
        port = spec["healthCheckNodePort"]
        if _has_health_check(spec.value) and before["healthCheckNodePort"] and port != before["healthCheckNodePort"]:
            errors += port.forbidden("field is immutable")
        return errors

    def validate_status(self, obj: k8s.Service, old: k8s.Service) -> Errors:
        rule = load_balancer.OF_SERVICE if obj["spec"].get("type") == "LoadBalancer" else load_balancer.OF_OTHER_SERVICE
        status = Field(obj)["status"]
        return status.check(rule) + ip_errors((one["ip"] for one in status["loadBalancer"]["ingress"]), self.minor)

    def cells(self, obj: k8s.Service, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        ports = []
        for port in spec.get("ports") or []:
            node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
            ports.append(f"{port.get('port')}{node_port}/{port.get('protocol')}")
        cluster_ips = spec.get("clusterIPs") or []
        address = cluster_ips[0] if cluster_ips else spec.get("clusterIP") or "<none>"
        first = [
            cells.name(obj),
            spec.get("type"),
            address,
            _external_ip(obj),
            ",".join(ports) or "<none>",
            cells.age(obj, now),
        ]
        return [*first, cells.labels(spec.get("selector"))]


def _drop_fields_of_old_type(spec: k8s.ServiceSpec, old: k8s.ServiceSpec) -> None:
    """Drop the fields that the new type lacks. If the update has changed one, it stays for validation to refuse."""
    if spec.get("type") == "ExternalName":
        if spec.get("clusterIPs") == old.get("clusterIPs"):
            _drop_unchanged(spec, old, "clusterIP", "clusterIPs")
        _drop_unchanged(spec, old, "ipFamilies", "ipFamilyPolicy")
    loses_node_ports = old.get("type") in NEEDS_NODE_PORT and spec.get("type") not in NEEDS_NODE_PORT
    if loses_node_ports and _node_ports(spec) <= _node_ports(old):
        for port in spec.get("ports") or []:
            port.pop("nodePort", None)
    if not service_validation.is_reachable_from_outside(spec):
        _drop_unchanged(spec, old, "externalTrafficPolicy")
    if spec.get("type") != "LoadBalancer":
        _drop_unchanged(spec, old, "allocateLoadBalancerNodePorts", "loadBalancerClass")
    if not _has_health_check(spec):
        _drop_unchanged(spec, old, "healthCheckNodePort")


def _node_ports(spec: k8s.ServiceSpec) -> set[int]:
    return {port["nodePort"] for port in spec.get("ports") or [] if port.get("nodePort")}


def _has_health_check(spec: k8s.ServiceSpec) -> bool:
    return spec.get("type") == "LoadBalancer" and spec.get("externalTrafficPolicy") == "Local"


def _drop_unchanged(spec: k8s.ServiceSpec, old: k8s.ServiceSpec, *names: str) -> None:
    drop(spec, *(name for name in names if spec.get(name) == old.get(name)))


def _external_ip(obj: k8s.Service) -> str:
    external = get_in(obj, "spec", "externalIPs") or []
    match get_in(obj, "spec", "type"):
        case "ClusterIP" | "NodePort":
            return ",".join(external) or "<none>"
        case "LoadBalancer":
            addresses = cells.load_balancer(obj)
            return ",".join([*([addresses] if addresses else []), *external]) or "<pending>"
        case "ExternalName":
            return get_in(obj, "spec", "externalName") or ""
    return "<unknown>"
