"""Changes a process of root into one of a machine's other accounts."""

import errno
import os
import pwd

from kubette.machines.errors import ClusterError


def become(account: pwd.struct_passwd, gid: int) -> None:
    """Take the account's user ID and groups for good. Raises ClusterError."""
    if account.pw_uid == gid == 0:
        return
    try:
        os.setgid(gid)
        os.initgroups(account.pw_name, account.pw_gid)
        os.setuid(account.pw_uid)
    except OSError as error:
        cause = error.strerror
        if error.errno == errno.EINVAL:
            cause = "this cluster has no such ID; on the host, it needs newuidmap and a range in /etc/subuid"
        raise ClusterError(f"unable to change to user {account.pw_name}: {cause}") from None
