"""The scheduler's metrics of claims, with upstream's names."""

from collections.abc import Sequence

from kubette.api import changes, device_claims
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Registry


class Measures:
    def __init__(self, registry: Registry) -> None:
        is_shared = changes.SHARES_CLAIM_METRICS.is_in(version.minor())
        subsystem = "dynamic_resource_allocation" if is_shared else "scheduler"
        self._fixed = {"admin_access": "false", "owner_api_group": "", "owner_api_kind": "Pod"} if is_shared else {}
        self._creates = registry.counter(
            f"{subsystem}_resourceclaim_creates_total",
            "[ALPHA] Number of the scheduler's requests to create a ResourceClaim.",
            (*self._fixed, "status"),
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

    def created(self, outcome: str) -> None:
        self._creates.inc(*self._fixed.values(), outcome)

    def waited(self, pod: k8s.Pod, claims: Sequence[k8s.ResourceClaim], outcome: str, seconds: float) -> None:
        """Record a finished wait for the binding conditions of a pod's devices."""
        profile = pod["spec"]["schedulerName"]
        for claim in claims:
            for result in device_claims.results(claim):
                self._waits.observe(seconds, result["driver"], profile, outcome)
                if result.get("bindingConditions"):
                    self._allocations.inc(result["driver"], profile, outcome)
