"""How a joining machine comes to trust the cluster: token discovery with pinned CA (upstream: app/discovery/token).

The ConfigMap `cluster-info` is read without trust, its signature is checked with the token, its CA with the pin, and it
is read again over TLS verified with that CA.
"""

import base64
import hashlib
import hmac
import math
import time
from pathlib import Path

from kubette.apimachinery.status import ApiError
from kubette.client import kubeconfig, resources
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import kubeconfigs
from kubette.kubeadm.configuration import timeouts
from kubette.kubeadm.configuration.config import ConfigError, parse_token
from kubette.stdx import go_yaml, patience

_PAUSE_S = 0.1
_DOWNLOAD_TIMEOUT_S = 30.0
_DOWNLOAD_BYTES_MAX = 1 << 20
_LOG_PERIOD_S = 5.0  # Upstream tries this often. We try more often, but log no more than it does.

log = logs.logger(__name__)


def jws_signature(kubeconfig: str, token: str) -> str:
    """Return the detached JWS (RFC 7515, HS256) that the bootstrap signer puts beside the kubeconfig."""
    token_id, token_secret = parse_token(token)

    def encode(data: bytes) -> bytes:
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    header = encode(b'{"alg":"HS256","kid":"' + token_id.encode() + b'"}')
    signature = hmac.digest(token_secret.encode(), header + b"." + encode(kubeconfig.encode()), hashlib.sha256)
    return (header + b".." + encode(signature)).decode()


def _untrusted(reason: object) -> ConfigError:
    return ConfigError(f"couldn't validate the identity of the API Server: {reason}")


def _published(text: str) -> tuple[str, bytes]:
    """Return the server's URL and the CA bundle in the kubeconfig of cluster-info. Raises ConfigError."""
    try:
        document = go_yaml.load(text)
    except ValueError as error:
        raise _untrusted(f"couldn't parse the kubeconfig file in the cluster-info ConfigMap: {error}") from error
    try:
        cluster = kubeconfigs.current_cluster(document)
        return str(cluster.get("server", "")), base64.b64decode(str(cluster.get("certificate-authority-data", "")))
    except ValueError as error:
        raise _untrusted(f"malformed kubeconfig in the cluster-info ConfigMap: {error}") from error


def check_pin(ca: bytes, pins: list[str]) -> None:
    """Raise ConfigError unless a certificate of the bundle matches a pin. Without pins, any CA is trusted."""
    if not pins:
        return
    from kubette.kubeadm.certificates import pki

    try:
        found = [pki.public_key_hash(certificate) for certificate in pki.certificates_in(ca)]
    except ValueError as error:
        raise _untrusted(f"failed to parse cluster CA from the cluster-info ConfigMap: {error}") from None
    if not any(hmac.compare_digest(pin.lower(), each) for pin in pins for each in found):
        raise _untrusted(
            "cluster CA found in cluster-info ConfigMap is invalid: "
            f'none of the public keys "{":".join(found)}" are pinned'
        )


def described_ca(bootstrap: kubeconfigs.Kubeconfig) -> str:
    """Return a log entry on the CA that discovery has found. Raises ConfigError if it has found none."""
    from kubette.kubeadm.certificates import pki

    bundle = base64.b64decode(bootstrap["clusters"][0]["cluster"].get("certificate-authority-data", ""))
    try:
        first, *_ = pki.certificates_in(bundle)
    except ValueError as error:
        raise ConfigError(f"could not get CA certificate from discovery kubeconfig: {error}") from None
    fields = {
        "Subject": first.subject.rfc4514_string(),
        "Issuer": first.issuer.rfc4514_string(),
        "SerialNumber": first.serial_number,
        "NotBefore": f"{first.not_valid_before_utc:%F %T} +0000 UTC",
        "NotAfter": f"{first.not_valid_after_utc:%F %T} +0000 UTC",
        "Hash": pki.public_key_hash(first),
    }
    listed = "".join(f"\n\t{name}: {value}" for name, value in fields.items())
    return f"[discovery] Using CA certificate from discovery kubeconfig:\nCA Certificate:{listed}"


def _tell(text: str) -> None:
    log.line("I", f"[discovery] {text}", level=1)


async def _signed_data(client: Client, token_id: str) -> dict[str, str]:
    """Return the data of cluster-info. Raises ConfigError unless it has a signature for the token."""
    try:
        found = await client.get(resources.CONFIGMAPS, "kube-public", "cluster-info")
    except (*FAILURES, OSError) as error:
        raise ConfigError(f"failed to request the cluster-info ConfigMap: {error}") from error
    data = found.get("data") or {}
    if f"jws-kubeconfig-{token_id}" not in data:
        raise ConfigError(f'could not find a JWS signature in the cluster-info ConfigMap for token ID "{token_id}"')
    return data


async def _wait_signed(settings: ClientConfig, token_id: str, timeout_s: float) -> dict[str, str]:
    """Wait for the signature, because the signer may not have seen a new token yet. Raises ConfigError."""
    _tell(f'Waiting for the cluster-info ConfigMap to receive a JWS signature for token ID "{token_id}"')
    logged_at = -math.inf
    async with cluster_api.connect(settings, may_use_proxy=True) as client:
        async for _ in patience.Deadline(timeout_s).attempts(_PAUSE_S):
            try:
                return await _signed_data(client, token_id)
            except ConfigError as error:
                failure = error
            if time.monotonic() - logged_at >= _LOG_PERIOD_S:
                logged_at = time.monotonic()
                _tell(f"Retrying due to error: {failure}")
    raise _untrusted(failure) from failure


