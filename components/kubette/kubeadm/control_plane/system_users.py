"""Pure: edits /etc/passwd and /etc/group for a rootless control plane (upstream: app/util/users)."""

from collections.abc import Iterator

ETCD = "kubeadm-etcd"
APISERVER = "kubeadm-kas"
CONTROLLER_MANAGER = "kubeadm-kcm"
SCHEDULER = "kubeadm-ks"
KEY_READERS = "kubeadm-sa-key-readers"
_USERS = (ETCD, APISERVER, CONTROLLER_MANAGER, SCHEDULER)
_MEMBERS = {name: (name,) for name in _USERS} | {KEY_READERS: (APISERVER, CONTROLLER_MANAGER)}


def ids(text: str) -> dict[str, int]:
    """Return the IDs in /etc/passwd or /etc/group by name."""
    rows = [line.split(":") for line in text.splitlines()]
    return {row[0]: int(row[2]) for row in rows if len(row) > 3 and row[2].isdigit()}


def added(passwd: str, group: str, login_defs: str = "") -> tuple[str, str]:
    """Return both files with our missing users and groups added. Existing ones keep their IDs."""
    limits = {"SYS_UID_MIN": 100, "SYS_UID_MAX": 999, "SYS_GID_MIN": 100, "SYS_GID_MAX": 999}
    limits |= {
        words[0]: int(words[1])
        for line in login_defs.splitlines()
        if len(words := line.split()) == 2 and words[0] in limits
    }
    users = ids(passwd)
    groups = ids(group)
    free_gids = _free(groups, limits["SYS_GID_MIN"], limits["SYS_GID_MAX"])
    free_uids = _free(users, limits["SYS_UID_MIN"], limits["SYS_UID_MAX"])
    new_groups = {name: next(free_gids) for name in _MEMBERS if name not in groups}
    groups |= new_groups
    rows = [f"{name}:x:{gid}:{','.join(_MEMBERS[name])}" for name, gid in new_groups.items()]
    return _appended(
        passwd, [f"{name}:x:{next(free_uids)}:{groups[name]}:::/bin/false" for name in _USERS if name not in users]
    ), _appended(group, rows)


def _free(taken: dict[str, int], first: int, last: int) -> Iterator[int]:
    return iter([number for number in range(first, last + 1) if number not in taken.values()])


def _appended(text: str, rows: list[str]) -> str:
    return text + ("" if text.endswith("\n") or not text else "\n") + "".join(f"{row}\n" for row in rows)


def removed(text: str) -> str:
    """Return /etc/passwd or /etc/group without our entries."""
    return "".join(line for line in text.splitlines(keepends=True) if line.partition(":")[0] not in _MEMBERS)
