"""Pure: decides about the token Secrets that were generated for service accounts until v1.24 (KEP-2799).

A token that is unused for a whole period is marked invalid. After another such period it is deleted. Manually created
tokens are left alone.
"""

from collections.abc import Collection
from enum import StrEnum

from kubette.apimachinery import k8s, meta, timestamps

TYPE = "kubernetes.io/service-account-token"
LAST_USED = "kubernetes.io/legacy-token-last-used"
INVALID_SINCE = "kubernetes.io/legacy-token-invalid-since"
DAY_S = 86400.0


class Step(StrEnum):
    KEEP = "keep"
    INVALIDATE = "invalidate"
    DELETE = "delete"


def day(wall: float) -> str:
    return timestamps.format_time(wall)[:10]


def time_of(text: str) -> float | None:
    """Return when a day began, or None if the text is not a date."""
    try:
        return timestamps.parse_time(f"{text}T00:00:00Z")
    except ValueError:
        return None


def step(
    secret: k8s.Secret, account: k8s.ServiceAccount | None, mounted: Collection[str], now: float, period_s: float
) -> Step:
    """Decide about one Secret. `account` is its unchanged account, and `mounted` are the Secrets that pods use."""
    created = timestamps.parse_time(meta.creation_timestamp(secret))
    if secret.get("type") != TYPE or meta.is_being_deleted(secret) or created >= now - period_s:
        return Step.KEEP
    oldest = day(now - period_s)
    last_used = meta.labels(secret).get(LAST_USED)
    if last_used is not None and (time_of(last_used) is None or last_used >= oldest):
        return Step.KEEP
    name = meta.name(secret)
    if account is None or name in mounted or all(one.get("name") != name for one in account.get("secrets") or ()):
        return Step.KEEP
    invalid_since = meta.labels(secret).get(INVALID_SINCE, "")
    if time_of(invalid_since) is None:
        return Step.INVALIDATE
    return Step.DELETE if invalid_since < oldest else Step.KEEP
