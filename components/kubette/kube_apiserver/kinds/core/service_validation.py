"""Pure: what is wrong with a service, in upstream's order (`ValidateService`), and what it warns of."""

from collections.abc import Callable
from typing import Any

from kubette.api import changes
from kubette.api.endpoint_addresses import endpoint_ip
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.stdx import ip_family

NEEDS_NODE_PORT = ("NodePort", "LoadBalancer")

_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
_DISTRIBUTIONS = ("PreferClose", "PreferSameZone", "PreferSameNode")
_FAMILIES = ("IPv4", "IPv6")
_FAMILY_POLICIES = ("PreferDualStack", "RequireDualStack", "SingleStack")
_CLIENT_IP_TIMEOUT_S_MAX = 86400
_KUBELET_PORT = 10250
_KUBELET_PORT_ALLOWED_SINCE_MINOR = 33
_RELAXED_NAMES_SINCE_MINOR = 36

_ONLY_LOAD_BALANCER = "may only be used when `type` is 'LoadBalancer'"
_SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
_TOPOLOGY_HINTS = "service.kubernetes.io/topology-aware-hints"


def service(obj: k8s.Service) -> Errors:
    spec = Field(obj)["spec"]
    kind = spec["type"].value
    headless = spec["clusterIP"].value == "None"
    ports = spec["ports"]
    errors = _topology(Field(obj)["metadata"]["annotations"])
    if not ports and not headless and kind != "ExternalName":
        errors += ports.required()
    if headless and kind in NEEDS_NODE_PORT:
        errors += (
            spec["clusterIP"].named_as(spec["clusterIPs"][0]).invalid(f"may not be set to 'None' for {kind} services")
        )
    if kind == "ExternalName":
        errors += _external_name(spec)
    errors += _ports(ports) + spec["selector"].check(object_meta.labels) + _affinity(spec)
    errors += _cluster_ips(spec) if kind != "ExternalName" else []
    errors += _external_ips(spec["externalIPs"]) + spec["type"].one_of(*_TYPES)
    errors += _node_ports(ports, kind) + _duplicate_ports(ports) + _source_ranges(Field(obj), kind)
    if spec["allocateLoadBalancerNodePorts"].is_set and kind != "LoadBalancer":
        errors += spec["allocateLoadBalancerNodePorts"].forbidden(_ONLY_LOAD_BALANCER)
    return errors + _load_balancer_class(spec["loadBalancerClass"], kind) + _traffic(spec, kind)


def name_check(minor: int) -> Callable[[str], list[str]]:
    """Return the check of a Service's name. With RelaxedServiceNameValidation, a name may start with a digit."""
    return names.dns1123_label if minor >= _RELAXED_NAMES_SINCE_MINOR else names.dns1035_label


def of_release(obj: k8s.Service, minor: int, may_prefer_same: bool = True) -> Errors:
    """Apply the rules that only some releases have. `may_prefer_same` is the gate PreferSameTrafficDistribution."""
    spec = Field(obj)["spec"]
    errors: Errors = []
    if minor < _KUBELET_PORT_ALLOWED_SINCE_MINOR and spec["type"].value == "LoadBalancer":
        for port in spec["ports"]:
            if port["port"].value == _KUBELET_PORT:
                errors += (
                    port["port"]
                    .named_as(port)
                    .invalid(f"may not expose port {_KUBELET_PORT} externally since it is used by kubelet")
                )
    distribution = spec["trafficDistribution"]
    if not may_prefer_same and distribution.value in ("PreferSameZone", "PreferSameNode"):
        errors += distribution.not_supported(["PreferClose"])
    errors += addresses.ip_errors([*spec["clusterIPs"], *spec["externalIPs"]], minor)
    _, ranges = _given_ranges(Field(obj))
    return errors + addresses.cidr_errors(ranges, minor)


