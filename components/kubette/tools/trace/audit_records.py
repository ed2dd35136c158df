"""Pure: what a record of the API server's audit log says of its request."""

from typing import TypedDict

from kubette.apimachinery import k8s, timestamps
from kubette.component_base.cli.flags import parse_duration
from kubette.stdx.mappings import get_in

LATENCY = "apiserver.latency.k8s.io/"
DECISION = "authorization.k8s.io/decision"
REASON = "authorization.k8s.io/reason"
CREDENTIAL = "authentication.kubernetes.io/credential-id"
COMPLETE = "ResponseComplete"
STARTED = "ResponseStarted"


class Record(TypedDict, total=False):
    """The fields that we read of an `audit.k8s.io/v1` Event."""

    auditID: str
    stage: str
    verb: str
    requestURI: str
    user: k8s.UserInfo
    impersonatedUser: k8s.UserInfo
    sourceIPs: list[str]
    userAgent: str
    objectRef: dict[str, str]
    responseStatus: k8s.Status
    requestReceivedTimestamp: str
    stageTimestamp: str
    annotations: dict[str, str]


def received(event: Record) -> float:
    return timestamps.parse_time(event["requestReceivedTimestamp"])


def completed(event: Record) -> float:
    return timestamps.parse_time(event["stageTimestamp"])


def took(event: Record, part: str) -> float:
    text = get_in(event, "annotations", LATENCY + part)
    return parse_duration(text) if text else 0.0


def user(event: Record) -> str:
    return str((event.get("impersonatedUser") or event["user"]).get("username", ""))


def succeeded(event: Record) -> bool:
    return (
        event["stage"] == COMPLETE
        and 200 <= int(get_in(event, "responseStatus", "code", default=0)) < 300
        and "dryRun=" not in event["requestURI"]
    )
