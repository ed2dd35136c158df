"""Pure: the contracts of authentication and authorization (apiserver's authentication/user, authenticator and
authorizer packages).

An authenticator looks at one kind of credential. `None` means "not mine, ask the next"; bad credentials raise
`Unauthorized`. Authorizers are asked in the order of --authorization-mode; the first that does not return `no_opinion`
decides, and when all have no opinion the request is refused.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol

from kubette.apimachinery import k8s

ANONYMOUS = "system:anonymous"
ALL_AUTHENTICATED = "system:authenticated"
ALL_UNAUTHENTICATED = "system:unauthenticated"
PRIVILEGED_GROUP = "system:masters"

if TYPE_CHECKING:
    from kubette.component_base.crypto.tls_clients import Refusal
    from kubette.component_base.crypto.tls_peers import Peer


@dataclass(frozen=True, slots=True)
class UserInfo:
    """authentication.k8s.io's UserInfo."""

    name: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    def as_dict(self) -> k8s.UserInfo:
        """Return the user in JSON form, omitting an empty `uid` or `extra`."""
        value: k8s.UserInfo = {"username": self.name, "groups": list(self.groups)}
        if self.uid:
            value["uid"] = self.uid
        if self.extra:
            value["extra"] = {k: list(v) for k, v in self.extra.items()}
        return value


class Unauthorized(Exception):
    """Credentials were given and are not valid; the text goes to the log, never to the client.

    It has one argument for each authenticator that refused them.
    """

    def __str__(self) -> str:
        reasons = list(dict.fromkeys(map(str, self.args)))
        return f"[{', '.join(reasons)}]" if len(reasons) > 1 else "".join(reasons)


@dataclass(slots=True)
class Credentials:
    """The parts of a request that an authenticator sees. It may remove from `headers` what it has consumed."""

    headers: Mapping[str, str]  # case-insensitive
    peer_certificate: bytes | None = None  # This is in DER. The client has its key, but nobody has judged it yet.
    remote: str = ""
    query: Mapping[str, str] = field(default_factory=dict)
    raw_path: str = ""
    refused_certificate: "Refusal | None" = None
    peer: "Peer | None" = None  # This has the intermediates too, and remembers its verdicts.


class Authenticator(Protocol):
    """One kind of credential."""

    async def authenticate(self, request: Credentials) -> UserInfo | None: ...


@dataclass(frozen=True, slots=True)
class SelectorRequirement:
    """One term of a field or label selector. The operator is In, NotIn, Exists or DoesNotExist."""

    key: str
    operator: str
    values: tuple[str, ...] = ()


@dataclass(slots=True)  # Not frozen, which would make every request pay for twelve slow assignments.
class AuthzAttributes:
    """The action to authorize (authorizer.Attributes). For a non-resource request only user, verb and path count."""

    user: UserInfo
    verb: str
    group: str = ""
    version: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""
    is_resource: bool = True
    field_selector: tuple[SelectorRequirement, ...] = ()
    label_selector: tuple[SelectorRequirement, ...] = ()


class Verdict(StrEnum):
    allow = "allow"
    deny = "deny"
    no_opinion = "no_opinion"


@dataclass(frozen=True, slots=True)
class Decision:
    """A verdict and its reason (shown to the client when the request is refused)."""

    verdict: Verdict
    reason: str = ""
    error: str = ""  # why an authorizer could not decide; a request that is not allowed then fails with 500

    @property
    def allowed(self) -> bool:
        return self.verdict is Verdict.allow


ALLOW = Decision(Verdict.allow)
NO_OPINION = Decision(Verdict.no_opinion)


class Authorizer(Protocol):
    """One authorization mode."""

    async def authorize(self, attrs: AuthzAttributes) -> Decision: ...
