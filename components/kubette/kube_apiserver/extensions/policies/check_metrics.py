"""Pure: apiserver_validating_admission_policy_check_* and their like for mutating policies."""

from kubette.api.cel.program import OUT_OF_BUDGET
from kubette.component_base.monitoring.metrics import Registry

_BUCKETS = (0.0000005, 0.001, 0.01, 0.1, 1.0)
_ERROR_TYPES = {"": "no_error", OUT_OF_BUDGET: "out_of_budget"}


class CheckMetrics:
    def __init__(self, registry: Registry, kind: str, *more_labels: str) -> None:
        name = f"apiserver_{kind}_admission_policy_check"
        labels = ("policy", "policy_binding", "error_type", *more_labels)
        self._count = registry.counter(
            f"{name}_total", f"Checks by {kind} admission policies, by policy and binding.", labels
        )
        self._duration = registry.histogram(
            f"{name}_duration_seconds", f"How long checks by {kind} admission policies took.", labels, _BUCKETS
        )

    def observe(self, duration_s: float, policy: str, binding: str, error: str, *more: str) -> None:
        error_type = _ERROR_TYPES.get(error, "compile_error" if error.startswith("compilation") else "invalid_error")
        self._count.inc(policy, binding, error_type, *more)
        self._duration.observe(duration_s, policy, binding, error_type, *more)
