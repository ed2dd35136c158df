"""OIDC, the token webhook, the modes Node, ABAC and Webhook, and the audit webhook, all configured by flags.

The same tests run on upstream's API server, so what they expect is what that one responds.
"""

import hashlib
import hmac
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives import serialization

from harness.kube_api import apiserver, auth_servers, extension_server, guarded
from harness.kube_api.apiserver import Server
from harness.kube_api.auth_servers import Issuer, base64url, call, review_access, review_token
from harness.kube_api.extension_server import Asked, ExtensionServer, Raw
from harness.processes.eventually import eventually

pytestmark = pytest.mark.slow

SELF_REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
POLICIES = [
    {"user": "reader", "namespace": "shop", "resource": "pods", "readonly": True},
    {"group": "builders", "namespace": "*", "resource": "*", "apiGroup": "apps"},
    {"user": "*", "nonResourcePath": "/open/*"},
]
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [{"level": "Request", "namespaces": ["default"], "resources": [{"resources": ["configmaps"]}]}],
}


@dataclass(frozen=True)
class World:
    server: Server
    hooks: ExtensionServer
    issuer: Issuer

    def asked(self, name: str) -> list[Asked]:
        return [one for one in self.hooks.asked if one.target.startswith(f"/{name}?")]


def token_webhook(asked: Asked) -> Any:
    statuses = {
        "known": {"authenticated": True, "user": {"username": "kim", "groups": ["a"], "extra": {"k": ["v"]}}},
        "for-vault": {"authenticated": True, "user": {"username": "vic"}, "audiences": ["vault"]},
        "revoked": {"authenticated": False, "error": "it was revoked"},
    }
    token = asked.body["spec"]["token"]
    return Raw(403, b"go away") if token == "refused" else asked.body | {"status": statuses.get(token, {})}


def authorization_webhook(asked: Asked) -> Any:
    statuses = {"friend": {"allowed": True}, "enemy": {"allowed": False, "denied": True, "reason": "not you"}}
    user = asked.body["spec"].get("user")
    return Raw(403, b"broken") if user == "unlucky" else asked.body | {"status": statuses.get(user, {"allowed": False})}


