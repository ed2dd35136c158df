"""The ways in which a cluster can be set up, by the name that `--style` takes."""

from kubette.cluster.provision.bring_up import BringUp
from kubette.cluster.provision.hard_way import HardWay

STYLES: dict[str, type[BringUp]] = {"kubeadm": BringUp, "systemd": HardWay}
