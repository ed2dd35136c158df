"""Records metrics of requests and objects, with the names, labels and buckets that upstream's dashboards and alerts
expect.
"""

from collections.abc import Iterator, Mapping

from aiohttp import web

from kubette.apimachinery.request_info import RequestInfo
from kubette.component_base.monitoring.metrics import Histogram, Registry, Table
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.stdx.mappings import get_in

_BUCKETS = (0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60)
_SLI_BUCKETS = _BUCKETS[2:]
_HOUR = 3600
_DAY = 86400
_LIFETIME_BUCKETS = (
    0,
    _HOUR / 2,
    _HOUR,
    2 * _HOUR,
    6 * _HOUR,
    12 * _HOUR,
    _DAY,
    2 * _DAY,
    4 * _DAY,
    7 * _DAY,
    30 * _DAY,
    90 * _DAY,
    180 * _DAY,
    360 * _DAY,
)
_WHAT = ("group", "version", "resource", "subresource", "scope", "component")
_VERBS = {"CREATE": "POST", "UPDATE": "PUT"}
# Status codes which mean that the server was too busy or too slow, and not that the request was wrong.
_TERMINATED = frozenset({429, 504})


def certificate_lifetimes(registry: Registry) -> Histogram:
    """Return the histogram in which authentication records the remaining lifetime of client certificates."""
    return registry.histogram(
        "apiserver_client_certificate_expiration_seconds",
        "[ALPHA] Seconds until the client certificate of a request expires. Low buckets warn that a client will soon "
        "be locked out.",
        (),
        _LIFETIME_BUCKETS,
    )


class RequestMetrics:
    """The server's request metrics. `observe` is called for each completed request."""

    def __init__(self, registry: Registry, catalogue: Catalogue) -> None:
        self._catalogue = catalogue
        self._total = registry.counter(
            "apiserver_request_total",
            "[STABLE] Requests that the API server has responded to. Codes from 500 on are its own failures.",
            ("verb", "dry_run", *_WHAT, "code"),
        )
        self._terminations = registry.counter(
            "apiserver_request_terminations_total",
            "[ALPHA] Requests that the API server has refused or cut short to protect itself.",
            ("verb", *_WHAT, "code"),
        )
        self._durations = [
            registry.histogram(name, help_text, ("verb", *_WHAT), buckets)
            for name, help_text, buckets in (
                (
                    "apiserver_request_duration_seconds",
                    "[STABLE] Seconds from the arrival of a request to the end of its response.",
                    _BUCKETS,
                ),
                (
                    "apiserver_request_sli_duration_seconds",
                    "[ALPHA] Seconds that a request took, without its wait in a priority level's queue.",
                    _SLI_BUCKETS,
                ),
            )
        ]
        registry.add(
            Table(
                "apiserver_storage_objects",
                "[STABLE] How many objects of each resource exist. Look here when etcd grows.",
                ("resource",),
                "gauge",
                lambda: {
                    (f"{resource}.{group}" if group else resource,): count for group, resource, count in self._objects()
                },
            )
        )
        registry.add(
            Table(
                "apiserver_resource_objects",
                "[ALPHA] How many objects of each resource exist. Look here when etcd grows.",
                ("group", "resource"),
                "gauge",
                lambda: {(group, resource): count for group, resource, count in self._objects()},
            )
        )
        registry.add(
            Table(
                "aggregator_unavailable_apiservice",
                "[ALPHA] 1 for each APIService whose server cannot be used, and 0 for the others.",
                ("name",),
                "gauge",
                self._unavailable,
            )
        )

    def observe(self, info: RequestInfo, request: web.BaseRequest, code: int, seconds: float, queued_s: float) -> None:
        labels = self.count(info, request, code)
        if labels[0] not in ("WATCH", "CONNECT"):
            whole, without_queue = self._durations
            whole.observe(seconds, *labels)
            without_queue.observe(seconds - queued_s, *labels)

    def count(self, info: RequestInfo, request: web.BaseRequest, code: int) -> tuple[str, ...]:
        """Count a request without its duration. Return the labels that the duration would have."""
        verb = info.verb.upper() if info.is_resource else request.method
        verb = _VERBS.get(verb, verb)
        scope = (
            "" if not info.is_resource else "resource" if info.name else "namespace" if info.namespace else "cluster"
        )
        is_known = self._catalogue.current.find(info.group, info.version, info.resource) is not None
        resource, subresource = (info.resource, info.subresource) if is_known else ("", "")
        what = (info.group, info.version, resource, subresource, scope, "apiserver")
        self._total.inc(verb, "All" if request.query.get("dryRun") else "", *what, str(code))
        if code in _TERMINATED:
            self._terminations.inc(verb, *what, str(code))
        return (verb, *what)

    def _objects(self) -> Iterator[tuple[str, str, float]]:
        for store in self._catalogue.current.stores():
            yield store.kind.group, store.kind.resource, float(len(store.cacher.items))

    def _unavailable(self) -> Mapping[tuple[str, ...], float]:
        found = self._catalogue.current.by_group("apiregistration.k8s.io", "apiservices")
        if found is None or found.store is None:
            return {}
        states: dict[tuple[str, ...], float] = {}
        for record in found.store.cacher.items.values():
            service = record.object()
            conditions = get_in(service, "status", "conditions") or ()
            is_available = any(one.get("type") == "Available" and one.get("status") == "True" for one in conditions)
            states[(str(service["metadata"]["name"]),)] = float(not is_available)
        return states
