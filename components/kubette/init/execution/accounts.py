"""Resolves User= and Group= to IDs. A machine may have fewer usable IDs than its /etc/passwd lists."""

import grp
import pwd

from kubette.stdx import id_maps


class UnknownAccount(LookupError):
    """The account does not exist. The text, `user` or `group`, says which of the two is missing."""


def resolve(user: str, group: str) -> tuple[pwd.struct_passwd, int]:
    """Return the account and the group to run with. Raises UnknownAccount."""
    try:
        account = pwd.getpwuid(int(user or 0)) if not user or user.isdigit() else pwd.getpwnam(user)
    except KeyError:
        raise UnknownAccount("user") from None
    try:
        return account, int(group) if group.isdigit() else grp.getgrnam(group).gr_gid if group else account.pw_gid
    except KeyError:
        raise UnknownAccount("group") from None


def is_mapped(account: pwd.struct_passwd, gid: int) -> bool:
    """Return whether the IDs exist here. An ordinary user's cluster may have only root."""
    return id_maps.is_mapped(account.pw_uid) and id_maps.is_mapped(gid, "gid_map")


def owner(user: str, group: str) -> tuple[int, int] | None:
    """Return the owner of a service's files, or None if that is root or the start will fail anyway."""
    try:
        account, gid = resolve(user, group)
    except UnknownAccount:
        return None
    return (account.pw_uid, gid) if is_mapped(account, gid) else None
