"""What recorded answers cannot show: kinds and plugins of releases after the judge's, and rules that read other
objects.
"""

import base64
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import pytest_asyncio
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding

from harness.kube_api import api_in_process, specimens
from harness.kube_api.api_in_process import Answer, Api
from kubette.api.kinds import KINDS
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.merge_patch import merge_patch
from kubette.kube_apiserver.kinds.lookup import strategy_for
from kubette.kube_apiserver.kinds.strategy import Strategy

pytestmark = pytest.mark.asyncio(loop_scope="module")

OF = {one.kind.kind: one for one in specimens.load(NEWEST_MINOR).values()}
ANCHOR = OF["ClusterTrustBundle"].obj["spec"]["trustBundle"]
MERGE = "application/merge-patch+json"
BEGIN, NOON, END = "2026-01-01T00:00:00Z", "2026-01-01T12:00:00Z", "2026-01-02T00:00:00Z"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path_factory.mktemp("api")) as server:
        yield server


async def create(api: Api, kind: str, change: dict[str, Any], **headers: str) -> Answer:
    return await api("POST", OF[kind].collection, merge_patch(OF[kind].obj, change), **headers)


async def user_who_may(api: Api, name: str, *rules: tuple[str, str]) -> dict[str, str]:
    """The header of one who has these verbs on these resources."""
    granted = [{"apiGroups": ["*"], "verbs": [verb], "resources": [resource]} for verb, resource in rules]
    await create(api, "ClusterRole", {"metadata": {"name": name}, "rules": granted})
    await create(
        api,
        "ClusterRoleBinding",
        {"metadata": {"name": name}, "roleRef": {"name": name}, "subjects": [{"kind": "User", "name": name}]},
    )
    for kind in ("ClusterRole", "ClusterRoleBinding"):
        await api("GET", OF[kind].collection)  # a consistent read: the authorizer's cache has them now
    return {"Impersonate-User": name}


def conditions(*types: str) -> dict[str, Any]:
    return {
        "conditions": [
            {"type": one, "status": "True", "reason": one, "message": "", "lastTransitionTime": BEGIN} for one in types
        ]
    }


def leaf(key: Any = None, begin: str = BEGIN, end: str = END) -> str:
    """A certificate, of no CA, for this key or that of the smallest request."""
    key = (
        key
        or x509.load_der_x509_csr(
            base64.b64decode(OF["PodCertificateRequest"].obj["spec"]["stubPKCS10Request"])
        ).public_key()
    )
    name = x509.Name.from_rfc4514_string("CN=a")
    builder = (
        x509.CertificateBuilder(name, name, key, 1)
        .not_valid_before(datetime.fromisoformat(begin))
        .not_valid_after(datetime.fromisoformat(end))
    )
    return builder.sign(ed25519.Ed25519PrivateKey.generate(), None).public_bytes(Encoding.PEM).decode()


async def test_every_stored_kind_has_its_file() -> None:
    assert [kind.kind for kind in KINDS if kind.stored and type(strategy_for(kind)) is Strategy] == [], (
        "give the kind a strategy in components/kubette/kube_apiserver/kinds/"
    )


@pytest.mark.parametrize(
    ("kind", "spec", "why"),
    [
        ("ClusterTrustBundle", {"trustBundle": "text"}, "at least one trust anchor must be provided"),
        ("ClusterTrustBundle", {"trustBundle": ANCHOR * 2}, "duplicate trust anchor (indices [0 1])"),
        ("ClusterTrustBundle", {"trustBundle": ANCHOR + leaf()}, "entry 1 does not have the CA bit set"),
        ("ClusterTrustBundle", {"signerName": "example.com/a"}, "must be named with prefix example.com:a:"),
        ("ClusterTrustBundle", {"trustBundle": ANCHOR.replace("CERTIFICATE", "KEY")}, "has bad block type: KEY"),
        ("ClusterTrustBundle", {"trustBundle": ANCHOR.replace("MIHZ", "AAAA")}, "does not parse as X.509"),
        ("PodCertificateRequest", {"stubPKCS10Request": "AAAA"}, "must be a valid PKCS#10 CSR"),
        ("PodCertificateRequest", {"maxExpirationSeconds": 60}, "must be in the range [3600, 7862400]"),
        ("DeviceTaintRule", {"taint": {"effect": None}}, "spec.taint.effect: Required value"),
        ("ResourceSlice", {"devices": [{"name": "a", "allNodes": True}]}, "is set to true in the ResourceSlice spec"),
        ("StorageVersionMigration", {"resource": None}, "resource is required to be set"),
        ("PodCertificateRequest", {"unverifiedUserAnnotations": {"a": ""}}, 'key (such as "acme.io/foo")'),
    ],
)
async def test_a_wrong_spec_is_refused(api: Api, kind: str, spec: dict[str, Any], why: str) -> None:
    assert (await create(api, kind, {"spec": spec})).body["message"].endswith(why)


