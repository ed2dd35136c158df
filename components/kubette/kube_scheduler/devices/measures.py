"""The scheduler's metrics of claims, with upstream's names."""

from collections.abc import Sequence

from kubette.api import device_claims
from kubette.apimachinery import k8s
from kubette.component_base.monitoring.metrics import Registry


class Measures:
    def __init__(self, registry: Registry) -> None:
        self.creates = registry.counter(
            "scheduler_resourceclaim_creates_total",
            "[ALPHA] Number of the scheduler's requests to create a ResourceClaim.",
            ("status",),
        )
        labels = ("driver", "profile", "status")
        self._allocations = registry.counter(
            "scheduler_dra_bindingconditions_allocations_total",
            "[ALPHA] Number of allocations of devices with binding conditions.",
            labels,
        )
        self._waits = registry.histogram(
            "scheduler_dra_bindingconditions_wait_duration_seconds",
            "[ALPHA] Seconds spent waiting for binding conditions.",
            labels,
            tuple(0.1 * 2**n for n in range(14)),
        )

    def waited(self, pod: k8s.Pod, claims: Sequence[k8s.ResourceClaim], outcome: str, seconds: float) -> None:
        """Record a finished wait for the binding conditions of a pod's devices."""
        profile = pod["spec"]["schedulerName"]
        for claim in claims:
            for result in device_claims.results(claim):
                self._waits.observe(seconds, result["driver"], profile, outcome)
                if result.get("bindingConditions"):
                    self._allocations.inc(result["driver"], profile, outcome)
