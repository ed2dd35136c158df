"""The file that tells the programs on a machine how large it is. It is written at each boot.

A machine shares the host's kernel, so /proc shows the host's CPUs and memory. A computer that is not one of our
machines has no such file.
"""

import json
from dataclasses import dataclass
from pathlib import Path

FILE = "var/lib/kubette/size.json"  # relative to the machine's root


@dataclass(frozen=True, slots=True)
class Size:
    """What the node reports as its capacity. Zero stands for the host's value."""

    cpus: int = 0
    memory_bytes: int = 0

    def to_text(self) -> str:
        return json.dumps({"cpus": self.cpus, "memoryBytes": self.memory_bytes}) + "\n"


def read() -> Size | None:
    """Return the size of the machine that this process runs on, or None outside a machine."""
    try:
        document = json.loads(Path("/", FILE).read_text())
        return Size(int(document["cpus"]), int(document["memoryBytes"]))
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError):
        return Size()  # The next boot repairs a damaged file.
