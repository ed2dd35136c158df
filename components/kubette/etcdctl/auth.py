"""`auth enable|disable`, `user ...`, `role ...`: who may do what."""

import sys
from typing import Any

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import auth_pb2, key_ranges
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl.connection import RpcFailure
from kubette.etcdctl.context import Context, ask_password
from kubette.etcdctl.errors import bad_args
from kubette.etcdctl.keys import encoded
from kubette.etcdctl.options import Options

_NO_ROOT_ROLE = "etcdserver: root user does not have root role"
_PERMISSIONS = {
    "read": auth_pb2.Permission.READ,
    "write": auth_pb2.Permission.WRITE,
    "readwrite": auth_pb2.Permission.READWRITE,
}


def _enable(context: Context) -> None:
    context.need_args(0, "auth enable command does not accept any arguments")
    try:
        context.call("Auth/AuthEnable", pb.AuthEnableRequest(), pb.AuthEnableResponse)
    except RpcFailure as failure:
        if failure.details != _NO_ROOT_ROLE:
            raise
        # The root user exists but lacks the root role. Upstream's client adds it.
        context.call("Auth/RoleAdd", pb.AuthRoleAddRequest(name="root"), pb.AuthRoleAddResponse)
        context.call(
            "Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user="root", role="root"), pb.AuthUserGrantRoleResponse
        )
        context.call("Auth/AuthEnable", pb.AuthEnableRequest(), pb.AuthEnableResponse)
    print("Authentication Enabled")


def _disable(context: Context) -> None:
    context.need_args(0, "auth disable command does not accept any arguments")
    context.call("Auth/AuthDisable", pb.AuthDisableRequest(), pb.AuthDisableResponse)
    print("Authentication Disabled")


