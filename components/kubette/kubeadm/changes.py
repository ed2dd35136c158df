"""Pure: the changes to kubeadm that upstream has also brought to older lines, in patch releases."""

from typing import NamedTuple

from kubette.api import backports
from kubette.api.releases import Release


class Change(NamedTuple):
    """A change, by the first release of each line that got it late. The following lines have it from the beginning."""

    firsts: tuple[str, ...]

    def is_in(self, release: Release) -> bool:
        return backports.has_change(release, *self.firsts)


# A component's `extraArgs` follow the default flags in their own order. Before, all flags were sorted together.
ORDERED_EXTRA_ARGS = Change(("1.32.12", "1.33.8", "1.34.4", "1.35.1"))
# The API server reaches the kubelets by a role of its own. Before, its certificate made it an administrator.
KUBELET_CLIENT_ROLE = Change(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# init talks to its own API server, so it does not depend on the load balancer.
INIT_USES_LOCAL_SERVER = Change(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# A quorum of etcd is enough for a join or an upgrade. Before, every member had to respond.
ETCD_QUORUM = Change(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# The preflight no longer looks for socat and ebtables.
NO_SOCAT = Change(("1.31.2",))
# An external etcd must have the fix for upgrades to 3.6.
_EXTERNAL_ETCD_3_5_24 = Change(("1.31.14", "1.32.10", "1.33.6", "1.34.2"))


def oldest_external_etcd(kubeadm: Release) -> str:
    """Return the oldest external etcd that a kubeadm takes."""
    if _EXTERNAL_ETCD_3_5_24.is_in(kubeadm):
        return "3.5.24-0"
    return "3.5.11-0" if kubeadm.minor > 30 else "3.4.13-4"
