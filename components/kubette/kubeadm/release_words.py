"""Pure: the messages that differ between releases of kubeadm, mostly because upgrades have phases since v1.32."""

from typing import NamedTuple

from kubette.api import changes
from kubette.api.releases import NEWEST_MINOR

PHASED_SINCE_MINOR = 32
SHORT_CLEANUP_SINCE_MINOR = 33
SHORT_FAILURE_SINCE_MINOR = 34  # preflight prints its findings itself, and the error is one line


class Words(NamedTuple):
    """The messages of one release. `{}` stands for a version."""

    phased: bool
    config_read: str
    config_hint: str
    config_prefix: str  # of `upgrade apply`
    chosen: str
    pull_prefix: str
    upgrading: str
    refused: str


_OLD = Words(
    phased=False,
    config_read="Reading configuration from the cluster...",
    config_hint="FYI: You can look at this config file with 'kubectl -n kube-system get cm kubeadm-config -o yaml'",
    config_prefix="upgrade/config",
    chosen='[upgrade/version] You have chosen to change the cluster version to "{}"',
    pull_prefix="upgrade/prepull",
    upgrading='[upgrade/apply] Upgrading your Static Pod-hosted control plane to version "{}"',
    refused="[upgrade/version] FATAL: the --version argument",
)
_NEW = Words(
    phased=True,
    config_read='Reading configuration from the "kubeadm-config" ConfigMap in namespace "kube-system"...',
    config_hint="Use 'kubeadm init phase upload-config kubeadm --config your-config-file' to re-upload it.",
    config_prefix="upgrade",
    chosen='[upgrade/preflight] You have chosen to upgrade the cluster version to "{}"',
    pull_prefix="upgrade/preflight",
    upgrading='[upgrade/control-plane] Upgrading your static Pod-hosted control plane to version "{}"',
    refused="the version argument",
)
_EARLY_UPLOADS = {32: "upload-config --config your-config.yaml", 33: "upload-config --config your-config-file"}


def of(minor: int) -> Words:
    """Return the messages of a minor release."""
    if minor in _EARLY_UPLOADS:
        return _NEW._replace(config_hint=f"Use 'kubeadm init phase {_EARLY_UPLOADS[minor]}' to re-upload it.")
    return _NEW if minor >= PHASED_SINCE_MINOR else _OLD


def _spec(minor: int, api_version: str, kind: str) -> str:
    words = f'API spec: "{api_version}"'
    names_kind = changes.NAMES_KIND_OF_OLD_DOCUMENT.is_in(minor or NEWEST_MINOR)
    return f'{words} (kind: "{kind}")' if names_kind else words


def _migration(minor: int) -> str:
    has_placeholders = changes.MIGRATION_HINT_HAS_PLACEHOLDERS.is_in(minor or NEWEST_MINOR)
    old, new = ("old-config-file", "new-config-file") if has_placeholders else ("old.yaml", "new.yaml")
    return (
        f"'kubeadm config migrate --old-config {old} --new-config {new}', which will write the new, similar spec "
        "using a newer API version."
    )


def old_api(minor: int, api_version: str, kind: str, last_reader: str) -> str:
    return (
        f"your configuration file uses an old {_spec(minor, api_version, kind)}. "
        f"Please use kubeadm {last_reader} instead and run {_migration(minor)}"
    )


def deprecated_api(minor: int, api_version: str, kind: str) -> str:
    return (
        f"your configuration file uses a deprecated {_spec(minor, api_version, kind)}. Please use {_migration(minor)}"
    )


def experimental_api(minor: int, api_version: str, kind: str) -> str:
    return (
        f"experimental {_spec(minor, api_version, kind)} is not allowed. "
        "You can use the --allow-experimental-api flag if the command supports it."
    )


def success(minor: int, release: str) -> str:
    """Return what `upgrade apply` ends with."""
    if minor >= PHASED_SINCE_MINOR:
        return (
            f'\n[upgrade] SUCCESS! A control plane node of your cluster was upgraded to "{release}".\n\n'
            "[upgrade] Now please proceed with upgrading the rest of the nodes by following the right order."
        )
    return (
        f'\n[upgrade/successful] SUCCESS! Your cluster was upgraded to "{release}". Enjoy!\n\n'
        "[upgrade/kubelet] Now that your control plane is upgraded, please proceed with upgrading your kubelets if you "
        "haven't already done so."
    )


def by_hand(minor: int) -> str:
    """Return what `reset` leaves to its user."""
    if minor >= SHORT_CLEANUP_SINCE_MINOR:
        return """
The reset process does not perform cleanup of CNI plugin configuration,
network filtering rules and kubeconfig files.

For information on how to perform this cleanup manually, please see:
    https://k8s.io/docs/reference/setup-tools/kubeadm/kubeadm-reset/
"""
    return """
The reset process does not clean CNI configuration. To do so, you must remove /etc/cni/net.d

The reset process does not reset or clean up iptables rules or IPVS tables.
If you wish to reset iptables, you must do so manually by using the "iptables" command.

If your cluster was setup to utilize IPVS, run ipvsadm --clear (or similar)
to reset your system's IPVS tables.

The reset process does not clean your kubeconfig files and you must remove them manually.
Please, check the contents of the $HOME/.kube/config file."""
