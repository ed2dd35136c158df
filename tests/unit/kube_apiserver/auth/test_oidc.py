"""ID tokens in the whole server, with a provider on loopback."""

import contextlib
import json
from pathlib import Path

import jwt
import pytest

from harness.kube_api import api_in_process, auth_servers, extension_server
from harness.kube_api.auth_servers import Issuer, base64url
from harness.kube_api.extension_server import Raw
from harness.processes.eventually import eventually_async
from kubette.kube_apiserver.auth.interfaces import Unauthorized
from kubette.kube_apiserver.auth.oidc import id_token

EVERYONE = "system:authenticated"
BAD_SIGNATURE = "failed to verify id token signature"


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    with extension_server.running(tmp_path_factory.mktemp("provider")) as server:
        yield server


@pytest.fixture
def issuer(provider):
    return Issuer(provider, "login", "ES256")


@pytest.fixture
def flags(provider, issuer):
    return [
        f"--oidc-issuer-url={issuer.url}",
        f"--oidc-ca-file={provider.authority.cert}",
        "--oidc-client-id=cli",
        "--oidc-signing-algs=ES256",
        "--oidc-groups-claim=teams",
        "--oidc-groups-prefix=oidc:",
    ]


@pytest.fixture
def reviewing(tmp_path, issuer):
    """Starts a server, and yields a function that returns a token's user or the reason for its refusal."""

    @contextlib.asynccontextmanager
    async def start(*flags):
        async def review(token="", **claims):
            question = {"spec": {"token": token or issuer.token(**claims)}}
            status = (await api("POST", "/apis/authentication.k8s.io/v1/tokenreviews", question)).body["status"]
            return status.get("error") or status["user"]

        async with api_in_process.serving(tmp_path, flags) as api:
            await eventually_async(review, lambda outcome: "not initialized" not in outcome)
            yield review

    return start


async def test_claims_are_checked_and_name_the_user(reviewing, flags, issuer):
    async with reviewing(*flags, "--oidc-required-claim=org=shop") as review:
        assert await review(org="shop", teams=["web", "db"], jti="17") == {
            "username": f"{issuer.url}#ann",
            "groups": ["oidc:web", "oidc:db", EVERYONE],
            "extra": {"authentication.kubernetes.io/credential-id": ["JTI=17"]},
        }
        for claims, reason in (
            ({}, "required claim org not present"),
            ({"org": "bank"}, "Got = bank, want = shop"),
            ({"sub": None}, '"sub": claim not present'),
            ({"sub": 1}, "cannot unmarshal number"),
            ({"teams": [1]}, "cannot unmarshal array"),
            ({"aud": ["a", "b"]}, 'expected audience "cli" got ["a" "b"]'),
            ({"exp": "1600000000"}, "Token Expiry: 2020-09-13"),
            ({"exp": None}, "Token Expiry: 0001-01-01"),
            ({"exp": True}, "cannot unmarshal bool"),
        ):
            assert reason in await review(**claims)
        for name in (f"{issuer.url}/", 1):
            assert await review(iss=name) == "invalid bearer token"


def test_a_token_counts_from_a_minute_before_its_start_until_its_expiry():
    token = id_token.IdToken("", {"aud": "cli", "nbf": 100.0, "exp": 200.0})
    assert [id_token.check(token, ["cli"], now) for now in (40, 200)] == [200, 200]
    for now in (39, 201):
        with pytest.raises(Unauthorized):
            id_token.check(token, ["cli"], now)


@pytest.mark.parametrize(("flag", "name"), [("prefix=-", "ann"), ("prefix=a:", "a:ann"), ("claim=email", "ann@shop")])
async def test_flags_choose_the_name(reviewing, flags, flag, name):
    async with reviewing(*flags, f"--oidc-username-{flag}") as review:
        assert await review(email="ann@shop", jti=1) == {"username": name, "groups": [EVERYONE]}
        assert ("email_verified" in await review(email="a", email_verified="true")) == (flag == "claim=email")


async def test_only_the_providers_current_keys_count(reviewing, flags, issuer, provider):
    async with reviewing(*flags) as review:
        unused = issuer.token()
        payload = unused.split(".")[1]
        assert "unsupported algorithm" in await review(jwt.encode(issuer.claims(), None, "none"))
        assert "malformed jwt" in await review(f"{base64url(b'[]')}.{payload}.a")
        assert BAD_SIGNATURE in await review(key=auth_servers.new_key("ES256"))
        issuer.rotate()
        keys = [1, {"kty": "oct"}, {"kty": "EC"}, *provider.paths["/login/keys"](None)["keys"]]
        for response, reason in (
            (Raw(300, b"ouch"), "get keys failed 300"),
            (Raw(200, b"{"), "could not unmarshal"),
            (Raw(200, b"[]"), "not a JSON object"),
            ({}, "no list of keys"),
            (Raw(302, headers={"Location": "keys"}), "stopped after 10 redirects"),
        ):
            provider.paths["/login/keys"] = lambda _, response=response: response
            assert reason in await review()
        lasting = Raw(200, json.dumps({"keys": keys}).encode(), {"Cache-Control": "max-age=3600"})
        provider.paths["/login/keys"] = lambda _: lasting
        assert (await review())["groups"] == [EVERYONE]
        provider.paths["/login/keys"] = lambda _: Raw(500)
        assert BAD_SIGNATURE in await review(unused)


async def test_groups_may_come_from_another_endpoint(reviewing, flags, issuer, provider):
    def distributed(token, access_token="secret"):
        served = Raw(200, token.encode())
        provider.paths["/groups"] = lambda asked: (
            served if asked.headers["Authorization"] == "Bearer secret" else Raw(401)
        )
        source = {"endpoint": f"{provider.url}/groups", "access_token": access_token}
        return {"_claim_names": {"teams": "s"}, "_claim_sources": {"s": source}}

    good = Issuer(provider, "other", "ES256").token(teams="far")
    impostor = Issuer(provider, "impostor", "ES256", url=issuer.url)
    async with reviewing(*flags) as review:
        assert (await review(**distributed(good)))["groups"] == ["oidc:far", EVERYONE]
        assert (await review(**distributed(good), teams="near"))["groups"] == ["oidc:near", EVERYONE]
        assert (await review(_claim_names={"teams": "s"}, _claim_sources={"s": {}}))["groups"] == [EVERYONE]
        assert "source s missing" in await review(_claim_names={"teams": "s"})
        assert "401 Unauthorized" in await review(**distributed(good, "wrong"))
        for token, reason in (
            ("text", "malformed token"),
            (issuer.token(), "did not contain claim: teams"),
            (impostor.token(teams="a"), BAD_SIGNATURE),
            (impostor.token(iss=f"{provider.url}/impostor"), "issuer did not match"),
        ):
            assert reason in await review(**distributed(token))


async def test_expressions_must_give_strings(reviewing, issuer, provider, tmp_path):
    authority = Path(provider.authority.cert).read_text()
    authenticator = {
        "issuer": {"url": issuer.url, "audiences": ["cli"], "certificateAuthority": authority},
        "claimMappings": {name: {"expression": f"claims.{name}"} for name in ("username", "uid", "groups")},
    }
    head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration"}
    auth_servers.replace_file(tmp_path / "config", head | {"jwt": [authenticator]})
    good = {"username": "a", "uid": "b", "groups": ["c", ""]}
    async with reviewing(f"--authentication-config={tmp_path}/config") as review:
        assert await review(**good) == good | {"groups": ["c", EVERYONE]}
        assert "empty username" in await review(**good | {"username": ""})
        for name in good:
            assert "must return a string" in await review(**good | {name: 1})
