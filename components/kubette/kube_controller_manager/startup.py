"""Checks the controllers' files and flags. As upstream, a mistake shows only when the process is the leader."""

from collections.abc import Sequence

from kubette.api import changes
from kubette.component_base import version
from kubette.component_base.crypto import tls
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.installation import accepted_settings
from kubette.component_base.run import FatalError, StartupError
from kubette.program_options.kube_controller_manager import controllers, signing_files
from kubette.program_options.kube_controller_manager.options import Options
from kubette.stdx import input_files


def failure(cause: object) -> FatalError:
    verb = "building" if changes.BUILDS_CONTROLLERS_FIRST.is_in(version.minor()) else "starting"
    return FatalError(f"Error {verb} controllers", str(cause))


def check_files(options: Options, chosen: Sequence[controllers.Entry]) -> None:
    """Check the key and certificate files that the chosen controllers need. Raises FatalError."""
    names = {entry.name for entry in chosen}
    step = ""
    try:
        if "serviceaccount-token-controller" in names:
            step = "error reading key for service account token controller"
            tls.read_private_key(options.service_account_private_key_file)
        if path := options.root_ca_file:
            step = f"error parsing root-ca-file at {path}"
            certificates.parse_pem(tls.read_pem(path).encode())
        signs = signing_files.CONTROLLER in names
        signers = signing_files.by_signer(options) if signs else {}
        for signer in sorted(signers, key=lambda name: not name.endswith("kubelet-serving")):
            files = signers[signer]
            verb = "init" if changes.BUILDS_CONTROLLERS_FIRST.is_in(version.minor()) else "start"
            failed = f"failed to {verb} {signer} certificate controller"
            step = f'{failed}: error reading CA cert file "{files.cert_file}"'
            tls.check_pair(files.cert_file, files.key_file)
            step = failed
            bundles = signing_files.tolerable_problems(files, input_files.read_or_nothing)
            for problem in accepted_settings.unless_accepted("kube-controller-manager", bundles):
                raise ValueError(problem)
    except (StartupError, ValueError) as error:
        raise failure(f"{step}: {error}") from error
