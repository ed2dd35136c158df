"""Pure: a program that runs in the place of one of ours, and the command line that it gets.

It is upstream's (`kubette up --upstream`) or the user's own (`kubette swap`).
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
NODE = ("kubelet", "kube-proxy")
COMPONENTS = (*CONTROL_PLANE, *NODE)

KUBETTE = "kubette"
UPSTREAM = "upstream"
CUSTOM = "custom"

# Our units have these flags from older guides. Upstream has removed the first one. With the second one, its API server
# enables alpha APIs whose feature gates are off, and never becomes ready.
_OMITTED = {
    "kube-controller-manager": ("--pod-eviction-timeout=5m0s",),
    "kube-apiserver": ("--runtime-config=api/all=true",),
}
# kubeadm's flags for etcd, as etcd spells them since 3.6 and as it did before.
_ETCD_3_6 = {
    "--feature-gates=InitialCorruptCheck=true": "--experimental-initial-corrupt-check=true",
    "--watch-progress-notify-interval=5s": "--experimental-watch-progress-notify-interval=5s",
}


@dataclass(frozen=True, slots=True)
class ForeignProgram:
    """One executable file. These fields are stored in `cluster.json`.

    `source` is where the file was copied from. `version` is what it printed for `--version`, and may be empty.
    """

    owner: str
    version: str
    source: str
    sha256: str

    @property
    def release(self) -> tuple[int, ...]:
        """Return the version as three numbers, or an empty tuple if it is unknown."""
        return release_of(self.version)

    def __str__(self) -> str:
        if self.owner == UPSTREAM:
            return f"upstream's {self.version}"
        return f"{self.source} {self.version}".strip()


def release_of(version: str) -> tuple[int, ...]:
    """Return the three numbers with which a version begins, or an empty tuple."""
    numbers = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)
    return tuple(map(int, numbers.groups())) if numbers else ()


def describe(program: ForeignProgram | None) -> str:
    """Say whose program a component is. None stands for ours."""
    return "kubette's" if program is None else str(program)


def arguments(component: str, program: ForeignProgram, given: Sequence[str]) -> list[str]:
    """Return the arguments for the program. Only flags that kubette itself has written are changed."""
    kept = [word for word in given if word not in _OMITTED.get(component, ())]
    if component != "etcd" or not program.release:
        return kept
    if program.release < (3, 6):
        return [_ETCD_3_6.get(word, word) for word in kept]
    graduated = {old: new for new, old in _ETCD_3_6.items()}
    return [graduated.get(word, word) for word in kept]


def lacks_livez(etcd: ForeignProgram | None) -> bool:
    """Return whether this etcd may have only `/health`. `/livez` and `/readyz` came with 3.5.11."""
    return etcd is not None and () < etcd.release < (3, 5, 11)
