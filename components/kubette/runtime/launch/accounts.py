"""Pure: looks up a user in an image's /etc/passwd and /etc/group (containerd's WithUser and WithAdditionalGIDs)."""

from dataclasses import dataclass

from kubette.runtime.errors import CriError


@dataclass(frozen=True, slots=True)
class Account:
    uid: int
    gid: int
    member_of: list[int]
    home: str


@dataclass(frozen=True, slots=True)
class Tables:
    """The texts of the two files; an image may have neither."""

    passwd: str
    group: str

    def find(self, user: str, group: str = "") -> Account:
        """Look up a user and a group. Each is a name or a number, and a number needs no entry."""
        groups = _rows(self.group, 4)
        row = next(
            (row for row in _rows(self.passwd, 6) if row[2 if user.isdecimal() else 0] == user and row[3].isdecimal()),
            None,
        )
        if row is None and not user.isdecimal():
            raise CriError(
                "UNKNOWN",
                (
                    f"failed to create containerd container: unable to find user {user}: no matching "
                    "entries in passwd file"
                ),
            )
        name, _, uid, gid, _, home = row or ("", "", user, "0", "", "")
        if group:
            gid = group if group.isdecimal() else next((row[2] for row in groups if row[0] == group), "")
        if not gid:
            raise CriError(
                "UNKNOWN",
                (
                    f"failed to create containerd container: unable to find group {group}: no matching "
                    "entries in group file"
                ),
            )
        return Account(
            int(uid), int(gid), [int(row[2]) for row in groups if name and name in row[3].split(",")], home or "/"
        )


def _rows(text: str, columns: int) -> list[list[str]]:
    rows = ((line.strip() + ":" * columns).split(":")[:columns] for line in text.splitlines())
    return [row for row in rows if row[2].isdecimal()]
