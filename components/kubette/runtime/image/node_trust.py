"""Reads the CAs that a machine trusts from where Go's crypto/x509 looks for them."""

import contextlib

from kubette.component_base.crypto.go_x509 import certificates
from kubette.stdx import go_pem, input_files, system_trust


def authorities() -> list[str]:
    """Return each certificate once, as a PEM text."""
    found = set[bytes]()
    for path in system_trust.go_files():
        with contextlib.suppress(OSError):
            found.update(certificates.encodings_in(input_files.read(path)))
    return [go_pem.Block(certificates.PEM_TYPE, encoded).encoded().decode() for encoded in found]
