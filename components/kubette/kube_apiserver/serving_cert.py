"""Keeps a self-signed certificate in --cert-dir for a server that was given none (upstream's
MaybeDefaultWithSelfSignedCerts).
"""

from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.run import StartupError
from kubette.stdx import files


def ensure(cert_dir: str, hosts: Sequence[str]) -> tuple[str, str]:
    """Return the paths of the `apiserver` certificate and key in the directory, creating the files if necessary."""
    directory = Path(cert_dir)
    cert = directory / "apiserver.crt"
    key = directory / "apiserver.key"
    if not (cert.exists() and key.exists()):
        try:
            directory.mkdir(parents=True, exist_ok=True)
            # Making one takes the whole of cryptography; a server with certificates never loads it for this.
            from kubette.component_base.crypto import self_signed

            certificate_pem, key_pem = self_signed.make(hosts)
            files.write_atomic(key, key_pem, 0o600)
            files.write_atomic(cert, certificate_pem, 0o644)
        except OSError as error:
            raise StartupError(
                f"error creating self-signed certificates: {error.strerror}: {error.filename}"
            ) from error
    return str(cert), str(key)
