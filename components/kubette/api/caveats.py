"""Pure: caveats, the Warning events which say that something works here and may fail on a real cluster.

A component records one with `client.events.CaveatRecorder`. The gateway copies each into a file on the host
(`machines/caveat_log.py`), where the summaries of tests find it even after its event is gone.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from kubette.apimachinery import k8s

LABEL = "kubette.dev/caveat"
_OBJECTS_NAMED = 3


class Reason(StrEnum):
    """The reasons of the events. docs/production.md and docs/copy.md explain them."""

    CGROUP_V1 = "CgroupV1Accepted"
    CLAIM_SIZE = "ClaimSizeNotEnforced"
    FILE_PERMISSIONS = "FilePermissionsNotEnforced"
    FS_GROUP = "FSGroupMissing"
    HOST_LOGIN = "HostLoginUsed"
    IMAGE_NOT_PULLED = "ImageNotPulled"
    INPUT_INCOMPLETE = "InputIncomplete"
    LIMIT = "LimitNotEnforced"
    NETWORK_POLICY = "NetworkPolicyNotEnforced"
    NOT_COPIED = "NotCopied"
    OBJECT_NOT_CONVERTED = "ObjectNotConverted"
    OPERATOR_GUESSED = "OperatorGuessed"
    REMOVED_SETTING = "RemovedSettingAccepted"
    REPLACEMENT_GUESSED = "ReplacementGuessed"
    SECCOMP = "SeccompNotEnforced"
    SELINUX = "SELinuxNotEnforced"
    STAND_IN = "StandInImage"
    STOP_GUESSED = "StopGuessed"
    VOLUME_GUESSED = "VolumeGuessed"
    VOLUMES_NOT_IDMAPPED = "VolumesNotIDMapped"
    WEBHOOK_NOT_CALLED = "WebhookNotCalled"


@dataclass(frozen=True, slots=True)
class Caveat:
    """One recorded caveat. `object` reads like `pod default/web`, and `uid` is that of the event."""

    reason: str
    object: str
    message: str
    uid: str = ""

    def __str__(self) -> str:
        return f"{self.reason}: {self.object}: {self.message}"


def of_event(event: k8s.Event) -> Caveat:
    about = event.get("involvedObject") or {}
    name = "/".join(filter(None, (about.get("namespace"), about.get("name"))))
    subject = f"{about.get('kind', '').lower()} {name}"
    return Caveat(event.get("reason", ""), subject, event.get("message", ""), event["metadata"].get("uid", ""))


def merged(found: Iterable[Caveat]) -> list[Caveat]:
    """Merge the caveats that differ only in their object, as those of a Deployment's pods do."""
    objects: dict[tuple[str, str], list[str]] = {}
    for caveat in found:
        objects.setdefault((caveat.reason, caveat.message), []).append(caveat.object)
    return [Caveat(reason, abridged(names), message) for (reason, message), names in objects.items()]


def abridged(names: Iterable[str]) -> str:
    """Return the first few of the distinct names, and the number of the others."""
    distinct = list(dict.fromkeys(names))
    others = len(distinct) - _OBJECTS_NAMED
    return ", ".join(distinct[:_OBJECTS_NAMED]) + (f" and {others} more" if others > 0 else "")
