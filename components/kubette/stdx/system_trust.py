"""The certificate authorities that the operating system trusts.

A Python from uv, pyenv or conda looks for them where the system that built it had them, and may find none.
"""

import os
import ssl

# Where the distributions keep their bundle: Debian, Alpine, Arch and NixOS; Fedora and RHEL; openSUSE; others.
BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/ssl/cert.pem",
)


def load(context: ssl.SSLContext) -> None:
    """Make the context trust what Python knows and, as Go programs do, the system's bundle."""
    context.load_default_certs()
    bundle = _bundle()
    own = ssl.get_default_verify_paths().cafile
    if bundle and not (own and os.path.samefile(bundle, own)):
        context.load_verify_locations(cafile=bundle)


def source() -> str:
    """Return the file or directory that CAs are read from, or an empty string if there is none."""
    paths = ssl.get_default_verify_paths()
    if file := _bundle() or paths.cafile:
        return file
    return paths.capath if paths.capath and os.access(paths.capath, os.R_OK) and os.listdir(paths.capath) else ""


def _bundle() -> str:
    if os.environ.get("SSL_CERT_FILE"):
        return ""  # The user has chosen another file, and OpenSSL reads it.
    return next((path for path in BUNDLES if os.access(path, os.R_OK) and os.path.getsize(path)), "")