@pytest.fixture(scope="module", params=guarded.SERVERS)
def world(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    directory = tmp_path_factory.mktemp("flags")
    head = {"apiVersion": "abac.authorization.kubernetes.io/v1beta1", "kind": "Policy"}
    lines = ["# a comment", "", *(json.dumps(head | {"spec": spec}) for spec in POLICIES), '{"user": "old"}']
    (directory / "abac.jsonl").write_text("\n".join(lines))
    (directory / "audit.json").write_text(json.dumps(AUDIT_POLICY))
    with extension_server.running(directory) as hooks:
        issuer = Issuer(hooks, "login")
        tokens = auth_servers.webhook_kubeconfig(directory, hooks, "tokens", token_webhook)
        access = auth_servers.webhook_kubeconfig(directory, hooks, "access", authorization_webhook)
        audit = auth_servers.webhook_kubeconfig(directory, hooks, "audit", lambda _: {})
        flags = [
            f"--oidc-issuer-url={issuer.url}",
            f"--oidc-ca-file={hooks.authority.cert}",
            f"--oidc-client-id={auth_servers.AUDIENCE}",
            "--oidc-groups-claim=teams",
            "--oidc-groups-prefix=oidc:",
            "--oidc-required-claim=org=shop",
            f"--authentication-token-webhook-config-file={tokens}",
            "--authorization-mode=Node,RBAC,ABAC,Webhook",
            f"--authorization-policy-file={directory / 'abac.jsonl'}",
            f"--authorization-webhook-config-file={access}",
            f"--audit-policy-file={directory / 'audit.json'}",
            f"--audit-webhook-config-file={audit}",
            "--audit-webhook-batch-max-wait=100ms",
            "--audit-webhook-truncate-enabled",
            "--audit-webhook-truncate-max-event-size=4000",
            "--enable-admission-plugins=NodeRestriction",
            "--service-account-max-token-expiration=2h",
        ]
        program = apiserver.real() if request.param == "real" else apiserver.ours_of_its_release()
        with apiserver.running(directory, flags, etcd_program=apiserver.OURS, program=program) as server:
            eventually(lambda: review_token(server, issuer.token(org="shop")).get("authenticated"))
            yield World(server, hooks, issuer)


def test_an_id_token_names_the_user_and_the_groups(world: World) -> None:
    token = world.issuer.token(org="shop", teams=["web", "db"], jti="17")
    answer = call(world.server, "POST", SELF_REVIEW, {}, token)
    assert answer.body["status"]["userInfo"] == {
        "username": f"{world.issuer.url}#ann",
        "groups": ["oidc:web", "oidc:db", "system:authenticated"],
        "extra": {"authentication.kubernetes.io/credential-id": ["JTI=17"]},
    }
    assert not review_token(world.server, token, "vault").get("authenticated")


def unsigned(issuer: Issuer, algorithm: str) -> str:
    parts = ({"alg": algorithm, "kid": issuer.key_id}, issuer.claims(org="shop"))
    return ".".join(base64url(json.dumps(part).encode()) for part in parts)


def signed_with_the_public_key(issuer: Issuer) -> str:
    public = issuer.key.public_key()
    secret = public.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    content = unsigned(issuer, "HS256")
    return f"{content}.{base64url(hmac.digest(secret, content.encode(), hashlib.sha256))}"


def with_other_claims(issuer: Issuer) -> str:
    header, _, signature = issuer.token(org="shop").split(".")
    return f"{header}.{base64url(json.dumps(issuer.claims(org='shop', sub='root')).encode())}.{signature}"


UNSUPPORTED = 'oidc: verify token: oidc: id token signed with unsupported algorithm, expected ["RS256"] got '
BAD_SIGNATURE = "oidc: verify token: failed to verify signature: failed to verify id token signature"
EXPIRED = "oidc: verify token: oidc: token is expired (Token Expiry: "
BAD_TOKENS: dict[str, tuple[Callable[[Issuer], str], str]] = {
    "alg none": (lambda issuer: unsigned(issuer, "none") + ".", UNSUPPORTED + '"none"'),
    "HMAC with the public key": (signed_with_the_public_key, UNSUPPORTED + '"HS256"'),
    "another algorithm": (lambda issuer: jwt.encode(issuer.claims(), issuer.key, "PS256"), UNSUPPORTED + '"PS256"'),
    "no signature": (lambda issuer: unsigned(issuer, "RS256") + ".", BAD_SIGNATURE),
    "another key": (lambda issuer: issuer.token(auth_servers.new_key("RS256"), org="shop"), BAD_SIGNATURE),
    "changed claims": (with_other_claims, BAD_SIGNATURE),
    "expired": (lambda issuer: issuer.token(org="shop", exp=1_600_000_000), EXPIRED + "2020-09-13"),
    "no expiry": (lambda issuer: issuer.token(org="shop", exp=None), EXPIRED + "0001-01-01 00:00:00 +0000 UTC)"),
    "not yet valid": (lambda issuer: issuer.token(org="shop", nbf=4_000_000_000), "before the nbf (not before) time"),
    "another audience": (
        lambda issuer: issuer.token(org="shop", aud=["a", "b"]),
        'oidc: verify token: oidc: expected audience "cli" got ["a" "b"]',
    ),
    "another issuer": (lambda issuer: issuer.token(org="shop", iss=issuer.url + "/"), "invalid bearer token"),
    "no required claim": (lambda issuer: issuer.token(), "oidc: required claim org not present in ID token"),
    "wrong required claim": (
        lambda issuer: issuer.token(org="bank"),
        "oidc: required claim org value does not match. Got = bank, want = shop",
    ),
    "no user name": (
        lambda issuer: issuer.token(org="shop", sub=None),
        'oidc: parse username claims "sub": claim not present',
    ),
    "groups are a number": (
        lambda issuer: issuer.token(org="shop", teams=1),
        'oidc: parse groups claim "teams": json: cannot unmarshal number into Go value of type string',
    ),
}


@pytest.mark.parametrize("case", BAD_TOKENS)
def test_a_bad_id_token_is_refused(world: World, case: str) -> None:
    make, reason = BAD_TOKENS[case]
    token = make(world.issuer)
    assert call(world.server, "GET", "/api", token=token).status == 401
    assert reason in review_token(world.server, token)["error"]


def test_the_provider_may_rotate_its_keys(world: World) -> None:
    unused = world.issuer.token(org="shop", sub="late")
    world.issuer.rotate()
    eventually(lambda: review_token(world.server, world.issuer.token(org="shop")).get("authenticated"))
    assert BAD_SIGNATURE in review_token(world.server, unused)["error"]


def test_the_groups_may_be_a_distributed_claim(world: World) -> None:
    def groups(asked: Asked) -> Raw:
        is_allowed = asked.headers["Authorization"] == "Bearer secret"
        return Raw(200, world.issuer.token(teams=["far"]).encode()) if is_allowed else Raw(401)

    world.hooks.paths["/groups"] = groups
    source = {"endpoint": f"{world.hooks.url}/groups", "access_token": "secret"}
    token = world.issuer.token(org="shop", _claim_names={"teams": "s"}, _claim_sources={"s": source})
    status = eventually(lambda: review_token(world.server, token), lambda status: status.get("authenticated"))
    assert status["user"]["groups"] == ["oidc:far", "system:authenticated"]


def test_the_token_webhook_is_asked_once_about_a_token(world: World) -> None:
    for _ in range(2):
        user = call(world.server, "POST", SELF_REVIEW, {}, "known").body["status"]["userInfo"]
        assert user == {"username": "kim", "groups": ["a", "system:authenticated"], "extra": {"k": ["v"]}}
    [asked] = [one for one in world.asked("tokens") if one.body["spec"]["token"] == "known"]
    assert asked.target == "/tokens?timeout=30s"
    assert asked.headers["Authorization"] == "Bearer of-the-api-server"
    assert asked.body["apiVersion"] == "authentication.k8s.io/v1beta1"
    assert asked.body["spec"] == {"token": "known", "audiences": [guarded.ISSUER]}


def test_the_token_webhook_decides_audiences_and_errors(world: World) -> None:
    for token in ("unknown", "revoked", "refused", "for-vault"):
        assert call(world.server, "GET", "/api", token=token).status == 401
    assert review_token(world.server, "for-vault", "vault", "other")["audiences"] == ["vault"]
    assert not review_token(world.server, "known", "vault").get("authenticated")
    assert review_token(world.server, "revoked")["error"] == "[invalid bearer token, it was revoked]"


@pytest.mark.parametrize(
    ("who", "attributes", "is_allowed"),
    [
        (["reader"], {"verb": "list", "namespace": "shop", "resource": "pods"}, True),
        (["reader"], {"verb": "delete", "namespace": "shop", "resource": "pods"}, False),
        (["reader"], {"verb": "list", "resource": "pods"}, False),
        (["reader"], {"verb": "list", "namespace": "shop", "resource": "pods", "group": "metrics.k8s.io"}, False),
        (["bob", "builders"], {"verb": "delete", "resource": "deployments", "group": "apps"}, True),
        (["bob", "builders"], {"verb": "get", "resource": "secrets"}, False),
        (["bob", "system:authenticated"], {"verb": "get", "path": "/open/door"}, True),
        (["system:anonymous", "system:unauthenticated"], {"verb": "get", "path": "/open/door"}, False),
        (["old"], {"verb": "delete", "resource": "nodes"}, True),
    ],
)
def test_abac_policies_decide(world: World, who: list[str], attributes: dict[str, str], is_allowed: bool) -> None:
    status = review_access(world.server, *who, **attributes)
    assert status == ({"allowed": True} if is_allowed else {"allowed": False, "reason": "No policy matched."})


def test_the_authorization_webhook_allows_denies_and_fails(world: World) -> None:
    path = "/api/v1/namespaces/default/secrets?labelSelector=a%3Db,!c&fieldSelector=type!%3Dx"
    for _ in range(2):
        assert call(world.server, "GET", path, **{"Impersonate-User": "friend"}).status == 200
    [asked] = [one for one in world.asked("access") if one.body["spec"].get("user") == "friend"]
    assert asked.body["apiVersion"] == "authorization.k8s.io/v1beta1"
    labels = [{"key": "a", "operator": "In", "values": ["b"]}, {"key": "c", "operator": "DoesNotExist"}]
    assert asked.body["spec"] == {
        "user": "friend",
        "group": ["system:authenticated"],
        "resourceAttributes": {
            "namespace": "default",
            "verb": "list",
            "version": "v1",
            "resource": "secrets",
            "fieldSelector": {"requirements": [{"key": "type", "operator": "NotIn", "values": ["x"]}]},
            "labelSelector": {"requirements": labels},
        },
    }
    denied = call(world.server, "GET", path, **{"Impersonate-User": "enemy"})
    assert denied.status == 403
    assert denied.body["message"].endswith('in the namespace "default": not you')
    failed = call(world.server, "GET", path, **{"Impersonate-User": "unlucky"})
    assert failed.status == 500
    assert failed.body == f'Internal Server Error: "{path.replace("&", "&amp;")}": broken\n'
    assert review_access(world.server, "unlucky", verb="get", resource="pods")["evaluationError"] == "broken"


def test_the_list_of_rules_has_those_of_abac_and_is_incomplete(world: World) -> None:
    path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
    answer = call(world.server, "POST", path, {"spec": {"namespace": "shop"}}, **{"Impersonate-User": "reader"})
    status = answer.body["status"]
    assert {"verbs": ["get", "list", "watch"], "apiGroups": [""], "resources": ["pods"]} in status["resourceRules"]
    assert status["incomplete"]
    assert status["evaluationError"] == "webhook authorizer does not support user rule resolution"


def test_a_kubelet_reads_only_its_own_node_and_pods(world: World) -> None:
    core = "/api/v1/namespaces/default"
    call(world.server, "POST", f"{core}/serviceaccounts", {"metadata": {"name": "default"}})
    for node in ("a", "b"):
        call(world.server, "POST", "/api/v1/nodes", {"metadata": {"name": node}})
        spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}
        assert (
            call(world.server, "POST", f"{core}/pods", {"metadata": {"name": f"on-{node}"}, "spec": spec}).status == 201
        )

    def refusal(path: str) -> str:
        kubelet = {"Impersonate-User": "system:node:a", "Impersonate-Group": "system:nodes"}
        answer = call(world.server, "GET", path, **kubelet)
        return "" if answer.status == 200 else str(answer.body["message"])

    eventually(lambda: not refusal(f"{core}/pods/on-a"))
    for path in (
        "/api/v1/nodes/a",
        "/api/v1/nodes?fieldSelector=metadata.name%3Da",
        "/api/v1/pods?fieldSelector=spec.nodeName%3Da,status.phase!%3DFailed",
        f"{core}/pods?fieldSelector=metadata.name%3Don-a",
        f"{core}/serviceaccounts/default",
    ):
        assert refusal(path) == "", path
    needs_selector = "can only list/watch pods with spec.nodeName field selector"
    for path, reason in {
        "/api/v1/nodes": "node 'a' cannot read all nodes, only its own Node object\nNo policy matched.",
        "/api/v1/nodes/b": "node 'a' cannot read 'b', only its own Node object",
        "/api/v1/nodes?fieldSelector=metadata.name!%3Dx%5C,metadata.name%3Da": "cannot read all nodes",
        "/api/v1/pods": needs_selector,
        "/api/v1/pods?fieldSelector=spec.nodeName%3Db": needs_selector,
        "/api/v1/pods?fieldSelector=spec.nodeName!%3Da": needs_selector,
        "/api/v1/watch/pods?fieldSelector=spec.nodeName%3Da&timeoutSeconds=1": needs_selector,
        f"{core}/pods/on-b": "no relationship found between node 'a' and this object",
        f"{core}/pods/on-b?fieldSelector=spec.nodeName%3Da": "no relationship found",
        "/apis/resource.k8s.io/v1/resourceslices": "resourceslices with nodeName field selector",
        "/apis/storage.k8s.io/v1/volumeattachments/other": "no relationship found",
    }.items():
        assert reason in refusal(path), path