def _status(context: Context) -> None:
    context.need_args(0, "auth status command does not accept any arguments")
    context.show("AuthStatus", context.call("Auth/AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse))


def _new_password(user: str) -> str:
    first = ask_password(f"Password of {user}: ")
    if not first:
        raise bad_args("empty password")
    if first != ask_password(f"Type password of {user} again for confirmation: "):
        raise bad_args("given passwords are different")
    return first


def _password(context: Context, user: str) -> str:
    if context.options.interactive:
        return _new_password(user)
    words = sys.stdin.readline().split()
    return words[0] if words else ""


def _user_add(context: Context) -> None:
    (user,) = context.need_args(1, "user add command requires user name as its argument")
    options = context.options
    password = ""
    if not options.no_password:
        if options.new_user_password:
            password = options.new_user_password
        elif ":" in user:
            user, _, password = user.partition(":")
            if not user:
                raise bad_args("empty user name is not allowed")
        else:
            password = _password(context, user)
    request = pb.AuthUserAddRequest(
        name=user, password=password, options=auth_pb2.UserAddOptions(no_password=options.no_password)
    )
    context.show("UserAdd", context.call("Auth/UserAdd", request, pb.AuthUserAddResponse), user=user)


def _user_delete(context: Context) -> None:
    (user,) = context.need_args(1, "user delete command requires user name as its argument")
    context.show(
        "UserDelete",
        context.call("Auth/UserDelete", pb.AuthUserDeleteRequest(name=user), pb.AuthUserDeleteResponse),
        user=user,
    )


def _user_get(context: Context) -> None:
    (user,) = context.need_args(1, "user get command requires user name as its argument")
    answer = context.call("Auth/UserGet", pb.AuthUserGetRequest(name=user), pb.AuthUserGetResponse)
    if not context.options.detail:
        context.show("UserGet", answer, user=user)
        return
    print(f"User: {user}")
    for role in answer.roles:
        print()
        context.show(
            "RoleGet", context.call("Auth/RoleGet", pb.AuthRoleGetRequest(role=role), pb.AuthRoleGetResponse), role=role
        )


def _user_list(context: Context) -> None:
    context.need_args(0, "user list command requires no arguments")
    context.show("UserList", context.call("Auth/UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse))


def _user_passwd(context: Context) -> None:
    (user,) = context.need_args(1, "user passwd command requires user name as its argument")
    request = pb.AuthUserChangePasswordRequest(name=user, password=_password(context, user))
    context.show(
        "UserChangePassword", context.call("Auth/UserChangePassword", request, pb.AuthUserChangePasswordResponse)
    )


def _user_grant_role(context: Context) -> None:
    user, role = context.need_args(2, "user grant command requires user name and role name as its argument")
    request = pb.AuthUserGrantRoleRequest(user=user, role=role)
    context.show(
        "UserGrantRole", context.call("Auth/UserGrantRole", request, pb.AuthUserGrantRoleResponse), user=user, role=role
    )


def _user_revoke_role(context: Context) -> None:
    user, role = context.need_args(2, "user revoke-role requires user name and role name as its argument")
    request = pb.AuthUserRevokeRoleRequest(name=user, role=role)
    context.show(
        "UserRevokeRole",
        context.call("Auth/UserRevokeRole", request, pb.AuthUserRevokeRoleResponse),
        user=user,
        role=role,
    )


def _role_add(context: Context) -> None:
    (role,) = context.need_args(1, "role add command requires role name as its argument")
    context.show(
        "RoleAdd", context.call("Auth/RoleAdd", pb.AuthRoleAddRequest(name=role), pb.AuthRoleAddResponse), role=role
    )


def _role_delete(context: Context) -> None:
    (role,) = context.need_args(1, "role delete command requires role name as its argument")
    context.show(
        "RoleDelete",
        context.call("Auth/RoleDelete", pb.AuthRoleDeleteRequest(role=role), pb.AuthRoleDeleteResponse),
        role=role,
    )


def _role_get(context: Context) -> None:
    (role,) = context.need_args(1, "role get command requires role name as its argument")
    context.show(
        "RoleGet", context.call("Auth/RoleGet", pb.AuthRoleGetRequest(role=role), pb.AuthRoleGetResponse), role=role
    )


def _role_list(context: Context) -> None:
    context.need_args(0, "role list command requires no arguments")
    context.show("RoleList", context.call("Auth/RoleList", pb.AuthRoleListRequest(), pb.AuthRoleListResponse))


def _grant_permission(context: Context) -> None:
    args = context.args
    if len(args) < 3:
        raise bad_args("role grant command requires role name, permission type, and key [endkey] as its argument")
    kind = _PERMISSIONS.get(args[1].lower())
    if kind is None:
        raise bad_args(f"invalid permission type: {args[1]}")
    key, range_end = _range(context.options, args[2:])
    permission = auth_pb2.Permission(permType=kind, key=encoded(key), range_end=encoded(range_end))
    request = pb.AuthRoleGrantPermissionRequest(name=args[0], perm=permission)
    context.show(
        "RoleGrantPermission",
        context.call("Auth/RoleGrantPermission", request, pb.AuthRoleGrantPermissionResponse),
        role=args[0],
    )


def _revoke_permission(context: Context) -> None:
    args = context.args
    if len(args) < 2:
        raise bad_args("role revoke-permission command requires role name and key [endkey] as its argument")
    key, range_end = _range(context.options, args[1:])
    request = pb.AuthRoleRevokePermissionRequest(role=args[0], key=encoded(key), range_end=encoded(range_end))
    answer = context.call("Auth/RoleRevokePermission", request, pb.AuthRoleRevokePermissionResponse)
    context.show("RoleRevokePermission", answer, role=args[0], key=args[1], range_end=range_end)


def _range(options: Options, args: list[str]) -> tuple[str, str]:
    """Return a permission's key and range_end. The empty key means the smallest key, since a permission is a range."""
    if not args[0]:
        if options.prefix and options.from_key:
            raise bad_args("--from-key and --prefix flags are mutually exclusive")
        return "\0", "\0" if options.prefix or options.from_key else ""
    if len(args) == 1:
        if options.prefix and options.from_key:
            raise bad_args("--from-key and --prefix flags are mutually exclusive")
        if options.prefix:
            return args[0], key_ranges.prefix_end(encoded(args[0])).decode("utf-8", "surrogateescape")
        return args[0], "\0" if options.from_key else ""
    if options.prefix or options.from_key:
        raise bad_args(f"unexpected endkey argument with {'--prefix' if options.prefix else '--from-key'} flag")
    return args[0], args[1]


def _user_add_flags(flags: FlagSet) -> None:
    flags.bool(
        "interactive",
        True,
        "Ask for the password on the terminal. A script sets this to false and pipes the password in.",
    )
    flags.string("new-user-password", "", "The new user's password, so that etcdctl does not ask for it.")
    flags.bool(
        "no-password",
        False,
        "Give the user no password. Such a user logs in with a client certificate whose CN is the user's name.",
    )


def _user_get_flags(flags: FlagSet) -> None:
    flags.bool("detail", False, "Also print what each of the user's roles permits.")


def _passwd_flags(flags: FlagSet) -> None:
    flags.bool(
        "interactive",
        True,
        "Ask for the password on the terminal. A script sets this to false and pipes the password in.",
    )


def _range_flags(verb: str) -> Any:
    def declare(flags: FlagSet) -> None:
        flags.bool("prefix", False, f"{verb.title()} access to every key that begins with <key>.")
        flags.bool("from-key", False, f"{verb.title()} access to <key> and to every key that sorts after it.")

    return declare


AUTH = Command(
    "auth <enable or disable>",
    "Decide whether clients must log in",
    commands=(
        Command("enable", "Start to check users and their roles; the user root must exist first", _enable),
        Command("disable", "Let every client do everything without logging in", _disable),
        Command("status", "Show whether clients must log in", _status, since="3.5"),
    ),
)
USER = Command(
    "user <subcommand>",
    "Manage etcd's own users, which are not those of Kubernetes",
    commands=(
        Command(
            "add <user name or user:password> [options]",
            "Create a user, who has no roles at first",
            _user_add,
            _user_add_flags,
        ),
        Command("delete <user name>", "Remove a user, who can then no longer log in", _user_delete),
        Command("get <user name> [options]", "Show which roles a user has", _user_get, _user_get_flags),
        Command("list", "Print the name of every user", _user_list),
        Command("passwd <user name> [options]", "Give a user a new password", _user_passwd, _passwd_flags),
        Command("grant-role <user name> <role name>", "Let a user do what a role permits", _user_grant_role),
        Command("revoke-role <user name> <role name>", "Take a role away from a user", _user_revoke_role),
    ),
)
ROLE = Command(
    "role <subcommand>",
    "Manage roles, which say what keys a user may read and write",
    commands=(
        Command("add <role name>", "Create a role, which permits nothing at first", _role_add),
        Command("delete <role name>", "Remove a role, so that its users lose what it permitted", _role_delete),
        Command("get <role name>", "Show which keys a role may read and write", _role_get),
        Command("list", "Print the name of every role", _role_list),
        Command(
            "grant-permission [options] <role name> <permission type> <key> [endkey]",
            "Let a role read or write some keys",
            _grant_permission,
            _range_flags("grant"),
        ),
        Command(
            "revoke-permission <role name> <key> [endkey]",
            "End a role's access to some keys",
            _revoke_permission,
            _range_flags("revoke"),
        ),
    ),
)
