"""Checks the flags of kube-controller-manager, and tells which controllers they ask for."""

from collections.abc import Sequence

from kubette.component_base.run import StartupError
from kubette.program_options.kube_controller_manager import controllers, signing_files
from kubette.program_options.kube_controller_manager.options import Options


def validate(options: Options, minor: int) -> list[controllers.Entry]:
    """Validate the options and return the controllers to run. Raises StartupError in upstream's words."""
    try:
        chosen = controllers.selected(options.controllers, minor)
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
    chosen = [e for e in chosen if e.since <= minor]
    if not options.enable_garbage_collector:
        chosen = [e for e in chosen if e.name != "garbage-collector-controller"]
    if not signers:
        chosen = [e for e in chosen if e.name != signing_files.CONTROLLER]
    if not options.service_account_private_key_file:
        chosen = [e for e in chosen if e.name != "serviceaccount-token-controller"]
    if not options.allocate_node_cidrs:
        chosen = [e for e in chosen if e.name != "node-ipam-controller"]
    _at_least_one(options, [name for name in dir(Options) if "concurrent_" in name])
    return chosen


def _at_least_one(options: Options, names: Sequence[str]) -> None:
    for name in names:
        if getattr(options, name) < 1:
            raise StartupError(f"{name.replace('_', '-')} must be greater than 0, but got {getattr(options, name)}")
