"""Defines an add-on's description, and the requests that a user can make of it."""

from dataclasses import dataclass
from pathlib import Path

TIMEOUT_S = 300.0


@dataclass(frozen=True, slots=True)
class Addon:
    """An add-on has a namespace with one Deployment and one LoadBalancer Service, both named `workload`."""

    name: str
    description: str
    image: str
    namespace: str
    workload: str


@dataclass(frozen=True, slots=True)
class Request:
    """The choices of `kubette addon enable`. Empty values stand for the defaults."""

    image: str = ""
    port: int = 0
    gateway_api_file: Path | None = None
    timeout_s: float = TIMEOUT_S