def test_a_kubelet_needs_permission_for_an_audience_that_its_pod_does_not_name(world: World) -> None:
    core = "/api/v1/namespaces/default"
    call(world.server, "POST", f"{core}/serviceaccounts", {"metadata": {"name": "puller"}})
    spec = {"nodeName": "c", "serviceAccountName": "puller", "containers": [{"name": "c", "image": "i"}]}
    pod = call(world.server, "POST", f"{core}/pods", {"metadata": {"name": "on-c"}, "spec": spec}).body
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "on-c", "uid": pod["metadata"]["uid"]}

    def refusal(*audiences: str) -> str:
        kubelet = {"Impersonate-User": "system:node:c", "Impersonate-Group": "system:nodes"}
        request = {"spec": {"boundObjectRef": bound, "audiences": list(audiences)}}
        answer = call(world.server, "POST", f"{core}/serviceaccounts/puller/token", request, **kubelet)
        return str(answer.body.get("message", ""))

    eventually(lambda: not refusal())
    assert 'audience "registry" not found in pod spec volume, system:node:c is not authorized' in refusal("registry")
    rule = {"verbs": ["request-serviceaccounts-token-audience"], "apiGroups": [""], "resources": ["registry"]}
    binding = {
        "roleRef": {"kind": "ClusterRole", "name": "pull"},
        "subjects": [{"kind": "Group", "name": "system:nodes"}],
    }
    call(world.server, "POST", f"{guarded.RBAC}/clusterroles", {"metadata": {"name": "pull"}, "rules": [rule]})
    call(world.server, "POST", f"{guarded.RBAC}/clusterrolebindings", {"metadata": {"name": "pull"}, **binding})
    eventually(lambda: not refusal("registry"))


