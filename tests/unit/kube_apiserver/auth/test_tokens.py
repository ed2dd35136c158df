"""Service-account tokens and the union of authenticators."""

import base64
import datetime
import re
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa

from harness.kube_api.verdicts.objects import signing_request
from kubette.apimachinery import timestamps
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kube_apiserver.auth import reviews
from kubette.kube_apiserver.auth.authenticators import TokenFile, Union, owner
from kubette.kube_apiserver.auth.interfaces import Credentials, Unauthorized
from kubette.kube_apiserver.auth.modes import UnionAuthorizer
from kubette.kube_apiserver.auth.service_account_tokens import ServiceAccountToken, TokenIssuer
from kubette.kube_apiserver.identity import Identity
from kubette.kube_controller_manager.certificates import requests
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting
from unit.kube_apiserver.auth.test_rbac import Objects

ISSUER = "https://kubernetes.default.svc.cluster.local"


def bearer(token: str) -> Credentials:
    return Credentials({"Authorization": f"Bearer {token}"})


def key_files(directory: Path) -> tuple[str, str]:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    private, public = directory / "sa.key", directory / "sa.pub"
    private.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
        )
    )
    public.write_bytes(
        key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    )
    return str(private), str(public)


def thing(kind: str, name: str, uid: str) -> dict[str, Any]:
    return {"kind": kind, "metadata": {"name": name, "namespace": "default", "uid": uid}}


async def test_a_bound_token_ends_with_its_pod(tmp_path: Path) -> None:
    private, public = key_files(tmp_path)
    objects = Objects(thing("ServiceAccount", "web", "u1"), thing("Pod", "web-0", "u2"))
    bound = {"pod": {"name": "web-0", "uid": "u2"}}
    token, _ = TokenIssuer(ISSUER, private).issue("default", objects.objects[0], [ISSUER], 600, bound)
    recogniser = ServiceAccountToken([ISSUER], [public], [ISSUER], objects)
    user = await recogniser.authenticate(bearer(token))
    assert user is not None
    assert user.name == "system:serviceaccount:default:web"
    assert "system:serviceaccounts:default" in user.groups
    assert user.extra["authentication.kubernetes.io/pod-name"] == ("web-0",)
    with pytest.raises(Unauthorized):
        await recogniser.authenticate_token(token, ["https://elsewhere"])
    objects.objects.pop()
    with pytest.raises(Unauthorized, match="service account token has been invalidated"):
        await recogniser.authenticate(bearer(token))


async def test_a_token_ends_a_minute_after_its_expiry_or_a_deletion_that_a_finalizer_holds(tmp_path: Path) -> None:
    private, public = key_files(tmp_path)
    account = thing("ServiceAccount", "web", "u1")
    pod = thing("Pod", "web-0", "u2")
    issuer = TokenIssuer(ISSUER, private)
    recogniser = ServiceAccountToken([ISSUER], [public], [ISSUER], Objects(account, pod))
    just_expired, _ = issuer.issue("default", account, [ISSUER], -1, {"pod": {"name": "web-0", "uid": "u2"}})
    for deleted, why in ((pod, "has been invalidated"), (account, "default/web has been deleted")):
        deleted["metadata"]["deletionTimestamp"] = timestamps.format_time(SYSTEM_CLOCK.wall() - 61)
        with pytest.raises(Unauthorized, match=why):
            await recogniser.authenticate(bearer(just_expired))
        deleted["metadata"]["deletionTimestamp"] = timestamps.format_time(SYSTEM_CLOCK.wall())
        assert await recogniser.authenticate(bearer(just_expired))

    claims = jwt.decode(just_expired, options={"verify_signature": False})
    key = Path(private).read_text()
    assert await recogniser.authenticate(bearer(jwt.encode(claims | {"aud": []}, key, "RS256")))
    with pytest.raises(Unauthorized, match="issued in the future"):
        await recogniser.authenticate(bearer(jwt.encode(claims | {"iat": claims["iat"] + 600}, key, "RS256")))


def test_the_approver_and_the_authenticator_both_take_the_last_common_name() -> None:
    request = signing_request("first", "last")
    assert requests.parse(request).common_name == "last"
    subject = x509.load_pem_x509_csr(requests.pem_of(request)).subject
    key = ed25519.Ed25519PrivateKey.generate()
    now = datetime.datetime.now(datetime.UTC)
    day = datetime.timedelta(days=1)
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1)
    certificate = builder.not_valid_before(now - day).not_valid_after(now + day).sign(key, None)
    user = owner(certificates.parse_pem(certificate.public_bytes(serialization.Encoding.PEM))[0])
    assert user is not None
    assert user.name == "last"


