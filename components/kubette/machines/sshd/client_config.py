"""Pure: the text of an ssh_config(5) that leads to a cluster's machines, and to no other host.

The same file serves two uses. Given with `-F`, it must stop an inventory's leftover address from reaching a real
server. As a part of the user's own configuration, it must leave the user's hosts alone. ssh_config has no condition
that tells these apart, but ssh keeps a file open while it reads the ones that it includes. So a `Match exec` looks
through ssh's open files. If that look fails, the other hosts stay blocked.
"""

import shlex
from collections.abc import Mapping, Sequence

# Each connection has a new host key, which ssh must not record. Nobody can get between the two ends of a pipe.
_HOST = """Host {name} {address}
  HostName {name}.{cluster}.invalid
  User root
  ProxyCommand {proxy}
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel ERROR
"""
# ssh uses the first value that it finds for a setting, so this block changes nothing for the machines above it.
_OTHER_HOSTS = """# With -F, this file blocks every other host. As a part of your own configuration, it blocks none.
Match !exec "exec sh -c '{is_part}'"
  HostName blocked.invalid
  ProxyCommand sh -c 'echo "this ssh configuration reaches only the machines of a kubette cluster" >&2'

Match all
"""
# The script can have no quotes of either kind. The standard streams are left out, because they may be any file.
_IS_PART = (
    "for f in {open_files}; do test $f -ef ~/.ssh/config && exit; "
    "test -f $f && grep -qi ^[[:blank:]]*include[[:blank:]=] $f && exit; done; exit 1"
)
_FROM_PROC = "/proc/$PPID/fd/[3-9]"
_FROM_LSOF = "$(lsof -a -p $PPID -d 3-9 -Fn 2>/dev/null | sed -n s/^n//p)"


def text(cluster: str, addresses: Mapping[str, str], kubette: Sequence[str], may_lack_proc: bool) -> str:
    """Return an entry for each machine, and one for all other hosts. `kubette` has the words that start that command.

    No host name can ever resolve (RFC 6761). So an inventory's own ProxyJump cannot lead to a real server.
    """
    entries = []
    for name, address in addresses.items():
        proxy = shlex.join([*kubette, "ssh", f"--name={cluster}", "--stdio", name])
        entries.append(_HOST.format(name=name, address=address, cluster=cluster, proxy=proxy.replace("%", "%%")))
    open_files = f"{_FROM_PROC} {_FROM_LSOF}" if may_lack_proc else _FROM_PROC
    entries.append(_OTHER_HOSTS.format(is_part=_IS_PART.format(open_files=open_files)))
    return "\n".join(entries)
