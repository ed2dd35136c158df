"""Reads the failures and their recoveries from failures.yaml."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from judging.recoveries.timelines import Difference

PREFIX = "recovery-"
WORKLOADS = Path(__file__).with_name("workloads.yaml")
_HELPERS = Path(__file__).with_name("helpers.sh")


@dataclass(frozen=True, slots=True)
class Known:
    """Differences whose reason we know. Only those that it names with `about` may last until the end."""

    reason: str
    about: str = ""  # This is a pattern for their text.
    during: list[int] | None = None  # They lie between these two seconds.

    def explains(self, difference: Difference) -> bool:
        if self.during:
            first, last = self.during
            if not difference.seconds or difference.seconds[0] < first or difference.seconds[-1] > last:
                return False
        return bool(re.search(self.about, difference.text))


@dataclass(frozen=True, slots=True)
class Failure:
    name: str
    # The keys are the seconds at which the steps begin. A step gives shell scripts to machines, such as cp1 and w1,
    # or names machines for the actions cut_power, power_on, partition, reconnect, clock_ahead and clock_right.
    # A script's exit code and standard output are compared too.
    steps: dict[int, dict[str, str]]
    ends_s: int  # The cluster is watched until then.
    control_planes: int = 1
    workers: int = 1
    known: tuple[Known, ...] = ()

    @property
    def machines(self) -> list[str]:
        control_planes = [f"cp{number + 1}" for number in range(self.control_planes)]
        return control_planes + [f"w{number + 1}" for number in range(self.workers)]

    @property
    def recipe(self) -> str:
        """Return the settings on which an observation depends. A saved one is valid as long as they stay the same."""
        return repr((self.steps, self.ends_s, self.machines))

    def reason_for(self, difference: Difference) -> str | None:
        return next((known.reason for known in self.known if known.explains(difference)), None)


def load() -> list[Failure]:
    listed = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
    return [_failure(name, **fields) for name, fields in listed["failures"].items()]


def _failure(name: str, known: Iterable[dict[str, Any]] = (), **fields: Any) -> Failure:
    return Failure(PREFIX + name, known=tuple(Known(**each) for each in known), **fields)


def with_helpers(script: str, nodes: dict[str, str]) -> str:
    """Return a whole shell script. It may use the words of helpers.sh, and $w1 for the name of that machine's node."""
    variables = [f"{machine}={node}" for machine, node in nodes.items()]
    return "\n".join(["set -e", *variables, _HELPERS.read_text(), script])
