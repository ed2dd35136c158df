"""Pure: what is wrong with a service, in upstream's order (`ValidateService`), and what it warns of."""

import ipaddress
from typing import Any

from kubette.apimachinery import field_errors, meta, names, object_meta
from kubette.apimachinery.field_errors import FieldError, child, key
from kubette.kube_apiserver.kinds.shared import field_checks

Object = dict[str, Any]
Errors = list[FieldError]

NEEDS_NODE_PORT = ("NodePort", "LoadBalancer")

_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
_DISTRIBUTIONS = ("PreferClose", "PreferSameZone", "PreferSameNode")
_FAMILIES = ("IPv4", "IPv6")
_FAMILY_POLICIES = ("PreferDualStack", "RequireDualStack", "SingleStack")
_CLIENT_IP_TIMEOUT_S_MAX = 86400
_KUBELET_PORT = 10250

_ONLY_LOAD_BALANCER = "may only be used when `type` is 'LoadBalancer'"
_NO_IP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
_NO_CIDR = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
_SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
_TOPOLOGY_HINTS = "service.kubernetes.io/topology-aware-hints"


def service(obj: Object) -> Errors:
    spec = obj.get("spec") or {}
    kind, headless, ports = spec.get("type"), spec.get("clusterIP") == "None", spec.get("ports") or []
    errors: Errors = []
    if not ports and not headless and kind != "ExternalName":
        errors.append(field_errors.required("spec.ports"))
    if kind == "LoadBalancer":
        text = f"may not expose port {_KUBELET_PORT} externally since it is used by kubelet"
        exposed = [index for index, port in enumerate(ports) if port.get("port") == _KUBELET_PORT]
        errors += [field_errors.invalid(child("spec.ports", index), _KUBELET_PORT, text) for index in exposed]
    if headless and kind in NEEDS_NODE_PORT:
        errors.append(field_errors.invalid("spec.clusterIPs[0]", "None", f"may not be set to 'None' for {kind} services"))
    if kind == "ExternalName":
        errors += _external_name(spec)
    errors += _ports(ports)
    errors += object_meta.labels(spec.get("selector"), "spec.selector")
    errors += _affinity(spec)
    errors += _cluster_ips(spec) if kind != "ExternalName" else []
    errors += _external_ips(spec.get("externalIPs") or [])
    if kind not in _TYPES:
        errors.append(field_errors.not_supported("spec.type", kind, _TYPES))
    errors += _node_ports(ports, kind) + _duplicate_ports(ports)
    errors += _source_ranges(obj, kind)
    if spec.get("allocateLoadBalancerNodePorts") is not None and kind != "LoadBalancer":
        errors.append(field_errors.forbidden("spec.allocateLoadBalancerNodePorts", _ONLY_LOAD_BALANCER))
    errors += _load_balancer_class(spec.get("loadBalancerClass"), kind)
    return errors + _traffic(spec, kind)


def warnings(obj: Object) -> list[str]:
    spec = obj.get("spec") or {}
    texts: list[str] = []
    if _TOPOLOGY_HINTS in meta.annotations(obj):
        texts.append(f"annotation {_TOPOLOGY_HINTS} is deprecated, please use service.kubernetes.io/topology-mode instead")
    if spec.get("type") == "ClusterIP" and spec.get("clusterIP") == "None":
        shown = (("loadBalancerIP", "loadBalancerIP"), ("externalIPs", "externalIPs"), ("sessionAffinity", "SessionAffinity"))
        texts += [f"spec.{word} is ignored for headless services" for name, word in shown if spec.get(name)]
    if spec.get("type") == "ExternalName" and spec.get("externalIPs"):
        texts.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
    if spec.get("type") != "ExternalName" and spec.get("externalName"):
        texts.append('spec.externalName is ignored when spec.type is not "ExternalName"')
    return texts


def _external_name(spec: Object) -> Errors:
    text = "may not be set for ExternalName services"
    errors = [field_errors.forbidden("spec.clusterIPs", text)] if spec.get("clusterIP") or spec.get("clusterIPs") else []
    errors += [field_errors.forbidden(f"spec.{name}", text) for name in ("ipFamilies", "ipFamilyPolicy") if spec.get(name)]
    name = str(spec.get("externalName") or "").removesuffix(".")
    if not name:
        return [*errors, field_errors.required("spec.externalName")]
    return errors + [field_errors.invalid("spec.externalName", name, text) for text in names.dns1123_subdomain(name)]


