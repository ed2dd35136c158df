"""The download of the Gateway API's CRDs, and the user's own file."""

import hashlib
from pathlib import Path

import pytest

from kubette.cluster.errors import CommandError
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
