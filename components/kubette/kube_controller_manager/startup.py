"""Checks the controllers' files and flags. As upstream, a mistake shows only when the process is the leader."""

from collections.abc import Sequence

from kubette.component_base import version
from kubette.component_base.crypto import tls
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.run import FatalError, StartupError
from kubette.kube_controller_manager.certificates import signing_files
from kubette.program_options.kube_controller_manager import controllers
from kubette.program_options.kube_controller_manager.options import Options


def _builds_first() -> bool:
    """Return whether this release builds all controllers before it starts any, which changes its error messages."""
    return version.major_minor() > (1, 34)


def failure(cause: object) -> FatalError:
    return FatalError(f"Error {'building' if _builds_first() else 'starting'} controllers", str(cause))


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
        signs = "certificatesigningrequest-signing-controller" in names
        signers = signing_files.by_signer(options) if signs else {}
        for signer in sorted(signers, key=lambda name: not name.endswith("kubelet-serving")):
            files = signers[signer]
            verb = "init" if _builds_first() else "start"
            step = f'failed to {verb} {signer} certificate controller: error reading CA cert file "{files.cert_file}"'
            tls.check_pair(files.cert_file, files.key_file)
    except (StartupError, ValueError) as error:
        raise failure(f"{step}: {error}") from error
