"""Pure: the commands that people use a stand-in image for, beyond its main program.

A container of the catalogue sees the machine's /usr, which is the host's. So an image brings a command in two cases:
the host's program of that name behaves differently, or the host lacks it.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace

_STAND_INS = "kubette.runtime.stand_ins"
# The first directory of every PATH that images have.
_OWN = "/usr/local/bin"
# Where /bin is a link, this is also the place of `/bin/sh` and `/bin/nc`.
_SYSTEM = "/usr/bin"

_PROGRAMS = {
    "curl": "curl:curl",
    "dig": "dig:dig",
    "httpd": "web_server:busybox_httpd",
    "ifconfig": "listings:ifconfig",
    "ip": "listings:ip",
    "nc": "netcat:nc",
    "netstat": "listings:netstat",
    "ping": "ping:ping",
    "ping6": "ping:ping6",
    "ps": "listings:ps",
    "telnet": "netcat:telnet",
    "wget": "wget:main",
}
_SCRIPTS = {
    "busybox": """case $1 in "" | -*) echo "kubette's stand-in for BusyBox. Usage: busybox COMMAND"; exit ;; esac
exec "$@"
""",
    "hostname": """case $1 in
  "" | -s) exec uname -n ;;
  -i) getent hosts "$(uname -n)" | { read -r address names && echo "$address"; } ;;
  -f) getent hosts "$(uname -n)" | { read -r address name aliases && echo "$name"; } ;;
  *) echo "Usage: hostname [-s | -i | -f]" >&2; exit 1 ;;
esac
""",
    "usleep": 'exec sleep "${1}e-6"\n',
    "which": 'for name; do command -v "$name" || code=1; done\nexit "${code:-0}"\n',
}

# GNU's wget tries again for minutes, the variants of nc disagree about their options, and a host's httpd is Apache.
# A host's busybox has whatever options its distribution chose, and Debian's nc lacks -z.
_UNLIKE_THE_HOSTS = ("wget", "nc", "httpd", "busybox")
_OF_BUSYBOX = ("hostname", "ifconfig", "ip", "netstat", "ping", "ping6", "ps", "telnet", "usleep", "which")


@dataclass(frozen=True, slots=True)
class Host:
    """Says which programs the machine has, which decides between a real program and its stand-in."""

    which: Callable[[str], str | None] = field(default=lambda _: None)  # the path of a program
    own_python: str = ""  # the one that runs kubette


@dataclass(frozen=True, slots=True)
class Commands:
    """Holds additions to the fields of an image that have the same names."""

    programs: tuple[tuple[str, str], ...] = ()
    files: tuple[tuple[str, str], ...] = ()
    links: tuple[tuple[str, str], ...] = ()

    def __add__(self, other: "Commands") -> "Commands":
        return Commands(self.programs + other.programs, self.files + other.files, self.links + other.links)


def _stand_ins(names: Iterable[str]) -> Commands:
    found = Commands()
    for name in names:
        path = f"{_OWN}/{name}"
        found += Commands(links=((f"{_SYSTEM}/{name}", path),))
        if name in _PROGRAMS:
            found += Commands(programs=((path, f"{_STAND_INS}.{_PROGRAMS[name]}"),))
        else:
            found += Commands(files=((path, f"#!/bin/sh\n{_SCRIPTS[name]}"),))
    return found


def missing(host: Host, *names: str) -> Commands:
    """Return stand-ins for those of the commands that the machine lacks."""
    return _stand_ins(name for name in names if not host.which(name))


def bash_as_sh(host: Host) -> Commands:
    """Link sh to bash, which has `echo -e`, `[[` and `source` as BusyBox's sh does. Debian's dash lacks them."""
    bash = host.which("bash")
    return Commands(links=((f"{_SYSTEM}/sh", bash),) if bash else ())


def of_busybox(host: Host) -> Commands:
    ash = Commands(links=((f"{_SYSTEM}/ash", host.which("bash") or "/bin/sh"),))
    unlike = _stand_ins(_UNLIKE_THE_HOSTS)
    if host.which("busybox"):
        # The host's tools may be links to its busybox, which must then stay. Ours comes first in the PATH anyway.
        unlike = replace(unlike, links=tuple(link for link in unlike.links if link[0] != f"{_SYSTEM}/busybox"))
    return unlike + missing(host, *_OF_BUSYBOX) + bash_as_sh(host) + ash


def of_python(host: Host) -> Commands:
    """Link `python` and `python3`. Debian has no `python`, and a host that uses uv may have no Python of its own."""
    python = host.which("python3") or host.own_python
    paths = (f"{_OWN}/python", f"{_OWN}/python3")
    return Commands(links=tuple((path, python) for path in paths if python not in ("", path)))
