"""Whom the API server believes, and what it lets them do."""

import base64
import hmac
import json
import ssl
import subprocess
import time
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.kube_api.guarded import CORE, ISSUER, MERGE, RBAC, Guarded, acting_as
from harness.processes.eventually import eventually
from harness.tls import pki
from kubette.apimachinery.objects import Object

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl")]

CSRS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
RBAC_GROUP = {"apiGroups": ["rbac.authorization.k8s.io"]}
MIRROR = {"kubernetes.io/config.mirror": "hash"}


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def pod(name: str, **spec: Any) -> Object:
    return named(name, spec={"containers": [{"name": "c", "image": "x"}], **spec})


def url_safe(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


# Authentication


def test_who_has_no_credentials_gets_health_and_version_alone(api: Guarded) -> None:
    assert [
        api("GET", path, token="").status for path in ("/livez", "/version", f"{CORE}/pods", "/api", "/metrics")
    ] == [200, 200, 403, 403, 403]
    assert "system:anonymous" in api("GET", f"{CORE}/pods", token="").body["message"]


@pytest.mark.parametrize(
    "token",
    ["wrong", "admintoke", "admintokenn", "x" * 60_000, "tökén", "a.b.c", "..", "é.é.é"],
    ids=lambda token: token[:12],
)
def test_a_wrong_token_is_refused_even_where_anonymous_is_served(api: Guarded, token: str) -> None:
    assert api("GET", "/version", token=token).status == 401


@pytest.mark.parametrize("encoded", ["a", "!!!", url_safe(b"\xff\xfe"), url_safe(b"wrong")])
def test_a_wrong_token_as_a_subprotocol_is_refused(api: Guarded, encoded: str) -> None:
    offered = ("Sec-WebSocket-Protocol", f"base64url.bearer.authorization.k8s.io.{encoded}, binary.k8s.io")
    assert (
        api("GET", "/version", token="", headers=[offered, ("Connection", "Upgrade"), ("Upgrade", "websocket")]).status
        == 401
    )


def test_many_wrong_tokens_lock_nobody_out(api: Guarded) -> None:
    assert {api.name_of(token=f"wrong-{number}") for number in range(30)} == {401}
    assert api.name_of(token="usertoken") == "user"


def test_a_certificate_counts_only_in_its_time_for_its_purpose_and_from_its_authority(
    api: Guarded, tmp_path: Path
) -> None:
    def code(issued: pki.Issued) -> int:
        try:
            return api("GET", "/version", token="", certificate=issued).status
        except (ssl.SSLError, ConnectionError):  # refused in the handshake
            return 401

    assert api.name_of(certificate=api.clients.issue("ann")) == "ann"
    namesake = pki.Authority(tmp_path, "kubernetes")
    wrong = {
        "expired": api.clients.issue("ann", years=(2020, 2021)),
        "not yet valid": api.clients.issue("ann", years=(2098, 2099)),
        "for servers": api.clients.issue("ann", usage=x509.ExtendedKeyUsageOID.SERVER_AUTH),
        "of etcd": pki.Authority(tmp_path, "etcd").issue("ann", organization="system:masters"),
        "of a namesake": namesake.issue("ann", organization="system:masters"),
        "self-signed": pki.Issued(namesake.cert, namesake.key, 0),
        "of the front proxy": api.proxies.issue("ann", organization="system:masters"),
        "the front proxy, for nobody": api.proxies.issue("front-proxy-client"),
    }
    assert {what: code(issued) for what, issued in wrong.items()} == dict.fromkeys(wrong, 401)


def test_a_certificate_that_does_not_count_leaves_a_good_token_its_say(api: Guarded) -> None:
    for issued in (api.clients.issue("ann", years=(2020, 2021)), api.proxies.issue("ann")):
        assert api.name_of(certificate=issued, token="usertoken") == "user"


def test_only_the_front_proxy_names_users_in_headers(api: Guarded) -> None:
    headers = [("X-Remote-User", "root"), ("X-Remote-Group", "system:masters")]
    assert api.name_of(certificate=api.proxies.issue("front-proxy-client"), headers=headers) == "root"
    assert api.name_of(certificate=api.clients.issue("front-proxy-client"), headers=headers) == "front-proxy-client"
    assert api.name_of(token="usertoken", headers=headers) == "user"
    assert api.name_of(certificate=api.proxies.issue("another"), headers=headers) == 401
    assert api("GET", f"{CORE}/secrets", token="", headers=headers).status == 403


def test_the_handshake_names_the_authorities_of_clients_and_proxies(api: Guarded) -> None:
    argv = ["openssl", "s_client", "-connect", f"127.0.0.1:{api.port}", "-nameopt", "RFC2253"]
    output = subprocess.run(argv, input="", capture_output=True, text=True, check=False, timeout=120).stdout
    _, _, rest = output.partition("Acceptable client certificate CA names\n")
    authorities = [x509.load_pem_x509_certificate(Path(one.cert).read_bytes()) for one in (api.clients, api.proxies)]
    assert set(rest.splitlines()[:2]) == {one.subject.rfc4514_string() for one in authorities}


def test_only_the_cipher_suites_of_the_flag_are_spoken(api: Guarded) -> None:
    with api.connection(ciphers="ECDHE+AES128+AESGCM") as connection:
        assert connection.version() == "TLSv1.2"
    with pytest.raises((ssl.SSLError, ConnectionError)), api.connection(ciphers="ECDHE+AES256"):
        pass


def test_a_token_of_an_account_counts_only_as_it_was_signed(api: Guarded) -> None:
    good = api.create(f"{CORE}/serviceaccounts/default/token", {"spec": {}})["status"]["token"]
    claims, now = jwt.decode(good, options={"verify_signature": False}), int(time.time())
    key = serialization.load_pem_private_key((api.server.directory / "sa.key").read_bytes(), None)
    public = key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)

    def signed(changes: Object, kid: str = jwt.get_unverified_header(good)["kid"]) -> str:
        return jwt.encode(claims | changes, key, "RS256", {"kid": kid})  # type: ignore[arg-type]

    def unsigned(algorithm: str) -> str:
        return f"{url_safe(json.dumps({'alg': algorithm}).encode())}.{good.split('.')[1]}"

    assert api.name_of(token=signed({})) == "system:serviceaccount:default:default"
    wrong = {
        "no algorithm": unsigned("none") + ".",
        "the public key as a secret": (
            f"{unsigned('HS256')}.{url_safe(hmac.digest(public, unsigned('HS256').encode(), 'sha256'))}"
        ),
        "another key's id": signed({}, "unknown"),
        "issuer": signed({"iss": f"{ISSUER}.example"}),
        "audience": signed({"aud": ["vault"]}),
        "an audience that contains ours": signed({"aud": f"{ISSUER}.example"}),
        "expired": signed({"exp": now - 3600}),
        "not yet": signed({"nbf": now + 3000}),
        "of no account": signed({"kubernetes.io": {}}),
        "a changed signature": good[:-20] + ("A" if good[-20] != "A" else "B") + good[-19:],
    }
    assert {what: api.name_of(token=token) for what, token in wrong.items()} == dict.fromkeys(wrong, 401)