async def test_only_the_mounted_token_of_a_pod_outlasts_a_step_of_the_clock(tmp_path, monkeypatch):
    private, public = key_files(tmp_path)
    objects = Objects(thing("ServiceAccount", "web", "u1"), thing("Pod", "web-0", "u2"))
    issuer = TokenIssuer(ISSUER, private, [ISSUER])
    bound = {"pod": {"name": "web-0", "uid": "u2"}}
    mounted, _ = issuer.issue("default", objects.objects[0], [ISSUER], 3607, bound)
    requested, _ = issuer.issue("default", objects.objects[0], [ISSUER], 600, bound)
    recogniser = ServiceAccountToken([ISSUER], [public], [ISSUER], objects)
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(lead_s=1e8))
    assert await recogniser.authenticate(bearer(mounted))
    with pytest.raises(Unauthorized, match="has expired"):
        await recogniser.authenticate(bearer(requested))
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(skew_s=1e8))
    with pytest.raises(Unauthorized, match="has expired"):
        await recogniser.authenticate(bearer(mounted))


async def test_a_token_of_a_secret_lives_as_long_as_the_secret_holds_it(tmp_path: Path) -> None:
    private, public = key_files(tmp_path)
    part = "kubernetes.io/serviceaccount/"
    claims = {
        "iss": "kubernetes/serviceaccount",
        "sub": "system:serviceaccount:default:web",
        part + "namespace": "default",
    }
    claims |= {part + "secret.name": "held", part + "service-account.name": "web", part + "service-account.uid": "u1"}
    token = jwt.encode(claims, Path(private).read_bytes(), algorithm="RS256")
    secret = thing("Secret", "held", "u2") | {"data": {"token": base64.b64encode(token.encode()).decode()}}
    objects = Objects(thing("ServiceAccount", "web", "u1"), secret)
    recogniser = ServiceAccountToken([ISSUER], [public], [ISSUER], objects)
    written: list[dict[str, Any]] = []

    async def write(changed: dict[str, Any]) -> None:
        written.append(changed)

    recogniser.legacy.write = write
    user = await recogniser.authenticate(bearer(token))
    assert user is not None
    assert (user.name, user.uid) == ("system:serviceaccount:default:web", "u1")
    assert re.fullmatch(r"\d{4}-\d\d-\d\d", written[0]["metadata"]["labels"]["kubernetes.io/legacy-token-last-used"])
    assert recogniser.audiences_of(token, [ISSUER, "vault"]) == [ISSUER]
    with pytest.raises(Unauthorized):
        await recogniser.authenticate_token(token, ["vault"])

    async def refused_with(text: str) -> None:
        with pytest.raises(Unauthorized, match=text):
            await recogniser.authenticate(bearer(token))

    secret["metadata"]["labels"] = {"kubernetes.io/legacy-token-invalid-since": "2026-01-01"}
    await refused_with("the token in secret default/held for service account default/web has been marked invalid")
    secret["data"] = {"token": ""}
    await refused_with("Token does not match server's copy")
    objects.objects.pop()
    await refused_with("Token has been invalidated")
    assert (
        await ServiceAccountToken([ISSUER], [public], [ISSUER], objects, looks_up=False).authenticate(bearer(token))
        == user
    )


async def test_a_certificate_serves_as_the_public_key(tmp_path: Path) -> None:
    private, _ = key_files(tmp_path)
    key = serialization.load_pem_private_key(Path(private).read_bytes(), None)
    assert isinstance(key, rsa.RSAPrivateKey)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "service-accounts")])
    start = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
    builder = (
        x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key()).serial_number(1)
    )
    certificate = (
        builder.not_valid_before(start).not_valid_after(start + datetime.timedelta(days=1)).sign(key, hashes.SHA256())
    )
    (tmp_path / "sa.crt").write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    objects = Objects(thing("ServiceAccount", "web", "u1"))
    token, _ = TokenIssuer(ISSUER, private).issue("default", objects.objects[0], [ISSUER], 600, {})
    assert (
        await ServiceAccountToken([ISSUER], [str(tmp_path / "sa.crt")], [ISSUER], objects).authenticate(bearer(token))
        is not None
    )


