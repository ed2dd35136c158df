"""Reads the ways to break a cluster from breakages.yaml, and gives them what they need on a machine."""

import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import yaml

from kubette.tools import lab
from kubette.tools.doctor.facts import CONTROL_PLANE

UNITS = ("kubelet", "containerd")
API = ("kube-apiserver", "etcd")
_QUICK_POD = {"metadata": {"annotations": {"judged": "never"}}, "spec": {"terminationGracePeriodSeconds": 2}}
# A cluster needs these kubeadm patches, because the scripts replace a static pod by changing that annotation.
PATCHES = tuple({"target": name, "patch": _QUICK_POD} for name in CONTROL_PLANE)
_HELPERS = (Path(lab.__file__).with_name("helpers.sh"), Path(__file__).with_name("breakage_helpers.sh"))
_SHARED_FILES = ("admin.conf", "pki/ca.crt", "pki/ca.key", "pki/front-proxy-ca.crt", "pki/front-proxy-ca.key")


@dataclass(frozen=True, slots=True)
class Breakage:
    name: str
    target: str  # The unit or the container that is broken. The script of the target "host" runs on the host.
    script: str  # It runs on the target's machine, with the words of breakage_helpers.sh.
    # This pattern only finds the decisive line in upstream's log. The whole line is compared. A breakage without one
    # serves only to test the doctor's advice.
    line: str = ""
    cause: str = ""  # A finding of the doctor about this machine must match this pattern.
    log: str = ""  # The component that logs the line, if that is not the target.
    restarts: bool = True  # Whether the target is restarted after the script.
    ask: str = "kubectl logs witness-$node"  # It needs the API server, etcd, the kubelet and the runtime.
    undo: str = ""  # Files are put back without this.
    hold_s: float = 0  # Some symptoms come only after a timeout of the component.
    lasts: bool = True  # Whether it is still there after a boot.
    cure: str = ""  # The doctor's condition and the remedy that it must print, with a space between them.
    works: str = ""  # This script fails until the remedy is typed. The default is `ask`.
    machine: str = ""  # Where a remedy's test runs the scripts. By default, units are broken on a worker.
    style: str = "kubeadm"

    @property
    def applying(self) -> str:
        """Return the script together with the restart of its target."""
        if self.restarts and self.target in UNITS:
            return f"{self.script}\nsystemctl restart $target || true"
        if self.restarts and self.target in CONTROL_PLANE:
            return f"draft_manifest\n{self.script}\ninstall_manifest"
        return self.script

    @property
    def logger(self) -> str:
        return self.log or self.target

    @property
    def recipe(self) -> str:
        """Return the settings on which an observation depends. A saved one is valid as long as they stay the same."""
        return repr((self.target, self.script, self.restarts, self.ask, self.hold_s))


def load() -> list[Breakage]:
    """Return the breakages whose symptoms are compared with upstream's."""
    return [each for each in every() if each.line]


def with_cures() -> list[Breakage]:
    return [each for each in every() if each.cure]


def every() -> list[Breakage]:
    by_target = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
    return [Breakage(target=target, **fields) for target, listed in by_target.items() for fields in listed]


def with_helpers(script: str, target: str, node: str) -> str:
    """Return a whole shell script that may use the words of breakage_helpers.sh."""
    helpers = [path.read_text() for path in _HELPERS]
    return "\n".join([f"set -e; target={target}; node={node}", *helpers, script])


def share_files(control_plane: Path, machines: Iterable[Path]) -> None:
    """Give each machine the control plane's files that the scripts use. The paths are the machines' roots."""
    source = control_plane / "etc/kubernetes"
    for root in machines:
        shutil.copytree(source / "manifests", root / "root/judge/manifests")
        for file in _SHARED_FILES:
            shutil.copy(source / file, root / "root/judge")