@pytest.mark.parametrize("gone", ["pods", "serviceaccounts"])
def test_a_namesake_of_what_a_token_was_bound_to_does_not_revive_it(api: Guarded, gone: str) -> None:
    name = f"bound-{gone}"
    objects = {"serviceaccounts": named(name), "pods": pod(name, serviceAccountName=name)}
    for resource, obj in objects.items():
        api.create(f"{CORE}/{resource}", obj)
    request = {"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": name}}}
    token = api.create(f"{CORE}/serviceaccounts/{name}/token", request)["status"]["token"]
    assert api.name_of(token=token) == f"system:serviceaccount:default:{name}"
    api("DELETE", f"{CORE}/{gone}/{name}")
    api.create(f"{CORE}/{gone}", objects[gone])
    eventually(lambda: api.name_of(token=token) == 401, timeout_s=30)  # upstream remembers a token for ten seconds


@pytest.mark.parametrize(("seconds", "code"), [(0, 422), (60, 422), (600, 201), (2**32 + 1, 422)])
def test_a_token_lives_for_ten_minutes_at_least_and_not_for_ever(api: Guarded, seconds: int, code: int) -> None:
    assert api("POST", f"{CORE}/serviceaccounts/default/token", {"spec": {"expirationSeconds": seconds}}).status == code


