"""`serviceaccounts/token`: TokenRequest (KEP-1205), used by kubelets for pods and by `kubectl create token`."""

from collections.abc import Sequence

from kubette.apimachinery import field_errors, k8s, meta, status, timestamps
from kubette.kube_apiserver.auth.service_account_tokens import MAX_EXPIRATION_S, MIN_EXPIRATION_S, TokenIssuer
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_DEFAULT_EXPIRATION_S = 3600
_KIND = "TokenRequest.authentication.k8s.io"
_BOUND = {"Pod": ("pod", "pods"), "Secret": ("secret", "secrets"), "Node": ("node", "nodes")}


def validate(obj: k8s.TokenRequest, name: str) -> None:
    """Check the lifetime that a TokenRequest asks for. Raises Invalid in upstream's words."""
    seconds = get_in(obj, "spec", "expirationSeconds", default=_DEFAULT_EXPIRATION_S)
    errors = []
    if seconds < MIN_EXPIRATION_S:
        errors.append(
            field_errors.invalid("spec.expirationSeconds", seconds, "may not specify a duration less than 10 minutes")
        )
    if seconds > MAX_EXPIRATION_S:
        errors.append(
            field_errors.invalid(
                "spec.expirationSeconds", seconds, "may not specify a duration larger than 2^32 seconds"
            )
        )
    if errors:
        raise status.invalid(_KIND, name, errors)


def default(obj: k8s.TokenRequest) -> None:
    obj.setdefault("spec", {}).setdefault("expirationSeconds", _DEFAULT_EXPIRATION_S)


async def complete(
    obj: k8s.TokenRequest, namespace: str, name: str, lister: Lister, api_audiences: Sequence[str]
) -> k8s.ServiceAccount:
    """Check a request, fill in what it leaves open, and return its account. Raises Invalid, NotFound and Conflict."""
    if meta.name(obj) not in ("", name):
        error = field_errors.invalid(
            "metadata.name", meta.name(obj), "must match the service account name if specified"
        )
        raise status.invalid(_KIND, name, [error])
    account: k8s.ServiceAccount | None = await lister.get("", "serviceaccounts", namespace, name)
    if account is None:
        raise status.not_found("serviceaccounts", name)
    if meta.uid(obj) not in ("", meta.uid(account)):
        why = f"does not match the UID of the service account ({meta.uid(account)})"
        raise status.conflict(_KIND, name, f"the UID in the token request ({meta.uid(obj)}) {why}")
    validate(obj, "")  # Upstream's message has no name.
    default(obj)
    obj["spec"]["audiences"] = obj["spec"].get("audiences") or list(api_audiences)
    meta.metadata(obj)["name"] = name
    obj.pop("status", None)
    return account


async def create(
    obj: k8s.TokenRequest, namespace: str, name: str, issuer: TokenIssuer, lister: Lister, api_audiences: Sequence[str]
) -> k8s.TokenRequest:
    """Return the TokenRequest with a new token in its status. Raises NotFound, Conflict and BadRequest."""
    account = await complete(obj, namespace, name, lister, api_audiences)
    spec = obj["spec"].copy()
    spec["expirationSeconds"] = min(spec["expirationSeconds"], issuer.lifetime_s_max)
    bound: dict[str, dict[str, str]] = {}
    reference = spec.get("boundObjectRef")
    if reference is not None:
        bound = await _bound(reference, namespace, name, lister)
    token, expires = issuer.issue(namespace, account, spec["audiences"] or (), spec["expirationSeconds"], bound)
    return obj | {"spec": spec, "status": {"token": token, "expirationTimestamp": timestamps.format_time(expires)}}


async def _bound(
    reference: k8s.BoundObjectReference, namespace: str, account: str, lister: Lister
) -> dict[str, dict[str, str]]:
    kind = reference.get("kind", "")
    group, _, version = reference.get("apiVersion", "").rpartition("/")
    if group or kind not in _BOUND:
        raise status.bad_request(f"cannot bind token to object of type {group}/{version}, Kind={kind}")
    claim, resource = _BOUND[kind]
    name = reference.get("name", "")
    if not name:
        raise status.bad_request("Name parameter required.")
    found = await lister.get("", resource, "" if kind == "Node" else namespace, name)
    if found is None:
        raise status.not_found(resource, name)
    if kind == "Pod" and found["spec"].get("serviceAccountName") != account:
        raise status.bad_request(
            f'cannot bind token for serviceaccount "{account}" to pod running with different serviceaccount name.'
        )
    uid = found["metadata"]["uid"]
    if reference.get("uid") and reference["uid"] != uid:
        text = (
            f"the UID in the bound object reference ({reference['uid']}) does not match the UID in record. The object "
            "might have been deleted and then recreated"
        )
        raise status.conflict(kind, name, text)
    bound = {claim: {"name": name, "uid": uid}}
    if kind == "Pod":
        node_name = found["spec"].get("nodeName")
        node: k8s.Node | None = await lister.get("", "nodes", "", node_name) if node_name else None
        if node is not None:
            bound["node"] = {"name": node_name, "uid": node["metadata"]["uid"]}
        elif node_name:
            bound["node"] = {"name": node_name}
    return bound
