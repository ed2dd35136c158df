"""Pure: records the metrics that CoreDNS's dashboards use: queries and responses by type, their duration and size, and
cache hits (CoreDNS: plugins metrics, cache).
"""

import copy

from kubette.component_base.monitoring.metrics import Registry, exponential

_WHERE = ("server", "zone", "view")
_TYPES = frozenset(
    {
        "A",
        "AAAA",
        "CNAME",
        "DNSKEY",
        "DS",
        "HTTPS",
        "MX",
        "NS",
        "NSEC",
        "NSEC3",
        "PTR",
        "RRSIG",
        "SOA",
        "SRV",
        "SVCB",
        "TXT",
        "ANY",
    }
)
_TIME_BUCKETS = exponential(0.00025, 2, 16)
_SIZE_BUCKETS = (0, 100, 200, 300, 400, 511, 1023, 2047, 4095, 8291, 16000, 32000, 48000, 64000)


class QueryMetrics:
    """Records the metrics of each query and its response."""

    def __init__(self, registry: Registry) -> None:
        self._where = ("dns://:53", ".", "")
        self._requests = registry.counter(
            "coredns_dns_requests_total",
            "Queries that the server has received.",
            (*_WHERE, "proto", "family", "type"),
        )
        self._responses = registry.counter(
            "coredns_dns_responses_total",
            "Responses that the server has sent, by their code, such as NXDOMAIN.",
            (*_WHERE, "rcode", "plugin"),
        )
        self._duration = registry.histogram(
            "coredns_dns_request_duration_seconds",
            "Seconds from a query to its response.",
            _WHERE,
            _TIME_BUCKETS,
        )
        self._request_size = registry.histogram(
            "coredns_dns_request_size_bytes",
            "Bytes in each query.",
            (*_WHERE, "proto"),
            _SIZE_BUCKETS,
        )
        self._response_size = registry.histogram(
            "coredns_dns_response_size_bytes",
            "Bytes in each response.",
            (*_WHERE, "proto"),
            _SIZE_BUCKETS,
        )
        self.panics = registry.counter("coredns_panics_total", "Queries that ran into a bug of the server.")
        self._register_cache(registry)
        self._register_forwarding(registry)

    def _register_forwarding(self, registry: Registry) -> None:
        self._forwards = registry.histogram(
            "coredns_proxy_request_duration_seconds",
            "Seconds that another server took to respond to a forwarded query.",
            ("proxy_name", "rcode", "to"),
            _TIME_BUCKETS,
        )
        self._failed_forwards = registry.counter(
            "coredns_proxy_healthcheck_failures_total",
            "How often another server has not responded. Forwarded queries serve as the health checks.",
            ("proxy_name", "to"),
        )
        self.all_unhealthy = registry.counter(
            "coredns_forward_healthcheck_broken_total", "Queries that were forwarded while all servers were failing."
        )
        self.rejected_forwards = registry.counter(
            "coredns_forward_max_concurrent_rejects_total", "Queries that were refused because of max_concurrent."
        )

    def _register_cache(self, registry: Registry) -> None:
        self._hits = registry.counter(
            "coredns_cache_hits_total",
            "Queries that were answered from the cache.",
            ("server", "type", "zones", "view"),
        )
        self._misses = registry.counter(
            "coredns_cache_misses_total",
            "Queries for which the cache had no answer.",
            ("server", "zones", "view"),
        )
        self._cached = registry.counter(
            "coredns_cache_requests_total", "Queries that were looked up in the cache.", ("server", "zones", "view")
        )

    def at(self, server: str, zone: str) -> "QueryMetrics":
        """Return the same metrics with the labels of another server and zone."""
        other = copy.copy(self)
        other._where = (server, f"{zone}.", "")  # noqa: SLF001
        return other

    def answered(
        self, kind: str, rcode: str, plugin: str, is_tcp: bool, asked_bytes: int, answered_bytes: int, duration_s: float
    ) -> None:
        proto = "tcp" if is_tcp else "udp"
        self._requests.inc(*self._where, proto, "1", kind if kind in _TYPES else "other")
        self._responses.inc(*self._where, rcode, plugin)
        self._duration.observe(duration_s, *self._where)
        self._request_size.observe(asked_bytes, *self._where, proto)
        self._response_size.observe(answered_bytes, *self._where, proto)

    def forwarded(self, to: str, rcode: str, duration_s: float) -> None:
        self._forwards.observe(duration_s, "forward", rcode, to)

    def failed_to_forward(self, to: str) -> None:
        self._failed_forwards.inc("forward", to)

    def looked_up(self, is_cached: bool, is_denial: bool = False) -> None:
        """Count a cache lookup."""
        server, zone, view = self._where
        self._cached.inc(server, zone, view)
        if is_cached:
            self._hits.inc(server, "denial" if is_denial else "success", zone, view)
        else:
            self._misses.inc(server, zone, view)
