"""Pure: brings the content of `cluster.json` up to today's format."""

from collections.abc import Callable
from typing import Any

from kubette.machines import spec

Record = dict[str, Any]

UNRECORDED = 1  # The file may also be of format 2, 3 or 4.

# What a cluster was like before it had these keys.
_BEFORE_FORMAT_5: Record = {
    "byHand": False,
    "hasStorage": False,
    "offline": True,
    "wayOut": "auto",
    "hostPorts": [],
    "hostLogin": False,
    "runtime": "embedded",
    "hollowNodes": 0,
    "podNetwork": "10.244.0.0/16",
    "serviceNetwork": "10.96.0.0/12",
    "machineNetwork": "192.168.56.0/24",
    "containerdPatches": [],
    "dnsDomain": "cluster.local",
    "dnsSearch": [],
    "mounts": [],
    "ports": [],
    "listenAddress": "127.0.0.1",
    "apiAddress": "127.0.0.1",
    "context": "",
    "components": {},
    "keepsLoadBalancer": False,
    "leaving": [],
    "hasDefaultCNI": True,
    "upstream": "",
    "upstreamPrograms": {},
    "swapped": {},
    "copiedFrom": [],
    "inputsFingerprint": "",
    "forkedAt": "",
    "ancestorMachineIDs": [],
}


def _to_format_5(record: Record) -> Record:
    complete = _BEFORE_FORMAT_5 | record
    complete.setdefault("egress", complete.pop("wayOut"))
    return complete


_STEPS: dict[int, Callable[[Record], Record]] = {5: _to_format_5}


def format_of(record: object) -> int:
    """Return the number of a record's format. Raises ValueError if the record is damaged."""
    if not isinstance(record, dict):
        raise ValueError("it is not a JSON object")
    number = record.get("format", UNRECORDED)
    if not isinstance(number, int):
        raise ValueError(f"its format is {number!r}, which is not a number")
    return number


def updated(record: Record) -> Record:
    """Return a record of this or an earlier format in today's. Raises ValueError if it is damaged."""
    stored = format_of(record)
    for number, step in _STEPS.items():
        if stored < number:
            record = step(record)
    return record | {"format": spec.FORMAT}
