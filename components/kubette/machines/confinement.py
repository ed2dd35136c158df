"""Confines the processes of an explorer's trial to the trial's fork of the cluster.

They inherit a variable with the fork's directory. While it is set, every cluster's name means the fork, so a script
that names its cluster works unchanged and cannot reach the original. The home stays the same, because the fork shares
its images with the other clusters.
"""

import os
from pathlib import Path

from kubette.machines.errors import ClusterError

VARIABLE = "KUBETTE_TRIAL_FORK"
KUBECONFIG_VARIABLE = "KUBETTE_TRIAL_KUBECONFIG"  # A script may set KUBECONFIG to a file of its own.


def fork() -> Path | None:
    """Return the directory of the only cluster that this process may use, or None outside of a trial."""
    directory = os.environ.get(VARIABLE)
    return Path(directory) if directory else None


def kubeconfig() -> Path | None:
    """Return the kubeconfig whose requests are recorded as the scenario's, if this process is part of a scenario."""
    path = os.environ.get(KUBECONFIG_VARIABLE)
    return Path(path) if path else None


def refuse(action: str, advice: str = "") -> None:
    """Raise ClusterError in a trial. `action` is what would harm the fork or reach beyond it."""
    if fork():
        cause = "kubette explore gives its command one temporary cluster, and starts and removes that itself"
        raise ClusterError("; ".join(filter(None, [f"cannot {action}: {cause}", advice])))
