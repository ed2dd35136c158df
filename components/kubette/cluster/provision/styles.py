"""The ways in which a cluster can be set up, by the name that `--style` takes."""

from kubette.cluster.provision.bring_up import BringUp
from kubette.cluster.provision.copy_bring_up import CopyBringUp
from kubette.cluster.provision.hard_way import HardWay
from kubette.machines import spec

STYLES: dict[str, type[BringUp]] = {"kubeadm": BringUp, "systemd": HardWay}


def of(cluster: spec.Cluster) -> type[BringUp]:
    """Return the class that brings a cluster up. Machines that the user sets up are only booted, in either style."""
    if cluster.is_copy:
        return CopyBringUp
    return BringUp if cluster.by_hand else STYLES[cluster.style]
