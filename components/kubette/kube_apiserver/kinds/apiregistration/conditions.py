"""Pure: the condition `Available` of an APIService."""

from typing import NamedTuple

from kubette.apimachinery import k8s, meta
from kubette.stdx.mappings import get_in


class Availability(NamedTuple):
    reason: str
    message: str
    is_available: bool = False


LOCAL = Availability("Local", "Local APIServices are always available", True)
PASSED = Availability("Passed", "all checks passed", True)


def status_of(api_service: k8s.APIService, found: Availability, now: str) -> k8s.APIServiceStatus:
    """Return the status with a new Available condition. Its time changes only when the availability does."""
    before = meta.condition(api_service, "Available") or {}
    said = str(found.is_available)
    since = before.get("lastTransitionTime", now) if before.get("status") == said else now
    others = [one for one in get_in(api_service, "status", "conditions") or () if one is not before]
    return {
        "conditions": [
            {
                "type": "Available",
                "status": said,
                "lastTransitionTime": since,
                "reason": found.reason,
                "message": found.message,
            },
            *others,
        ]
    }