def test_each_part_of_an_impersonation_needs_its_right(api: Guarded) -> None:
    api.grant("deputy", {"verbs": ["impersonate"], "resources": ["users"], "resourceNames": ["ann"]})
    deputy = api.clients.issue("deputy")
    assert api.name_of(certificate=deputy, headers=acting_as("ann")) == "ann"
    for more in (
        acting_as("bob"),
        acting_as("ann", "system:masters"),
        [*acting_as("ann"), ("Impersonate-Uid", "1")],
        [*acting_as("ann"), ("Impersonate-Extra-%zz%2f..", "x")],
    ):
        assert api.name_of(certificate=deputy, headers=more) == 403, more
    assert api.name_of(certificate=deputy, headers=[("Impersonate-Group", "system:masters")]) in api.refusing(400)


def bootstrap_token(
    api: Guarded, token_id: str, namespace: str = "kube-system", secret: str = "0123456789abcdef", **more: str
) -> str:
    data = {"token-id": token_id, "token-secret": secret, "usage-bootstrap-authentication": "true"}
    data |= {name.replace("_", "-"): value for name, value in more.items()}
    api.create(
        f"/api/v1/namespaces/{namespace}/secrets",
        named(f"bootstrap-token-{token_id}", type="bootstrap.kubernetes.io/token", stringData=data),
    )
    return f"{token_id}.{secret}"


def test_a_bootstrap_token_counts_only_as_the_rules_have_it(api: Guarded) -> None:
    wrong = {
        "upper case": bootstrap_token(api, "wrong1", secret="0123456789ABCDEF"),
        "expired": bootstrap_token(api, "wrong2", expiration="2020-01-01T00:00:00Z"),
        "an end without a zone": bootstrap_token(api, "wrong3", expiration="2099-01-01T00:00:00"),
        "not for authentication": bootstrap_token(api, "wrong4", usage_bootstrap_authentication="True"),
        "elsewhere": bootstrap_token(api, "wrong5", "default"),
        "another group": bootstrap_token(api, "wrong6", auth_extra_groups="system:bootstrappers:a,system:masters"),
        "another secret": "good00.fedcba9876543210",
        "no ASCII": "good00.é123456789abcdef",
    }
    good = bootstrap_token(api, "good00", auth_extra_groups="system:bootstrappers:kubeadm:default-node-token")
    eventually(lambda: api.name_of(token=good) == "system:bootstrap:good00")
    assert {what: api.name_of(token=token) for what, token in wrong.items()} == dict.fromkeys(wrong, 401)


# Authorization and admission


def test_nobody_writes_a_role_that_is_more_than_his_own(api: Guarded) -> None:
    roles, pods = f"{RBAC}/namespaces/default/roles", {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}
    author = api.grant("author", {**RBAC_GROUP, "verbs": ["create", "patch"], "resources": ["roles"]}, pods)
    api.create(roles, named("modest", rules=[pods]), headers=author)
    for more in (
        {"verbs": ["delete"]},
        {"verbs": ["*"]},
        {"resources": ["*"]},
        {"resources": ["pods/exec"]},
        {"apiGroups": ["*"]},
    ):
        assert api("POST", roles, named("greedy", rules=[pods | more]), headers=author).status == 403
        assert (
            api("PATCH", f"{roles}/modest", {"rules": [pods | more]}, headers=author, content_type=MERGE).status == 403
        )
    assert api("GET", f"{roles}/modest").body["rules"] == [pods]
    trusted = api.grant("trusted", {**RBAC_GROUP, "verbs": ["create", "escalate"], "resources": ["roles"]})
    api.create(roles, named("greedy", rules=[pods | {"verbs": ["*"]}]), headers=trusted)


def test_a_stronger_role_is_bound_only_by_who_may_bind_it_and_a_binding_keeps_its_role(api: Guarded) -> None:
    bindings = f"{RBAC}/namespaces/default/rolebindings"
    binder = api.grant(
        "binder",
        {**RBAC_GROUP, "verbs": ["create"], "resources": ["rolebindings"]},
        {**RBAC_GROUP, "verbs": ["bind"], "resources": ["clusterroles"], "resourceNames": ["system:node"]},
    )
    assert (
        api(
            "POST", bindings, named("b", roleRef={"kind": "ClusterRole", "name": "cluster-admin"}), headers=binder
        ).status
        == 403
    )
    api.create(bindings, named("b", roleRef={"kind": "ClusterRole", "name": "system:node"}), headers=binder)
    assert api("PATCH", f"{bindings}/b", {"roleRef": {"name": "cluster-admin"}}, content_type=MERGE).status == 422


