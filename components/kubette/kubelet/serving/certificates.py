"""Obtains and rotates the kubelet's client and serving certificates (upstream: kubelet/certificate).

Bootstrap: with the credentials of the bootstrap kubeconfig a CertificateSigningRequest for `system:node:<name>` is
made, approved and signed by the cluster; key and certificate go into one file, `kubelet-client-current.pem` is a link
to the newest, and the kubeconfig points at that link. Rotation does the same with the node's own credentials when 70-90
% of the certificate's life is over.
"""

import asyncio
import base64
import dataclasses
import datetime
import hashlib
import os
import random
import ssl
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import kubeconfig, resources, transport
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.component_base.crypto import new_keys, private_keys, tls, tls_port
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kubelet.configuration.config import Config
from kubette.program_options.kubelet.config_fields import KEY_ALGORITHMS
from kubette.stdx import cluster_time, files, input_files, polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import Clock

if TYPE_CHECKING:
    from cryptography import x509
    from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes

log = logs.logger(__name__)

CERTIFICATE_WAIT_S = 15 * 60.0  # upstream's certificateWaitTimeout
RETRY_S = 2.0
ROTATION_RETRY_S = 32.0
# The first request after a boot usually comes before the API server is up.
_ROTATION_RETRIES = Backoff(base_s=2.0, cap_s=ROTATION_RETRY_S)
SERVING_DAYS = 365


class _Certificates:
    """A certificate that the cluster signs, and where it is kept."""

    role = ""
    signer = ""
    usages: tuple[str, ...] = ()
    _failures_metric = ""

    def __init__(self, config: Config, clock: Clock) -> None:
        self._config = config
        self._algorithm = config.client_key_algorithm if self.role == "client" else config.server_key_algorithm
        self._clock = clock
        self.current = Path(config.cert_dir) / f"kubelet-{self.role}-current.pem"
        self._failures = 0
        self._failures_in_a_row = 0

    def show(self, registry: Registry) -> None:
        """Add the metrics. As upstream, only a certificate that the kubelet renews has them."""
        text = f"[ALPHA] Seconds until the kubelet's {self.role} certificate expires, or +Inf without a usable one."
        registry.function(f"kubelet_certificate_manager_{self.role}_ttl_seconds", text, self._ttl_s)
        text = f"[ALPHA] How often the kubelet has asked in vain for a new {self.role} certificate."
        registry.function(self._failures_metric, text, lambda: self._failures, "counter")

    def _ttl_s(self) -> float:
        return seconds_left(str(self.current), self._clock.wall())

    def _names(self) -> "list[x509.GeneralName]":
        """Return the subject alternative names."""
        return []

    async def _request(self, client: Client) -> bytes:
        """Return a key and its signed certificate as one PEM. A pending key is stored, so a restart reuses it."""
        from cryptography import x509
        from cryptography.hazmat.primitives import serialization

        directory = Path(self._config.cert_dir)
        directory.mkdir(parents=True, exist_ok=True)
        pending = directory / f"kubelet-{self.role}.key.tmp"
        key: Any = None
        if pending.exists():
            try:
                key = private_keys.load(input_files.read(pending))
            except ValueError:
                key = None
        if key is None:
            key = _new_key(self._algorithm)
        encoding = serialization.Encoding.PEM
        form = serialization.PrivateFormat.TraditionalOpenSSL
        key_pem = key.private_bytes(encoding, form, serialization.NoEncryption())
        files.write_atomic(pending, key_pem, mode=0o600)
        organization = x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, "system:nodes")
        common_name = x509.NameAttribute(x509.NameOID.COMMON_NAME, f"system:node:{self._config.node_name}")
        builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([organization, common_name]))
        if names := self._names():
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        request_pem = builder.sign(key, new_keys.digest_for(key)).public_bytes(encoding)
        public = key.public_key().public_bytes(encoding, serialization.PublicFormat.SubjectPublicKeyInfo)
        certificate = await self._sign(client, request_pem, self._request_name(public))
        pending.unlink(missing_ok=True)
        return certificate.rstrip(b"\n") + b"\n" + bytes(key_pem)

    def _request_name(self, public_key: bytes) -> str:
        """Return the name under which a restarted kubelet finds its request again. Rotation generates its names."""
        if self.role != "client" or self._config.rotate_certificates:
            return ""
        digest = hashlib.sha256(public_key + self._config.node_name.encode()).digest()
        return "node-csr-" + base64.urlsafe_b64encode(digest).decode().rstrip("=")

    async def _sign(self, client: Client, request_pem: bytes, name: str) -> bytes:
        """Send the request, and return its certificate. Raises the client's errors, or StartupError on refusal."""
        spec: k8s.CertificateSigningRequestSpec = {
            "request": base64.b64encode(request_pem).decode(),
            "signerName": self.signer,
            "usages": list(self.usages),
        }
        if self._algorithm.startswith("RSA"):
            spec["usages"].insert(1, "key encipherment")
        body: k8s.CertificateSigningRequest = {"metadata": {"generateName": "csr-"}, "spec": spec}
        if name:
            body["metadata"] = {"name": name}
        try:
            created = await client.create(resources.CERTIFICATESIGNINGREQUESTS, "", body)
            name = created["metadata"]["name"]
        except ApiError as error:
            if not name or error.reason != "AlreadyExists":
                raise StartupError(f"cannot create certificate signing request: {error}") from error
        log.info("Certificate signing request was sent", csr=name)
        try:
            async with asyncio.timeout(CERTIFICATE_WAIT_S):
                return await _certificate_of(client, name)
        except TimeoutError:
            raise TransportError(
                f"timed out waiting for the certificate signing request {name} to be approved and signed", definite=True
            ) from None

    def _store(self, pem: bytes) -> None:
        """Write a new file and then switch the symlink, so that a reader sees either the old pair or the new one."""
        directory = Path(self._config.cert_dir)
        directory.mkdir(parents=True, exist_ok=True)
        path = (
            directory / f"kubelet-{self.role}-{time.strftime('%Y-%m-%d-%H-%M-%S', time.gmtime(self._clock.wall()))}.pem"
        )
        files.write_atomic(path, pem, mode=0o600, durable=True)
        temporary = directory / f".{self.current.name}.tmp"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(path)
        os.replace(temporary, self.current)
        files.fsync_directory(directory)

    async def rotate(self, client: Client, renewed: Callable[[], None] = lambda: None) -> None:
        """Keep renewing the certificate. A client rereads the file itself, and `renewed` tells a server."""
        rng = random.Random()
        while self.current.exists():
            begin, end = _validity(input_files.read(self.current))
            deadline = begin + (end - begin) * (0.7 + 0.2 * rng.random())
            log.info("Certificate rotation is planned", expiration=int(end), rotation=int(deadline))
            await cluster_time.sleep(max(0.0, deadline - self._clock.wall()))
            if await self._maybe_renew(client):
                renewed()
                log.info("Certificate was rotated", certificate=str(self.current))

    async def _maybe_renew(self, client: Client) -> bool:
        try:
            self._store(await self._request(client))
        except (ApiError, TransportError, StartupError) as error:
            log.error("Certificate request was not signed", err=error)
            self._failures += 1
            await asyncio.sleep(_ROTATION_RETRIES.delay(self._failures_in_a_row))
            self._failures_in_a_row += 1
            return False
        self._failures_in_a_row = 0
        return True


