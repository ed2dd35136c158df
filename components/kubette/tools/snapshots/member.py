"""Pure: describes an etcd member, with its directory, addresses and certificates, and the commands that query it."""

from dataclasses import dataclass

from kubette.tools.snapshots.lines import Call

# Full paths select our programs. The user's own may be older, and come earlier on the PATH.
ETCDCTL = "/usr/bin/etcdctl"
ETCDUTL = "/usr/bin/etcdutl"
ETCD = "/usr/bin/etcd"
ANSWERS = ("get", "health")  # This is a quorum read. `endpoint health` would also fail during an alarm.


@dataclass(frozen=True, slots=True)
class Starter:
    """What starts a component. `name` is that of its unit or its container, and `manifests` are names of files."""

    name: str
    is_unit: bool
    manifests: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Directory:
    """A directory of the machine that holds `part` of etcd's data directory, such as `/member/wal`, or all of it."""

    path: str
    part: str = ""
    is_mount_point: bool = False

    def beside(self, purpose: str) -> str:
        """Return the path for other data on the same file system. At a mount point, it is a hidden one inside."""
        return f"{self.path}/.etcd-{purpose}" if self.is_mount_point else f"{self.path}-{purpose}"


@dataclass(frozen=True, slots=True)
class Member:
    """One member of etcd. All paths are the machine's, whatever a container calls them.

    The last of the `directories` has the database. There are none if a restore could not replace the data.
    """

    machine: str
    name: str
    starter: Starter
    directories: tuple[Directory, ...]
    peer_url: str
    client_url: str
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""

    @property
    def certificates(self) -> list[str]:
        """Return the TLS flags that a client of this member needs."""
        return (
            [f"--cacert={self.ca_file}", f"--cert={self.cert_file}", f"--key={self.key_file}"] if self.cert_file else []
        )

    def etcdctl(self, *words: str, url: str = "", into: str = "") -> Call:
        return Call([ETCDCTL, f"--endpoints={url or self.client_url}", *self.certificates, *words], into)
