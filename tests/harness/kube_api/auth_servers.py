"""An OpenID provider, and kubeconfig files for webhooks, on top of the extension server on loopback."""

import base64
import http.client
import json
import time
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from harness.kube_api.api_in_process import Answer
from harness.kube_api.apiserver import TOKEN, Server
from harness.kube_api.extension_server import Behaviour, ExtensionServer
from harness.tls.handshakes import unverified_client

AUDIENCE = "cli"
PrivateKey = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey


def base64url(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()


def new_key(algorithm: str) -> PrivateKey:
    return ec.generate_private_key(ec.SECP256R1()) if algorithm == "ES256" else rsa.generate_private_key(65537, 2048)


class Issuer:
    """Serves its discovery document and keys below `/NAME`. It may claim another `url` as its own."""

    def __init__(self, server: ExtensionServer, name: str, algorithm: str = "RS256", url: str = "") -> None:
        self.url = url or f"{server.url}/{name}"
        self.discovery_url = f"{server.url}/{name}/.well-known/openid-configuration"
        self.algorithm = algorithm
        self.key = new_key(algorithm)
        self.key_id = "first"
        document = {"issuer": self.url, "jwks_uri": f"{server.url}/{name}/keys"}
        server.paths[f"/{name}/.well-known/openid-configuration"] = lambda _: document
        server.paths[f"/{name}/keys"] = lambda _: self._key_set()

    def _key_set(self) -> dict[str, Any]:
        public = jwt.get_algorithm_by_name(self.algorithm).to_jwk(self.key.public_key(), as_dict=True)
        return {"keys": [public | {"kid": self.key_id, "use": "sig"}]}

    def rotate(self) -> None:
        self.key = new_key(self.algorithm)
        self.key_id += "-next"

    def claims(self, **changed: Any) -> dict[str, Any]:
        """A claim whose value is None is left out."""
        claims = {"iss": self.url, "aud": AUDIENCE, "sub": "ann", "exp": int(time.time()) + 3600} | changed
        return {name: value for name, value in claims.items() if value is not None}

    def token(self, key: PrivateKey | None = None, **changed: Any) -> str:
        payload = json.dumps(self.claims(**changed)).encode()
        return jwt.PyJWS().encode(payload, key or self.key, self.algorithm, headers={"kid": self.key_id})


def webhook_kubeconfig(directory: Path, server: ExtensionServer, name: str, behaviour: Behaviour) -> Path:
    """Serve `behaviour` at `/NAME`, and return a kubeconfig file that names it."""
    server.paths[f"/{name}"] = behaviour
    cluster = {"server": f"{server.url}/{name}", "certificate-authority": server.authority.cert}
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": "apiserver", "user": {"token": "of-the-api-server"}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": "apiserver"}}],
        "current-context": name,
    }
    path = directory / f"{name}.kubeconfig"
    path.write_text(json.dumps(document))
    return path


def replace_file(path: Path, document: Any) -> None:
    """A server that follows the file never sees half of it."""
    draft = path.with_suffix(".draft")
    draft.write_text(json.dumps(document))
    draft.rename(path)


def call(server: Server, method: str, path: str, body: Any = None, token: str = TOKEN, **headers: str) -> Answer:
    """An empty token makes an anonymous request."""
    context = unverified_client()
    context.set_ecdh_curve("prime256v1")  # Some hosts prefer the slow P-384.
    connection = http.client.HTTPSConnection(server.url.removeprefix("https://"), context=context, timeout=60)
    sent = {"Content-Type": "application/json", **headers}
    if token:
        sent["Authorization"] = f"Bearer {token}"
    try:
        connection.request(method, path, None if body is None else json.dumps(body), sent)
        response = connection.getresponse()
        text = response.read().decode()
    finally:
        connection.close()
    is_json = response.headers.get("Content-Type", "").startswith("application/json")
    return Answer(response.status, json.loads(text) if is_json else text, response.headers)


def review_token(server: Server, token: str, *audiences: str) -> dict[str, Any]:
    review = {"spec": {"token": token, "audiences": list(audiences)}}
    status: dict[str, Any] = call(server, "POST", "/apis/authentication.k8s.io/v1/tokenreviews", review).body["status"]
    return status


def review_access(server: Server, user: str, *groups: str, **attributes: Any) -> dict[str, Any]:
    field = "nonResourceAttributes" if "path" in attributes else "resourceAttributes"
    review = {"spec": {"user": user, "groups": list(groups), field: attributes}}
    answer = call(server, "POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
    status: dict[str, Any] = answer.body["status"]
    return status


def metric(server: Server, name: str, label: str = "") -> float:
    """Return the sum of the samples that have the label, such as `status="success"`."""
    lines = call(server, "GET", "/metrics").body.splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name + "{") and label in line)
