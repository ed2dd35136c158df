"""The settings of the kubernetes and cache plugins, read from their directives in the Corefile."""

from dataclasses import dataclass, replace

from kubette.cluster_dns import cache, names
from kubette.cluster_dns.corefile import CorefileError, Directive
from kubette.cluster_dns.zone import Options, Zone
from kubette.component_base import flags

DEFAULT_TTL_S = 5
_TTL_S_MAX = 3600
_KUBERNETES_OPTIONS = (
    "pods",
    "ttl",
    "fallthrough",
    "endpoint_pod_names",
    "ignore",
    "namespaces",
    "noendpoints",
    "kubeconfig",
)
_FORWARD_OPTIONS = ("except", "max_concurrent")  # The limit is always kubeadm's 1000.
_CACHE_OPTIONS = ("success", "denial", "disable", "servfail", "keepttl")


@dataclass(frozen=True, slots=True)
class Kubernetes:
    zone: Zone
    ttl_s: int = DEFAULT_TTL_S
    watches_endpoints: bool = True


def without_effect(directive: Directive) -> list[str]:
    """The options in a directive's block that this server does not apply."""
    applied = {"kubernetes": _KUBERNETES_OPTIONS, "cache": _CACHE_OPTIONS, "forward": _FORWARD_OPTIONS}.get(
        directive.name
    )
    return [line[0] for line in directive.block if line[0] not in applied] if applied else []


def kubernetes(directive: Directive, block_zone: str) -> Kubernetes:
    """Raises CorefileError in CoreDNS's words."""
    try:
        return _kubernetes(directive, block_zone)
    except ValueError as error:
        raise CorefileError(f"plugin/kubernetes: {error}") from error


def _kubernetes(directive: Directive, block_zone: str) -> Kubernetes:
    zones = names.zones_of(directive.arguments or [block_zone])
    domain = next((zone for zone in zones if not names.is_reverse(zone)), None)
    if domain is None:
        raise ValueError("non-reverse zone name must be used")
    pods = " ".join(directive.option("pods") or ["disabled"])
    if pods not in ("disabled", "verified", "insecure"):
        raise ValueError(f"wrong value for pods: {pods},  must be one of: disabled, verified, insecure")
    ttl_s = int(" ".join(directive.option("ttl") or [str(DEFAULT_TTL_S)]))
    if not 0 <= ttl_s <= _TTL_S_MAX:
        raise ValueError(f"ttl must be in range [0, {_TTL_S_MAX}]: {ttl_s}")
    ignored = directive.option("ignore")
    if ignored and ignored[0] != "empty_service":
        raise ValueError(f"unable to parse ignore value: '{ignored[0]}'")
    fallthrough = directive.option("fallthrough")
    options = Options(
        other_zones=tuple(zone for zone in zones if zone != domain),
        fallthrough=() if fallthrough is None else names.zones_of(fallthrough or ["."]),
        pods_verified=pods == "verified",
        endpoint_pod_names=directive.option("endpoint_pod_names") is not None,
        ignore_empty_service=bool(ignored),
        exposed_namespaces=frozenset(directive.option("namespaces") or ()),
    )
    zone = Zone(domain or "cluster.local", pods == "insecure", options)
    return Kubernetes(zone, ttl_s, watches_endpoints=directive.option("noendpoints") is None)


def cache_settings(directive: Directive) -> cache.Settings:
    """`cache [TTL] [ZONES...]` and its block. Raises CorefileError."""
    settings = cache.Settings()
    zones = list(directive.arguments)
    try:
        if zones and zones[0].isdecimal():
            rule = cache.Rule(int(zones.pop(0)))
            settings = cache.Settings(rule, rule)
        settings = replace(settings, zones=names.zones_of(zones or ["."]))
        for line in directive.block:
            settings = _with_cache_option(settings, line)
    except ValueError as error:
        raise CorefileError(f"plugin/cache: {error}") from error
    return settings


def _with_cache_option(settings: cache.Settings, line: list[str]) -> cache.Settings:
    match line:
        case ["success", _capacity, *bounds]:
            return replace(settings, success=_with_bounds(settings.success, bounds))
        case ["denial", _capacity, *bounds]:
            return replace(settings, denial=_with_bounds(settings.denial, bounds))
        case ["disable", "success", *zones]:
            return replace(settings, success=replace(settings.success, disabled_zones=names.zones_of(zones or ["."])))
        case ["disable", "denial", *zones]:
            return replace(settings, denial=replace(settings.denial, disabled_zones=names.zones_of(zones or ["."])))
        case ["servfail", duration]:
            return replace(settings, servfail_s=int(flags.parse_duration(duration)))
        case ["keepttl"]:
            return replace(settings, keeps_ttl=True)
        case [name, *_] if name in _CACHE_OPTIONS:
            raise ValueError(f"Wrong argument count or unexpected line ending after '{line[-1]}'")
    return settings


def _with_bounds(rule: cache.Rule, bounds: list[str]) -> cache.Rule:
    """The words after the capacity are the longest TTL and the shortest."""
    if bounds:
        rule = replace(rule, ttl_s_max=int(bounds[0]))
    if len(bounds) > 1:
        rule = replace(rule, ttl_s_min=int(bounds[1]))
    if min(rule.ttl_s_max, rule.ttl_s_min) < 0:
        raise ValueError(f"cache TTL can not be negative: {' '.join(bounds)}")
    return rule
