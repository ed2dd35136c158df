"""`ssh node01`, typed on a machine: a login shell or a command on another machine of the cluster, as root.

Its counterpart is `ssh_server`. It takes ssh's options and needs none of them: there are no keys, no known hosts and no
ports here.
"""

import contextlib
import os
import pwd
import signal
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.stdx import ip_family, json_lines

SOCKET = "/run/kubette/ssh.sock"
FAILED = 255
USAGE = (
    "usage: ssh [-46AaCfGgKkMNnqsTtVvXxYy] [-F configfile] [-i identity_file]\n"
    "           [-l login_name] [-o option] [-p port] destination [command [argument ...]]"
)
LETTERS = "46AaCKkqTtvXxYyn"
WITH_VALUE = "FiloOpbcDeEILmRSwWJ"
OF_USE = "Filop"  # The other options tunnel or multiplex, which is not supported.


class UsageError(Exception):
    """The command line is wrong. The message is printed before the usage."""


@dataclass
class Destination:
    host: str = ""
    user: str = "root"
    terminal: bool | None = None  # -t and -T
    no_input: bool = False
    command: list[str] = field(default_factory=list)
    can_log_in: bool = True


def parse(words: Sequence[str]) -> Destination:
    """Parse ssh's command line, in which options may follow the host and end where the command begins."""
    found = Destination()
    rest = list(words)
    while rest:
        word = rest.pop(0)
        if word == "--":
            if not found.host:
                continue
            found.command = rest
            break
        if not word.startswith("-") or word == "-":
            if found.host:
                found.command = [word, *rest]
                break
            user, _, found.host = word.removeprefix("ssh://").rpartition("@")
            found.user = user or found.user
            continue
        for letter, value in options_in(word, rest, WITH_VALUE, OF_USE):
            if letter in WITH_VALUE:
                found.user = value if letter == "l" else found.user
                # ssh-copy-id probes a server with an empty list of methods, and expects to be refused.
                found.can_log_in &= value.rstrip(",") != "PreferredAuthentications="
            elif letter in LETTERS:
                found.terminal = {"t": True, "T": False}.get(letter, found.terminal)
                found.no_input |= letter == "n"
            else:
                raise UsageError(f"unknown option -- {letter}")
    if not found.host:
        raise UsageError("")
    return found


def options_in(word: str, rest: list[str], with_value: str, supported: str) -> Iterator[tuple[str, str]]:
    """Yield each letter of a word such as `-tp22` with its value, which may be taken from `rest`. Raises UsageError."""
    for position, letter in enumerate(word[1:], 1):
        if letter not in with_value:
            yield letter, ""
            continue
        if letter not in supported:
            raise UsageError(f"option -- '{letter}' is not for the machines of a kubette cluster")
        attached = word[position + 1 :]
        if not attached and not rest:
            raise UsageError(f"option requires an argument -- '{letter}'")
        yield letter, attached or rest.pop(0)
        return


def machine_of(host: str, hosts: str) -> str:
    """Return the machine's name for an address or an alias in /etc/hosts."""
    first_names: dict[str, str] = {}
    for line in hosts.splitlines():
        words = line.partition("#")[0].split()
        if len(words) > 1 and not words[0].startswith(("127.", "::1")):
            name = first_names.setdefault(words[0], words[1])  # kubette's own line precedes the user's.
            if host in words:
                return name
    return host


def as_user(destination: Destination) -> list[str]:
    """Return the command for the other machine. As with ssh, its words are joined for a shell."""
    line = " ".join(destination.command)
    if destination.user == "root":
        return [line] if line else []
    return ["runuser", "-l", destination.user, *(["-c", line] if line else [])]


def run(destination: Destination, environment: Mapping[str, str]) -> int:
    host = ip_family.canonical(destination.host)
    denied = f"{destination.user}@{host}: Permission denied (publickey)."
    if not destination.can_log_in:
        return _fail(denied)
    if host in ("localhost", "127.0.0.1", "::1"):
        host = os.uname().nodename
    name = machine_of(host, Path("/etc/hosts").read_text())
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        try:
            connection.connect(SOCKET)
        except OSError:  # in a pod
            return _fail(f"ssh: connect to host {destination.host} port 22: Connection refused")
        stdin = os.open("/dev/null", os.O_RDONLY) if destination.no_input else 0
        # As in ssh, a login gets a terminal, and a command gets one only with -t.
        terminal = destination.terminal if destination.terminal is not None else not destination.command
        request = {
            "machine": name,
            "user": destination.user,
            "command": as_user(destination),
            "term": environment.get("TERM", "dumb"),
            "terminal": terminal,
        }
        socket.send_fds(connection, [json_lines.encode(request)], [stdin, 1, 2])
        signal.signal(signal.SIGWINCH, lambda *_: connection.send(b"w"))
        try:
            answer = json_lines.receive(connection)
        except ConnectionError:
            answer = {"error": "closed"}
    match answer.get("error"):
        case "resolve":
            return _fail(f"ssh: Could not resolve hostname {destination.host}: Name or service not known")
        case "route":
            return _fail(f"ssh: connect to host {destination.host} port 22: No route to host")
        case "refused":
            return _fail(f"ssh: connect to host {destination.host} port 22: Connection refused")
        case "denied":
            return _fail(denied)
        case "closed":
            return _fail(f"Connection to {destination.host} closed by remote host.")
    if terminal and os.isatty(0) and os.isatty(1):
        print(f"Connection to {destination.host} closed.", file=sys.stderr)
    return int(answer["code"]) & 0xFF


def _fail(text: str) -> int:
    print(text, file=sys.stderr)
    return FAILED


def main(argv: Sequence[str] | None = None) -> int:
    """Run ssh, and return its exit code."""
    words = list(sys.argv[1:] if argv is None else argv)
    if words == ["-V"]:
        print("kubette ssh: runs commands between the machines of a cluster", file=sys.stderr)
        return 0
    if os.getuid() != 0 and os.path.isdir(os.path.dirname(SOCKET)):
        # The socket gives root on every machine, so another account needs sudo in the place of a key.
        with contextlib.suppress(KeyError, OSError):
            os.execvp("sudo", ["sudo", "ssh", "-l", pwd.getpwuid(os.getuid()).pw_name, *words])
    try:
        return run(parse(words), os.environ)
    except UsageError as error:
        print("\n".join(filter(None, [str(error), USAGE])), file=sys.stderr)
        return FAILED
    except KeyboardInterrupt:
        return FAILED


if __name__ == "__main__":
    sys.exit(main())
