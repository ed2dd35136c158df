"""Reads the CAs that a machine trusts from where Go's crypto/x509 looks for them."""

import contextlib
import os
import re

from kubette.stdx import input_files, system_trust

_DIRECTORIES = "/etc/ssl/certs:/etc/pki/tls/certs"
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


def authorities() -> list[str]:
    """Return each certificate once, as a PEM text."""
    bundle = os.environ.get("SSL_CERT_FILE") or next(filter(os.path.exists, system_trust.BUNDLES), "")
    paths = [bundle]
    for directory in (os.environ.get("SSL_CERT_DIR") or _DIRECTORIES).split(":"):
        with contextlib.suppress(OSError):
            paths += [os.path.join(directory, name) for name in os.listdir(directory)]
    found = set[bytes]()
    for path in filter(os.path.isfile, paths):
        with contextlib.suppress(OSError):
            found.update(_CERTIFICATE.findall(input_files.read(path)))
    return [certificate.decode() for certificate in found]
