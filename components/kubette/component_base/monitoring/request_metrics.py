"""client-go's metrics of requests: how many by code and method, and how long they took."""

from kubette.component_base.monitoring.metrics import Registry

_BUCKETS = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
NO_ANSWER = "<error>"


class RequestMetrics:
    """The request metrics of a process, which its transports share."""

    def __init__(self, registry: Registry) -> None:
        self._total = registry.counter(
            "rest_client_requests_total",
            "[ALPHA] Requests that this program has sent to the API server, or to webhooks.",
            ("code", "host", "method"),
        )
        self._duration = registry.histogram(
            "rest_client_request_duration_seconds",
            "[ALPHA] Seconds that this program waited for the response to a request.",
            ("host", "verb"),
            _BUCKETS,
        )

    def answered(self, host: str, method: str, code: str, seconds: float) -> None:
        """Count a request that is over, or whose response has begun."""
        self._total.inc(code, host, method)
        self._duration.observe(seconds, host, method)
