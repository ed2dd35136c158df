"""Pure: the users and roles of the v2 API: what a grant or a revocation makes of them, and which keys a role may touch.

The v3 API has users of its own (auth.py). A list that nobody ever set is None here and null in JSON: etcd tells it from
an empty one.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

# The role that may do everything, and the role of anonymous requests.
ROOT = "root"
GUEST = "guest"
Names = list[str] | None


class V2AuthError(Exception):
    """A refused request, with its HTTP status."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(f"auth: {text}")
        self.status = status


@dataclass(frozen=True, slots=True)
class Paths:
    """The patterns that may be read and written. Each is a key, or a prefix followed by `*`."""

    read: Names = None
    write: Names = None

    def allow(self, key: str, writes: bool, recursive: bool) -> bool:
        for pattern in (self.write if writes else self.read) or ():
            if key.startswith(pattern[:-1]) if pattern.endswith("*") else key == pattern and not recursive:
                return True
        return False

    def granted(self, more: "Paths") -> "Paths":
        """Return these paths together with some more. Raises V2AuthError."""
        changed = {}
        for kind, before, new in (("read", self.read, more.read), ("write", self.write, more.write)):
            known = set(before or ())
            for path in new or ():
                if path in known:
                    raise V2AuthError(409, f"Granting duplicate {kind} permission {path}")
                known.add(path)
            changed[kind] = sorted(known)
        return Paths(**changed)

    def revoked(self, less: "Paths") -> "Paths":
        """Return these paths without some others. Revoking a path that was never granted is not an error."""
        return Paths(_without(self.read, less.read), _without(self.write, less.write))

    @property
    def document(self) -> dict[str, object]:
        return {"kv": {"read": self.read, "write": self.write}}


EVERYTHING = Paths(["/*"], ["/*"])


@dataclass(frozen=True, slots=True)
class Role:
    """A named role and the paths that it may access."""

    name: str
    paths: Paths = Paths()

    def allows(self, key: str, writes: bool, recursive: bool) -> bool:
        return self.name == ROOT or self.paths.allow(key, writes, recursive)

    def changed(self, grant: Paths | None, revoke: Paths | None) -> "Role":
        """Return the role after a grant and a revocation. Raises V2AuthError."""
        paths = self.paths.granted(grant) if grant is not None else self.paths
        paths = paths.revoked(revoke) if revoke is not None else paths
        if paths == self.paths:
            raise V2AuthError(400, "Role not updated. Use grant/revoke to update the role.")
        return replace(self, paths=paths)

    @property
    def document(self) -> dict[str, object]:
        return {"role": self.name, "permissions": self.paths.document}


@dataclass(frozen=True, slots=True)
class User:
    """A user of the v2 API. `password` is hashed, except on its way in."""

    name: str
    password: str = ""
    roles: Names = None

    def changed(self, hashed: str, grant: Names, revoke: Names) -> "User":
        """Return the user after an update. If `hashed` is empty, the old password stays. Raises V2AuthError."""
        roles = set(self.roles or ())
        for role in grant or ():
            if role in roles:
                raise V2AuthError(409, f"Granting duplicate role {role} for user {self.name}")
            roles.add(role)
        for role in revoke or ():
            if role not in roles:
                raise V2AuthError(409, f"Revoking ungranted role {role} for user {self.name}")
            roles.remove(role)
        changed = User(self.name, hashed or self.password, sorted(roles))
        if changed == self:
            raise V2AuthError(400, "User not updated. Use grant/revoke/password to update the user.")
        return changed

    @property
    def document(self) -> dict[str, object]:
        return {"user": self.name, **({"password": self.password} if self.password else {}), "roles": self.roles}


@dataclass(frozen=True, slots=True)
class Changes:
    """The grants and revocations that a request asks for on a user or a role."""

    grant: Any = None
    revoke: Any = None


def with_root_role(user: User) -> User:
    """Add the root role to the root user, who has it regardless of what is stored."""
    if user.name != ROOT or ROOT in (user.roles or ()):
        return user
    return replace(user, roles=[*(user.roles or ()), ROOT])


# These functions parse the JSON of requests and of the store. They all raise ValueError.


def user_from(document: object) -> tuple[User, Changes]:
    fields = _object(document)
    user = User(_text(fields.get("user")), _text(fields.get("password")), _names(fields.get("roles")))
    return user, Changes(_names(fields.get("grant")), _names(fields.get("revoke")))


def role_from(document: object) -> tuple[Role, Changes]:
    fields = _object(document)
    grant = None if fields.get("grant") is None else _paths(fields["grant"])
    revoke = None if fields.get("revoke") is None else _paths(fields["revoke"])
    return Role(_text(fields.get("role")), _paths(fields.get("permissions"))), Changes(grant, revoke)


def _paths(document: object) -> Paths:
    kv = _object(_object(document).get("kv"))
    return Paths(_names(kv.get("read")), _names(kv.get("write")))


def _object(value: object) -> Mapping[str, object]:
    if value is not None and not isinstance(value, dict):
        raise ValueError("not an object")
    return value or {}


def _text(value: object) -> str:
    if value is not None and not isinstance(value, str):
        raise ValueError("not a string")
    return value or ""


def _names(value: object) -> Names:
    if value is not None and not (isinstance(value, list) and all(isinstance(each, str) for each in value)):
        raise ValueError("not a list of strings")
    return value


def _without(names: Names, gone: Iterable[str] | None) -> list[str]:
    return sorted({*(names or ())}.difference(gone or ()))
