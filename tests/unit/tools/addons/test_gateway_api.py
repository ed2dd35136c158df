"""The download of the Gateway API's CRDs, and the user's own file."""

import asyncio
import hashlib
import ssl
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from harness.tls import pki
from kubette.cluster.errors import CommandError
from kubette.oci import transport
from kubette.stdx import system_trust
from kubette.tools.addons import gateway_api


def test_a_download_is_verified_and_then_serves_offline_clusters(tmp_path: Path) -> None:
    published = tmp_path / "published.yaml"
    cache = tmp_path / "cache"
    release = gateway_api.Release("v9", published.as_uri(), hashlib.sha256(b"genuine").hexdigest())
    with pytest.raises(gateway_api.UnavailableError, match="the download failed"):
        gateway_api.download(release, cache, offline=False)
    published.write_bytes(b"forged")
    with pytest.raises(gateway_api.UnavailableError, match="checksum"):
        gateway_api.download(release, cache, offline=False)
    published.write_bytes(b"genuine")
    with pytest.raises(gateway_api.UnavailableError, match="offline"):
        gateway_api.download(release, cache, offline=True)
    cached = gateway_api.download(release, cache, offline=False)
    assert gateway_api.download(release, cache, offline=True).read_bytes() == b"genuine"
    cached.write_bytes(b"damaged")
    assert gateway_api.download(release, cache, offline=False).read_bytes() == b"genuine"


ODD_CRD = b"kind: CustomResourceDefinition\nmetadata: {name: gateways.gateway.networking.k8s.io}\nspec: "


@pytest.mark.parametrize(
    "content",
    [b"", b"\xff\x00", b"a: [", b"- 1", b"metadata: 3", ODD_CRD + b"3", ODD_CRD + b"{versions: [3]}", None],
)
def test_a_file_without_the_crds_is_refused_by_name(tmp_path: Path, content: bytes | None) -> None:
    path = tmp_path / "crds.yaml"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(CommandError, match=r"cannot read the Gateway API's CRDs from .*crds\.yaml"):
        gateway_api.read(path)


async def test_a_download_trusts_the_authorities_of_the_system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def publish(_: web.BaseRequest) -> web.Response:
        return web.Response(body=b"genuine")

    authority = pki.Authority(tmp_path, "company")
    issued = authority.issue("server", addresses=["127.0.0.1"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.cert, issued.key)
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(transport, "_context", transport._context.__wrapped__)  # The cache would outlive this test.
    server = RawTestServer(publish)
    await server.start_server(ssl=context)
    async with server:
        release = gateway_api.Release("v9", str(server.make_url("/crds")), hashlib.sha256(b"genuine").hexdigest())
        with pytest.raises(gateway_api.UnavailableError, match="unknown authority"):
            await asyncio.to_thread(gateway_api.download, release, tmp_path, offline=False)
        monkeypatch.setattr(system_trust, "BUNDLES", (authority.cert,))
        cached = await asyncio.to_thread(gateway_api.download, release, tmp_path, offline=False)
    assert cached.read_bytes() == b"genuine"
