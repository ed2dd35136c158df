"""Pure: the defaults of kube-controller-manager that depend on its release."""


def node_monitor_grace_period_s(minor: int) -> float:
    # 40 s until v1.31, 50 s from v1.32 on (kubernetes/kubernetes#126287): five missed kubelet status updates.
    return 50.0 if minor >= 32 else 40.0
