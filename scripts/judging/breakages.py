"""Reads the ways to break a cluster from breakages.yaml."""

from dataclasses import dataclass
from pathlib import Path

import yaml

UNITS = ("kubelet", "containerd")
API = ("kube-apiserver", "etcd")


@dataclass(frozen=True, slots=True)
class Breakage:
    name: str
    target: str  # The unit or the container that is broken.
    script: str  # It runs on the target's machine, with the words of breakage_helpers.sh.
    line: str  # This pattern only finds the decisive line in upstream's log. The whole line is compared.
    cause: str  # A finding of the doctor about this machine must match this pattern.
    log: str = ""  # The component that logs the line, if that is not the target.
    restarts: bool = True  # Whether the target is restarted after the script.
    ask: str = "kubectl logs witness-$node"  # It needs the API server, etcd, the kubelet and the runtime.
    undo: str = ""  # Files are put back without this.
    hold_s: float = 0  # Some symptoms come only after a timeout of the component.

    @property
    def logger(self) -> str:
        return self.log or self.target

    @property
    def recipe(self) -> str:
        """A saved observation is valid for as long as this stays the same."""
        return repr((self.target, self.script, self.restarts, self.ask, self.hold_s))


def load() -> list[Breakage]:
    by_target = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
    return [Breakage(target=target, **fields) for target, listed in by_target.items() for fields in listed]
