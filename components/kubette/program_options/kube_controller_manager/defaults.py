"""Pure: the defaults of kube-controller-manager that depend on its release."""

from kubette.api import changes


def node_monitor_grace_period_s(minor: int) -> float:
    return 50.0 if changes.LONGER_NODE_GRACE_PERIOD.is_in(minor) else 40.0