def warnings(obj: k8s.Service, minor: int = NEWEST_MINOR) -> list[str]:
    spec = obj.get("spec") or {}
    texts: list[str] = []
    if _TOPOLOGY_HINTS in meta.annotations(obj):
        texts.append(
            f"annotation {_TOPOLOGY_HINTS} is deprecated, please use service.kubernetes.io/topology-mode instead"
        )
    uses_external_ips = spec.get("externalIPs") and spec.get("type") != "ExternalName"
    if spec.get("type") == "ClusterIP" and spec.get("clusterIP") == "None":
        texts += _ignored_when_headless(spec, minor)
    elif uses_external_ips and changes.EXTERNAL_IPS_ARE_DEPRECATED.is_in(minor):
        texts.append("spec.externalIPs is deprecated and may no longer be implemented in some clusters")
    fields = Field(obj)["spec"]
    texts += addresses.ip_warnings([*fields["clusterIPs"], *fields["externalIPs"], fields["loadBalancerIP"]], minor)
    texts += addresses.cidr_warnings(fields["loadBalancerSourceRanges"], minor)
    if spec.get("type") == "ExternalName" and spec.get("externalIPs"):
        texts.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
    if spec.get("type") != "ExternalName" and spec.get("externalName"):
        texts.append('spec.externalName is ignored when spec.type is not "ExternalName"')
    if spec.get("trafficDistribution") == "PreferClose" and changes.PREFER_CLOSE_IS_DEPRECATED.is_in(minor):
        texts.append('spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"')
    return texts


def _ignored_when_headless(spec: k8s.ServiceSpec, minor: int) -> list[str]:
    if not changes.WARNS_OF_HEADLESS_FIELDS.is_in(minor):
        return []
    ignored = [name for name in ("loadBalancerIP", "externalIPs") if spec.get(name)]
    if spec.get("sessionAffinity") != "None":
        ignored.append("SessionAffinity")
    return [f"spec.{name} is ignored for headless services" for name in ignored]


def is_reachable_from_outside(spec: k8s.ServiceSpec) -> bool:
    return spec.get("type") in NEEDS_NODE_PORT or (spec.get("type") == "ClusterIP" and bool(spec.get("externalIPs")))


def _topology(annotations: Field) -> Errors:
    mode = annotations.entry("service.kubernetes.io/topology-mode")
    if mode.is_set and annotations.entry(_TOPOLOGY_HINTS).value not in (None, mode.value):
        return mode.invalid(f"must match annotations[{_TOPOLOGY_HINTS}] when both are specified")
    return []


def _external_name(spec: Field) -> Errors:
    text = "may not be set for ExternalName services"
    errors = spec["clusterIPs"].forbidden(text) if spec["clusterIP"] or spec["clusterIPs"] else []
    errors += [error for name in ("ipFamilies", "ipFamilyPolicy") if spec[name] for error in spec[name].forbidden(text)]
    name = spec["externalName"].showing((spec["externalName"].value or "").removesuffix("."))
    return errors + (name.text(names.dns1123_subdomain) if name else name.required())


def _ports(ports: Field) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for port in ports:
        name = port["name"]
        number = port["port"].otherwise(0)
        protocol = port["appProtocol"]
        if name:
            errors += name.text(names.dns1123_label) + (name.duplicate() if name.value in seen else [])
            seen.add(name.value)
        elif len(ports.value) > 1:
            errors += name.required()
        errors += number.check(field_checks.port_or_name) + port["protocol"].check(
            field_checks.one_of, field_checks.PROTOCOLS
        )
        errors += port["targetPort"].check(field_checks.port_or_name) + (
            protocol.text(names.qualified_name) if protocol.is_set else []
        )
    return errors


def _node_ports(ports: Field, kind: str | None) -> Errors:
    errors: Errors = []
    seen: set[tuple[Any, Any]] = set()
    for port in ports:
        if number := port["nodePort"]:
            pair = (port["protocol"].value, number.value)
            errors += number.forbidden("may not be used when `type` is 'ClusterIP'") if kind == "ClusterIP" else []
            errors += number.duplicate() if pair in seen else []
            seen.add(pair)
    return errors


def _duplicate_ports(ports: Field) -> Errors:
    errors: Errors = []
    seen: set[tuple[Any, Any]] = set()
    for port in ports:
        pair = (port["protocol"].value, port["port"].value)
        if pair in seen:
            errors += port.showing(
                field_errors.Struct(Name="", Protocol=pair[0], AppProtocol=None, Port=pair[1], TargetPort=0, NodePort=0)
            ).duplicate()
        seen.add(pair)
    return errors