def test_a_role_in_a_namespace_reaches_nothing_of_the_cluster(api: Guarded) -> None:
    tenant = api.grant("tenant", {"apiGroups": ["*"], "verbs": ["*"], "resources": ["*"]}, namespace="default")
    names = {"plural": "moons", "kind": "Moon"}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object"}},
        "subresources": {"status": {}},
    }
    definition = named(
        "moons.example.com", spec={"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]}
    )
    api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    eventually(
        lambda: (
            api("POST", "/apis/example.com/v1/moons", named("far", apiVersion="example.com/v1", kind="Moon")).status
            == 201
        )
    )
    api.create("/api/v1/nodes", named("far"))
    for place in (f"{CORE}/nodes", "/apis/example.com/v1/namespaces/default/moons"):
        for method, tail in (
            ("GET", ""),
            ("GET", "/far"),
            ("DELETE", "/far"),
            ("GET", "/far/status"),
            ("PATCH", "/far/status"),
        ):
            answer = api(method, place + tail, {} if method == "PATCH" else None, headers=tenant, content_type=MERGE)
            assert answer.status == 404, (method, place + tail)
    assert api("GET", f"{CORE}/nodes/far/proxy/pods", headers=tenant).status == 404
    assert api("GET", "/api/v1/serviceaccounts/default").status == 404
    assert api("GET", "/api/v1/pods/web/status").status == 404


def test_a_right_on_an_object_is_none_on_its_subresources(api: Guarded) -> None:
    keeper = api.grant("keeper", {"verbs": ["*"], "resources": ["pods", "nodes", "serviceaccounts"]})
    for path in (f"{CORE}/pods/p/exec", f"{CORE}/pods/p/log", "/api/v1/nodes/n/proxy/pods"):
        assert api("GET", path, headers=keeper).status == 403
    assert api("POST", f"{CORE}/serviceaccounts/default/token", {"spec": {}}, headers=keeper).status == 403


def test_a_right_on_one_secret_shows_no_other(api: Guarded) -> None:
    for name in ("mine", "theirs"):
        api.create(f"{CORE}/secrets", named(name))
    getter = api.grant("getter", {"verbs": ["get"], "resources": ["secrets"], "resourceNames": ["mine"]})
    lister = api.grant("lister", {"verbs": ["list"], "resources": ["secrets"], "resourceNames": ["mine"]})
    for query in ("", "fieldSelector=metadata.name=mine", "watch=1&fieldSelector=metadata.name=mine"):
        assert api("GET", f"{CORE}/secrets?{query}", headers=getter).status == 403
    for selector in (
        "metadata.name=mine",
        "metadata.name!=mine",
        "metadata.name=mine,metadata.name=theirs",
        "metadata.name=mine&fieldSelector=",
    ):
        answer = api("GET", f"{CORE}/secrets?fieldSelector={selector}", headers=lister)
        assert answer.status == 403 or {one["metadata"]["name"] for one in answer.body["items"]} <= {"mine"}, selector


@pytest.fixture(scope="module")
def node(guarded_server: Guarded) -> list[tuple[str, str]]:
    """How the kubelet of `a` speaks. It and `b` have a pod each, with a Secret."""
    api = guarded_server
    for name in ("a", "b"):
        api.create("/api/v1/nodes", named(name))
        api.create(LEASES, named(name))
        api.create(f"{CORE}/secrets", named(f"of-{name}"))
        api.create(
            f"{CORE}/pods",
            pod(f"on-{name}", nodeName=name, volumes=[{"name": "v", "secret": {"secretName": f"of-{name}"}}]),
        )
    kubelet = acting_as("system:node:a", "system:nodes")
    eventually(lambda: api("GET", f"{CORE}/secrets/of-a", headers=kubelet).status == 200)
    return kubelet


OWNER = {"apiVersion": "v1", "kind": "Node", "name": "b", "uid": "1"}


@pytest.mark.parametrize(
    ("path", "patch", "code"),
    [
        ("/api/v1/nodes/a", {"metadata": {"labels": {"disk": "fast"}}}, 200),
        ("/api/v1/nodes/b", {"metadata": {"labels": {"disk": "fast"}}}, 403),
        ("/api/v1/nodes/b/status", {"status": {"phase": "Running"}}, 403),
        ("/api/v1/nodes/a", {"spec": {"taints": None}}, 403),
        ("/api/v1/nodes/a", {"metadata": {"labels": {"node-restriction.kubernetes.io/safe": "yes"}}}, 403),
        ("/api/v1/nodes/a/status", {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}, 403),
        ("/api/v1/nodes/a", {"metadata": {"ownerReferences": [OWNER]}}, 403),
        (f"{CORE}/pods/on-a/status", {"status": {"message": "fine"}}, 200),
        (f"{CORE}/pods/on-b/status", {"status": {"message": "fine"}}, 403),
        (f"{CORE}/pods/on-a/status", {"metadata": {"labels": {"app": "bank"}}}, 403),
        (f"{LEASES}/a", {"spec": {"holderIdentity": "a"}}, 200),
        (f"{LEASES}/b", {"spec": {"holderIdentity": "a"}}, 403),
    ],
)
def test_a_kubelet_changes_only_what_is_its_own(
    api: Guarded, node: list[tuple[str, str]], path: str, patch: Object, code: int
) -> None:
    assert api("PATCH", path, patch, headers=node, content_type=MERGE).status == code


def test_a_kubelet_creates_only_mirror_pods_of_its_own_that_refer_to_nothing(
    api: Guarded, node: list[tuple[str, str]]
) -> None:
    owner = OWNER | {"name": "a", "uid": api("GET", "/api/v1/nodes/a").body["metadata"]["uid"], "controller": True}

    def code(annotations: Object = MIRROR, **spec: Any) -> int:
        made = pod("mirror", **{"nodeName": "a", **spec})
        made["metadata"] |= {"annotations": annotations, "ownerReferences": [owner]}
        return api("POST", f"{CORE}/pods?dryRun=All", made, headers=node).status

    assert code() == 201
    sources = [
        {"secret": {"secretName": "of-b"}},
        {"configMap": {"name": "x"}},
        {"persistentVolumeClaim": {"claimName": "x"}},
    ]
    assert [code(volumes=[{"name": "v", **source}]) for source in sources] == [403] * 3
    assert [
        code({}),
        code(nodeName="b"),
        code(serviceAccountName="default"),
        code(imagePullSecrets=[{"name": "of-b"}]),
    ] == [403] * 4


def test_a_kubelet_gets_secrets_and_tokens_of_its_own_pods_alone(api: Guarded, node: list[tuple[str, str]]) -> None:
    def token_for(name: str, has_uid: bool = True) -> int:
        uid = {"uid": api("GET", f"{CORE}/pods/{name}").body["metadata"]["uid"]} if has_uid else {}
        request = {"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": name, **uid}}}
        return api("POST", f"{CORE}/serviceaccounts/default/token", request, headers=node).status

    assert [
        api("GET", path, headers=node).status for path in (f"{CORE}/secrets/of-b", f"{CORE}/secrets", "/api/v1/secrets")
    ] == [403] * 3
    assert (token_for("on-a"), token_for("on-b"), token_for("on-a", has_uid=False)) == (201, 403, 403)


