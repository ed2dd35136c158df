"""The log lines that exercises provoke on purpose, as patterns for the marker `logs`.

The errors of a stopped component or of a reboot need no entry, because the check of the logs sees their cause.
"""

import pytest

PROVOKED = {
    "apiserver-etcd-ca": ("kube-apiserver on .*unknown authority",),
    "audit-policy": ("kube-apiserver on .*loading audit policy file",),
    "etcd-lost": ("is forbidden: User",),  # The RBAC rules are lost with the rest.
    "kubelet-config": ('kubelet on .*"command failed"',),
    "kubelet-server": ("kubelet on .*connection refused",),
    "manager-kubeconfig": ("kube-controller-manager on .*no such file or directory",),
    "scheduler-flag": ('kube-scheduler on .*"command failed"',),
    "outage-zalando-dns": ("coredns on .* ran out of memory",),
}


def marker(*names: str) -> pytest.MarkDecorator:
    """Return the marker for a test that starts these exercises."""
    return pytest.mark.logs(*(pattern for name in names for pattern in PROVOKED.get(name, ())))
