"""Plays cases on one API server. Each case creates its objects and removes them, so it can be repeated alone."""

import contextlib
import http.client
import json
import re
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from harness.kube_api import apiserver
from harness.kube_api.api_in_process import Answer
from harness.kube_api.verdicts import objects
from harness.kube_api.verdicts.case import (
    FINALIZER,
    NAMESPACE,
    Case,
    Verdict,
    collection_of,
    kind_of,
    merged,
    new,
    path_of,
    rule,
    uid_of,
)
from harness.processes.eventually import eventually
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.verbs.patch import APPLY, JSON_PATCH, MERGE_PATCH, STRATEGIC

# Upstream's guards read informers, and nothing tells when those have seen a write. A case whose verdict is unexpected
# is repeated with these pauses before its request.
PAUSES_S = (0.0, 0.1, 0.5)
_JSON = "application/json"
_TOKENS = f"""\
{apiserver.TOKEN},root,root,system:masters
admin,admin,1
edit,edit,2
view,view,3
guest,host,4
node,system:node:a,5,system:nodes
node-with-rules,system:node:a,5,"system:nodes,with-rules"
nameless-node,system:node:,6,"system:nodes,with-rules"
"""
_SELECTED = {"metadata": {"labels": {"target": "true"}}}
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z")
# Upstream appends a diff of its Go structures to these messages.
_DIFF = re.compile(
    r"(status\.quantity and status\.conditions|pod updates may not change fields|spec is immutable).*", re.DOTALL
)


@contextlib.contextmanager
def running(
    directory: Path, program: Sequence[str], etcd_program: Sequence[str] = apiserver.OURS
) -> Iterator["Server"]:
    tokens = directory / "identities.csv"
    tokens.write_text(_TOKENS)
    flags = [
        f"--token-auth-file={tokens}",
        "--enable-bootstrap-token-auth",
        "--enable-admission-plugins=NodeRestriction,OwnerReferencesPermissionEnforcement",
    ]
    with apiserver.running(directory, flags, etcd_program=etcd_program, program=program) as process:
        address = process.url.removeprefix("https://")
        connection = http.client.HTTPSConnection(address, context=apiserver.unverified_tls(), timeout=60)
        with contextlib.closing(connection):
            yield Server(connection)
        assert "Traceback" not in process.log()


