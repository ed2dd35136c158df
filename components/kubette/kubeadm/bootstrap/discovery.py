"""How a joining machine comes to trust the cluster: token discovery with pinned CA (upstream: app/discovery/token).

The ConfigMap `cluster-info` is read without trust, its signature is checked with the token, its CA with the pin, and it
is read again over TLS verified with that CA.
"""

import base64
import hashlib
import hmac
from pathlib import Path

from kubette.client import kubeconfig, resources
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import FAILURES, Client
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import kubeconfigs
from kubette.kubeadm.configuration.config import ConfigError, parse_token
from kubette.stdx import go_yaml

_DOWNLOAD_TIMEOUT_S = 30.0
_DOWNLOAD_BYTES_MAX = 1 << 20


def jws_signature(kubeconfig: str, token: str) -> str:
    """Return the detached JWS (RFC 7515, HS256) that the bootstrap signer puts beside the kubeconfig."""
    token_id, token_secret = parse_token(token)

    def encode(data: bytes) -> bytes:
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    header = encode(b'{"alg":"HS256","kid":"' + token_id.encode() + b'"}')
    signature = hmac.digest(token_secret.encode(), header + b"." + encode(kubeconfig.encode()), hashlib.sha256)
    return (header + b".." + encode(signature)).decode()


def check_pin(ca: bytes, pins: list[str]) -> None:
    """Raise ConfigError unless a certificate of the bundle matches a pin. Without pins, any CA is trusted."""
    if not pins:
        return
    from cryptography import x509

    from kubette.kubeadm.certificates import pki

    found = [pki.public_key_hash(certificate) for certificate in x509.load_pem_x509_certificates(ca)]
    if not any(hmac.compare_digest(pin.lower(), each) for pin in pins for each in found):
        raise ConfigError(
            "couldn't validate the identity of the API Server: cluster CA found in cluster-info ConfigMap is invalid: "
            f'none of the public keys "{":".join(found)}" are pinned'
        )


async def discover(endpoint: str, token: str, pins: list[str], timeout_s: float) -> tuple[str, bytes]:
    """Return the server's URL and the CA bundle of the cluster at `host:port`. Raises ConfigError."""
    token_id, _ = parse_token(token)
    signature_key = f"jws-kubeconfig-{token_id}"

    async def signed(client: Client) -> dict[str, str]:
        found = await client.get(resources.CONFIGMAPS, "kube-public", "cluster-info")
        data = found.get("data") or {}
        if signature_key not in data:
            # The signer has not seen a token that was just created.
            raise TimeoutError(
                f'could not find a JWS signature in the cluster-info ConfigMap for token ID "{token_id}"'
            )
        return data

    async def read(settings: ClientConfig) -> dict[str, str]:
        try:
            async with cluster_api.connect(settings) as client:
                return await cluster_api.retried(lambda: signed(client), timeout_s)
        except TimeoutError as error:
            raise ConfigError(f"couldn't validate the identity of the API Server: {error}") from error
        except (*FAILURES, OSError) as error:
            reason = f"failed to request the cluster-info ConfigMap: {error}"
            raise ConfigError(f"couldn't validate the identity of the API Server: {reason}") from error

    data = await read(ClientConfig(server=f"https://{endpoint}", insecure_skip_tls_verify=True))
    text = data.get("kubeconfig", "")
    if not hmac.compare_digest(jws_signature(text, token).encode(), data[signature_key].encode()):
        raise ConfigError(
            "couldn't validate the identity of the API Server: failed to verify JWS signature of received cluster info "
            "object, can't trust this API Server"
        )
    cluster = go_yaml.load(text)["clusters"][0]["cluster"]
    ca = base64.b64decode(cluster["certificate-authority-data"])
    check_pin(ca, pins)
    again = await read(ClientConfig(server=f"https://{endpoint}", ca_data=ca.decode()))
    if again.get("kubeconfig") != text:
        raise ConfigError(
            "couldn't validate the identity of the API Server: the second kubeconfig from the cluster-info ConfigMap "
            "differs from the first"
        )
    return str(cluster["server"]), ca


def _downloaded(url: str) -> str:
    """Return the text at a URL that the machine's own CAs vouch for. Raises OSError."""
    from kubette.oci import downloads, transport

    return downloads.read(transport.Transport(patience_s=_DOWNLOAD_TIMEOUT_S), url, _DOWNLOAD_BYTES_MAX).decode()


def from_file(path: str, tls_bootstrap_token: str) -> kubeconfigs.Kubeconfig:
    """Return the bootstrap kubeconfig for `--discovery-file`, which is a file or an HTTPS URL. Raises ConfigError."""
    try:
        document = go_yaml.load(_downloaded(path)) if path.startswith("https://") else kubeconfig.read_document(path)
        if not document.get("contexts"):
            # cluster-info as it is published: a cluster, and nobody who uses it.
            cluster = {"name": "discovery", "cluster": document["clusters"][0]["cluster"]}
            context = {"name": "discovery", "context": {"cluster": "discovery"}}
            document |= {"clusters": [cluster], "contexts": [context], "current-context": "discovery", "users": []}
        settings = kubeconfig.from_document(document)
        entry = next(c["cluster"] for c in document["clusters"] if c["cluster"].get("server"))
    except (
        kubeconfig.KubeconfigError,
        OSError,
        ValueError,
        StopIteration,
        IndexError,
        KeyError,
        TypeError,
        AttributeError,
    ) as error:
        raise ConfigError(
            f"couldn't validate the identity of the API Server: failed to load discovery file {path}: {error}"
        ) from error
    ca = settings.ca_data.encode() or (Path(settings.ca_file).read_bytes() if settings.ca_file else b"")
    if not ca:
        raise ConfigError(
            f"couldn't validate the identity of the API Server: the discovery file {path} has no certificate-authority"
        )
    if tls_bootstrap_token:
        return kubeconfigs.with_token(
            entry["server"], "kubernetes", "tls-bootstrap-token-user", ca, tls_bootstrap_token
        )
    if settings.token:
        return kubeconfigs.with_token(entry["server"], "kubernetes", "kubelet-bootstrap", ca, settings.token)
    if settings.cert_data and settings.key_data:
        return kubeconfigs.with_certificate(
            entry["server"],
            "kubernetes",
            "kubelet-bootstrap",
            ca,
            settings.cert_data.encode(),
            settings.key_data.encode(),
        )
    raise ConfigError(
        "discovery.tlsBootstrapToken: Required value: the discovery file has no credentials: a token for the TLS "
        "bootstrap must be given"
    )
