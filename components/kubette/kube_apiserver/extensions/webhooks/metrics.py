"""Records the metrics of admission webhooks. `step` is upstream's label `type`: admit or validating."""

from kubette.api.changes import Change
from kubette.component_base.monitoring.metrics import Counter, Registry

_HAS_TOTALS = Change(38)  # The names that end in `_count` are deprecated, and still served.
_PREFIX = "apiserver_admission_webhook_"
_BUCKETS = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0)
CODE_MAX = 600  # higher ones are counted as this, so that a webhook cannot make series without end


class Metrics:
    def __init__(self, registry: Registry, minor: int) -> None:
        call = ("name", "operation", "rejected", "type")
        rejection = ("error_type", "name", "operation", "rejection_code", "type")
        self._seconds = registry.histogram(
            _PREFIX + "admission_duration_seconds",
            "[STABLE] How long admission webhooks took to answer.",
            call,
            _BUCKETS,
        )
        self._requests = registry.counter(_PREFIX + "request_total", "Calls of admission webhooks.", ("code", *call))
        endings = ("count", "total") if _HAS_TOTALS.is_in(minor) else ("count",)
        text = "Requests that a webhook refused, or that failed with it."
        self._rejections = [registry.counter(f"{_PREFIX}rejection_{one}", text, rejection) for one in endings]
        text = "Failures of admission webhooks that were ignored."
        self._failed_open = [registry.counter(f"{_PREFIX}fail_open_{one}", text, ("name", "type")) for one in endings]

    def called(self, name: str, step: str, operation: str, seconds: float, code: int, rejection: str) -> None:
        """Record a webhook call. If the request was refused, `rejection` is the type of the error."""
        labels = (name, operation, "true" if rejection else "false", step)
        shown = str(min(code, CODE_MAX))
        self._seconds.observe(seconds, *labels)
        self._requests.inc(shown, *labels)
        if rejection:
            _count(self._rejections, rejection, name, operation, shown, step)

    def unusable_patch(self, name: str, operation: str) -> None:
        _count(self._rejections, "apiserver_internal_error", name, operation, "0", "admit")

    def failed_open(self, name: str, step: str) -> None:
        _count(self._failed_open, name, step)


def _count(counters: list[Counter], *labels: str) -> None:
    for counter in counters:
        counter.inc(*labels)