@pytest.mark.parametrize("who", [("a", "system:nodes"), ("system:node:", "system:nodes"), ("system:node:a",)])
def test_a_kubelet_is_known_by_name_and_group_together(
    api: Guarded, node: list[tuple[str, str]], who: tuple[str, ...]
) -> None:
    assert api("GET", "/api/v1/nodes/a", headers=acting_as(*who)).status == 403


def signing_request(name: str, organization: str) -> Object:
    subject = x509.Name(
        [
            x509.NameAttribute(x509.NameOID.COMMON_NAME, name),
            x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, organization),
        ]
    )
    request = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(subject)
        .sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    )
    encoded = base64.b64encode(request.public_bytes(serialization.Encoding.PEM)).decode()
    return named(
        name, spec={"request": encoded, "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]}
    )


def test_nobody_asks_to_be_a_master_and_only_who_may_approves_for_a_signer(api: Guarded) -> None:
    assert api("POST", CSRS, signing_request("eve", "system:masters")).status == 403
    made = api.create(CSRS, signing_request("ann", "staff"))
    made["status"] = {"conditions": [{"type": "Approved", "status": "True"}]}
    approval = {
        "apiGroups": ["certificates.k8s.io"],
        "verbs": ["update"],
        "resources": ["certificatesigningrequests/approval"],
    }
    signers = {"apiGroups": ["certificates.k8s.io"], "verbs": ["approve"], "resources": ["signers"]}
    for user, signer, code in (("clerk", "example.com/*", 403), ("notary", made["spec"]["signerName"], 200)):
        headers = api.grant(user, approval, signers | {"resourceNames": [signer]})
        assert api("PUT", f"{CSRS}/ann/approval", made, headers=headers).status == code


def test_a_joining_machine_may_ask_for_its_certificate_and_nothing_else(api: Guarded) -> None:
    role, group = (
        {"kind": "ClusterRole", "name": "system:node-bootstrapper"},
        {"kind": "Group", "name": "system:bootstrappers"},
    )
    api.create(f"{RBAC}/clusterrolebindings", named("joining", roleRef=role, subjects=[group]))
    token = bootstrap_token(api, "joiner")
    made = eventually(
        lambda: api("POST", CSRS, signing_request("joiner", "x"), token=token), lambda answer: answer.status == 201
    ).body
    for method, path, body in (
        ("GET", "/api/v1/namespaces/kube-system/secrets/bootstrap-token-joiner", None),
        ("GET", "/api/v1/nodes", None),
        ("POST", "/api/v1/nodes", named("mine")),
        ("PUT", f"{CSRS}/joiner/approval", made),
        ("DELETE", f"{CSRS}/joiner", None),
    ):
        assert api(method, path, body, token=token).status == 403, path


def test_a_namespace_that_is_going_takes_nothing_and_those_of_the_system_stay(api: Guarded) -> None:
    api.create("/api/v1/namespaces", named("going"))
    api("DELETE", "/api/v1/namespaces/going")
    eventually(lambda: api("POST", "/api/v1/namespaces/going/configmaps?dryRun=All", named("late")).status == 403)
    assert [
        api("DELETE", f"/api/v1/namespaces/{name}").status for name in ("default", "kube-system", "kube-public")
    ] == [403] * 3


def test_nothing_is_admitted_past_a_webhook_that_is_away(api: Guarded) -> None:
    webhook = {
        "name": "away.example.com",
        "clientConfig": {"service": {"namespace": "default", "name": "not-there"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["limitranges"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    api.create(
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", named("away", webhooks=[webhook])
    )
    eventually(lambda: api("POST", f"{CORE}/limitranges?dryRun=All", named("unseen")).status == 500)
    assert "failed calling webhook" in api("POST", f"{CORE}/limitranges", named("unseen")).body["message"]
    assert api("GET", f"{CORE}/limitranges/unseen").status == 404


def test_the_proxy_of_a_node_does_not_lead_to_the_servers_own_loopback(api: Guarded) -> None:
    for name, address in (("by-address", "127.0.0.1"), ("by-name", "localhost")):
        status = {
            "addresses": [{"type": "Hostname", "address": address}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": api.port}},
        }
        api.create("/api/v1/nodes", named(name, status=status))
        answer = api("GET", f"/api/v1/nodes/{name}/proxy/version")
        assert (answer.status, answer.body["message"]) == (400, "address not allowed")


def test_no_secret_reaches_a_log_or_an_error(api: Guarded) -> None:
    canary = "canary-7f3a91c4"
    encoded = base64.b64encode(canary.encode()).decode()
    api.create(f"{CORE}/secrets", named("kept", stringData={"password": canary}))
    token = api.create(f"{CORE}/serviceaccounts/default/token", {"spec": {}})["status"]["token"]
    refusals = [
        api("POST", f"{CORE}/secrets", named("kept", data={"password": encoded})),
        api(
            "POST",
            f"{CORE}/secrets",
            named("wrong", type="kubernetes.io/dockerconfigjson", data={".dockerconfigjson": encoded}),
        ),
        api("POST", f"{CORE}/secrets", named("wrong", data={"../key": encoded})),
        api("POST", f"{CORE}/secrets", named("wrong", data={"password": canary})),
        api("GET", f"{CORE}/secrets/kept", token=canary),
        api("GET", f"{CORE}/secrets/kept", token=token),
        api("GET", f"{CORE}/secrets/kept", token=token[:-4]),
    ]
    assert [answer.status for answer in refusals] == [409, 422, 422, 400, 401, 403, 401]
    api.said(f"GET / HTTP/1.1\r\nAuthorization: Bearer {canary}\x00\r\n\r\n".encode())
    api.assert_unharmed()
    written = api.server.log() + api.audit_log() + json.dumps([answer.body for answer in refusals])
    assert [
        secret for secret in (canary, encoded, token.split(".")[2][:40], api.server.token) if secret in written
    ] == []
