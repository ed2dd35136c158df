"""Pure: reconstructs one request's way through the API server from its audit record, for `trace` and the web page."""

from typing import NamedTuple

from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in
from kubette.tools.trace import audit_records as audit

_IN_ETCD = {"services": "services/specs", "endpoints": "services/endpoints", "nodes": "minions", "ingresses": "ingress"}


class Ref(NamedTuple):
    resource: str
    namespace: str
    name: str

    @property
    def key_ending(self) -> str:
        """Return the object's key in etcd, without the prefix and the API group."""
        return "/" + "/".join(filter(None, (_IN_ETCD.get(self.resource, self.resource), self.namespace, self.name)))


class Request(NamedTuple):
    """When a request passed each stage, by the API server's clock, and what the stages found."""

    received: float
    authenticated: float
    authorized: float
    admitted: float
    completed: float
    path: str
    client: str
    credential: str
    decision: str
    reason: str


def about(record: audit.Record) -> Ref:
    found = record.get("objectRef") or {}
    resource = found.get("resource", "")
    return Ref(resource, "" if resource == "namespaces" else found.get("namespace", ""), found.get("name", ""))


def read(record: audit.Record, seen: float = float("inf")) -> Request:
    """Read a completed request. `seen` is when a watcher acted on its write, which may be before the response."""
    received = audit.received(record)
    completed = max(received, min(audit.completed(record), seen))
    authenticated = min(completed, received + audit.took(record, "authentication"))
    authorized = min(completed, authenticated + audit.took(record, "authorization"))
    admitted = authorized + audit.took(record, "admission")
    if admitted == authorized and (etcd_s := audit.took(record, "etcd")):
        admitted = audit.completed(record) - etcd_s  # Upstream's API server records at most the time of the write.
    annotations = record.get("annotations") or {}
    return Request(
        received,
        authenticated,
        authorized,
        min(completed, max(authorized, admitted)),
        completed,
        path=record["requestURI"].partition("?")[0],
        client=record.get("userAgent", "").partition(" ")[0],
        credential=_credential(record["user"]),
        decision=annotations.get(audit.DECISION, "allow"),
        reason=annotations.get(audit.REASON) or _unsaid_reason(record["user"]),
    )


def _unsaid_reason(who: k8s.UserInfo) -> str:
    """Infer why a request was allowed from the user's groups, because only RBAC gives reasons."""
    groups = who.get("groups") or ()
    if "system:masters" in groups:
        return "system:masters may do everything"
    return "by the Node authorizer" if "system:nodes" in groups else ""


def _credential(who: k8s.UserInfo) -> str:
    credential = next(iter(get_in(who, "extra", audit.CREDENTIAL) or ()), "")
    if credential.startswith("X509SHA256="):
        return f"client certificate of {who.get('username')}"
    if credential.startswith("JTI="):
        return f"service account token of {who.get('username')}"
    return f"as {who.get('username')}"
