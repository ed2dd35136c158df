"""Requests to the launcher, `scripts/container/kubette`, which runs on the user's computer while we run in a container.

Only the launcher can publish a port, share a directory, get an image from the engine or open a browser. Each of its
commands has a session: a directory with two named pipes. A request is one line. Its answer is an exit code, and then
the output. `cli/container/` carries both between the pipes and the launcher.

Without a launcher, `publish` and `share` do nothing, because the ports and files are the user's already.
"""

import contextlib
import fcntl
import os
import re
import select
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from kubette.cluster.errors import CommandError
from kubette.kernel import mount_entries, mount_table
from kubette.stdx import polling

SESSION_VARIABLE = "KUBETTE_LAUNCHER_SESSION"
MODULE = "kubette.cli.container"
HELPER_TIMEOUT_S = 60.0
ANSWER_TIMEOUT_S = 1800.0  # Saving a large image takes minutes.
PORT_ANSWER_TIMEOUT_S = 180.0  # Other commands wait meanwhile, so a launcher that was killed must be noticed sooner.

# Docker, Podman and Windows each have their own words for a port that is taken.
_IN_USE = re.compile(r"already in use|already allocated|ports are not available|only one usage", re.IGNORECASE)
# macOS and rootless engines refuse the ports below 1024.
_FORBIDDEN = re.compile(r"bind: permission denied|privileged port|port \d+.*permission denied", re.IGNORECASE)
_UNSEEN_CODE = "12"
# The container's own mounts, which show nothing of the user's.
_OWN_MOUNTS = ("/", "/run", "/run/secrets", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf")


class PortInUseError(CommandError):
    """Another program on the user's computer has the port."""


class PortForbiddenError(CommandError):
    """The user's computer does not let the engine open the port."""


class UnseenError(CommandError):
    """The directory exists on the user's computer, but the engine cannot see it."""


@dataclass(frozen=True, slots=True)
class Answer:
    has_failed: bool
    output: str
    code: str = ""


def is_present() -> bool:
    return SESSION_VARIABLE in os.environ


def _session() -> Path:
    return Path(os.environ[SESSION_VARIABLE])


def ask(verb: str, argument: str, timeout_s: float = ANSWER_TIMEOUT_S) -> Answer:
    """Send a request, and wait for its answer."""
    if "\n" in argument:
        return Answer(True, "the name has a line break")
    try:
        # Both pipes are opened without blocking, so a launcher that has gone is an error and not a hang.
        with open(os.open(_session() / "answer", os.O_RDONLY | os.O_NONBLOCK), "rb") as answers:
            with open(os.open(_session() / "requests", os.O_WRONLY | os.O_NONBLOCK), "wb") as requests:
                requests.write(os.fsencode(f"{verb} {argument}\n"))
            if not select.select([answers], [], [], timeout_s)[0]:
                return Answer(True, "the launcher does not respond")
            os.set_blocking(answers.fileno(), True)
            code, _, output = os.fsdecode(answers.read()).partition("\n")
    except OSError as error:
        return Answer(True, f"the launcher has gone ({error.strerror})")
    return Answer(code != "0", output, code)


def _cause(output: str) -> str:
    """Return the engine's explanation, without Docker's pointer to its help."""
    lines = [line for line in output.splitlines() if line and not line.startswith(("Run 'docker", "See 'docker"))]
    return " ".join(lines) or "the container engine has failed"


def published() -> dict[str, int]:
    """Return the ports that helpers forward, such as `6443/tcp`, each with its number on the user's computer."""
    found = {}
    own_network = os.readlink("/proc/self/ns/net")
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # The process has ended.
            words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
            # A helper enters our network once it listens.
            if words[3:5] == [MODULE, "forward"] and os.readlink(process / "ns/net") == own_network:
                name, substitute = words[5:7]
                found[name] = int(substitute or name.partition("/")[0])
    return found


@contextlib.contextmanager
def changing_ports() -> Iterator[None]:
    """Wait for this session's turn. Two sessions that publish one port at once would remove each other's helper."""
    with (_session().parent / "ports.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def publish(port: int, protocol: str = "TCP", substitute: int = 0) -> None:
    """Publish a port of the container on the loopback of the user's computer, under another number if necessary."""
    if not is_present():
        return
    name = f"{port}/{protocol.lower()}"
    failure = f"cannot open port {name} on this computer"
    with changing_ports():
        if name in published():
            return
        answer = ask("publish", f"{name} {substitute}" if substitute else name, PORT_ANSWER_TIMEOUT_S)
        # The order matters, because Docker Desktop begins both complaints with "ports are not available".
        if answer.has_failed and _FORBIDDEN.search(answer.output):
            raise PortForbiddenError(f"{failure}: permission denied")
        if answer.has_failed and _IN_USE.search(answer.output):
            raise PortInUseError(f"{failure}: it is already in use")
        if answer.has_failed:
            raise CommandError(f"{failure}: {_cause(answer.output)}")
        if not polling.wait_for(lambda: name in published(), HELPER_TIMEOUT_S):
            raise CommandError(f"{failure}: its container has not started")


def shared_directories(mount_table: str) -> list[Path]:
    """Return the mount points that lead out of the container. The user may have deleted a directory meanwhile."""
    found = []
    for mount in mount_entries.parse(mount_table):
        if mount.point not in _OWN_MOUNTS and not mount.root.endswith("//deleted"):
            found.append(Path(mount.point))
    return found


def is_shared(path: Path) -> bool:
    return any(map(path.is_relative_to, shared_directories(mount_table.text())))


def share(name: str) -> None:
    """Make a path of the user's computer visible under the same name. It need not exist yet."""
    if not is_present():
        return
    _share(Path(os.path.abspath(name)))
    # Only now can we see whether it is a link, and where it leads.
    _share(Path(os.path.realpath(name)))


def _share(path: Path) -> None:
    if is_shared(path):
        return
    answer = ask("share", str(path))
    if answer.has_failed:
        kind = UnseenError if answer.code == _UNSEEN_CODE else CommandError
        raise kind(f"cannot share {path} with the container: {_cause(answer.output)}")
    if not polling.wait_for(lambda: is_shared(path), HELPER_TIMEOUT_S):
        raise CommandError(f"cannot share {path} with the container: the mount has not appeared")


def take_archive() -> IO[bytes]:
    """Return the image that the launcher has just saved, as a nameless file."""
    path = _session() / "archive"
    archive = path.open("rb")
    path.unlink()
    return archive
