"""Who asks the kubelet, and for which right."""

import hashlib
from types import SimpleNamespace
from typing import Any

from aiohttp.test_utils import make_mocked_request

from kubette.kubelet.configuration.config import Config
from kubette.kubelet.serving.authorization import Gatekeeper, subresources, user_of_certificate
from kubette.stdx.clock import SYSTEM_CLOCK


def test_paths_map_to_subresources_by_release() -> None:
    assert subresources("/stats/summary", False) == ["stats"]
    assert subresources("/metrics/cadvisor", False) == ["metrics"]
    assert subresources("/containerLogs/a/b/c", True) == ["proxy"]
    assert subresources("/pods", False) == ["proxy"]
    assert subresources("/pods", True) == ["pods", "proxy"]


def test_a_certificate_names_its_user() -> None:
    user = user_of_certificate(
        {"subject": ((("organizationName", "system:masters"),), (("commonName", "kube-apiserver-kubelet-client"),))}
    )
    assert (user.name, user.groups) == ("kube-apiserver-kubelet-client", ("system:masters", "system:authenticated"))


class Reviewer:
    """An API server that takes a token for the user's scope, and allows only the users with these extras."""

    def __init__(self, extra: dict[str, list[str]]) -> None:
        self._extra = extra

    async def create(self, resource: object, namespace: str, review: Any) -> Any:
        spec = review["spec"]
        if "token" in spec:
            return {"status": {"authenticated": True, "user": {"username": "ann", "extra": {"scope": [spec["token"]]}}}}
        return {"status": {"allowed": spec.get("extra") == self._extra and spec["resourceAttributes"]["verb"] == "get"}}


def gatekeeper_for(extra: dict[str, list[str]]) -> Gatekeeper:
    config = Config(
        hostname="n", node_name="n", anonymous=False, webhook_authentication=True, authorization_mode="Webhook"
    )
    return Gatekeeper(config, Reviewer(extra), SYSTEM_CLOCK)


async def refusal(gatekeeper: Gatekeeper, method: str = "GET", token: str = "", **certificate: object) -> str:
    known = {"peercert": certificate, "ssl_object": SimpleNamespace(getpeercert=lambda _: b"DER")}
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


async def test_a_certificate_needs_a_name_and_ends_on_an_open_connection() -> None:
    fingerprint = hashlib.sha256(b"DER").hexdigest()
    gatekeeper = gatekeeper_for({"authentication.kubernetes.io/credential-id": [f"X509SHA256={fingerprint}"]})
    named = [[("commonName", "ann")]]
    assert await refusal(gatekeeper, subject=named, notAfter="Jan  1 00:00:00 2999 GMT") == ""
    assert await refusal(gatekeeper, subject=named, notAfter="Jan  1 00:00:00 2001 GMT") == "Unauthorized"
    assert await refusal(gatekeeper, subject=[], notAfter="Jan  1 00:00:00 2999 GMT") == "Unauthorized"
