"""The certificates that control planes share, encrypted with the certificate key (upstream: phases/copycerts).

AES-256-GCM by the library, nonce first, stored in the Secret `kubeadm-certs`.
"""

import base64
import secrets
from collections.abc import Mapping
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.stdx import files

NAMES = ("ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.pub", "sa.key")
_OWN_ETCD = ("etcd/ca.crt", "etcd/ca.key")
_EXTERNAL_ETCD = {"caFile": "external-etcd-ca.crt", "certFile": "external-etcd.crt", "keyFile": "external-etcd.key"}
_NONCE_BYTES = 12


def new_key() -> str:
    """Return a certificate key: 32 bytes in hex."""
    return secrets.token_hex(32)


def _cipher(key: str) -> AESGCM:
    try:
        raw = bytes.fromhex(key)
    except ValueError:
        raw = b""
    if len(raw) != 32:
        raise ConfigError("error decoding certificate key: it must be 64 hexadecimal digits")
    return AESGCM(raw)


def files_of(cluster: Cluster, directory: Path) -> dict[str, Path]:
    """Return the shared files by their keys in the Secret. For an external etcd, its client certificate is shared."""
    external = {
        name: Path(str(path)) for key, name in _EXTERNAL_ETCD.items() if (path := cluster.etcd_external.get(key))
    }
    own = () if cluster.etcd_external else _OWN_ETCD
    return {name.replace("/", "-"): directory / name for name in (*NAMES, *own)} | external


def missing(cluster: Cluster, directory: Path) -> str:
    """Return an error text if a file that a control plane needs is missing or unfit. A CA's key is not needed."""
    faults = [
        _fault_of_ca("CA", directory / "ca.crt"),
        _fault_of_key_pair(directory),
        _fault_of_ca("front-proxy CA", directory / "front-proxy-ca.crt"),
    ]
    if not cluster.etcd_external:
        faults.append(_fault_of_ca("etcd CA", directory / "etcd/ca.crt"))
    reasons = [fault for fault in faults if fault]
    return reasons[0] if len(reasons) == 1 else f"[{', '.join(reasons)}]" if reasons else ""


def _absent(kind: str, path: Path) -> str:
    return f"couldn't load the {kind} file {path}: open {path}: no such file or directory"


def _fault_of_ca(name: str, path: Path) -> str | None:
    if not path.exists():
        return f"failure loading certificate for {name}: {_absent('certificate', path)}"
    try:
        certificate = pki.load_certificate(path)
    except ConfigError as error:
        return f"failure loading certificate for {name}: {error}"
    return None if pki.is_authority(certificate) else f"certificate {name} is not a CA"


def _fault_of_key_pair(directory: Path) -> str | None:
    for kind, name in (("private key", "sa.key"), ("public key", "sa.pub")):
        if not (directory / name).exists():
            return f"failure loading key for service account: {_absent(kind, directory / name)}"
    return None


def encrypt(shared: Mapping[str, Path], key: str) -> dict[str, str]:
    """Return the Secret's data, in which each file is encrypted and then encoded in base64."""
    cipher = _cipher(key)
    data = {}
    for name, path in shared.items():
        nonce = secrets.token_bytes(_NONCE_BYTES)
        # As upstream, a missing file gives an empty entry. With an external CA, the keys are elsewhere.
        sealed = nonce + cipher.encrypt(nonce, path.read_bytes(), None) if path.exists() else b""
        data[name] = base64.b64encode(sealed).decode()
    return data


def decrypt(shared: Mapping[str, Path], key: str, data: Mapping[str, str]) -> None:
    """Write the shared files. Raises ConfigError for a wrong key."""
    cipher = _cipher(key)
    for name, path in shared.items():
        if name not in data:
            raise ConfigError(
                f"the Secret does not include the required certificate or key - name: {name}, path: {path}"
            )
        sealed = base64.b64decode(data[name] or "")
        if not sealed:
            continue
        try:
            content = cipher.decrypt(sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:], None)
        except (InvalidTag, ValueError) as error:
            raise ConfigError(
                "error decoding secret data with provided key: cipher: message authentication failed"
            ) from error
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, content, mode=0o600 if name.endswith(".key") else 0o644, durable=True)