async def test_a_signers_bundle_takes_the_right_to_attest(api: Api) -> None:
    bundle, making = (
        {"metadata": {"name": "example.com:a:1"}, "spec": {"signerName": "example.com/a"}},
        ("create", "clustertrustbundles"),
    )
    refused = await create(api, "ClusterTrustBundle", bundle, **await user_who_may(api, "maker", making))
    assert refused.body["message"].endswith('user not permitted to attest for signerName "example.com/a"')
    assert (
        await create(
            api, "ClusterTrustBundle", bundle, **await user_who_may(api, "attester", making, ("attest", "signers"))
        )
    ).status == 201


async def test_a_pods_certificate_is_issued_once_by_its_signer_for_its_key(api: Api) -> None:
    await OF["PodCertificateRequest"].store(api)
    backdated = conditions("Issued") | {
        "certificateChain": leaf(),
        "notBefore": BEGIN,
        "beginRefreshAt": NOON,
        "notAfter": END,
    }
    now = datetime.now(UTC)
    begin, refresh, end = [f"{now + timedelta(minutes=minutes):%Y-%m-%dT%H:%M:%SZ}" for minutes in (0, 10, 60)]
    chain = leaf(None, begin, end)
    issued = backdated | {"certificateChain": chain, "notBefore": begin, "beginRefreshAt": refresh, "notAfter": end}

    async def refusal(status: dict[str, Any], **headers: str) -> str:
        return (
            await api(
                "PATCH", f"{OF['PodCertificateRequest'].path}/status", {"status": status}, content_type=MERGE, **headers
            )
        ).body.get("message", "")

    assert "not issued to the requested public key" in await refusal(
        issued | {"certificateChain": leaf(ed25519.Ed25519PrivateKey.generate().public_key())}
    )
    assert "at least 10 minutes before status.notAfter" in await refusal(issued | {"beginRefreshAt": end})
    assert "within 5 minutes" in await refusal(backdated)
    damaged = chain + ANCHOR.replace("MIHZ", "AAAA")
    assert "intermediate certificate does not parse" in await refusal(issued | {"certificateChain": damaged})
    assert 'not permitted to "sign"' in await refusal(
        issued, **await user_who_may(api, "writer", ("patch", "podcertificaterequests/status"))
    )
    assert "immutable unless transitioning" in await refusal({"notBefore": BEGIN})
    assert "must be empty when denying" in await refusal(issued | conditions("Denied"))
    assert "chain must contain" in await refusal(issued | {"certificateChain": "text"})
    assert await refusal(issued) == ""
    assert "immutable after" in await refusal(conditions("Denied"))


async def test_a_taint_gets_a_new_time_only_with_a_new_effect(api: Api) -> None:
    await create(api, "DeviceTaintRule", {"spec": {"taint": {"timeAdded": BEGIN}}})

    async def time_after(**taint: str) -> str:
        answer = await OF["DeviceTaintRule"].ask(api, "merge", {"spec": {"taint": taint}})
        assert answer.body["metadata"]["generation"] == 2
        return answer.body["spec"]["taint"]["timeAdded"]

    assert await time_after(value="b") == BEGIN
    assert await time_after(effect="NoExecute", timeAdded=NOON) == NOON
    assert await time_after(effect="NoExecute") != BEGIN


@pytest.mark.parametrize(
    ("cidr", "why"),
    [
        ("10.0.0.0/8", ""),
        ("10.0.0.0/08", "must not have leading 0s in IP or prefix length"),
        ("010.0.0.0/8", "must not have leading 0s in IP or prefix length"),
        ("::ffff:10.0.0.0/104", "must not have an IPv4-mapped IPv6 address"),
    ],
)
async def test_an_ambiguous_cidr_is_refused(api: Api, cidr: str, why: str) -> None:
    policy = OF["NetworkPolicy"].obj | {"spec": {"egress": [{"to": [{"ipBlock": {"cidr": cidr}}]}]}}
    answer = await OF["NetworkPolicy"].ask(api, "create", policy)
    assert answer.body.get("message", "").rpartition(": ")[2] == why


