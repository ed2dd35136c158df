"""Pure: the files of a new machine's /etc that are its own (the rest is copied from the host, see `seeding`)."""

from kubette.machines import spec
from kubette.stdx.ip_family import IPV6

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# The system accounts of Debian. None of the host's users is included.
_ACCOUNTS = (
    ("root", 0, "/root", "/bin/bash"),
    ("daemon", 1, "/usr/sbin", "/usr/sbin/nologin"),
    ("bin", 2, "/bin", "/usr/sbin/nologin"),
    ("sys", 3, "/dev", "/usr/sbin/nologin"),
    ("mail", 8, "/var/mail", "/usr/sbin/nologin"),
    ("www-data", 33, "/var/www", "/usr/sbin/nologin"),
    ("_apt", 42, "/nonexistent", "/usr/sbin/nologin"),
    ("messagebus", 100, "/nonexistent", "/usr/sbin/nologin"),
    ("nobody", 65534, "/nonexistent", "/usr/sbin/nologin"),
)
ETCD_ID = 998  # the user and group that Debian's etcd package creates
_GROUPS = (
    ("root", 0),
    ("daemon", 1),
    ("bin", 2),
    ("sys", 3),
    ("adm", 4),
    ("tty", 5),
    ("disk", 6),
    ("mail", 8),
    ("sudo", 27),
    ("www-data", 33),
)
_MORE_GROUPS = (
    ("utmp", 43),
    ("staff", 50),
    ("users", 100),
    ("messagebus", 101),
    ("systemd-journal", 999),
    ("nogroup", 65534),
)

_PROFILE = f"""# /etc/profile: login shells of this machine
PATH={PATH}
export PATH
if [ -n "$BASH_VERSION" ]; then
  PS1='\\u@\\h:\\w\\$ '
  [ -r /etc/bash.bashrc ] && . /etc/bash.bashrc
fi
for script in /etc/profile.d/*.sh; do
  [ -r "$script" ] && . "$script"
done
unset script
"""

BASHRC = """# ~/.bashrc: interactive shells of this machine
[ -z "$PS1" ] && return
PS1='\\u@\\h:\\w\\$ '
alias ls='ls --color=auto'
alias ll='ls -l'
shopt -q login_shell || [ ! -r /etc/bash.completion ] || . /etc/bash.completion
"""


def hosts(machine: spec.Machine, cluster: spec.Cluster) -> str:
    """Return /etc/hosts, which names every machine."""
    lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"]
    if cluster.uses_load_balancer:
        lines.append(f"{cluster.load_balancer_address} loadbalancer")
    lines += [f"{other.address} {other.name}" for other in cluster.machines]
    return "\n".join(lines) + "\n"


def _resolv_conf(cluster: spec.Cluster) -> str:
    search = f"search {' '.join(cluster.dns_search)}\n" if cluster.dns_search else ""
    return f"nameserver {cluster.switch_addresses[0]}\n{search}"


def _kubelet_defaults(machine: spec.Machine, cluster: spec.Cluster) -> dict[str, tuple[str, int]]:
    """Return the file with what a kubelet needs when the user runs kubeadm. Otherwise our configuration has it."""
    if not cluster.by_hand:
        return {}
    eviction = ",".join(f"{signal}<{limit}" for signal, limit in spec.DISK_IS_SHARED["evictionHard"].items())
    flags = [f"--eviction-hard={eviction}"]
    if IPV6 in cluster.families and "node-ip" not in cluster.components.extra_args.get("kubelet", {}):
        flags.append(f"--node-ip={','.join(cluster.node_addresses(machine))}")
    return {"etc/default/kubelet": (f"KUBELET_EXTRA_ARGS={' '.join(flags)}\n", 0o644)}


def files(machine: spec.Machine, cluster: spec.Cluster, machine_id: str) -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    own = machine.role == "etcd"
    accounts = (*_ACCOUNTS, *([("etcd", ETCD_ID, "/var/lib/etcd-data", "/usr/sbin/nologin")] if own else []))
    groups = (*_GROUPS, *_MORE_GROUPS, *([("etcd", ETCD_ID)] if own else []))
    passwd = "".join(
        f"{name}:x:{uid}:{uid if uid != 100 else 101}:{name}:{home}:{shell}\n" for name, uid, home, shell in accounts
    )
    shadow = "".join(f"{name}:*:19000:0:99999:7:::\n" for name, *_ in accounts)  # "*": nobody logs in by password
    group = "".join(f"{name}:x:{gid}:\n" for name, gid in groups)
    return {
        **_kubelet_defaults(machine, cluster),
        "etc/passwd": (passwd, 0o644),
        "etc/shadow": (shadow, 0o640),
        "etc/group": (group, 0o644),
        "etc/hostname": (machine.name + "\n", 0o644),
        # Debian's installer writes the line for 127.0.1.1, and the Hard Way edits it.
        "etc/hosts": ((f"127.0.1.1 {machine.name}\n" if cluster.is_bare else "") + hosts(machine, cluster), 0o644),
        "etc/resolv.conf": (_resolv_conf(cluster), 0o644),
        "etc/nsswitch.conf": (
            (
                "passwd: files\ngroup: files\nshadow: files\nhosts: files dns\nnetworks: files\nprotocols: files\n"
                "services: files\nethers: files\nrpc: files\n"
            ),
            0o644,
        ),
        "etc/machine-id": (machine_id + "\n", 0o444),
        "etc/fstab": ("# the machine's file systems are made by kubette at each boot\n", 0o644),
        "etc/environment": (f"PATH={PATH}\n", 0o644),
        "etc/profile": (_PROFILE, 0o644),
        "etc/shells": ("/bin/sh\n/bin/bash\n", 0o644),
        "etc/securetty": ("", 0o600),
        "root/.bashrc": (BASHRC, 0o644),
        "root/.profile": ('[ -n "$BASH_VERSION" ] && . ~/.bashrc\nmesg n 2>/dev/null || true\n', 0o644),
    }


def environment(text: str) -> dict[str, str]:
    """Parse the NAME=value lines of /etc/environment, as pam_env does."""
    pairs = (line.partition("=") for line in text.splitlines() if "=" in line and not line.lstrip().startswith("#"))
    return {name.strip(): value.strip().strip("\"'") for name, _, value in pairs}
