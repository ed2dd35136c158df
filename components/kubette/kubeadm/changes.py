"""Pure: the changes to kubeadm that upstream has also brought to older lines, in patch releases."""

from typing import NamedTuple

from kubette.api.releases import Release


class Change(NamedTuple):
    """Every release has the change since `minor`. `patches` has the first patch of each earlier line that got it."""

    minor: int
    patches: dict[int, int]

    def is_in(self, release: Release) -> bool:
        if release.minor in self.patches:
            return release.patch >= self.patches[release.minor]
        return release.minor >= self.minor


# A component's `extraArgs` follow the default flags in their own order. Before, all flags were sorted together.
ORDERED_EXTRA_ARGS = Change(36, {32: 12, 33: 8, 34: 4, 35: 1})
# The API server reaches the kubelets by a role of its own. Before, its certificate made it an administrator.
KUBELET_CLIENT_ROLE = Change(37, {33: 12, 34: 8, 35: 5, 36: 1})
# init talks to its own API server, so it does not depend on the load balancer.
INIT_USES_LOCAL_SERVER = Change(37, {33: 12, 34: 8, 35: 5, 36: 1})
# The preflight no longer looks for socat and ebtables.
NO_SOCAT = Change(32, {31: 2})
# An external etcd must have the fix for upgrades to 3.6.
_EXTERNAL_ETCD_3_5_24 = Change(35, {31: 14, 32: 10, 33: 6, 34: 2})


def oldest_external_etcd(kubeadm: Release) -> str:
    """Return the oldest external etcd that a kubeadm takes."""
    if _EXTERNAL_ETCD_3_5_24.is_in(kubeadm):
        return "3.5.24-0"
    return "3.5.11-0" if kubeadm.minor > 30 else "3.4.13-4"