class ClientCertificates(_Certificates):
    """The node's client certificate, and the kubeconfig that names it."""

    role = "client"
    signer = "kubernetes.io/kube-apiserver-client-kubelet"
    usages = ("digital signature", "client auth")
    _failures_metric = "kubelet_certificate_manager_client_expiration_renew_errors"

    def client_config(self) -> ClientConfig:
        """Return the API server's address and the credentials to use. Raises KubeconfigError."""
        found = _load_connection(self._config.kubeconfig)
        if not self._config.rotate_certificates:
            return found
        if not self.current.exists() and found.cert_data and found.key_data:
            # kubeadm's first kubelet.conf embeds the certificate. From now on, the kubelet rotates it.
            self._store((found.cert_data.rstrip("\n") + "\n" + found.key_data).encode())
        if self.current.exists():
            return dataclasses.replace(
                found, cert_data="", key_data="", cert_file=str(self.current), key_file=str(self.current)
            )
        return found

    def _valid(self) -> bool:
        """Return whether the kubeconfig can be used as it is."""
        if not os.path.exists(self._config.kubeconfig):
            return False
        if problem := self._problem(self._config.kubeconfig):
            log.error("Unhandled Error", err=problem, logger="UnhandledError")
        return not problem

    def _problem(self, path: str) -> str:
        source = f"from existing bootstrap client config read from {path}"
        try:
            found = kubeconfig.load(path)
            transport.check(found)
            end = _not_after((found.cert_data or (found.cert_file and tls.read_pem(found.cert_file))).encode())
        except kubeconfig.KubeconfigError as error:
            return f"unable to read existing bootstrap client config from {path}: {error}"
        except StartupError as error:
            return f"unable to load TLS configuration {source}: {error}"
        if not end:
            return (
                f"unable to load TLS certificates {source}: data does not contain any valid RSA or ECDSA certificates"
            )
        if end <= self._clock.wall():
            when = time.strftime("%Y-%m-%d %H:%M:%S +0000 UTC", time.gmtime(end))
            return f"part of the existing bootstrap client certificate in {path} is expired: {when}"
        return ""

    async def bootstrap(self) -> None:
        """Create the kubeconfig unless a valid one exists. Raises StartupError without bootstrap credentials."""
        if self._valid():
            log.info("Kubeconfig exists and is valid, skipping bootstrap")
            return
        try:
            found = _load_connection(self._config.bootstrap_kubeconfig)
            document = kubeconfig.read_document(self._config.bootstrap_kubeconfig)
        except kubeconfig.KubeconfigError as error:
            raise StartupError(f"unable to load bootstrap kubeconfig: {error}") from error
        transport.check(found)
        log.info("Using bootstrap kubeconfig to generate TLS client cert, key and kubeconfig file")
        async with Client(found, "kubelet-bootstrap") as client:
            async for _ in polling.Attempts(pause=RETRY_S):
                try:
                    pem = await self._request(client)
                    break
                except (ApiError, TransportError, StartupError) as error:
                    # Upstream's rotation keeps asking. Without it, a refusal ends the kubelet.
                    if isinstance(error, StartupError) and not self._config.rotate_certificates:
                        raise
                    log.error("Failed while requesting a signed certificate from the control plane", err=error)
        self._store(pem)
        self._write_kubeconfig(document)
        log.info("Bootstrap is done", certificate=str(self.current))

    def _write_kubeconfig(self, bootstrap: dict[str, Any]) -> None:
        """Write the node's kubeconfig, with the bootstrap kubeconfig's cluster and the kubelet's certificate."""
        import yaml

        name = bootstrap.get("current-context")
        contexts = bootstrap.get("contexts") or [{}]
        context = next(
            (c.get("context") or {} for c in contexts if c.get("name") == name), contexts[0].get("context") or {}
        )
        clusters = bootstrap.get("clusters") or []
        cluster = next((c for c in clusters if c.get("name") == context.get("cluster")), clusters[0])
        credentials = {"client-certificate": str(self.current), "client-key": str(self.current)}
        document = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "default-cluster", "cluster": cluster["cluster"]}],
            "contexts": [
                {
                    "name": "default-context",
                    "context": {"cluster": "default-cluster", "namespace": "default", "user": "default-auth"},
                }
            ],
            "current-context": "default-context",
            "preferences": {},
            "users": [{"name": "default-auth", "user": credentials}],
        }
        path = Path(self._config.kubeconfig)
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, yaml.safe_dump(document, sort_keys=False), mode=0o600, durable=True)


