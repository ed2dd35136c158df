"""Reads the logs of kubette's own programs from a cluster's directory, whether the cluster runs or not."""

import contextlib
import datetime
import json
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from kubette.component_base.installation import foreign_program
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.tools.log_check import incidents
from kubette.tools.log_check.incidents import Incident, Line

RECENT_S = 3600.0
HOST = "the host"
COMPONENTS = frozenset({*foreign_program.COMPONENTS, "containerd", "coredns", "hollow-nodes"})
_CRI_LINE = re.compile(r"(\S+) (?:stdout|stderr) [FP] (.*)")
_KLOG_STAMP = re.compile(r"[IWEF](\d{4} [\d:.]+) ")
_HEAD_BYTES = 256
_TAIL_BYTES = 1024
_MTIME_LAG_S_MAX = 86400.0  # A file may grow while it is read, and its clock may be stepped meanwhile.


def recent_faults(cluster_dir: layout.Layout, period_s: float = RECENT_S) -> list[Incident]:
    """Return the faults of the last `period_s` seconds, by the clock of the machine that logged each of them."""
    faults = [incident for incident in Reader(cluster_dir).read() if incident.is_fault]
    return [fault for fault in faults if _age_s(cluster_dir, fault) <= period_s]


def _age_s(cluster_dir: layout.Layout, incident: Incident) -> float:
    try:
        return clocks.now(cluster_dir, "" if incident.place == HOST else incident.place) - incident.time
    except spec.SpecError:
        return 0.0


class _Position(NamedTuple):
    """How far a file has been read. `tail` is the bytes before `offset`, which show whether it is still that file."""

    offset: int = 0
    tail: bytes = b""


class Reader:
    """Each call of `read` goes on where the last one ended. `on_line` is called with every line that it reads.

    A file that a rollback has replaced is read again from its beginning.
    """

    def __init__(self, cluster_dir: layout.Layout, on_line: Callable[[Line], None] = lambda line: None) -> None:
        self._cluster_dir = cluster_dir
        self._on_line = on_line
        # A file is known by its place and its first line, because rotation renames it and a rollback may replace it.
        self._positions: dict[tuple[Path, bytes], _Position] = {}

    def read(self) -> list[Incident]:
        try:
            cluster = self._cluster_dir.load()
        except (spec.SpecError, OSError):
            return []
        ours = COMPONENTS - cluster.foreign_programs.keys() - ({"containerd"} if cluster.has_containerd else set())
        found = self._incidents_in(self._of_host(cluster))
        for machine in cluster.machines:
            # Our kubelet and runtime also log the end of programs that are not ours.
            of_machine = self._incidents_in(self._of_machine(machine.name, ours))
            found += [each for each in of_machine if each.program in ours]
        return found

    def _incidents_in(self, logs: Iterable[Iterable[Line]]) -> list[Incident]:
        return [incident for lines in logs for incident in incidents.find(self._announced(lines))]

    def _announced(self, lines: Iterable[Line]) -> Iterator[Line]:
        for line in lines:
            self._on_line(line)
            yield line

    def _of_host(self, cluster: spec.Cluster) -> Iterator[Iterable[Line]]:
        directory = self._cluster_dir.supervisor_log.parent
        for program in ("supervisor", "gateway", "chaos"):
            yield self._of_plain_file(directory / f"{program}.log", program, HOST)
        for machine in cluster.machines:
            yield self._of_plain_file(self._cluster_dir.console_log(machine.name), "init", machine.name)

    def _of_plain_file(self, path: Path, program: str, place: str) -> Iterator[Line]:
        """Yield a file's new lines. One without a timestamp, as in a traceback, gets the file's modification time."""
        with contextlib.suppress(OSError, spec.SpecError):
            clock = clocks.read(self._cluster_dir, "" if place == HOST else place)
            modified = clock.wall_at(path.stat().st_mtime)
            for text in self._new_lines(path, path):
                # A machine may have another time zone.
                time = _time_of_stamp(text, modified) if place == HOST else None
                if time is not None and program != "gateway":  # Only the gateway follows the cluster's clock.
                    time = clock.wall_at(time)
                yield Line(program, place, time or modified, text)

    def _of_machine(self, machine: str, ours: Collection[str]) -> Iterator[Iterable[Line]]:
        root = self._cluster_dir.machine_root(machine)
        for path in (*_listed(root, "var/log/journal/system@*.jsonl"), root / "var/log/journal/system.jsonl"):
            yield (line for line in self._of_journal(path, machine) if line.program in ours)
        for path in _listed(root, "var/log/pods/kube-system_*/*/*.log"):
            container = path.parent.name
            pod = path.parents[1].name.replace("_", "/", 1)
            if container in ours and incidents.is_named_like_component(pod, container):
                yield self._of_container(path, machine)

    def _of_journal(self, path: Path, machine: str) -> Iterator[Line]:
        for text in self._new_lines(path, path.parent):
            try:
                time_us, _, _, unit, _, _, _, message, *_ = json.loads(text)
            except (ValueError, TypeError):
                continue  # A power cut has torn the line.
            yield Line(unit.removesuffix(".service"), machine, time_us / 1e6, message)

    def _of_container(self, path: Path, machine: str) -> Iterator[Line]:
        for text in self._new_lines(path, path.parent):
            if found := _CRI_LINE.fullmatch(text):
                with contextlib.suppress(ValueError):
                    time = datetime.datetime.fromisoformat(found[1]).timestamp()
                    yield Line(path.parent.name, machine, time, found[2])

    def _new_lines(self, path: Path, place: Path) -> list[str]:
        """Return the whole lines that have not been read yet. A link on a machine must not lead to a host's file."""
        try:
            with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
                key = (place, file.readline(_HEAD_BYTES))
                offset, tail = self._positions.get(key, _Position())
                file.seek(offset - len(tail))
                if file.read(len(tail)) != tail:
                    offset, tail = _Position()
                    file.seek(0)
                data = file.read()
        except OSError:
            return []
        whole = data[: data.rfind(b"\n") + 1]
        self._positions[key] = _Position(offset + len(whole), (tail + whole)[-_TAIL_BYTES:])
        return whole.decode(errors="replace").split("\n")[:-1]


def _time_of_stamp(text: str, latest: float) -> float | None:
    """Return the time in a klog header. It has no year, so this takes the last such time up to `latest`."""
    stamp = _KLOG_STAMP.match(text)
    if not stamp:
        return None
    year = datetime.datetime.fromtimestamp(latest).year
    for candidate in (year, year - 1):
        with contextlib.suppress(ValueError):
            time = datetime.datetime.strptime(f"{candidate} {stamp[1]}", "%Y %m%d %H:%M:%S.%f").timestamp()
            if time <= latest + _MTIME_LAG_S_MAX:
                return time
    return None


def _listed(root: Path, pattern: str) -> list[Path]:
    """Return the matching paths, or none on an error, because a pod's directory may vanish while it is listed."""
    try:
        return sorted(root.glob(pattern))
    except OSError:
        return []