@pytest.mark.slow
async def test_a_token_of_another_key_is_not_ours(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    (tmp_path / "b").mkdir()
    private, _ = key_files(tmp_path / "a")
    _, public = key_files(tmp_path / "b")
    objects = Objects(thing("ServiceAccount", "web", "u1"))
    token, _ = TokenIssuer(ISSUER, private).issue("default", objects.objects[0], [ISSUER], 600, {})
    assert await ServiceAccountToken([ISSUER], [public], [ISSUER], objects).authenticate(bearer(token)) is None


@pytest.mark.slow
async def test_every_key_of_a_file_counts_and_other_blocks_are_passed_over(tmp_path: Path) -> None:
    pairs = []
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
        pairs.append(key_files(tmp_path / name))
    other = b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
    (tmp_path / "both").write_bytes(other + b"".join(Path(public).read_bytes() for _, public in pairs))
    objects = Objects(thing("ServiceAccount", "web", "u1"))
    recogniser = ServiceAccountToken([ISSUER], [str(tmp_path / "both")], [ISSUER], objects)
    for private, _ in pairs:
        token, _ = TokenIssuer(ISSUER, private).issue("default", objects.objects[0], [ISSUER], 600, {})
        assert await recogniser.authenticate(bearer(token))


async def test_an_unknown_token_is_refused_and_no_token_is_anonymous(tmp_path: Path) -> None:
    path = tmp_path / "tokens.csv"
    path.write_text('secret,admin,1,"system:masters,ops"\n')
    union = Union([TokenFile(str(path))], anonymous=True)
    known = await union.authenticate(bearer("secret"))
    assert known is not None
    assert known.groups == ("system:masters", "ops", "system:authenticated")
    with pytest.raises(Unauthorized):
        await union.authenticate(bearer("guess"))
    anonymous = await union.authenticate(Credentials({}))
    assert anonymous is not None
    assert anonymous.name == "system:anonymous"
    assert await Union([], anonymous=False).authenticate(Credentials({})) is None


async def test_a_token_review_names_only_the_audiences_of_the_token(tmp_path: Path) -> None:
    private, public = key_files(tmp_path)
    objects = Objects(thing("ServiceAccount", "web", "u1"))
    tokens = ServiceAccountToken([ISSUER], [public], [ISSUER], objects)
    path = tmp_path / "tokens.csv"
    path.write_text("secret,admin,1\n")
    union = Union([TokenFile(str(path)), tokens], anonymous=True)
    identity = Identity(union, UnionAuthorizer([]), None, tokens, None, (ISSUER,))

    async def review(token: str, *audiences: str) -> dict[str, Any]:
        body = {"spec": {"token": token, "audiences": list(audiences)}}
        answer: dict[str, Any] = (await reviews.token_review(body, identity.authenticate_token, identity.audiences))[
            "status"
        ]
        return answer

    token, _ = TokenIssuer(ISSUER, private).issue("default", objects.objects[0], ["vault"], 600, {})
    found = await review(token, "vault", "elsewhere")
    assert found["authenticated"]
    assert found["audiences"] == ["vault"]
    assert "system:authenticated" in found["user"]["groups"]
    assert "authenticated" not in await review(token, "elsewhere")
    # A token without audiences is the API server's own.
    assert (await review("secret"))["audiences"] == [ISSUER]
    assert "authenticated" not in await review("secret", "vault")


def test_only_the_projected_token_of_a_pod_is_extended_and_only_where_that_is_asked_for(tmp_path: Path) -> None:
    private, _ = key_files(tmp_path)

    def life_s(extended: list[str], audience: str, asked_s: int) -> int:
        bound = {"pod": {"name": "web-0", "uid": "u2"}}
        token, told = TokenIssuer(ISSUER, private, extended).issue(
            "default", thing("ServiceAccount", "web", "u1"), [audience], asked_s, bound
        )
        claims = jwt.decode(token, options={"verify_signature": False})
        assert told == claims["iat"] + asked_s
        return int(claims["exp"] - claims["iat"])

    assert life_s([ISSUER], ISSUER, 3607) == 365 * 24 * 3600
    assert (life_s([], ISSUER, 3607), life_s([ISSUER], "vault", 3607), life_s([ISSUER], ISSUER, 3600)) == (
        3607,
        3607,
        3600,
    )
