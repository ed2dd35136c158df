"""--authentication-config and --authorization-config with their reloads, and an audit webhook that blocks.

The same tests run on upstream's API server, so what they expect is what that one responds.
"""

import copy
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver, auth_servers, extension_server, guarded
from harness.kube_api.apiserver import Server
from harness.kube_api.auth_servers import Issuer, call, metric, replace_file, review_access, review_token
from harness.kube_api.extension_server import Asked, ExtensionServer, Raw
from harness.processes.eventually import eventually

pytestmark = pytest.mark.slow

VERSION = "apiserver.config.k8s.io/v1"
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [{"level": "Metadata", "namespaces": ["default"], "resources": [{"resources": ["configmaps"]}]}],
}


@dataclass(frozen=True)
class World:
    server: Server
    hooks: ExtensionServer
    staff: Issuer
    robots: Issuer
    files: dict[str, Any]  # the first content of each configuration, by topic

    def reload(self, topic: str, document: Any, outcome: str) -> None:
        name = f"apiserver_{topic}_config_controller_automatic_reloads_total"
        before = metric(self.server, name, outcome)
        replace_file(self.server.directory / f"{topic}.json", document)
        eventually(lambda: metric(self.server, name, outcome) > before, timeout_s=90)


def authentication(hooks: ExtensionServer, staff: Issuer, robots: Issuer) -> dict[str, Any]:
    authority = Path(hooks.authority.cert).read_text()
    by_expressions = {
        "issuer": {
            "url": staff.url,
            "certificateAuthority": authority,
            "audiences": ["cli", "web"],
            "audienceMatchPolicy": "MatchAny",
        },
        "claimValidationRules": [
            {"expression": "claims.?level.orValue(1.0) < 3.0", "message": "the level is too high"},
            {"expression": "!has(claims.info) || claims.info.a__dash__b == 'c'"},
        ],
        "claimMappings": {
            "username": {"expression": "claims.sub + '@staff'"},
            "groups": {"expression": "claims.roles.split(',').map(r, r)"},
            "uid": {"claim": "sub"},
            "extra": [{"key": "example.com/tenant", "valueExpression": "claims.?tenant.orValue('')"}],
        },
        "userValidationRules": [{"expression": "user.groups.all(g, !g.startsWith('system:'))", "message": "reserved"}],
    }
    by_claims = {
        "issuer": {
            "url": robots.url,
            "discoveryURL": robots.discovery_url,
            "certificateAuthority": authority,
            "audiences": ["cli"],
        },
        "claimMappings": {"username": {"claim": "email", "prefix": "robot:"}},
    }
    return {
        "apiVersion": VERSION,
        "kind": "AuthenticationConfiguration",
        "jwt": [by_expressions, by_claims],
        "anonymous": {"enabled": True, "conditions": [{"path": "/livez"}]},
    }


def authorization(kubeconfig: Path) -> dict[str, Any]:
    webhook = {
        "timeout": "30s",
        "subjectAccessReviewVersion": "v1",
        "matchConditionSubjectAccessReviewVersion": "v1",
        "failurePolicy": "Deny",
        "cacheUnauthorizedRequests": False,
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": str(kubeconfig)},
        "matchConditions": [
            {"expression": "'guarded' in request.groups"},
            {"expression": "request.resourceAttributes.namespace == ''"},
        ],
    }
    authorizers = [{"type": "Webhook", "name": "guard", "webhook": webhook}, {"type": "RBAC", "name": "rbac"}]
    return {"apiVersion": VERSION, "kind": "AuthorizationConfiguration", "authorizers": authorizers}


def guard(asked: Asked) -> Any:
    if asked.body["spec"]["user"] == "unlucky":
        return Raw(403, b"broken")
    return asked.body | {"status": {"allowed": False, "denied": True, "reason": "by the guard"}}


def audit_webhook(asked: Asked) -> Any:
    return Raw(503) if "unrecordable" in asked.body["items"][0]["requestURI"] else {}


def wait_accepted(server: Server, token: str) -> None:
    eventually(
        lambda: review_token(server, token),
        lambda status: status.get("authenticated"),
    )


