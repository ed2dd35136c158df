"""One request for each verdict in which kubette once differed. Upstream's server must pass them too."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from harness.kube_api import apiserver, guarded
from harness.kube_api.verdicts import objects, server
from harness.kube_api.verdicts.case import NAMESPACE, Case, Verdict, merged, new, rule
from harness.kube_api.verdicts.objects import (
    AGGREGATION,
    LABEL,
    binding,
    conditions,
    mirror_pod,
    owned_by,
    signing_request,
    token_for,
)
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

WRITER = [rule("create update patch delete deletecollection", "*")]
SECRETS = [rule("get list", "secrets", group="")]
STRONG = new("ClusterRole", rules=SECRETS)
CLAIM = new("PersistentVolumeClaim", spec=objects.CLAIM_SPEC)
REQUEST = signing_request("system:node:a")
APPROVED = merged(REQUEST, conditions("Approved"))
LEASE = new("Lease", "b", metadata={"namespace": "kube-node-lease"})
ATTACHMENT = new("VolumeAttachment", spec={"attacher": "a", "nodeName": "a", "source": {"persistentVolumeName": "a"}})
REPLICAS = new(
    "ReplicaSet",
    spec={"selector": {"matchLabels": {"team": "blue"}}, "template": LABEL | {"spec": objects.pod()["spec"]}},
)
UNKNOWN_OWNER = owned_by("Unknown", blockOwnerDeletion=True)
NOT_HELD = "not currently held"


def writing(way: str, target: Object, change: Object | None = None, *, who: str = "robot", **more: Any) -> Case:
    """By default, the user may write everything, but may not read, escalate, bind or sign."""
    state = "missing" if way == "create" else "exists"
    return replace(Case(who, way, target, change or {}, state, rules=WRITER), **more)


def creating(target: Object, change: Object | None = None, **more: Any) -> Case:
    return writing("create", target, change, **more)


def patching(target: Object, change: Object, subresource: str = "", **more: Any) -> Case:
    return writing("merge-patch", target, change, subresource=subresource, **more)


def mirroring(change: Object) -> Case:
    return creating(mirror_pod(), change, who="node", beside=[new("Node")])


def volume(**source: Object) -> Object:
    return {"spec": {"volumes": [{"name": "data", **source}]}}


def token(request: Object, who: str = "edit") -> Case:
    return creating(new("ServiceAccount", "web"), request, who=who, state="permanent", subresource="token")


def acting_as(name: str, *groups: str, who: str = "edit") -> Case:
    return creating(
        new("SelfSubjectReview", ""),
        who=who,
        headers=guarded.acting_as(name, *groups),
        rules=[rule("impersonate", "*")],
    )


VERDICTS = {
    "binding of a missing role": (creating(binding("RoleBinding", "Role", "later")), 404, '"later" not found'),
    "label on a stronger role": (patching(STRONG, LABEL), 403, NOT_HELD),
    "label on a stronger binding": (patching(binding("RoleBinding", "ClusterRole", "strong"), LABEL), 403, NOT_HELD),
    "finalizer of a stronger role": (patching(STRONG, {"metadata": {"finalizers": None}}, state="deleting"), 200, ""),
    "same role without its uid": (writing("replace", STRONG), 403, NOT_HELD),
    "escalation before a conflict": (writing("stale-update", STRONG), 403, NOT_HELD),
    "escalation before validation": (creating(STRONG, {"metadata": {"labels": {"?": ""}}}), 403, NOT_HELD),
    "lacking verbs share a line": (creating(STRONG), 403, 'Verbs:["get" "list"]}'),
    "escalate by name on a POST": (creating(STRONG, rules=[*WRITER, rule("escalate", "*", "a")]), 403, NOT_HELD),
    "new aggregation": (creating(new("ClusterRole"), AGGREGATION), 403, "must have cluster-admin"),
    "removal of aggregation": (
        patching(new("ClusterRole", **AGGREGATION), {"aggregationRule": None}),
        403,
        "must have cluster-admin",
    ),
    "missing role in a refusal": (writing("get", new("Secret"), who="guest"), 403, "RBAC: role.rbac"),
    "missing role in an escalation": (creating(new("Role", rules=SECRETS), who="guest"), 403, "resolution errors"),
    "edit writes Endpoints": (creating(new("Endpoints"), who="edit"), 403, "cannot create"),
    "apply that creates": (
        writing("apply", new("Secret"), state="missing", rules=[rule("patch", "*")]),
        403,
        "cannot create",
    ),
    "update that creates": (
        writing("update", LEASE, state="missing", rules=[rule("update", "*")]),
        403,
        "cannot create",
    ),
    "update that creates with a version": (writing("stale-update", LEASE, state="missing"), 201, ""),
    "update of a missing quota": (writing("update", new("ResourceQuota"), state="missing"), 404, "not found"),
    "update without a version": (writing("replace", ATTACHMENT), 422, "must be specified for an update"),
    "collection by one name": (
        writing("delete-by-name", new("Secret"), rules=[rule("*", "*", "a")]),
        403,
        "cannot delete",
    ),
    "collection of all namespaces": (writing("delete-everywhere", new("Secret")), 405, "does not allow"),
    "blocking an unknown owner": (creating(new("Secret"), UNKNOWN_OWNER, who="edit"), 403, "cannot find RESTMapping"),
    "blocking with every right": (creating(new("Secret"), UNKNOWN_OWNER), 201, ""),
    "label on a policy's binding": (
        patching(objects.policy_binding("with-secret", name="a"), LABEL),
        422,
        '"get" permission',
    ),
    "condition without sign": (patching(REQUEST, conditions("Failed"), "status"), 403, "not permitted to sign"),
    "approval through the status": (patching(REQUEST, conditions("Approved"), "status"), 422, "may not add"),
    "status without the approval": (patching(APPROVED, conditions("Failed"), "status"), 422, "may not remove"),
    "wrong signature": (creating(signing_request("a", is_forged=True)), 422, "verification failure"),
    "other node's certificate": (creating(signing_request("system:node:b"), who="node"), 403, "CN=system:node:a"),
    "second common name": (creating(signing_request("system:node:a", "b"), who="node"), 403, "CN=system:node:a"),
    "other node's CSINode": (creating(new("CSINode", "b"), who="node"), 403, "CSINode with the same name"),
    "other node's Lease": (creating(LEASE, who="node"), 403, "node lease with the same name"),
    "node deletes Leases": (writing("delete-by-label", LEASE, who="node-with-rules"), 403, '"Unknown" is forbidden'),
    "node without a name writes": (creating(new("Secret"), who="nameless-node"), 403, "could not determine node"),
    "node without a name reads": (writing("get", new("Secret"), who="nameless-node"), 403, "unknown node"),
    "node's reserved label": (
        creating(new("Node"), {"metadata": {"labels": {"k8s.io/a": ""}}}, who="node"),
        403,
        'node "a" is not',
    ),
    "node's configSource": (creating(new("Node", spec={"configSource": {}}), who="node"), 403, "configSource"),
    "taints through the status": (patching(new("Node"), {"spec": {"taints": []}}, "status", who="node"), 403, "taints"),
    "node sets a claim's phase": (
        patching(CLAIM, {"status": {"phase": "Lost"}}, "status", who="node"),
        403,
        "other than",
    ),
    "node expands a claim": (patching(CLAIM, conditions("Resizing"), "status", who="node"), 200, ""),
    "node labels a claim": (patching(CLAIM, LABEL, who="node-with-rules"), 403, "only update PVC status"),
    "node resizes a pod": (
        patching(objects.pod(), {}, "resize", who="node-with-rules"),
        403,
        "unexpected pod subresource",
    ),
    "node names a ResourceClaim": (
        patching(objects.pod(), {"status": {"resourceClaimStatuses": [{"name": "a"}]}}, "status", who="node"),
        403,
        "resource claim",
    ),
    "Secret of an inline disk": (writing("get", new("Secret"), who="node"), 200, ""),
    "Secret of a volume's disk": (writing("get", new("Secret", "of-volume"), who="node"), 200, ""),
    "mirror without a node": (creating(mirror_pod(nodeName="")), 422, "must set spec.nodeName"),
    "mirror with a ResourceClaim": (
        creating(mirror_pod(resourceClaims=[{"name": "a", "resourceClaimName": "a"}])),
        422,
        "[]: Forbidden: static pods",
    ),
    "mirror becomes a pod": (
        patching(mirror_pod(), {"metadata": {"annotations": None}}, "status", who="node"),
        422,
        "may not remove or update mirror",
    ),
    "pod becomes a mirror": (patching(objects.pod(), mirror_pod()), 422, "may not add mirror"),
    "mirror pod": (mirroring({}), 201, ""),
    "mirror without an owner": (mirroring({"metadata": {"ownerReferences": None}}), 403, "an owner reference"),
    "mirror of an earlier node": (mirroring(owned_by("Node", controller=True, uid="1")), 403, "UID mismatch"),
    "mirror of a missing node": (creating(mirror_pod(), who="node"), 404, 'node "a" not found'),
    "mirror that blocks its node": (
        mirroring(owned_by("Node", controller=True, blockOwnerDeletion=True)),
        403,
        "must not set",
    ),
    "mirror with a CSI volume": (mirroring(volume(csi={"driver": "a"})), 403, "csidrivers"),
    "mirror with a Secret": (creating(mirror_pod(), volume(secret={"secretName": "a"})), 403, "reference secrets"),
    "node's token of a missing pod": (token(token_for("Pod", "gone"), "node"), 404, 'pod "gone" not found'),
    "node's token without a uid": (token(token_for("Pod", "web", uid=""), "node"), 403, "without a uid"),
    "audience of a missing claim": (token(token_for("Pod", "web", "other"), "node"), 403, "error validating audience"),
    "token with another name": (token({"metadata": {"name": "other"}}), 422, "must match"),
    "token with another namespace": (token({"metadata": {"namespace": "other"}}), 400, "does not match"),
    "token of an earlier account": (token({"metadata": {"uid": "1"}}), 409, "UID of the service account"),
    "token of an earlier pod": (token(token_for("Pod", "web", uid="1")), 409, 'on Pod "web"'),
    "token bound to nothing": (token({"spec": {"boundObjectRef": {}}}), 400, "type /, Kind="),
    "token without an apiVersion": (token(token_for("Pod", "web", apiVersion="")), 201, ""),
    "edit acts as an account": (acting_as("system:serviceaccount:team:web"), 201, ""),
    "invalid name of an account": (acting_as("system:serviceaccount:team:Web"), 403, "cannot impersonate"),
    "unauthenticated group": (acting_as("<é>", "system:unauthenticated", who="robot"), 403, 'User "&lt;é&gt;"'),
}
RESULTS = {
    "ignored spec is no generation": (
        patching(objects.pod(), {"spec": {"hostname": "b"}}, "resize"),
        "stored metadata generation",
        1,
    ),
    "resize cannot label a pod": (patching(objects.pod(), LABEL, "resize"), "stored metadata labels team", None),
    "status cannot label an attachment": (patching(ATTACHMENT, LABEL, "status"), "stored metadata labels team", None),
    "status labels a ReplicaSet": (patching(REPLICAS, LABEL, "status"), "stored metadata labels team", "blue"),
    "status sets an owner": (
        patching(REQUEST, owned_by("Node", uid="1"), "status"),
        "stored metadata ownerReferences",
        [{"apiVersion": "v1", "kind": "Node", "name": "a", "uid": "1"}],
    ),
    "token names a missing node": (
        token(token_for("Pod", "web")),
        "response user extra authentication.kubernetes.io/node-name",
        ["a"],
    ),
    "review names a missing role": (
        creating(new("SelfSubjectRulesReview", "", spec={"namespace": NAMESPACE}), who="guest"),
        "response evaluationError",
        'role.rbac.authorization.k8s.io "gone" not found',
    ),
    "URL with two stars": (
        creating(
            new("SelfSubjectAccessReview", "", spec={"nonResourceAttributes": {"verb": "get", "path": "/a"}}),
            rules=[{"verbs": ["get"], "nonResourceURLs": ["/**"]}],
        ),
        "response allowed",
        True,
    ),
}


@pytest.fixture(scope="module", params=guarded.SERVERS)
def api_server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[server.Server]:
    program = apiserver.real() if request.param == "real" else ()
    with server.running(tmp_path_factory.mktemp("verdicts"), program) as running:
        yield running


def expect(api_server: server.Server, case: Case, is_right: Callable[[Verdict], bool]) -> None:
    for pause_s in server.PAUSES_S:
        verdict = api_server.play(case, pause_s)
        if is_right(verdict):
            break
    assert is_right(verdict), (verdict.status, verdict.message, verdict.response, verdict.stored)


@pytest.mark.parametrize("name", VERDICTS)
def test_a_request_gets_the_status_and_the_message_of_upstream(api_server: server.Server, name: str) -> None:
    case, status, words = VERDICTS[name]
    expect(api_server, case, lambda verdict: verdict.status == status and words in verdict.message)


@pytest.mark.parametrize("name", RESULTS)
def test_an_allowed_request_has_the_result_of_upstream(api_server: server.Server, name: str) -> None:
    case, path, value = RESULTS[name]
    expect(api_server, case, lambda verdict: verdict.status < 300 and get_in(vars(verdict), *path.split()) == value)
