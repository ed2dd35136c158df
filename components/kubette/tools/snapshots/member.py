"""Pure: describes an etcd member, with its directory, addresses and certificates, and the commands that query it."""

from dataclasses import dataclass

from kubette.tools.snapshots.lines import Call

# Full paths select our programs. The user's own may be older, and come earlier on the PATH.
ETCDCTL = "/usr/bin/etcdctl"
ETCDUTL = "/usr/bin/etcdutl"
ETCD = "/usr/bin/etcd"
ANSWERS = ("get", "health")  # This is a quorum read. `endpoint health` would also fail during an alarm.


@dataclass(frozen=True, slots=True)
class Member:
    """One member of etcd. `data_dir` is where it is on the machine, whatever a container calls it."""

    machine: str
    name: str
    is_unit: bool
    data_dir: str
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