@pytest.fixture(scope="module", params=guarded.SERVERS)
def world(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    directory = tmp_path_factory.mktemp("files")
    with extension_server.running(directory) as hooks:
        staff = Issuer(hooks, "staff")
        robots = Issuer(hooks, "robots", "ES256", url="https://127.0.0.1:1/robots")
        files = {
            "authentication": authentication(hooks, staff, robots),
            "authorization": authorization(auth_servers.webhook_kubeconfig(directory, hooks, "guard", guard)),
            "audit": AUDIT_POLICY,
        }
        for topic, document in files.items():
            (directory / f"{topic}.json").write_text(json.dumps(document))
        audit = auth_servers.webhook_kubeconfig(directory, hooks, "audit", audit_webhook)
        flags = [
            f"--authentication-config={directory / 'authentication.json'}",
            f"--authorization-config={directory / 'authorization.json'}",
            f"--audit-policy-file={directory / 'audit.json'}",
            f"--audit-webhook-config-file={audit}",
            "--audit-webhook-mode=blocking-strict",
            "--audit-webhook-initial-backoff=1ms",
        ]
        program = apiserver.real() if request.param == "real" else apiserver.ours_of_its_release()
        with apiserver.running(directory, flags, etcd_program=apiserver.OURS, program=program) as server:
            wait_accepted(server, staff.token(roles=""))
            wait_accepted(server, robots.token(email="r"))
            yield World(server, hooks, staff, robots, files)


def test_each_issuer_has_its_own_keys_and_mappings(world: World) -> None:
    token = world.staff.token(aud="web", roles="a,,b", tenant="shop", level=2, info={"a-b": "c"})
    assert review_token(world.server, token)["user"] == {
        "username": "ann@staff",
        "uid": "ann",
        "groups": ["a", "b", "system:authenticated"],
        "extra": {"example.com/tenant": ["shop"]},
    }
    assert review_token(world.server, world.robots.token(email="r2@d2"))["user"]["username"] == "robot:r2@d2"
    crossed = world.robots.token(iss=world.staff.url, roles="")
    assert "failed to verify id token signature" in review_token(world.server, crossed)["error"]
    unverified = world.robots.token(email="r2@d2", email_verified=False)
    assert "oidc: email not verified" in review_token(world.server, unverified)["error"]


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"aud": "other"}, 'oidc: verify token: oidc: expected audience in ["cli" "web"] got ["other"]'),
        (
            {"roles": "", "level": 3},
            "oidc: error evaluating claim validation expression: validation expression "
            "'claims.?level.orValue(1.0) < 3.0' failed: the level is too high",
        ),
        (
            {"roles": "system:masters"},
            "oidc: error evaluating user info validation rule: validation expression "
            "'user.groups.all(g, !g.startsWith('system:'))' failed: reserved",
        ),
        (
            {},
            "oidc: error evaluating group claim expression: expression 'claims.roles.split(',').map(r, r)' "
            "resulted in error: no such key: roles",
        ),
        (
            {"roles": "", "tenant": 7},
            "oidc: error evaluating extra claim expression: claims.?tenant.orValue(''): "
            "expression must return a string or a list of strings",
        ),
    ],
)
def test_rules_and_mappings_refuse_a_token(world: World, claims: dict[str, Any], reason: str) -> None:
    assert review_token(world.server, world.staff.token(**claims))["error"] == f"[invalid bearer token, {reason}]"


def test_anonymous_requests_reach_only_the_listed_paths(world: World) -> None:
    codes = [call(world.server, "GET", path, token="").status for path in ("/livez", "/livez/ping", "/version")]
    assert codes == [200, 401, 401]


def test_match_conditions_and_the_failure_policy_decide(world: World) -> None:
    def review(user: str, *groups: str, **attributes: str) -> dict[str, Any]:
        return review_access(world.server, user, "system:authenticated", *groups, **attributes)

    own_review = {"verb": "create", "group": "authentication.k8s.io", "resource": "selfsubjectreviews"}
    assert review("ann", **own_review)["allowed"]
    assert review("ann", "guarded", namespace="shop", **own_review)["allowed"]
    for _ in range(2):
        assert review("ann", "guarded", **own_review) == {"allowed": False, "denied": True, "reason": "by the guard"}
    assert metric(world.server, "apiserver_authorization_webhook_evaluations_total", 'result="success"') == 2
    assert review("unlucky", "guarded", **own_review) == {"allowed": False, "denied": True, "evaluationError": "broken"}
    assert review("ann", "guarded", verb="get", path="/version") == {
        "allowed": False,
        "denied": True,
        "evaluationError": "cel evaluation error: expression 'request.resourceAttributes.namespace == ''' resulted in "
        "error: no such key: resourceAttributes",
    }
    assert metric(world.server, "apiserver_authorization_decisions_total", 'decision="denied",name="guard"') == 4


def test_a_request_that_cannot_be_audited_is_not_served(world: World) -> None:
    path = "/api/v1/namespaces/default/configmaps"
    refused = call(world.server, "POST", f"{path}?fieldManager=unrecordable", {"metadata": {"name": "lost"}})
    assert refused.status == 500
    assert "failed to store audit event" in str(refused.body)
    assert call(world.server, "GET", f"{path}/lost").status == 404
    events = [asked.body["items"][0] for asked in world.hooks.asked if asked.target.startswith("/audit")]
    assert [event["stage"] for event in events if event["verb"] == "get"] == ["RequestReceived", "ResponseComplete"]
    assert sum(event["verb"] == "create" for event in events) == 5


def test_only_a_good_edit_changes_the_authentication(world: World) -> None:
    def name_of(subject: str) -> str:
        return str(review_token(world.server, world.staff.token(sub=subject, roles=""))["user"]["username"])

    edited = copy.deepcopy(world.files["authentication"])
    edited["jwt"][0]["claimMappings"]["username"]["expression"] = "claims.sub + '@edited'"
    world.reload("authentication", edited | {"anonymous": {"enabled": True}}, "failure")
    assert "anonymous: Forbidden: changed from initial configuration file" in world.server.log()
    assert name_of("bea") == "bea@staff"
    edited["jwt"][1]["claimMappings"]["groups"] = {"expression": "claims.email.split('@')"}
    world.reload("authentication", edited, "success")
    assert name_of("cleo") == "cleo@edited"
    refusal = review_token(world.server, world.robots.token(email="c@3po"))["error"]
    assert "expression must return a string or a list of strings" in refusal


def test_only_a_good_edit_changes_the_authorization(world: World) -> None:
    def is_allowed() -> bool:
        status = review_access(world.server, "ann", "system:authenticated", "guarded", verb="get", path="/version")
        return bool(status["allowed"])

    first = world.files["authorization"]
    world.reload("authorization", first | {"authorizers": first["authorizers"][:1]}, "failure")
    assert "missing required types: [RBAC]" in world.server.log()
    assert not is_allowed()
    world.reload("authorization", first | {"authorizers": first["authorizers"][::-1]}, "success")
    assert is_allowed()