def _ports(ports: list[Object]) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, port in enumerate(ports):
        where, name, protocol = child("spec.ports", index), port.get("name"), port.get("appProtocol")
        if len(ports) > 1 and not name:
            errors.append(field_errors.required(child(where, "name")))
        elif name:
            errors += [field_errors.invalid(child(where, "name"), name, text) for text in names.dns1123_label(name)]
            if name in seen:
                errors.append(field_errors.duplicate(child(where, "name"), name))
            seen.add(name)
        errors += [field_errors.invalid(child(where, "port"), port.get("port") or 0, text) for text in names.port_number(port.get("port") or 0)]
        errors += field_checks.one_of(port.get("protocol"), child(where, "protocol"), ("SCTP", "TCP", "UDP"))
        errors += field_checks.port_or_name(port.get("targetPort"), child(where, "targetPort"))
        if protocol is not None:
            errors += [field_errors.invalid(child(where, "appProtocol"), protocol, text) for text in names.qualified_name(protocol)]
    return errors


def _node_ports(ports: list[Object], kind: Any) -> Errors:
    errors: Errors = []
    seen: set[tuple[Any, Any]] = set()
    for index, port in enumerate(ports):
        number, where = port.get("nodePort"), child(child("spec.ports", index), "nodePort")
        if number and kind == "ClusterIP":
            errors.append(field_errors.forbidden(where, "may not be used when `type` is 'ClusterIP'"))
        if number and (port.get("protocol"), number) in seen:
            errors.append(field_errors.duplicate(where, number))
        seen.add((port.get("protocol"), number))
    return errors


def _duplicate_ports(ports: list[Object]) -> Errors:
    errors: Errors = []
    seen: set[tuple[Any, Any]] = set()
    for index, port in enumerate(ports):
        pair = (port.get("protocol"), port.get("port"))
        if pair in seen:
            shown = field_errors.Struct(Name="", Protocol=pair[0], AppProtocol=None, Port=pair[1], TargetPort=0, NodePort=0)
            errors.append(field_errors.duplicate(child("spec.ports", index), shown))
        seen.add(pair)
    return errors


def _affinity(spec: Object) -> Errors:
    affinity = spec.get("sessionAffinity")
    if affinity not in ("ClientIP", "None"):
        return [field_errors.not_supported("spec.sessionAffinity", affinity, ("ClientIP", "None"))]
    if affinity == "ClientIP":
        timeout = ((spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}).get("timeoutSeconds") or 0
        if not 0 < timeout <= _CLIENT_IP_TIMEOUT_S_MAX:
            text = f"must be greater than 0 and less than {_CLIENT_IP_TIMEOUT_S_MAX}"
            return [field_errors.invalid("spec.sessionAffinityConfig.clientIP.timeoutSeconds", timeout, text)]
    return []


def _cluster_ips(spec: Object) -> Errors:
    """The addresses and their families. Clusters have one stack here."""
    errors: Errors = []
    first, addresses, families = spec.get("clusterIP"), spec.get("clusterIPs") or [], spec.get("ipFamilies") or []
    if addresses and not first:
        errors.append(field_errors.invalid("spec.clusterIPs", addresses, "must be empty when `clusterIP` is not specified"))
    elif addresses and addresses[0] != first:
        errors.append(field_errors.invalid("spec.clusterIPs", addresses, "first value must match `clusterIP`"))
    for index, family in enumerate(families):
        if family not in _FAMILIES:
            errors.append(field_errors.not_supported(child("spec.ipFamilies", index), family, _FAMILIES))
        if family in families[:index]:
            errors.append(field_errors.duplicate(child("spec.ipFamilies", index), family))
    policy = spec.get("ipFamilyPolicy")
    if policy is not None and policy not in _FAMILY_POLICIES:
        errors.append(field_errors.not_supported("spec.ipFamilyPolicy", policy, _FAMILY_POLICIES))
    elif policy == "RequireDualStack" and not errors:
        errors.append(field_errors.invalid("spec.ipFamilyPolicy", policy, "this cluster is not configured for dual-stack services"))
    wrong = [index for index, address in enumerate(addresses) if not field_checks.is_ip(address) and (address, index) != ("None", 0)]
    errors += [field_errors.invalid(child("spec.clusterIPs", index), addresses[index], _NO_IP) for index in wrong]
    if "None" in addresses[:1] and len(addresses) > 1:
        errors.append(field_errors.invalid("spec.clusterIPs", addresses, "'None' must be the first and only value"))
    if len(addresses) > len(_FAMILIES):
        errors.append(field_errors.invalid("spec.clusterIPs", addresses, "may only hold up to 2 values"))
    return errors