def test_the_audit_webhook_gets_batches_of_truncated_events(world: World) -> None:
    for name, size in (("small", 1), ("large", 5000)):
        config_map = {"metadata": {"name": name}, "data": {"text": "x" * size}}
        call(world.server, "POST", "/api/v1/namespaces/default/configmaps", config_map)

    def completed() -> dict[str, Any]:
        events = [event for asked in world.asked("audit") for event in asked.body["items"]]
        return {event["objectRef"].get("name"): event for event in events if event["stage"] == "ResponseComplete"}

    events = eventually(completed, lambda found: {"small", "large"} <= set(found))
    batch = world.asked("audit")[0].body
    assert (batch["kind"], batch["apiVersion"]) == ("EventList", "audit.k8s.io/v1")
    assert "kind" not in events["small"]
    assert events["small"]["requestObject"]["data"] == {"text": "x"}
    assert "requestObject" not in events["large"]
    assert events["large"]["annotations"]["audit.k8s.io/truncated"] == "true"


def test_a_service_account_token_is_shortened_to_the_limit(world: World) -> None:
    accounts = "/api/v1/namespaces/default/serviceaccounts"
    call(world.server, "POST", accounts, {"metadata": {"name": "robot"}})
    answer = call(world.server, "POST", f"{accounts}/robot/token", {"spec": {"expirationSeconds": 86400}})
    assert "requested expiration of 86400 seconds shortened to 7200 seconds" in answer.headers["Warning"]
    claims = jwt.decode(answer.body["status"]["token"], options={"verify_signature": False})
    assert claims["exp"] - claims["iat"] == 7200
