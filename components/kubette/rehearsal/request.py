"""Pure: what a caller asks of the rehearsal's process."""

from typing import TypedDict

# The settings that each job takes, besides its inputs and the accepted findings.
JOBS = {
    "upgrade": ("to",),
    "drain": ("nodes", "at_once"),
    "outage": ("nodes", "zone"),
    "restore": ("over",),
}


class Request(TypedDict):
    caller: int  # its PID
    job: str
    inputs: list[str]
    nodes: list[str]
    at_once: int
    zone: str
    to: str
    over: list[str]