async def test_an_init_container_and_the_pod_itself_are_resized_within_the_rules(api: Api) -> None:
    def initializing(**requests: str) -> dict[str, Any]:
        return {"initContainers": [{"name": "i", "image": "a", "resources": {"requests": requests}}]}

    async def refusal(spec: dict[str, Any]) -> str:
        path = f"{OF['Pod'].collection}/b/resize?dryRun=All"
        return (await api("PATCH", path, {"spec": spec}, content_type=MERGE)).body.get("message", "")

    spec = initializing(cpu="1") | {"resources": {"requests": {"cpu": "2"}}}
    await create(api, "Pod", {"metadata": {"name": "b"}, "spec": spec})
    assert await refusal(initializing(cpu="2")) == ""
    assert "only cpu and memory" in await refusal(initializing(cpu="1", **{"ephemeral-storage": "1"}))
    assert await refusal({"resources": {"requests": {"cpu": "3"}}}) == ""
    assert await refusal({"resources": None}) == ""  # The pod keeps what it has.


async def test_a_migration_has_one_end(api: Api) -> None:
    await OF["StorageVersionMigration"].store(api)
    answers = [
        await OF["StorageVersionMigration"].ask(api, "status", {"status": conditions("Succeeded", *more)})
        for more in ([], ["Failed"], ["Running"])
    ]
    assert [answer.status for answer in answers] == [200, 422, 200]


async def test_a_resize_must_fit_the_node_and_remove_nothing(api: Api) -> None:
    def asking(**requests: str) -> dict[str, Any]:
        return {
            "spec": {
                "nodeName": "a",
                "containers": [{"name": "a", "image": "nginx", "resources": {"requests": requests}}],
            }
        }

    await create(api, "Node", {"status": {"capacity": {"cpu": "2", "memory": "1Gi"}}})
    await create(api, "Pod", asking(cpu="1"))
    assert (await OF["Pod"].ask(api, "resize", asking(cpu="2"))).status == 200
    assert (
        (await OF["Pod"].ask(api, "resize", asking(cpu="3")))
        .body["message"]
        .endswith("cpu, requested: 3000, allocatable: 2000")
    )
    assert (
        (await OF["Pod"].ask(api, "resize", asking(memory="1Mi")))
        .body["message"]
        .endswith("resource requests cannot be removed")
    )


async def test_a_label_of_the_namespace_allows_admin_access_to_devices(api: Api) -> None:
    await create(api, "Namespace", {"metadata": {"labels": {"resource.kubernetes.io/admin-access": "true"}}})
    claim = OF["ResourceClaim"].obj | {
        "spec": {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "a", "adminAccess": True}}]}}
    }
    answers = [
        await api("POST", f"/apis/resource.k8s.io/v1/namespaces/{name}/resourceclaims", claim)
        for name in ("default", "a")
    ]
    assert [answer.status for answer in answers] == [422, 201]


@pytest.mark.parametrize(("method", "name", "form"), [("POST", "", "yaml"), ("PATCH", "/a", "apply-patch+yaml")])
async def test_field_validation_decides_about_a_repeated_key_of_yaml(
    api: Api, method: str, name: str, form: str
) -> None:
    text, told = (
        b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  a: b\n  a: c\n",
        'line 6: key "a" already set in map',
    )
    path = f"{OF['ConfigMap'].collection}{name}?dryRun=All&fieldManager=a&fieldValidation="
    strict, warned, silent = [
        await api(method, path + how, text, content_type=f"application/{form}") for how in ("Strict", "Warn", "Ignore")
    ]
    assert (strict.status, strict.body["message"][-len(told) :]) == (400, told)
    assert [(one.body["data"], one.warnings) for one in (warned, silent)] == [({"a": "c"}, [told]), ({"a": "c"}, [])]


@pytest.mark.parametrize(
    ("source", "why"),
    [
        ({"keyPath": "a", "certificateChainPath": "b", "maxExpirationSeconds": 3600}, ""),
        ({"keyPath": "a", "maxExpirationSeconds": 7862400}, ""),
        ({"keyPath": "a", "maxExpirationSeconds": 7862401}, "must be <= 7862400"),
        ({"keyPath": "a", "certificateChainPath": "a"}, "conflicting duplicate paths"),
        ({}, "specify at least one of"),
        ({"keyPath": "a", "userAnnotations": {"a.test/b/c": ""}}, "userAnnotations: Invalid value"),
    ],
)
async def test_a_projected_certificate_needs_a_file_and_a_limited_life(
    api: Api, source: dict[str, Any], why: str
) -> None:
    certificate = {"signerName": "example.com/a", "keyType": "ED25519"} | source
    volume = {"name": "v", "projected": {"sources": [{"podCertificate": certificate}]}}
    template = merge_patch(OF["PodTemplate"].obj, {"template": {"spec": {"volumes": [volume]}}})
    answer = await OF["PodTemplate"].ask(api, "create", template)
    assert answer.status == (422 if why else 201)
    assert why in answer.body.get("message", "")
