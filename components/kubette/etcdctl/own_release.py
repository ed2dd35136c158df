"""Finds out which release etcdctl and etcdutl are."""

import os

from kubette.component_base import version as kubernetes_version
from kubette.etcd import own_release, version
from kubette.program_options.etcd import release_choice

_UNIT = "/etc/systemd/system/etcd.service"


def number() -> str:
    """Return the release of the etcd beside them, such as `3.6.5`.

    On a machine without a unit for etcd, it is that of the etcd which the installed kubeadm would set up.
    """
    if chosen := own_release.chosen():
        return chosen
    if os.path.exists(_UNIT) or not os.path.isdir(kubernetes_version.RELEASES_DIRECTORY):
        return release_choice.DEFAULT_VERSION
    from kubette.api import releases

    try:
        kubeadm = releases.parse(kubernetes_version.installed("kubeadm"))
        return releases.companions(kubeadm.minor, kubeadm.patch).etcd.partition("-")[0]
    except (ValueError, KeyError):  # The user has damaged the file.
        return release_choice.DEFAULT_VERSION


def since(minor: str) -> bool:
    """Return whether the release is at least `minor`, such as `3.5`."""
    return not version.is_before(number(), minor)


def is_exact() -> bool:
    """Return whether the programs have only the commands of their release, as in etcd's image.

    A server's etcdctl usually comes from its distribution, and is older than its etcd. So a machine's has all commands.
    """
    return bool(release_choice.chosen(os.environ))


def lacking_note(program: str, what: str, advice: str = "") -> str:
    """Return the line which says that something works here, and not with the real program of this release."""
    return f"kubette: the real {program} has no {what}. {advice}".strip()
