"""Pure: kubeconfig documents (upstream: cmd/kubeadm/app/util/kubeconfig)."""

import base64
from typing import Any, TypedDict

from kubette.api import changes


class _Entry(TypedDict, total=False):
    name: str
    cluster: dict[str, str]
    context: dict[str, str]
    user: dict[str, str]


Kubeconfig = TypedDict(
    "Kubeconfig",
    {
        "apiVersion": str,
        "clusters": list[_Entry],
        "contexts": list[_Entry],
        "current-context": str,
        "kind": str,
        "preferences": dict[str, object],
        "users": list[_Entry],
    },
    total=False,
)


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def document(server: str, cluster: str, user: str, ca: bytes, credentials: dict[str, str]) -> Kubeconfig:
    """Return a kubeconfig with one cluster, one user, one context."""
    context = f"{user}@{cluster}"
    trust = {"certificate-authority-data": _encode(ca)} if ca else {}
    return {
        "apiVersion": "v1",
        "clusters": [{"cluster": {**trust, "server": server}, "name": cluster}],
        "contexts": [{"context": {"cluster": cluster, "user": user}, "name": context}],
        "current-context": context,
        "kind": "Config",
        "preferences": {},
        "users": [{"name": user, "user": credentials}],
    }


def as_written_by(minor: int, kubeconfig: Kubeconfig) -> Kubeconfig:
    """Return the kubeconfig without its empty `preferences`, if the release no longer writes them."""
    found = kubeconfig.copy()
    if changes.OMITS_PREFERENCES.is_in(minor):
        del found["preferences"]
    return found


def with_certificate(server: str, cluster: str, user: str, ca: bytes, certificate: bytes, key: bytes) -> Kubeconfig:
    credentials = {"client-certificate-data": _encode(certificate), "client-key-data": _encode(key)}
    return document(server, cluster, user, ca, credentials)


def with_token(server: str, cluster: str, user: str, ca: bytes, token: str) -> Kubeconfig:
    return document(server, cluster, user, ca, {"token": token})


def current_cluster(parsed: Any) -> dict[str, Any]:
    """Return a kubeconfig's cluster without a name, as in cluster-info, or else that of its current context.

    Raises ValueError.
    """
    try:
        clusters = {entry.get("name") or "": dict(entry["cluster"]) for entry in parsed.get("clusters") or ()}
        contexts = {entry["name"]: entry["context"].get("cluster") for entry in parsed.get("contexts") or ()}
        current = parsed.get("current-context") or ""
    except (AttributeError, KeyError, TypeError):
        raise ValueError("it is not a kubeconfig") from None
    if "" in clusters:
        return clusters[""]
    if current not in contexts:
        raise ValueError(f"the current context is invalid: {current}")
    if contexts[current] not in clusters:
        raise ValueError(f"no matching cluster for the current context: {current}")
    return clusters[contexts[current]]