def _affinity(spec: Field) -> Errors:
    timeout = spec["sessionAffinityConfig"]["clientIP"]["timeoutSeconds"].otherwise(0)
    if spec["sessionAffinity"].value == "ClientIP" and not 0 < timeout.value <= _CLIENT_IP_TIMEOUT_S_MAX:
        return timeout.invalid(f"must be greater than 0 and less than {_CLIENT_IP_TIMEOUT_S_MAX}")
    return spec["sessionAffinity"].one_of("ClientIP", "None")


def address_fields(obj: k8s.Service) -> Errors:
    """Validate the fields on which the allocation of addresses depends."""
    return _cluster_ips(Field(obj)["spec"])


def _cluster_ips(spec: Field) -> Errors:
    """Validate the cluster IPs and their families."""
    errors: Errors = []
    first = spec["clusterIP"]
    ips = spec["clusterIPs"].otherwise([])
    families = spec["ipFamilies"]
    policy = spec["ipFamilyPolicy"]
    if ips and not first:
        errors += ips.invalid("must be empty when `clusterIP` is not specified")
    elif ips and ips[0].value != first.value:
        errors += ips.invalid("first value must match `clusterIP`")
    for index, family in enumerate(families):
        errors += family.one_of(*_FAMILIES) + (family.duplicate() if family.value in families.value[:index] else [])
    errors += policy.if_set_one_of(*_FAMILY_POLICIES)
    for index, address in enumerate(ips):
        errors += address.check(field_checks.ip) if (address.value, index) != ("None", 0) else []
    if ips[0].value == "None" and len(ips.value) > 1:
        errors += ips.invalid("'None' must be the first and only value")
    if len(ips.value) > len(_FAMILIES):
        errors += ips.invalid("may only hold up to 2 values")
    if all(field_checks.is_ip(address) for address in ips.value):
        errors += _family_mismatches(ips, families)
    return errors


def _family_mismatches(ips: Field, families: Field) -> Errors:
    errors: Errors = []
    actual = [ip_family.in_api(address).name for address in ips.value]
    if len(actual) > 1 and len(set(actual)) == 1:
        errors += ips.invalid("may specify no more than one IP for each IP family")
    for index, (found, wanted) in enumerate(zip(actual, families, strict=False)):
        if wanted.value in _FAMILIES and found != wanted.value:
            errors += ips[index].invalid(f"expected an {wanted.value} value as indicated by `ipFamilies[{index}]`")
    return errors


def _external_ips(ips: Field) -> Errors:
    return [error for address in ips for error in address.check(field_checks.ip) or address.check(endpoint_ip)]


def _source_ranges(service: Field, kind: str | None) -> Errors:
    place, cidrs = _given_ranges(service)
    errors = place.forbidden(_ONLY_LOAD_BALANCER) if place.is_set and kind != "LoadBalancer" else []
    for cidr in cidrs:
        if field_checks.network(cidr.value) is None:
            errors += cidr.invalid(field_checks.NOT_A_CIDR)
    return errors


def _given_ranges(service: Field) -> tuple[Field, list[Field]]:
    """Return the field or else the older annotation that has a load balancer's source ranges, and those ranges."""
    ranges = service["spec"]["loadBalancerSourceRanges"].named_as(service["spec"]["LoadBalancerSourceRanges"])
    if ranges:
        return ranges, [cidr.showing(cidr.value.strip()) for cidr in ranges]
    written = service["metadata"]["annotations"].entry(_SOURCE_RANGES)
    text = (written.value or "").strip()
    return written, [written.showing(cidr.strip()) for cidr in text.split(",")] if text else []


def _load_balancer_class(name: Field, kind: str | None) -> Errors:
    if not name.is_set:
        return []
    return name.text(names.qualified_name) if kind == "LoadBalancer" else name.forbidden(_ONLY_LOAD_BALANCER)


def _traffic(spec: Field, kind: str | None) -> Errors:
    errors: Errors = []
    if external := spec["externalTrafficPolicy"]:
        is_reachable = is_reachable_from_outside(spec.value)
        errors += (
            external.one_of("Cluster", "Local")
            if is_reachable
            else external.invalid("may only be set for externally-accessible services")
        )
    if spec["healthCheckNodePort"] and not (kind == "LoadBalancer" and external.value == "Local"):
        errors += spec["healthCheckNodePort"].invalid(
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        )
    return (
        errors
        + spec["internalTrafficPolicy"].if_set_one_of("Cluster", "Local")
        + spec["trafficDistribution"].if_set_one_of(*_DISTRIBUTIONS)
    )
