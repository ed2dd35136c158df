"""Pure: the text of an ssh_config(5) that leads to a cluster's machines."""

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


def text(cluster: str, addresses: Mapping[str, str], kubette: Sequence[str]) -> str:
    """Return an entry for each machine. `kubette` holds the words that start that command.

    The host name can never resolve (RFC 6761). So an inventory's own ProxyJump cannot lead to a real server that has
    the machine's name.
    """
    entries = []
    for name, address in addresses.items():
        proxy = shlex.join([*kubette, "ssh", f"--name={cluster}", "--stdio", name])
        entries.append(_HOST.format(name=name, address=address, cluster=cluster, proxy=proxy.replace("%", "%%")))
    return "\n".join(entries)
