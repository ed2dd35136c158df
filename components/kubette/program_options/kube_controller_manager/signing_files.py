"""Which CA each built-in signer uses: one for all of them, or one for each (`--cluster-signing-*-file`)."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from kubette.api import signing_requests
from kubette.component_base.crypto.go_x509 import certificates
from kubette.program_options.kube_controller_manager.options import Options

CONTROLLER = "certificatesigningrequest-signing-controller"


@dataclass(frozen=True, slots=True)
class SigningFiles:
    flag_prefix: str
    cert_file: str
    key_file: str


_FLAG_PREFIXES = {
    signing_requests.KUBE_APISERVER_CLIENT: "cluster-signing-kube-apiserver-client",
    signing_requests.KUBE_APISERVER_CLIENT_KUBELET: "cluster-signing-kubelet-client",
    signing_requests.KUBELET_SERVING: "cluster-signing-kubelet-serving",
    signing_requests.LEGACY_UNKNOWN: "cluster-signing-legacy-unknown",
}


def by_signer(options: Options) -> dict[str, SigningFiles]:
    """Return the files of the signers that have a CA. Raises ValueError for flags that contradict each other."""
    shared = _files(options, "cluster-signing")
    found = {}
    for signer, prefix in _FLAG_PREFIXES.items():
        own = _files(options, prefix)
        if own and shared:
            raise ValueError(
                "cannot specify --cluster-signing-{cert,key}-file and other --cluster-signing-*-file flags at the "
                "same time"
            )
        if files := own or shared:
            found[signer] = files
    return found


def tolerable_problems(files: SigningFiles, read: Callable[[str], bytes]) -> Iterator[str]:
    """Yield upstream's error for a file with several CAs, such as the bundle that a rotation of the CA needs."""
    count = len(certificates.encodings_in(read(files.cert_file)))
    if count > 1:
        name = f"csr-controller::{files.cert_file}::{files.key_file}"
        yield f'error reading CA cert file "{name}": expected 1 certificate, found {count}'


def _files(options: Options, prefix: str) -> SigningFiles | None:
    attribute = prefix.replace("-", "_")
    cert_file = getattr(options, f"{attribute}_cert_file")
    key_file = getattr(options, f"{attribute}_key_file")
    if bool(cert_file) != bool(key_file):
        raise ValueError(f'"{prefix}": cannot specify {"cert without key" if cert_file else "key without cert"}')
    return SigningFiles(prefix, cert_file, key_file) if cert_file else None
