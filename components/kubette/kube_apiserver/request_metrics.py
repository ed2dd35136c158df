"""Records metrics of requests and objects, with the names, labels and buckets that upstream's dashboards and alerts
expect.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from aiohttp import web

from kubette.apimachinery.request_info import RequestInfo
from kubette.component_base.monitoring.metrics import Histogram, Registry, Table, exponential
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.filters.long_running import LONG_SUBRESOURCES
from kubette.kube_apiserver.storage.measures import GROUP_LABELS_SINCE_MINOR, REQUEST_BUCKETS
from kubette.stdx.mappings import get_in

_SLI_BUCKETS = REQUEST_BUCKETS[2:]
_NO_STORAGE_OBJECTS_SINCE_MINOR = 37  # Upstream hides a stable metric three releases after its deprecation.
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
_VERBS = {
    "create": "POST",
    "delete": "DELETE",
    "deletecollection": "DELETE",
    "get": "GET",
    "list": "LIST",
    "patch": "PATCH",
    "update": "PUT",
    "watch": "WATCH",
}
# Of the paths that are not resources, these are counted. As upstream, the label `subresource` has the path.
COUNTED_PATHS = frozenset({"/api", "/apis", "/healthz", "/livez", "/readyz"})


def certificate_lifetimes(registry: Registry) -> Histogram:
    """Return the histogram in which authentication records the remaining lifetime of client certificates."""
    return registry.histogram(
        "apiserver_client_certificate_expiration_seconds",
        "[ALPHA] Seconds until the client certificate of a request expires. Low buckets warn that a client will soon "
        "be locked out.",
        (),
        _LIFETIME_BUCKETS,
    )


@dataclass(frozen=True, slots=True)
class _Series:
    """The series that requests of one sort add to. A request finds them all with one lookup."""

    labels: tuple[str, ...]
    duration: Callable[[float], None]
    own_duration: Callable[[float], None] | None
    size: Callable[[float], None] | None
    codes: dict[int, int]


class RequestMetrics:
    """The server's request metrics. `observe` is called for each request that has reached its handler."""

    def __init__(self, registry: Registry, catalogue: Catalogue) -> None:
        self._catalogue = catalogue
        self._series: dict[tuple[object, ...], _Series] = {}
        self._codes: dict[tuple[str, ...], dict[int, int]] = {}
        self._register_requests(registry)
        self._register_objects(registry)

    def _register_requests(self, registry: Registry) -> None:
        registry.add(
            Table(
                "apiserver_request_total",
                "[STABLE] Requests that the API server has responded to. Codes from 500 on are its own failures.",
                ("verb", "dry_run", *_WHAT, "code"),
                "counter",
                self._totals,
            )
        )
        self._terminations = registry.counter(
            "apiserver_request_terminations_total",
            "[ALPHA] Requests that the API server has refused or cut short to protect itself.",
            ("verb", *_WHAT, "code"),
        )
        self._durations = registry.histogram(
            "apiserver_request_duration_seconds",
            "[STABLE] Seconds from the arrival of a request to the end of its response.",
            ("verb", "dry_run", *_WHAT),
            REQUEST_BUCKETS,
        )
        self._own_durations = registry.histogram(
            "apiserver_request_sli_duration_seconds",
            "[ALPHA] Seconds that a request took, without its waits for webhooks and in a priority level's queue.",
            ("verb", *_WHAT),
            _SLI_BUCKETS,
        )
        self._sizes = registry.histogram(
            "apiserver_response_sizes",
            "[STABLE] Bytes in the response to a get or a list, as it was sent.",
            ("verb", *_WHAT),
            exponential(1000, 10, 7),
        )
        self._open = registry.gauge(
            "apiserver_longrunning_requests", "[STABLE] Watches and other streams that are open now.", ("verb", *_WHAT)
        )
        self._deprecated = registry.gauge(
            "apiserver_requested_deprecated_apis",
            "[STABLE] 1 for each deprecated API that was used since this server started. Look here before an upgrade.",
            ("group", "removed_release", "resource", "subresource", "version"),
        )

    def _register_objects(self, registry: Registry) -> None:
        minor = self._catalogue.current.table.minor
        text = "How many objects of each resource exist. Look here when etcd grows."
        if minor < _NO_STORAGE_OBJECTS_SINCE_MINOR:
            registry.add(Table("apiserver_storage_objects", f"[STABLE] {text}", ("resource",), "gauge", self._by_name))
        if minor >= GROUP_LABELS_SINCE_MINOR:
            labels = ("group", "resource")
            registry.add(Table("apiserver_resource_objects", f"[ALPHA] {text}", labels, "gauge", self._by_group))
        registry.add(
            Table(
                "aggregator_unavailable_apiservice",
                "[ALPHA] 1 for each APIService whose server cannot be used, and 0 for the others.",
                ("name",),
                "gauge",
                self._unavailable,
            )
        )

    def observe(
        self, info: RequestInfo, request: web.BaseRequest, code: int, seconds: float, queued_s: float, size: int = 0
    ) -> None:
        """Record a request. `queued_s` is the time for which it waited for a seat and for webhooks."""
        key = (
            info.verb,
            info.group,
            info.version,
            info.resource or info.path,
            info.subresource,
            not info.name,
            not info.namespace,
            "dryRun" in request.query,
            info.verb == "patch" and _is_apply(request),
        )
        series = self._series.get(key)
        if series is None:
            series = self._series[key] = self._series_of(info, request)
        series.codes[code] = series.codes.get(code, 0) + 1
        series.duration(seconds)
        if series.own_duration is not None:
            series.own_duration(seconds - queued_s)
        if series.size is not None:
            series.size(size)

    def count(self, info: RequestInfo, request: web.BaseRequest, code: int) -> tuple[str, ...]:
        """Count a request that got no seat, without its duration. Return the labels that the duration would have."""
        series = self._series_of(self._known(info), request)
        series.codes[code] = series.codes.get(code, 0) + 1
        self._terminations.inc(*series.labels, str(code))
        return series.labels

    def timed_out(self, info: RequestInfo, request: web.BaseRequest) -> None:
        self._terminations.inc(*_labels(self._known(info), request), "504")

    def deprecated(self, info: RequestInfo, removed_release: str = "") -> None:
        """Note the use of a deprecated API."""
        self._deprecated.set(1, info.group, removed_release, info.resource, info.subresource, info.version)

    @contextlib.contextmanager
    def streaming(self, info: RequestInfo, request: web.BaseRequest) -> Iterator[None]:
        """Count a long-running request as open while the block runs."""
        labels = _labels(info, request)
        self._open.inc(*labels)
        try:
            yield
        finally:
            self._open.inc(*labels, by=-1)

    def _known(self, info: RequestInfo) -> RequestInfo:
        """Blank a path that is not served, so that clients cannot make series without end."""
        found = self._catalogue.current.find(info.group, info.version, info.resource)
        if found is not None and (not info.subresource or found.kind.subresource(info.subresource)):
            return info
        return RequestInfo(False, "", info.verb)

    def _series_of(self, info: RequestInfo, request: web.BaseRequest) -> _Series:
        labels = _labels(info, request)
        verb, *what = labels
        dry_run = "All" if "dryRun" in request.query else ""
        return _Series(
            labels,
            self._durations.observer(verb, dry_run, *what),
            None if dry_run else self._own_durations.observer(*labels),
            self._sizes.observer(*labels) if verb in ("GET", "LIST") else None,
            self._codes.setdefault((verb, dry_run, *what), {}),
        )

    def _totals(self) -> Mapping[tuple[str, ...], float]:
        totals: dict[tuple[str, ...], float] = {}
        for labels, codes in self._codes.items():
            totals |= {(*labels, str(code)): count for code, count in codes.items()}
        return totals

    def _by_name(self) -> Mapping[tuple[str, ...], float]:
        return {(store.kind.group_resource,): len(store.cacher.items) for store in self._catalogue.current.stores()}

    def _by_group(self) -> Mapping[tuple[str, ...], float]:
        stores = self._catalogue.current.stores()
        return {(store.kind.group, store.kind.resource): len(store.cacher.items) for store in stores}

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


def _is_apply(request: web.BaseRequest) -> bool:
    return request.headers.get("Content-Type") == "application/apply-patch+yaml"


def _labels(info: RequestInfo, request: web.BaseRequest) -> tuple[str, ...]:
    """Return a request's verb, and its values for the labels in `_WHAT`."""
    verb = _VERBS.get(info.verb, "other")
    if not info.is_resource:
        return (verb, "", "", "", info.path, "", "")
    if info.subresource in LONG_SUBRESOURCES:
        verb = "CONNECT"
    elif verb == "PATCH" and _is_apply(request):
        verb = "APPLY"
    scope = "namespace" if info.namespace else "cluster"
    if info.name or verb == "POST":
        scope = "resource"
    return (verb, info.group, info.version, info.resource, info.subresource, scope, "apiserver")