class ServingCertificates(_Certificates):
    """Implements serverTLSBootstrap. Until somebody approves the request, every handshake fails."""

    role = "server"
    signer = "kubernetes.io/kubelet-serving"
    usages = ("digital signature", "server auth")
    _failures_metric = "kubelet_server_expiration_renew_errors"

    def __init__(self, config: Config, clock: Clock, addresses: tuple[str, ...]) -> None:
        super().__init__(config, clock)
        self._addresses = addresses
        self._context: ssl.SSLContext | None = None
        self._valid_until = 0.0

    def _names(self) -> "list[x509.GeneralName]":
        return _alternatives(self._config.hostname, self._addresses)

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection. Raises NoCertificate."""
        if self._context is None or self._valid_until <= self._clock.wall():
            raise tls_port.NoCertificate("no serving certificate available for the kubelet")
        return self._context

    async def serve(self, client: Client, context: ssl.SSLContext | Callable[[str, str], ssl.SSLContext]) -> None:
        """Get the certificate and renew it, for ever. `context` gets each one, or makes a context for it."""

        def load() -> None:
            if isinstance(context, ssl.SSLContext):
                context.load_cert_chain(self.current)
            else:
                self._context = context(str(self.current), str(self.current))
            self._valid_until = _not_after(input_files.read(self.current))

        while not self.current.exists() or _not_after(input_files.read(self.current)) <= self._clock.wall():
            await self._maybe_renew(client)
        load()
        log.info("The server has a certificate of the cluster", certificate=str(self.current))
        await self.rotate(client, load)


async def _certificate_of(client: Client, name: str) -> bytes:
    """Watch a signing request until it has a certificate. Raises StartupError if it is denied."""
    resource = resources.CERTIFICATESIGNINGREQUESTS
    async for _ in polling.Attempts(pause=RETRY_S):
        async with client.watch(resource, field_selector=f"metadata.name={name}", bookmarks=False) as events:
            async for kind, request in events:
                if certificate := _issued(request):
                    return certificate
                if kind == "DELETED":
                    break
        await client.get(resource, "", name)  # This raises NotFound if the request is gone.
    raise AssertionError("the attempts never end")


def _issued(request: k8s.CertificateSigningRequest) -> bytes:
    status = request.get("status") or {}
    for condition in status.get("conditions") or []:
        if condition["type"] in ("Denied", "Failed"):
            reason = condition.get("reason", "")
            message = condition.get("message", "")
            outcome = "is denied" if condition["type"] == "Denied" else "failed"
            raise StartupError(f"certificate signing request {outcome}, reason: {reason}, message: {message}")
    return base64.b64decode(status.get("certificate") or "")


def _alternatives(hostname: str, addresses: Iterable[str]) -> "list[x509.GeneralName]":
    import ipaddress

    from cryptography import x509

    names: list[x509.GeneralName] = [x509.DNSName(hostname)]
    for address in addresses:
        try:
            names.append(x509.IPAddress(ipaddress.ip_address(address)))
        except ValueError:
            continue
    return names


def _validity(pem: bytes) -> tuple[float, float]:
    certificate = certificates.parse_pem(pem)[0]
    return certificate.not_before, certificate.not_after


def _not_after(pem: bytes) -> float:
    try:
        return _validity(pem)[1]
    except ValueError:
        return 0.0


def seconds_left(path: str | Path, now: float) -> float:
    """Return how long a certificate is still valid, or infinity if it cannot be read."""
    try:
        return _validity(input_files.read(path))[1] - now
    except (OSError, ValueError):
        return float("inf")


def serving_pair(config: Config, names: tuple[str, ...], now: float) -> tuple[str, str]:
    """Return the configured certificate and key files, or a self-signed pair that is created once, as upstream."""
    if config.tls_cert_file:
        return config.tls_cert_file, config.tls_key_file
    directory = Path(config.cert_dir)
    cert_file = directory / "kubelet.crt"
    key_file = directory / "kubelet.key"
    if cert_file.exists() and key_file.exists() and _not_after(input_files.read(cert_file)) > now:
        return str(cert_file), str(key_file)
    _make_serving_pair(cert_file, key_file, config, names, now)
    return str(cert_file), str(key_file)


def _new_key(algorithm: str) -> "CertificateIssuerPrivateKeyTypes":
    """Generate a key. ML-DSA gets the default, and the log has said that its field has no effect."""
    return new_keys.generate(algorithm if algorithm in KEY_ALGORITHMS else KEY_ALGORITHMS[0])


def _make_serving_pair(cert_file: Path, key_file: Path, config: Config, names: tuple[str, ...], now: float) -> None:
    from cryptography import x509
    from cryptography.hazmat.primitives import serialization

    hostname = config.hostname
    begin = datetime.datetime.fromtimestamp(now, datetime.UTC) - datetime.timedelta(hours=1)
    end = begin + datetime.timedelta(days=SERVING_DAYS)
    ca_key = _new_key(config.server_key_algorithm)
    key = _new_key(config.server_key_algorithm)
    ca_name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, f"{hostname}-ca@{int(now)}")])
    builder = x509.CertificateBuilder().not_valid_before(begin).not_valid_after(end)
    ca = (
        builder.subject_name(ca_name)
        .issuer_name(ca_name)
        .public_key(ca_key.public_key())
        .serial_number(x509.random_serial_number())
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(ca_key, new_keys.digest_for(ca_key))
    )
    leaf = (
        builder.subject_name(x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, f"{hostname}@{int(now)}")]))
        .issuer_name(ca_name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .add_extension(x509.SubjectAlternativeName(_alternatives(hostname, names)), critical=False)
        .add_extension(x509.ExtendedKeyUsage([x509.oid.ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .sign(ca_key, new_keys.digest_for(ca_key))
    )
    pem = serialization.Encoding.PEM
    cert_file.parent.mkdir(parents=True, exist_ok=True)
    key_bytes = key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    files.write_atomic(key_file, key_bytes, mode=0o600, durable=True)
    files.write_atomic(cert_file, leaf.public_bytes(pem) + ca.public_bytes(pem), mode=0o644, durable=True)


def _load_connection(path: str) -> ClientConfig:
    """Read a kubeconfig. As upstream's kubelet does, ours obeys HTTPS_PROXY and its like."""
    return dataclasses.replace(kubeconfig.load(path), may_use_proxy=True)
