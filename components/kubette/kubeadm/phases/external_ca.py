"""Checks the files that the owner of an external CA must have put in place, before any phase of init runs.

A CA is external if its certificate is there and its key is not (upstream: cmd/init.go).
"""

from pathlib import Path

from kubette.kubeadm.certificates import existing_certs, pki
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.phases import kubeconfig
from kubette.kubeadm.phases.context import Context

# For each CA: its name in messages, and the stems and names of the certificates that it must have signed.
_NEEDED = {
    "ca": ("CA", {"apiserver": "API server", "apiserver-kubelet-client": "API server kubelet client"}),
    "front-proxy-ca": ("front-proxy CA", {"front-proxy-client": "front-proxy client"}),
}
_KUBECONFIGS = ("controller-manager.conf", "scheduler.conf", "admin.conf", "super-admin.conf", "kubelet.conf")


def check(context: Context, now: float) -> None:
    """Raise ConfigError if something is missing that only an external CA could sign."""
    directory = Path(context.cluster.certificates_dir)
    external = [stem for stem in _NEEDED if _is_external(directory, stem)]
    for stem in external:
        _check_signed(directory, stem, now)
        if stem == "ca":
            _check_kubeconfigs(context, directory / "ca.crt")
    if external and context.upload_certs:
        raise ConfigError("can't use upload-certs with an external CA or an external front-proxy CA")


def _is_external(directory: Path, stem: str) -> bool:
    """As upstream, this leaves a file that is no CA to the phases."""
    try:
        return pki.is_external(directory, stem) and pki.read_certificates(directory / f"{stem}.crt")[0].is_ca
    except ConfigError:
        return False


def _check_signed(directory: Path, authority: str, now: float) -> None:
    title, needed = _NEEDED[authority]
    root = pki.read_certificates(directory / f"{authority}.crt")[0]
    existing_certs.warn_of_dates(title, root, now)
    for stem, name in needed.items():
        step = f"failure loading key for {stem}"
        try:
            pki.read_key(directory / f"{stem}.key")
            step = f"failure loading certificate for {name}"
            chain = pki.read_certificates(directory / f"{stem}.crt")
            step = f"certificate {name} is not signed by corresponding CA"
            if problem := existing_certs.chain_problem(chain, root, now):
                raise ConfigError(problem)
        except ConfigError as error:
            raise ConfigError(f"invalid or incomplete external {title}: {step}: {error}") from error


def _check_kubeconfigs(context: Context, ca_file: Path) -> None:
    for name in _KUBECONFIGS:
        path = (context.kubeconfig_dir or Path(config.KUBERNETES_DIR)) / name
        try:
            if not path.exists():
                raise ConfigError(f"stat {path}: no such file or directory")
            kubeconfig.check_existing(context, path, ca_file)
        except ConfigError as error:
            raise ConfigError(f"the {name} file does not exists or it is not valid: {error}") from error
