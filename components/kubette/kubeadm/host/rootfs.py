"""Implements `--rootfs`, with which kubeadm in a container works on its host (upstream: app/util/chroot_unix.go)."""

import importlib
import os
import pkgutil

from kubette import client, cri, etcd_client, kernel, kubeadm
from kubette.component_base import crypto
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.control_plane import addons
from kubette.stdx import system_errors

# Modules that are imported when they are first needed.
_LATER = (
    "kubette.oci.downloads",
    "concurrent.futures.thread",
    "cryptography.hazmat.backends.openssl.backend",
    "encodings.idna",
    "grpc.aio",
    "yaml",
    "kubette.apimachinery.go_template",
    "kubette.apimachinery.jsonpath",
)


def enter(path: str) -> None:
    """Make `path` the root of this process. Raises ConfigError."""
    # Load everything now, because later imports and reads would look inside the new root.
    parts = (
        module.name
        for package in (kubeadm, client, etcd_client, cri, crypto, kernel)
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}.")
    )
    for name in (*_LATER, *parts):
        if not name.endswith("__main__"):
            importlib.import_module(name)
    addons.templates()
    try:
        os.chroot(path)
        os.chdir("/")
    except OSError as error:
        raise ConfigError(f"unable to chroot to {path}: {system_errors.cause(error)}") from error
