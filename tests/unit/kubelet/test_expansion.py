"""What each outcome of a volume's expansion leaves in the status of its claim."""

from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.volumes.expansion import Expander, GrowError
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed

from .builders import pod

PENDING = {"allocatedResourceStatuses": {"storage": "NodeResizePending"}, "allocatedResources": {"storage": "2"}}


class Claims:
    async def patch_status(self, claim, status):
        claim["status"].update(status)
        return claim


async def outcome(given, error):
    """Return the capacity, the state of the resize, the conditions, and `raised` if the expansion did."""

    async def grow(_):
        if error:
            raise error

    status = {"capacity": {"storage": "1"}, **given}
    claim = {"spec": {"resources": {"requests": {"storage": "2"}}}, "status": status}
    held = Claimed(claim, {"metadata": {"name": "pv", "uid": "1"}, "spec": {"capacity": {"storage": "3"}}})
    raised = []
    try:
        await Expander(Claims(), EventRecorder(None, ""), None).expand(
            pod(nodeName="n1"), held, is_read_only=False, grow=grow
        )
    except VolumeError:
        raised = ["raised"]
    states = (status.get("allocatedResourceStatuses") or {}).values()
    conditions = [one["type"] for one in status.get("conditions") or ()]
    return " ".join([status["capacity"]["storage"], *states, *conditions, *raised])


async def test_the_claim_shows_how_far_the_expansion_has_got():
    for status, error, expected in [
        ({}, None, "3"),
        ({"capacity": {"storage": "3"}}, GrowError(""), "3"),
        ({}, GrowError(""), "1 raised"),
        ({}, GrowError("", is_supported=False), "1"),
        ({"allocatedResources": {"storage": "2"}}, None, "1"),
        (PENDING | {"conditions": [{"type": "Resizing"}, {"type": "Other"}]}, None, "2 Other"),
        (PENDING, GrowError(""), "1 NodeResizeInProgress NodeResizeError raised"),
        (PENDING, GrowError("", is_final=False), "1 NodeResizeInProgress raised"),
        (PENDING, GrowError("", is_infeasible=True), "1 NodeResizeInfeasible NodeResizeError raised"),
        (PENDING, GrowError("", is_in_use=True), "1 NodeResizeInProgress NodeResizeError"),
    ]:
        assert await outcome(status, error) == expected
