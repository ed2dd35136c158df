"""The settings of plugins, read from their directives in the Corefile, and the options that each plugin has."""

from dataclasses import dataclass, replace

from kubette.cluster_dns import cache, corefile, corefile_tokens, names
from kubette.cluster_dns.corefile import Directive
from kubette.cluster_dns.zone import Options, Zone
from kubette.component_base.cli import flags

DEFAULT_TTL_S = 5
_TTL_S_MAX = 3600
_BUFFER_BYTES = 1232
_RELOAD_S = 30.0
_RELOAD_S_MIN = 2.0
_CACHE_OPTIONS = ("success", "denial", "disable", "servfail", "keepttl")


@dataclass(frozen=True, slots=True)
class _Options:
    """The options of a plugin's block in CoreDNS. Those that this server does not apply are accepted with a warning."""

    applied: tuple[str, ...] = ()
    without_effect: tuple[str, ...] = ()


# The plugins that are not listed read their blocks themselves.
_OPTIONS = {
    "kubernetes": _Options(
        ("pods", "ttl", "fallthrough", "endpoint_pod_names", "ignore", "namespaces", "noendpoints", "kubeconfig"),
        (
            *("startup_timeout", "apiserver_qps", "apiserver_burst", "apiserver_max_inflight", "upstream"),
            *("resyncperiod", "endpoint", "tls", "labels", "namespace_labels", "multicluster", "zonal"),
        ),
    ),
    "forward": _Options(
        ("except", "force_tcp", "prefer_udp", "failover", "max_concurrent"),
        (
            *("policy", "max_fails", "max_connect_attempts", "health_check", "expire", "max_age", "max_idle_conns"),
            *("read_timeout", "failfast_all_unhealthy_upstreams", "tls", "tls_servername", "doh_method"),
            *("next", "next_on_nodata", "resolver", "source_address"),
        ),
    ),
    "cache": _Options(_CACHE_OPTIONS, ("prefetch", "serve_stale", "serve_stale_policy")),
    "bind": _Options(("except",)),
    "errors": _Options(without_effect=("consolidate", "stacktrace")),
    "health": _Options(("lameduck",)),
    "ready": _Options(without_effect=("monitor",)),
    "loadbalance": _Options(without_effect=("prefer", "reload")),
    **dict.fromkeys(("autopath", "bufsize", "debug", "loop", "prometheus", "reload", "root", "whoami"), _Options()),
}


@dataclass(frozen=True, slots=True)
class Kubernetes:
    zone: Zone
    ttl_s: int = DEFAULT_TTL_S
    watches_endpoints: bool = True


def without_effect(directive: Directive) -> list[str]:
    """Return the options in a directive's block that this server does not apply."""
    unused = _OPTIONS.get(directive.name, _Options()).without_effect
    return [line[0] for line in directive.block if line[0] in unused]


def check(directive: Directive) -> None:
    """Raise CorefileError for an option that the plugin does not have."""
    options = _OPTIONS.get(directive.name)
    if options is None:
        return
    with directive.reading():
        if directive.name in ("debug", "loop", "whoami") and directive.arguments:
            raise directive.wrong_count()
        if directive.name == "loadbalance" and directive.arguments not in ([], ["round_robin"]):
            raise ValueError(corefile.lacking(f"the policy '{directive.arguments[0]}'"))
    for line in directive.block:
        with directive.reading(line):
            if line[0] not in options.applied + options.without_effect:
                raise ValueError(f"unknown property '{line[0]}'")


def buffer_bytes(directive: Directive) -> int:
    """Read `bufsize [SIZE]`. Raises CorefileError."""
    size, *more = directive.arguments or [str(_BUFFER_BYTES)]
    with directive.reading():
        if more or not size.isdecimal() or not 512 <= int(size) <= 4096:
            raise directive.wrong_count()
    return int(size)


def reload_interval_s(directive: Directive) -> float:
    """Read `reload [INTERVAL] [JITTER]`. The jitter is checked and not used. Raises CorefileError."""
    with directive.reading():
        if len(directive.arguments) > 2:
            raise directive.wrong_count()
        interval_s, *_ = [flags.parse_duration(word) for word in directive.arguments] or [_RELOAD_S]
        if interval_s < _RELOAD_S_MIN:
            raise ValueError(f"interval value must be greater or equal to {flags.format_duration(_RELOAD_S_MIN)}")
    return interval_s


def kubernetes(directive: Directive, block_zone: str, *more_zones: str) -> Kubernetes:
    """Read the settings of the plugin kubernetes. Raises CorefileError in CoreDNS's words."""
    with directive.reading():
        return _kubernetes(directive, [block_zone, *more_zones])


def _kubernetes(directive: Directive, block_zones: list[str]) -> Kubernetes:
    zones = names.zones_of(directive.arguments or block_zones)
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
    """Parse `cache [TTL] [ZONES...]` and its block. Raises CorefileError."""
    settings = cache.Settings()
    zones = list(directive.arguments)
    with directive.reading():
        if zones and zones[0].isdecimal():
            rule = cache.Rule(int(zones.pop(0)))
            settings = cache.Settings(rule, rule)
        settings = replace(settings, zones=names.zones_of(zones or ["."]))
    for line in directive.block:
        with directive.reading(line):
            settings = _with_cache_option(settings, line)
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
            raise corefile_tokens.wrong_count(line)
    return settings


def _with_bounds(rule: cache.Rule, bounds: list[str]) -> cache.Rule:
    """Apply the words after the capacity to the rule. They are the maximum TTL and the minimum TTL."""
    if bounds:
        rule = replace(rule, ttl_s_max=int(bounds[0]))
    if len(bounds) > 1:
        rule = replace(rule, ttl_s_min=int(bounds[1]))
    if min(rule.ttl_s_max, rule.ttl_s_min) < 0:
        raise ValueError(f"cache TTL can not be negative: {' '.join(bounds)}")
    return rule
