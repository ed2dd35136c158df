"""Pure: the deprecated labels of nodes. Objects that select nodes by them get a warning."""

from kubette.api.changes import Change

_DATES_MASTER_LABEL = Change(38)
_MASTER = "node-role.kubernetes.io/master"
_MORE_SINCE_MINOR = 31
_RENAMED = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
    "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
    "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
}
_ALL = _RENAMED | {
    "app.kubernetes.io/created-by": "deprecated since v1.9",
    "scheduler.alpha.kubernetes.io/preferAvoidPods": "deprecated since v1.22; use Taints and Tolerations instead",
    _MASTER: 'use "node-role.kubernetes.io/control-plane" instead',
}


def deprecated(minor: int) -> dict[str, str]:
    """Return the labels that a release warns of, each with its advice."""
    if _DATES_MASTER_LABEL.is_in(minor):
        return _ALL | {_MASTER: f"deprecated since v1.20; {_ALL[_MASTER]}"}
    return _ALL if minor >= _MORE_SINCE_MINOR else _RENAMED
