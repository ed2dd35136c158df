"""Tells whether the kubectl that the user's PATH finds is too old or too new for a cluster."""

import os
import re
import subprocess
from pathlib import Path

from kubette.api import releases
from kubette.api.releases import Release
from kubette.machines.host import official_kubectl
from kubette.machines.isolation import namespaces
from kubette.stdx import shell_quoting

TIMEOUT_S = 2.0  # The real kubectl needs less than a tenth of this. `up` does not wait for a slow wrapper.
# A kubectl that was built without a version calls itself v0.0.0.
_VERSION = re.compile(r"\bv1\.\d{1,9}\.\d{1,9}\b")


def complaint(found: str | None, ours: Path, cluster_version: str) -> str:
    """Return a warning about the kubectl at `found`, or an empty string if it fits or does not tell its release."""
    if found is None:
        return ""
    own_release = releases.parse(official_kubectl.RELEASE)
    release = own_release if Path(found).resolve() == ours.resolve() else _ask_release(found)
    server = releases.parse(cluster_version)
    if release is None or releases.is_kubectl_supported(release, server):
        return ""
    remedy = f"Install kubectl v{server.major}.{server.minor}."
    if releases.is_kubectl_supported(own_release, server):
        remedy = f"To use kubette's own: alias kubectl={shell_quoting.quote(shell_quoting.quote(str(ours)))}"
    return (
        f"your PATH finds kubectl {release} at {found}, but the cluster is {server}. "
        f"Kubernetes supports a difference of only one minor version. {remedy}"
    )


def _ask_release(program: str) -> Release | None:
    def ask() -> str:
        try:
            done = subprocess.run(
                [program, "version", "--client", "--output=json"],
                env=os.environ | {"KUBECONFIG": os.devnull},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return ""
        return done.stdout.decode(errors="replace")

    # The program may be a wrapper that asks a server or downloads a kubectl. In these namespaces it has no network,
    # and its children end with it.
    version = _VERSION.search(namespaces.try_inside(ask))
    return releases.parse(version[0]) if version else None
