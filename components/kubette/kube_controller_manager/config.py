"""The flag set of kube-controller-manager and its validation. The flags are declared in options.py."""

from collections.abc import Iterable, Sequence

from kubette.component_base import version
from kubette.component_base.cli import common_options, option
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.run import StartupError
from kubette.kube_controller_manager import controllers
from kubette.kube_controller_manager.certificates import signing_files
from kubette.kube_controller_manager.options import Options

PORT = 10257


def flag_set() -> FlagSet:
    """Return all flags that this program knows."""
    flags = option.flag_set(
        Options,
        "kube-controller-manager",
        "The Kubernetes controller manager is a daemon that embeds the core control loops shipped with Kubernetes: "
        "each watches the shared state of the cluster through the apiserver and makes changes attempting to move the "
        "current state towards the desired state.",
    )
    flags.set_default("secure-port", PORT)
    flags.set_default("leader-elect-resource-name", "kube-controller-manager")
    disabled = [one for one in controllers.CONTROLLERS if not one.by_default]
    flags.flags["controllers"].help += f"\nAll controllers: {_names(controllers.CONTROLLERS)}"
    flags.flags["controllers"].help += f"\nDisabled-by-default controllers: {_names(disabled)}"
    _removed(flags)
    return common_options.know_upstream_flags(flags)


def _names(entries: Iterable[controllers.Entry]) -> str:
    return ", ".join(sorted(one.name for one in entries))


def _removed(flags: FlagSet) -> None:
    """Declare the removed flags that the systemd units of older clusters still pass."""
    flags.remove("address", "This flag has no effect now and will be removed in v1.24.")
    flags.remove("pod-eviction-timeout", "this flag will be removed together with enable-taint-manager in v1.27.")


def validate(options: Options) -> list[controllers.Entry]:
    """Validate the options and return the controllers to run. Raises StartupError in upstream's words."""
    try:
        chosen = controllers.selected(options.controllers)
    except controllers.UnknownController as error:
        raise StartupError(str(error)) from None
    if bool(options.tls_cert_file) != bool(options.tls_private_key_file):
        raise StartupError("both --tls-cert-file and --tls-private-key-file must be given")
    if bool(options.cluster_signing_cert_file) != bool(options.cluster_signing_key_file):
        raise StartupError(
            "cannot specify one of --cluster-signing-cert-file and --cluster-signing-key-file without the other"
        )
    try:
        signers = signing_files.by_signer(options)
    except ValueError as error:
        raise StartupError(str(error)) from None
    minor = version.major_minor()[1]
    chosen = [e for e in chosen if e.since <= minor]
    if not options.enable_garbage_collector:
        chosen = [e for e in chosen if e.name != "garbage-collector-controller"]
    if not signers:
        chosen = [e for e in chosen if e.name != "certificatesigningrequest-signing-controller"]
    if not options.service_account_private_key_file:
        chosen = [e for e in chosen if e.name != "serviceaccount-token-controller"]
    if not options.root_ca_file:
        chosen = [e for e in chosen if e.name != "root-ca-certificate-publisher-controller"]
    if not options.allocate_node_cidrs:
        chosen = [e for e in chosen if e.name != "node-ipam-controller"]
    _at_least_one(options, [name for name in dir(Options) if "concurrent_" in name])
    return chosen


def _at_least_one(options: Options, names: Sequence[str]) -> None:
    for name in names:
        if getattr(options, name) < 1:
            raise StartupError(f"{name.replace('_', '-')} must be greater than 0, but got {getattr(options, name)}")
