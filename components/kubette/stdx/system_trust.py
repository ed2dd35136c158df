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
DIRECTORIES = "/etc/ssl/certs:/etc/pki/tls/certs"


def go_files() -> list[str]:
    """Return the files in which Go looks for the system's CAs."""
    found = [os.environ.get("SSL_CERT_FILE") or _bundle()]
    for directory in (os.environ.get("SSL_CERT_DIR") or DIRECTORIES).split(":"):
        found += files_in(directory)
    return list(filter(os.path.isfile, found))


def files() -> list[str]:
    """Return Go's files, and those that this Python would trust."""
    own = ssl.get_default_verify_paths()
    return list(dict.fromkeys(filter(None, [*go_files(), own.cafile, *files_in(own.capath or "")])))


def files_in(directory: str) -> list[str]:
    """Return the files of a directory, without the links that `c_rehash` makes to their neighbours."""
    try:
        with os.scandir(directory) as entries:
            return [each.path for each in entries if not each.is_symlink() or "/" in os.readlink(each)]
    except OSError:
        return []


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
