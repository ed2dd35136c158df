"""Pure: whether a pod may use an image that its node already has (upstream: kubelet/images/pullmanager).

The kubelet records whose login has pulled an image. A pod with another login, or with none, must pull the image itself,
so that its registry decides. An image without a record was *preloaded*.
"""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TypedDict

from kubette.oci.credentials import Credentials

_SECRETS_MAX = 100  # Beyond this, a pod that only matches a record adds nothing to it.


class Source(TypedDict, total=False):
    """Names a pull secret or a service account. Only a secret has a `credentialHash`."""

    uid: str
    namespace: str
    name: str
    credentialHash: str


class Access(TypedDict, total=False):
    """Says who may use an image under one name. This is upstream's ImagePullCredentials."""

    kubernetesSecrets: list[Source]
    kubernetesServiceAccounts: list[Source]
    nodePodsAccessible: bool


@dataclass(frozen=True, slots=True)
class Login:
    """Credentials to try in a pull. Without a `secret` or an `account`, every pod of the node has them."""

    credentials: Credentials = field(default_factory=Credentials)
    secret: Source | None = None
    account: Source | None = None

    def access(self) -> Access:
        """Return whom a successful pull with this login entitles."""
        if self.secret:
            return {"kubernetesSecrets": [self.secret]}
        return {"kubernetesServiceAccounts": [self.account]} if self.account else {"nodePodsAccessible": True}


def credential_hash(credentials: Credentials) -> str:
    fields = {
        "username": credentials.username,
        "password": credentials.password,
        "identitytoken": credentials.identity_token,
        "registrytoken": credentials.registry_token,
    }
    text = json.dumps({name: value for name, value in fields.items() if value}, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()


def _identity(source: Source) -> tuple[str, str, str]:
    return source.get("namespace", ""), source.get("name", ""), source.get("uid", "")


def admitted(access: Access, logins: Sequence[Login]) -> Access | None:
    """Return the access as it stands after a pod with these logins has used the image, or None if the pod may not.

    A secret counts if it has the credentials of a recorded one, or if it is a recorded one with new credentials.
    """
    known = access.get("kubernetesSecrets") or []
    hashes = {one.get("credentialHash") for one in known}
    has_room = len(known) < _SECRETS_MAX
    for login in logins:
        if login.account and login.account in (access.get("kubernetesServiceAccounts") or ()):
            return access
        if login.secret is None:
            continue
        is_rotated = has_room and _identity(login.secret) in map(_identity, known)
        if is_rotated or login.secret["credentialHash"] in hashes:
            return merged(access, login.access()) if has_room else access
    return None


def merged(access: Access, more: Access) -> Access:
    """Return an access that entitles the pods of both. A secret of `more` replaces its earlier credentials."""
    if access.get("nodePodsAccessible") or more.get("nodePodsAccessible"):
        return {"nodePodsAccessible": True}
    result = Access()
    if secrets := _united(access.get("kubernetesSecrets", ()), more.get("kubernetesSecrets", ())):
        result["kubernetesSecrets"] = secrets
    if accounts := _united(access.get("kubernetesServiceAccounts", ()), more.get("kubernetesServiceAccounts", ())):
        result["kubernetesServiceAccounts"] = accounts
    return result


def _united(earlier: Sequence[Source], later: Sequence[Source]) -> list[Source]:
    sources = {_identity(one): one for one in (*earlier, *later)}
    return [sources[identity] for identity in sorted(sources)]