class Server:
    def __init__(self, connection: http.client.HTTPSConnection) -> None:
        self._connection = connection
        self._uids: dict[str, str] = {}
        self._granted: dict[str, Sequence[Object]] = {}
        self._aggregate_roles()
        for obj in objects.permanent():
            self._create(obj)
        request = self._must("POST", path_of(new("ServiceAccount", "robot")) + "/token", {"spec": {}})
        self._tokens = {"robot": request["status"]["token"], "bootstrap": objects.BOOTSTRAP_TOKEN, "anonymous": ""}

    def play(self, case: Case, pause_s: float = 0.0) -> Verdict:
        self._grant("ClusterRole", case.rules)
        self._grant("Role", case.local_rules)
        is_own = kind_of(case.target["kind"]).stored and case.state != "permanent"
        lasting_uids = dict(self._uids)
        beside = [self._create(obj) for obj in case.beside]
        before = self._arrange(case) if is_own else None
        time.sleep(pause_s)

        answer = self._request(case, before)
        after = self._find(case.target) if is_own else None
        verdict = self._verdict(case, answer, after)

        for obj in filter(None, (after, *beside)):
            self._remove(obj)
        self._uids = lasting_uids
        return verdict

    def _aggregate_roles(self) -> None:
        """Fill `view`, `edit` and `admin` from this server's own defaults, as the controller manager would."""
        rules = []
        for name in ("view", "edit", "admin"):
            rules += self._must("GET", path_of(new("ClusterRole", f"system:aggregate-to-{name}")))["rules"]
            self._must("PATCH", path_of(new("ClusterRole", name)), {"rules": rules})

    def _grant(self, kind: str, rules: Sequence[Object]) -> None:
        if self._granted.get(kind) == rules:
            return
        # A rule that is new each time shows when the authorizer has seen the role.
        mark = str(uuid.uuid4())
        role = new(kind, "of-the-case", rules=[*rules, rule("get", mark)])
        self._must("PUT", path_of(role), role)
        path = collection_of(new("SubjectAccessReview"))
        review = {
            "spec": {"user": "guest", "resourceAttributes": {"verb": "get", "resource": mark, "namespace": NAMESPACE}}
        }
        eventually(lambda: self._must("POST", path, review)["status"]["allowed"])
        self._granted[kind] = rules

    def _arrange(self, case: Case) -> Object | None:
        if case.state == "missing":
            return None
        wanted = merged(case.target, _SELECTED)
        if case.state == "deleting":
            wanted["metadata"]["finalizers"] = [FINALIZER]
        obj = self._create(wanted)
        if "status" in wanted:
            subresource = "approval" if obj["kind"] == "CertificateSigningRequest" else "status"
            obj = self._must("PATCH", f"{path_of(obj)}/{subresource}", {"status": wanted["status"]})
        if case.state == "deleting":
            obj = self._must("DELETE", path_of(obj))
        return obj

    def _request(self, case: Case, before: Object | None) -> Answer:
        method, path, body, content_type = _request_of(case, before)
        if case.query:
            path += ("&" if "?" in path else "?") + case.query
        headers = case.headers
        if case.who == "guest" and not headers:
            headers = [("Impersonate-User", "guest")]
        return self._send(method, path, body, content_type, self._tokens.get(case.who, case.who), headers)

    def _verdict(self, case: Case, answer: Answer, after: Object | None) -> Verdict:
        message = ""
        response = None
        if answer.status >= 400:
            message = _DIFF.sub(r"\1", answer.body["message"])
        elif case.subresource == "token":
            review = {"spec": {"token": answer.body["status"]["token"]}}
            response = self._must("POST", collection_of(new("TokenReview")), review)["status"]
        elif case.target["kind"].endswith("Review"):
            response = answer.body["status"]
        if after is not None:
            after = merged(after, {"metadata": {"managedFields": None, "resourceVersion": None}})
        text = _UUID.sub("UID", json.dumps([message, response, after]))
        message, response, after = json.loads(_TIME.sub("TIME", text))
        return Verdict(answer.status, message, _unordered(response), after)

    def _create(self, obj: Object) -> Object:
        made = self._must("POST", collection_of(obj), obj)
        self._uids[uid_of(obj["kind"], obj["metadata"]["name"])] = made["metadata"]["uid"]
        return made

    def _find(self, obj: Object) -> Object | None:
        answer = self._send("GET", path_of(obj))
        assert answer.status in (200, 404), answer.body
        return answer.body if answer.status == 200 else None

    def _remove(self, obj: Object) -> None:
        if obj["metadata"].get("finalizers"):
            self._must("PATCH", path_of(obj), {"metadata": {"finalizers": None}})
        answer = self._send("DELETE", path_of(obj) + "?gracePeriodSeconds=0")
        assert answer.status in (200, 404), answer.body

    def _must(self, method: str, path: str, body: Any = None) -> Object:
        answer = self._send(method, path, body, MERGE_PATCH if method == "PATCH" else _JSON)
        assert answer.status < 300, (method, path, body, answer.body)
        return answer.body

    def _send(
        self,
        method: str,
        path: str,
        body: Any = None,
        content_type: str = _JSON,
        token: str = apiserver.TOKEN,
        headers: Sequence[tuple[str, str]] = (),
    ) -> Answer:
        text = "" if body is None else json.dumps(body)
        for placeholder, uid in self._uids.items():
            text = text.replace(placeholder, uid)
        self._connection.putrequest(method, path)
        if token:
            self._connection.putheader("Authorization", f"Bearer {token}")
        for name, value in (("Content-Type", content_type), ("Content-Length", str(len(text))), *headers):
            self._connection.putheader(name, value.encode())
        self._connection.endheaders(text.encode())
        response = self._connection.getresponse()
        content = response.read().decode()
        return Answer(
            response.status, json.loads(content) if content.startswith("{") else {"message": content}, response.headers
        )


def _request_of(case: Case, before: Object | None) -> tuple[str, str, Any, str]:
    """Return the method, the path, the body and its type."""
    collection = collection_of(case.target)
    path = f"{path_of(case.target)}/{case.subresource}".removesuffix("/")
    fresh = merged(case.target, case.change)
    edited = merged(before or case.target, case.change)
    by_name = f"?fieldSelector=metadata.name={case.target['metadata']['name']}"
    by_label = "?labelSelector=target"
    operations = [{"op": "add", "path": f"/{name}", "value": edited.get(name)} for name in case.change]
    requests = {
        "get": ("GET", path, None, _JSON),
        "list": ("GET", collection, None, _JSON),
        "list-by-name": ("GET", collection + by_name, None, _JSON),
        "create": ("POST", path, case.change, _JSON) if case.subresource else ("POST", collection, fresh, _JSON),
        "update": ("PUT", path, edited, _JSON),
        "replace": ("PUT", path, merged(fresh, _SELECTED), _JSON),
        "stale-update": ("PUT", path, merged(edited, {"metadata": {"resourceVersion": "1"}}), _JSON),
        "json-patch": ("PATCH", path, operations, JSON_PATCH),
        "merge-patch": ("PATCH", path, case.change, MERGE_PATCH),
        "strategic-patch": ("PATCH", path, case.change, STRATEGIC),
        "apply": ("PATCH", path + "?fieldManager=case&force=true", fresh, APPLY),
        "delete": ("DELETE", path, None, _JSON),
        "delete-by-label": ("DELETE", collection + by_label, None, _JSON),
        "delete-by-name": ("DELETE", collection + by_name, None, _JSON),
        "delete-everywhere": ("DELETE", collection_of(case.target, everywhere=True) + by_label, None, _JSON),
    }
    return requests[case.way]


def _unordered(review: Object | None) -> Object | None:
    """Remove from a review's status what depends on the order of bindings, which upstream keeps in a map."""
    if review is None:
        return None
    if review.get("allowed"):
        review.pop("reason", None)
    for field in ("resourceRules", "nonResourceRules"):
        if review.get(field):
            review[field].sort(key=lambda one: json.dumps(one, sort_keys=True))
    return review
