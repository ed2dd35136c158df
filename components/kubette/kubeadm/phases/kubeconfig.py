"""Phase kubeconfig: credentials for the administrator, the kubelet and the control plane's clients."""

import base64
import datetime
from collections.abc import Sequence
from pathlib import Path

from kubette.client import kubeconfig as kubeconfig_file
from kubette.component_base import logs
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kubeadm.certificates import kubeconfigs, pki
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.phases.context import Context, subphase, write_yaml
from kubette.stdx import input_files

log = logs.logger(__name__)

_FILES = {
    "admin.conf": ("kubernetes-admin", "kubeadm:cluster-admins"),
    "super-admin.conf": ("kubernetes-super-admin", "system:masters"),
    "kubelet.conf": ("system:node:{node}", "system:nodes"),
    "controller-manager.conf": ("system:kube-controller-manager", ""),
    "scheduler.conf": ("system:kube-scheduler", ""),
}
# These two talk to the API server of their own machine: a controller must not meet a newer server through the balancer.
_LOCAL = {"controller-manager.conf", "scheduler.conf"}


# phase name -> file. A joining control plane gets neither super-admin.conf nor a kubelet.conf from here.
PHASES = {Path(name).stem: name for name in _FILES}
JOINING = ("admin", "controller-manager", "scheduler")


def server_of(context: Context, name: str) -> str:
    is_local = name in _LOCAL or (
        name == "kubelet.conf" and context.control_plane and context.cluster.has_local_kubelets
    )
    return f"https://{context.local.local_endpoint() if is_local else context.local.endpoint(context.cluster)}"


def leaf(name: str, node_name: str) -> pki.Leaf:
    """Return the client certificate inside a file."""
    common_name, organization = _FILES[name]
    return pki.Leaf(
        Path(name).stem, "ca", common_name.format(node=node_name), (organization,) if organization else (), client=True
    )


def check_existing(context: Context, path: Path, ca_file: Path) -> None:
    """Raise ConfigError if a kubeconfig belongs to another CA, and warn if it names another server."""
    try:
        found = kubeconfigs.current_cluster(kubeconfig_file.read_document(str(path)))
    except (kubeconfig_file.KubeconfigError, ValueError) as error:
        raise ConfigError(f"failed to load kubeconfig file {path} that already exists on disk: {error}") from error
    try:
        embedded = base64.b64decode(found.get("certificate-authority-data") or "")
        bundle = embedded or input_files.read(path.parent / found["certificate-authority"])
        trusted = certificates.parse_pem(bundle)
    except (OSError, KeyError, TypeError, ValueError):
        raise ConfigError(f'the kubeconfig file "{path}" contains an invalid CA cert') from None
    if trusted[0] not in pki.read_certificates(ca_file):
        raise ConfigError(
            f'a kubeconfig file "{path}" exists but does not contain a trusted CA in its current context\'s cluster. '
            f"Total CA certificates found: {len(trusted)}"
        )
    if found.get("server") != (expected := server_of(context, path.name)):
        log.line(
            "W",
            f'a kubeconfig file "{path}" exists already but has an unexpected API Server URL: expected: {expected}, '
            f"got: {found.get('server')}",
        )


def run(context: Context, now: datetime.datetime, chosen: Sequence[str] = tuple(PHASES)) -> None:
    """Write those of the chosen kubeconfig files that are missing."""
    directory = context.kubeconfig_dir or context.kubernetes_dir
    if len(chosen) > 1:
        context.say(f'[kubeconfig] Using kubeconfig folder "{directory}"')
    if context.local.endpoint(context.cluster).rpartition(":")[2] != str(context.local.bind_port):
        log.line(
            "W",
            "[endpoint] WARNING: port specified in controlPlaneEndpoint overrides bindPort in the controlplane address",
        )
    names = [PHASES[name] for name in chosen]
    if pki.is_external(context.pki, "ca"):
        for name in names:
            context.say(f"[kubeconfig] External CA mode: Using user provided {name}")
        return
    missing = [name for name in names if not (directory / name).exists()]
    authority = pki.load_authority(context.pki, "ca") if missing else None
    keys = dict(zip(missing, pki.new_keys(len(missing), context.cluster.key_algorithm), strict=True))
    for name in names:
        if name not in keys:
            with subphase("control-plane-prepare/kubeconfig" if context.discovery else f"kubeconfig/{Path(name).stem}"):
                check_existing(context, directory / name, context.pki / "ca.crt")
            context.say(f'[kubeconfig] Using existing kubeconfig file: "{directory / name}"')
            continue
        assert authority is not None
        context.say(f'[kubeconfig] Writing "{name}" kubeconfig file')
        wanted = leaf(name, context.local.node_name)
        certificate = pki.sign(wanted, keys[name], authority, now, pki.validities(context.cluster)[1])
        server = server_of(context, name)
        document = kubeconfigs.with_certificate(
            server,
            context.cluster.cluster_name,
            wanted.common_name,
            pki.pem(authority.certificate),
            pki.pem(certificate),
            pki.key_pem(keys[name]),
        )
        write_yaml(directory / name, kubeconfigs.as_written_by(context.cluster.kubeadm.minor, document))