async def discover(endpoint: str, token: str, pins: list[str], timeout_s: float) -> tuple[str, bytes]:
    """Return the server's URL and the CA bundle of the cluster at `host:port`. Raises ConfigError."""
    token_id, _ = parse_token(token)
    signature_key = f"jws-kubeconfig-{token_id}"
    url = f"https://{endpoint}"
    _tell(f'Created cluster-info discovery client, requesting info from "{endpoint}"')
    data = await _wait_signed(ClientConfig(server=url, insecure_skip_tls_verify=True), token_id, timeout_s)
    text = data.get("kubeconfig", "")
    if not text:
        raise _untrusted(
            "there is no kubeconfig key in the cluster-info ConfigMap. This API Server isn't set up for token "
            "bootstrapping, can't connect"
        )
    if not hmac.compare_digest(jws_signature(text, token).encode(), data[signature_key].encode()):
        raise _untrusted("failed to verify JWS signature of received cluster info object, can't trust this API Server")
    server, ca = _published(text)
    verdict = "Cluster info signature and contents are valid and"
    if not pins:
        _tell(f'{verdict} no TLS pinning was specified, will use API Server "{endpoint}"')
        return server, ca
    check_pin(ca, pins)
    _tell(f'Requesting info from "{endpoint}" again to validate TLS against the pinned public key')
    again = await _wait_signed(ClientConfig(server=url, ca_data=ca.decode()), token_id, timeout_s)
    if again.get("kubeconfig") != text:
        raise _untrusted(
            "the second kubeconfig from the cluster-info ConfigMap (using validated TLS) was different from the first"
        )
    _tell(f'{verdict} TLS certificate validates against pinned roots, will use API Server "{endpoint}"')
    return server, ca


def _downloaded(url: str) -> str:
    """Return the text at a URL that the machine's own CAs vouch for. Raises OSError."""
    from kubette.oci import downloads, transport

    return downloads.read(transport.Transport(patience_s=_DOWNLOAD_TIMEOUT_S), url, _DOWNLOAD_BYTES_MAX).decode()


def _load(path: str) -> ClientConfig:
    """Read a discovery file. Raises ConfigError."""
    try:
        document = go_yaml.load(_downloaded(path)) if path.startswith("https://") else kubeconfig.read_document(path)
        if not document.get("clusters"):
            raise _untrusted("the provided kubeconfig file must have at least one Cluster defined")
        try:
            current = kubeconfigs.current_cluster(document)
        except ValueError as error:
            raise _untrusted(f"the provided kubeconfig file is malformed: {error}") from error
        if not document.get("contexts"):
            # The published cluster-info has a cluster, but no context or user.
            cluster = {"name": "discovery", "cluster": current}
            context = {"name": "discovery", "context": {"cluster": "discovery"}}
            document |= {"clusters": [cluster], "contexts": [context], "current-context": "discovery", "users": []}
        return kubeconfig.from_document(document)
    except (kubeconfig.KubeconfigError, OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise _untrusted(f"failed to load discovery file {path}: {error}") from error


async def check_server(bootstrap: kubeconfigs.Kubeconfig, timeout_s: float) -> None:
    """Raise ConfigError unless a discovery file's server responds with a certificate of the file's CA."""

    async def ask(client: Client) -> None:
        try:
            await client.get(resources.CONFIGMAPS, "kube-public", "cluster-info")
        except ApiError as error:
            if error.code != 403:  # A refusal proves the server's identity just as well.
                raise

    try:
        async with cluster_api.connect(bootstrap, may_use_proxy=True) as client:
            await cluster_api.retried(lambda: ask(client), timeout_s)
    except (*FAILURES, OSError) as error:
        raise _untrusted(
            f"Abort reading the cluster-info ConfigMap after timeout of {timeouts.text(timeout_s)}: {error}"
        ) from error


def from_file(path: str, tls_bootstrap_token: str) -> kubeconfigs.Kubeconfig:
    """Return the bootstrap kubeconfig for `--discovery-file`, which is a file or an HTTPS URL. Raises ConfigError."""
    settings = _load(path)
    ca = settings.ca_data.encode() or (Path(settings.ca_file).read_bytes() if settings.ca_file else b"")
    if not ca:
        raise _untrusted(f"the discovery file {path} has no certificate-authority")
    server = settings.server
    if tls_bootstrap_token:
        return kubeconfigs.with_token(server, "kubernetes", "tls-bootstrap-token-user", ca, tls_bootstrap_token)
    if settings.token:
        return kubeconfigs.with_token(server, "kubernetes", "kubelet-bootstrap", ca, settings.token)
    if settings.cert_data and settings.key_data:
        return kubeconfigs.with_certificate(
            server, "kubernetes", "kubelet-bootstrap", ca, settings.cert_data.encode(), settings.key_data.encode()
        )
    raise ConfigError(
        "could not find authentication credentials for the TLS bootstrap process. Please use Token discovery, a "
        "discovery file with embedded authentication credentials or a discovery file without authentication "
        "credentials but with the TLSBootstrapToken flag"
    )
