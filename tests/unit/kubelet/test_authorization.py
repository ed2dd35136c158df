"""Who asks the kubelet, and for which right."""

import hashlib
import ssl
from types import SimpleNamespace
from typing import Any

from aiohttp.test_utils import make_mocked_request

from harness.tls import pki
from harness.tls.handshakes import shake_hands
from kubette.component_base.crypto import tls, tls_clients
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.serving.authorization import Gatekeeper, subresources
from kubette.stdx.clock import SYSTEM_CLOCK


def test_paths_map_to_subresources_by_release() -> None:
    assert subresources("/stats/summary", False) == ["stats"]
    assert subresources("/metrics/cadvisor", False) == ["metrics"]
    assert subresources("/containerLogs/a/b/c", True) == ["proxy"]
    assert subresources("/pods", False) == ["proxy"]
    assert subresources("/pods", True) == ["pods", "proxy"]


class Reviewer:
    """An API server that takes a token for the user's scope, and allows only the users with these extras."""

    def __init__(self, extra: dict[str, list[str]]) -> None:
        self._extra = extra

    async def create(self, resource: object, namespace: str, review: Any) -> Any:
        spec = review["spec"]
        if "token" in spec:
            return {"status": {"authenticated": True, "user": {"username": "ann", "extra": {"scope": [spec["token"]]}}}}
        return {"status": {"allowed": spec.get("extra") == self._extra and spec["resourceAttributes"]["verb"] == "get"}}


def gatekeeper_for(extra: dict[str, list[str]], **settings: Any) -> Gatekeeper:
    config = Config(
        hostname="n",
        node_name="n",
        anonymous=False,
        webhook_authentication=True,
        authorization_mode="Webhook",
        **settings,
    )
    return Gatekeeper(config, Reviewer(extra), SYSTEM_CLOCK)


async def refusal(gatekeeper: Gatekeeper, method: str = "GET", token: str = "", connection: object = None) -> str:
    known = {"ssl_object": connection}
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    request = make_mocked_request(method, "/stats", headers, transport=SimpleNamespace(get_extra_info=known.get))
    response = await gatekeeper.check(request)
    return "" if response is None else response.text


async def test_the_extras_of_a_token_decide_and_head_is_not_get() -> None:
    gatekeeper = gatekeeper_for({"scope": ["wide"]})
    assert await refusal(gatekeeper, token="wide") == ""
    assert (
        await refusal(gatekeeper, token="narrow")
        == "Forbidden (user=ann, verb=get, resource=nodes, subresource(s)=[stats])\n"
    )
    assert "verb=," in await refusal(gatekeeper, "HEAD", token="wide")


async def test_a_certificate_needs_a_name_and_ends_on_an_open_connection(tmp_path, monkeypatch) -> None:
    authority = pki.Authority(tmp_path, "ca")
    own = authority.issue("kubelet")
    server = tls.server_context(own.cert, own.key, authority.cert, kind=tls_clients.Context)

    def connected(issued):
        return shake_hands(tls.client_context("", issued.cert, issued.key, verify=False), server)[1]

    named = connected(authority.issue("ann", years=(2020, 2070)))
    fingerprint = hashlib.sha256(named.getpeercert(True)).hexdigest()
    extra = {"authentication.kubernetes.io/credential-id": [f"X509SHA256={fingerprint}"]}
    gatekeeper = gatekeeper_for(extra, client_ca_file=authority.cert)
    assert await refusal(gatekeeper, connection=named) == ""
    nameless = connected(authority.issue("", organization="system:masters"))
    assert await refusal(gatekeeper, connection=nameless) == "Unauthorized"
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "wall", lambda: ssl.cert_time_to_seconds("Jan 1 00:00:00 2071 GMT"))
    assert await refusal(gatekeeper, connection=named) == "Unauthorized"
