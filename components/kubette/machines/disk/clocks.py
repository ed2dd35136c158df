"""Stores the clocks of a cluster and its machines as files, in `clock/` and `clock/machines/NAME/`.

The kernel has one time of day, which even a time namespace cannot move. So each process adds the offset in `setting`,
which for a machine includes its skew. Closing the named pipe `bell` wakes all readers, so that none has to poll.
`faketime` holds the same offset for programs under libfaketime. The pipe `forget` is for rollbacks.
Go programs get the offset from tracers (`machines/tracing/`), whose sockets are in `clock/followers/`.
"""

import contextlib
import fcntl
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from kubette.machines import layout, spec
from kubette.stdx import bell, clock_setting, files, system_errors, tracer_client, unix_sockets
from kubette.stdx.clock import BELL, FORGET_BELL, SETTING, SYSTEM_CLOCK
from kubette.stdx.clock_setting import UNSET, Setting

FAKETIME = "faketime"
FAULTS = "faults"  # See `clock_errors.py`.
# A process keeps the old speed until it reads a lower one. This margin keeps its time from going backwards then.
HEARD_WITHIN_S = 0.25


class GoPrograms(NamedTuple):
    """The processes that have the cluster's time, why others do not, and why some tracers have not responded."""

    following: set[int]
    reasons: dict[int, str]
    silent_tracers: dict[str, str]


def folder(cluster_dir: layout.Layout, machine: str = "") -> Path:
    """Return the clock directory of a machine, or that of the cluster."""
    return cluster_dir.root / "clock" / "machines" / machine if machine else cluster_dir.root / "clock"


def read(cluster_dir: layout.Layout, machine: str = "") -> Setting:
    """Return the setting of a machine or of the cluster. Raises SpecError."""
    path = folder(cluster_dir, machine) / SETTING
    try:
        return clock_setting.parse(path.read_text())
    except FileNotFoundError:
        return UNSET
    except (OSError, ValueError) as error:
        raise spec.SpecError(f"cannot read the clock's setting {path}: {error}") from error


def read_for_follower(cluster_dir: layout.Layout, machine: str = "") -> Setting:
    """Read a setting, and treat a damaged one as unset, as our own programs do. `kubette clock` names the file."""
    try:
        return read(cluster_dir, machine)
    except spec.SpecError:
        return UNSET


def now(cluster_dir: layout.Layout, machine: str = "") -> float:
    """Return the Unix time of a machine, or of the cluster, for a program on the host. Raises SpecError."""
    return read(cluster_dir, machine).wall_at(SYSTEM_CLOCK.host_wall())


def prepare(cluster_dir: layout.Layout, machine: str) -> Path:
    """Bring a booting machine's clock directory up to date, and return it."""
    with locked(cluster_dir):
        _make(folder(cluster_dir, machine))
        _write(folder(cluster_dir, machine), _of_machine(read(cluster_dir), read(cluster_dir, machine)))
    return folder(cluster_dir, machine)


def adopt(cluster_dir: layout.Layout) -> None:
    """Let this process, which is on no machine, have the cluster's time."""
    _make(folder(cluster_dir))
    SYSTEM_CLOCK.folder = str(folder(cluster_dir))
    SYSTEM_CLOCK.forget_setting()


@contextlib.contextmanager
def locked(cluster_dir: layout.Layout) -> Iterator[None]:
    """Lock the clocks, so that two commands that read and then write a setting cannot lose a change."""
    _make(folder(cluster_dir))
    fd = os.open(folder(cluster_dir), os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


def set_cluster(cluster_dir: layout.Layout, setting: Setting) -> None:
    """Set all clocks, and keep the skews. Only the cluster's file is synced, as a boot derives the others from it."""
    machines = [path.name for path in sorted(folder(cluster_dir).glob("machines/*"))]
    settings = {"": setting} | {machine: _of_machine(setting, read(cluster_dir, machine)) for machine in machines}
    for machine, own in settings.items():
        _write(folder(cluster_dir, machine), own, durable=not machine)
    for machine in settings:
        bell.maybe_ring(folder(cluster_dir, machine) / BELL)


def set_speed(cluster_dir: layout.Layout, speed: float) -> None:
    setting = read(cluster_dir).at(SYSTEM_CLOCK.host_wall())
    if speed != setting.speed:
        lead_s = setting.lead_s + max(0.0, setting.speed - speed) * HEARD_WITHIN_S
        set_cluster(cluster_dir, setting._replace(lead_s=lead_s, speed=speed))


def calm(cluster_dir: layout.Layout) -> None:
    """Try to reset a stopped cluster's clock to normal speed, or its certificates could expire overnight."""
    with contextlib.suppress(OSError, spec.SpecError):
        if read(cluster_dir).speed != 1:
            with locked(cluster_dir):
                set_speed(cluster_dir, 1.0)


def set_skew(cluster_dir: layout.Layout, machine: str, skew_s: float, drift: float) -> None:
    _make(folder(cluster_dir, machine))
    _write(
        folder(cluster_dir, machine),
        read(cluster_dir).at(SYSTEM_CLOCK.host_wall())._replace(skew_s=skew_s, drift=drift),
        durable=True,
    )
    bell.maybe_ring(folder(cluster_dir, machine) / BELL)


def follower_socket(cluster_dir: layout.Layout, name: str) -> Path:
    return folder(cluster_dir) / "followers" / f"{name}.sock"


def listen_as_follower(path: Path) -> socket.socket:
    """Create a tracer's socket. Raises OSError."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    return unix_sockets.listen(path, socket.SOCK_SEQPACKET)


def tell_followers(cluster_dir: layout.Layout, step_s: float = 0.0, name: str = "*") -> set[int]:
    """Bring the Go programs up to date with the settings, and return the processes that have the cluster's time."""
    return ask_tracers(cluster_dir, step_s, name).following


def ask_tracers(cluster_dir: layout.Layout, step_s: float = 0.0, name: str = "*") -> GoPrograms:
    """Bring the Go programs up to date with the settings, and return their status."""
    programs = GoPrograms(set(), {}, {})
    pattern = follower_socket(cluster_dir, name)
    for path in sorted(pattern.parent.glob(pattern.name)):
        try:
            with unix_sockets.in_directory_of(path) as short_name, tracer_client.connect(short_name) as connection:
                response = tracer_client.ask(connection, tracer_client.MOVED, step_s)
        except OSError as error:  # Its process may have been killed or stopped.
            programs.silent_tracers[path.stem] = system_errors.of_transfer(error)
            continue
        programs.following.update(response["following"])
        programs.reasons.update({int(pid): reason for pid, reason in response["reasons"].items()})
    return programs


def _of_machine(cluster: Setting, before: Setting) -> Setting:
    if cluster is UNSET and before is UNSET:
        return UNSET
    host = SYSTEM_CLOCK.host_wall()
    return cluster.at(host)._replace(skew_s=before.skew_at(host), drift=before.drift)


def _make(path: Path) -> None:
    """Create a clock directory that everybody can read, because containers run as any user."""
    for name in (BELL, FORGET_BELL):
        if not (path / name).is_fifo():
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(0o755)
            bell.make(path / name)


def _write(path: Path, setting: Setting, durable: bool = False) -> None:
    if setting is not UNSET:
        files.write_atomic(path / SETTING, setting.text(), durable=durable)
    files.write_atomic(path / FAKETIME, f"{setting.lead_s + setting.skew_s:+.0f}\n")