def _external_ips(addresses: list[str]) -> Errors:
    errors: Errors = []
    for index, address in enumerate(addresses):
        where = child("spec.externalIPs", index)
        if not field_checks.is_ip(address):
            errors.append(field_errors.invalid(where, address, _NO_IP))
            continue
        parsed = ipaddress.ip_address(address)
        if parsed.is_unspecified:
            errors.append(field_errors.invalid(where, address, "may not be unspecified (0.0.0.0 or ::)"))
        elif parsed.is_loopback:
            errors.append(field_errors.invalid(where, address, "may not be in the loopback range (127.0.0.0/8, ::1/128)"))
        elif parsed.is_link_local:
            errors.append(field_errors.invalid(where, address, "may not be in the link-local range (169.254.0.0/16, fe80::/10)"))
    return errors


def _source_ranges(obj: Object, kind: Any) -> Errors:
    """Who may use a load balancer: a field, and before it an annotation."""
    ranges, path = (obj.get("spec") or {}).get("loadBalancerSourceRanges") or [], "spec.LoadBalancerSourceRanges"
    written = meta.annotations(obj).get(_SOURCE_RANGES)
    if not ranges and written is not None:
        path = key("metadata.annotations", _SOURCE_RANGES)
        ranges = written.strip().split(",") if written.strip() else []
    elif not ranges:
        return []
    errors = [] if kind == "LoadBalancer" else [field_errors.forbidden(path, _ONLY_LOAD_BALANCER)]
    for index, cidr in enumerate(ranges):
        try:
            ipaddress.ip_network(cidr.strip(), strict=False)
        except ValueError:
            errors.append(field_errors.invalid(path if written is not None else child(path, index), cidr.strip(), _NO_CIDR))
    return errors


def _load_balancer_class(name: str | None, kind: Any) -> Errors:
    if name is None:
        return []
    if kind != "LoadBalancer":
        return [field_errors.forbidden("spec.loadBalancerClass", _ONLY_LOAD_BALANCER)]
    return [field_errors.invalid("spec.loadBalancerClass", name, text) for text in names.qualified_name(name)]


def _traffic(spec: Object, kind: Any) -> Errors:
    errors: Errors = []
    external, internal, distribution = (spec.get(name) for name in ("externalTrafficPolicy", "internalTrafficPolicy", "trafficDistribution"))
    if external:
        if kind not in NEEDS_NODE_PORT and not spec.get("externalIPs"):
            errors.append(field_errors.invalid("spec.externalTrafficPolicy", external, "may only be set for externally-accessible services"))
        elif external not in ("Cluster", "Local"):
            errors.append(field_errors.not_supported("spec.externalTrafficPolicy", external, ("Cluster", "Local")))
    if spec.get("healthCheckNodePort") and not (kind == "LoadBalancer" and external == "Local"):
        text = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        errors.append(field_errors.invalid("spec.healthCheckNodePort", spec["healthCheckNodePort"], text))
    if internal is not None and internal not in ("Cluster", "Local"):
        errors.append(field_errors.not_supported("spec.internalTrafficPolicy", internal, ("Cluster", "Local")))
    if distribution is not None and distribution not in _DISTRIBUTIONS:
        errors.append(field_errors.not_supported("spec.trafficDistribution", distribution, _DISTRIBUTIONS))
    return errors
