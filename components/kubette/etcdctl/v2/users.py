"""`user`, `role` and `auth`: who may do what, in the v2 API's own way (not the v3 API's users)."""

from collections.abc import Callable
from typing import Any

from kubette.etcdctl.v2.client import ApiError, FailureError, ask_password, canonical
from kubette.etcdctl.v2.command_line import Command, Flag
from kubette.etcdctl.v2.run import Run
from kubette.stdx.mappings import get_in

_USER = "Please provide a username"
_ROLE = "Please provide a role name"


def _asked(run: Run, method: str, path: str, document: dict[str, Any] | None = None) -> Any:
    try:
        return run.client.auth(method, path, document)
    except ApiError as error:
        raise FailureError(str(error)) from None


def _listed(kind: str) -> Callable[[Run], None]:
    def show(run: Run) -> None:
        run.no_arguments()
        try:
            found = run.client.auth("GET", f"{kind}s", told=kind == "user")
        except ApiError as error:
            raise FailureError(str(error)) from None
        for each in found.get(f"{kind}s") or ():
            print(each[kind])

    return show


def _user_add(run: Run) -> None:
    given = run.only_argument(_USER)
    _ = run.client
    name, colon, password = given.partition(":")
    if not colon:
        password = _new_password()
    _asked(run, "PUT", f"users/{name}", {"user": name, **({"password": password} if password else {}), "roles": None})
    print(f"User {name} created")


def _new_password() -> str:
    try:
        return ask_password("New password: ")
    except FailureError as error:
        raise FailureError(f"Error reading password: {str(error).removeprefix('failed to ask password: ')}") from None


def _user_get(run: Run) -> None:
    user = _asked(run, "GET", f"users/{run.only_argument(_USER)}")
    roles = user.get("roles") or ()
    # Upstream first decodes the roles as names, which leaves one empty name for each role.
    names = [""] * len(roles) + [each["role"] for each in roles]
    print(f"User: {user.get('user', '')}\nRoles: {' '.join(names)}")


def _user_remove(run: Run) -> None:
    name = run.only_argument(_USER)
    _asked(run, "DELETE", f"users/{name}")
    print(f"User {name} removed")


def _user_roles(change: str) -> Callable[[Run], None]:
    def run_it(run: Run) -> None:
        if not run.flags["roles"]:
            raise FailureError("No roles specified; please use `--roles`")
        name = run.only_argument(_USER)
        _asked(run, "PUT", f"users/{name}", {"user": name, "roles": None, change: run.flags["roles"]})
        print(f"User {name} updated")

    return run_it


def _user_passwd(run: Run) -> None:
    name = run.only_argument(_USER)
    _ = run.client
    _asked(run, "PUT", f"users/{name}", {"user": name, "password": _new_password(), "roles": None})
    print("Password updated")


def _role_add(run: Run) -> None:
    name = run.only_argument(_ROLE)
    try:
        run.client.auth("GET", f"roles/{name}")
    except ApiError:
        _asked(run, "PUT", f"roles/{name}", {"role": name, "permissions": {"kv": {"read": None, "write": None}}})
        print(f"Role {name} created")
        return
    raise FailureError(f"Role {name} already exists")


def _role_get(run: Run) -> None:
    role = _asked(run, "GET", f"roles/{run.only_argument(_ROLE)}")
    print(f"Role: {role.get('role', '')}")
    for title, kind in (("KV Read:", "read"), ("KV Write:", "write")):
        print(title)
        for path in get_in(role, "permissions", "kv", kind) or ():
            print(f"\t{path}")


def _role_remove(run: Run) -> None:
    name = run.only_argument(_ROLE)
    _asked(run, "DELETE", f"roles/{name}")
    print(f"Role {name} removed")


def _role_paths(change: str) -> Callable[[Run], None]:
    def run_it(run: Run) -> None:
        flags = run.flags
        path = flags["path"]
        if not path:
            raise FailureError("No path specified; please use `--path`")
        if (wanted := canonical(path)) != path:
            raise FailureError(f"Not canonical path; please use `--path={wanted}`")
        if sum((flags["read"], flags["write"], flags["readwrite"])) != 1:
            raise FailureError("Please specify exactly one of --read, --write or --readwrite")
        name = run.only_argument(_ROLE)
        before = _asked(run, "GET", f"roles/{name}")
        paths = {"read": [path] if not flags["write"] else None, "write": [path] if not flags["read"] else None}
        nothing = {"kv": {"read": None, "write": None}}
        after = _asked(run, "PUT", f"roles/{name}", {"role": name, "permissions": nothing, change: {"kv": paths}})
        if after == before:
            print(f"Role unchanged; already {change}{'ed' if change == 'grant' else 'd'}", end="")
        print(f"Role {name} updated")

    return run_it


def _auth(method: str, word: str) -> Callable[[Run], None]:
    def run_it(run: Run) -> None:
        run.no_arguments()
        _asked(run, method, "enable")
        print(f"Authentication {word}")

    return run_it


def _path_flags(verb: str, verbed: str) -> tuple[Flag, ...]:
    return (
        Flag("path", "string", f"The key to which access is {verbed}. With a final *, it is a prefix."),
        Flag("read", "bool", f"{verb} the right to read."),
        Flag("write", "bool", f"{verb} the right to write."),
        Flag("readwrite, rw", "bool", f"{verb} both rights."),
    )


_ROLES = (Flag("roles", "strings", "The names of the roles, with commas between them."),)

USER = Command(
    "user",
    "Manage etcd's own users, which are not those of Kubernetes",
    commands=(
        Command("add", "Create a user, who has no roles at first", "<user>", _user_add),
        Command("get", "Show which roles a user has", "<user>", _user_get),
        Command("list", "Print the name of every user", "<user>", _listed("user")),
        Command("remove", "Remove a user, who can then no longer log in", "<user>", _user_remove),
        Command("grant", "Let a user do what a role permits", "<user>", _user_roles("grant"), _ROLES),
        Command("revoke", "Take a role away from a user", "<user>", _user_roles("revoke"), _ROLES),
        Command("passwd", "Give a user a new password", "<user>", _user_passwd),
    ),
)
ROLE = Command(
    "role",
    "Manage roles, which say what keys a user may read and write",
    commands=(
        Command("add", "Create a role, which permits nothing at first", "<role> ", _role_add),
        Command("get", "Show which keys a role may read and write", "<role>", _role_get),
        Command("list", "Print the name of every role", " ", _listed("role")),
        Command("remove", "Remove a role, so that its users lose what it permitted", "<role>", _role_remove),
        Command(
            "grant",
            "Let a role read or write some keys",
            "<role>",
            _role_paths("grant"),
            _path_flags("Grant", "granted"),
        ),
        Command(
            "revoke",
            "End a role's access to some keys",
            "<role>",
            _role_paths("revoke"),
            _path_flags("Revoke", "revoked"),
        ),
    ),
)
AUTH = Command(
    "auth",
    "Decide whether clients must log in",
    commands=(
        Command(
            "enable",
            "Start to check users and their roles; the user root must exist first",
            " ",
            _auth("PUT", "Enabled"),
        ),
        Command("disable", "Let every client do everything without logging in", " ", _auth("DELETE", "Disabled")),
    ),
)
