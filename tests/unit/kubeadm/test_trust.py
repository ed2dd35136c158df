"""A joining machine trusts only the cluster that knows its token and has the pinned CA, and tells nobody its secret
before that.
"""

import base64
from pathlib import Path

import pytest
import yaml
from aiohttp import web
from cryptography import x509

from harness.tls.pki import Authority
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_server
from kubette.kubeadm.bootstrap import discovery
from kubette.kubeadm.certificates import pki, shared_certs
from kubette.kubeadm.configuration.config import ConfigError

TOKEN = "abcdef.0123456789abcdef"


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        ("nothing", ""),
        ("a digit of the pin", "are pinned"),
        ("the authority in cluster-info", "are pinned"),
        ("the server's certificate", "failed to request the cluster-info ConfigMap"),
        ("no signature", "could not find a JWS signature"),
        ("another token's signature", "failed to verify JWS signature"),
        ("a signature without an algorithm", "failed to verify JWS signature"),
        ("a signature that is no ASCII", "failed to verify JWS signature"),
    ],
)
async def test_a_cluster_that_cannot_prove_itself_is_not_joined(tmp_path: Path, wrong: str, words: str) -> None:
    ours, other = Authority(tmp_path, "ours"), Authority(tmp_path, "other")
    pin = pki.public_key_hash(x509.load_pem_x509_certificate(Path(ours.cert).read_bytes()))
    if wrong == "a digit of the pin":
        pin = pin[:-1] + ("0" if pin[-1] != "0" else "1")
    shown = Path((other if wrong == "the authority in cluster-info" else ours).cert).read_bytes()
    text = yaml.safe_dump(
        {
            "clusters": [
                {"cluster": {"server": "https://api", "certificate-authority-data": base64.b64encode(shown).decode()}}
            ]
        }
    )
    signature = {
        "another token's signature": discovery.jws_signature(text, "abcdef.fedcba9876543210"),
        "a signature without an algorithm": base64.urlsafe_b64encode(b'{"alg":"none","kid":"abcdef"}')
        .decode()
        .rstrip("=")
        + "..",
        "a signature that is no ASCII": "é",
    }.get(wrong, discovery.jws_signature(text, TOKEN))
    heard: list[str] = []

    async def cluster_info(request: web.Request) -> web.Response:
        heard.append(f"{request.path_qs} {request.raw_headers}")
        return web.json_response(
            {"data": {"kubeconfig": text, **({} if wrong == "no signature" else {"jws-kubeconfig-abcdef": signature})}}
        )

    app = web.Application()
    app.router.add_get("/api/v1/namespaces/kube-public/configmaps/cluster-info", cluster_info)
    served = (other if wrong == "the server's certificate" else ours).issue("api", addresses=["127.0.0.1"])
    async with http_server.serving(app, "127.0.0.1", 0, tls.server_context(served.cert, served.key)) as port:
        joining = discovery.discover(f"127.0.0.1:{port}", TOKEN, [pin], 0)
        if words:
            with pytest.raises(ConfigError, match=words):
                await joining
        else:
            assert await joining == ("https://api", shown)
    assert heard
    assert TOKEN.partition(".")[2] not in "".join(heard)


@pytest.mark.parametrize("key", ["", "ab" * 16, "ab" * 32])
def test_the_shared_certificates_open_with_their_key_alone(tmp_path: Path, key: str) -> None:
    (tmp_path / "ca.key").write_text("secret")
    right = shared_certs.new_key()
    data, copy = (
        shared_certs.encrypt({"ca.key": tmp_path / "ca.key"}, right),
        {"ca.key": tmp_path / "joined" / "ca.key"},
    )
    with pytest.raises(ConfigError):
        shared_certs.decrypt(copy, key, data)
    assert not copy["ca.key"].exists()
    shared_certs.decrypt(copy, right, data)
    assert (copy["ca.key"].read_text(), copy["ca.key"].stat().st_mode & 0o777) == ("secret", 0o600)
