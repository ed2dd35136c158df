"""Pure: the desired state of one file in a volume."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class File:
    """The content and mode of one projected file."""

    content: bytes
    mode: int = 0o644
    owner: int | None = None  # None is the kubelet's own user.
