"""Finds the running programs of a cluster's user that keep the host's time when a clock moves, and says why."""

import collections
import os
from collections.abc import Collection, Mapping

from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.machines.go_clock.following import LEFT_ALONE
from kubette.machines.isolation import processes
from kubette.stdx import clock
from kubette.tools import faketime
from kubette.tools.chaos.targets import Process, Site
from kubette.tools.host_view import read_text

NOT_GO = "not a Go program, and without libfaketime"

Reasons = dict[str, str]  # by the name of the program


def programs(cluster_dir: layout.Layout) -> dict[str, list[str]]:
    """Return the names of these programs, by their pod or by what `spawn` calls them."""
    return {owner: list(reasons) for owner, reasons in search(cluster_dir).items()}


def search(cluster_dir: layout.Layout, machines: Collection[str] | None = None) -> dict[str, Reasons]:
    """Return these programs by their owner. With `machines`, only those are searched, and no program from `spawn`.

    Outside of pods, a machine is searched only for Go programs. Its shells and tools never follow.
    """
    if not cluster_dir.is_running():
        return {}
    site = Site(cluster_dir)
    found: dict[str, Reasons] = collections.defaultdict(dict)
    for machine, init_pid in site.running().items():
        if machines is not None and machine not in machines:
            continue
        # The processes are listed first. The tracer would know nothing of one that starts after its response.
        in_pods = {process.pid: process for process in site.processes([machine]) if process.pod}
        on_machine = processes.of_machine(init_pid)
        go = clocks.ask_tracers(cluster_dir, name=machine)
        for pid in on_machine:
            process = in_pods.get(pid)
            if process and process.pod and not _follows_clock(process, init_pid):
                if reason := _reason(cluster_dir, go, pid):
                    found[f"pod/{process.pod.namespace}/{process.pod.name}"][process.name] = reason
            elif not process and pid in go.reasons and _name(pid) not in LEFT_ALONE:
                found[f"machine/{machine}"][_name(pid)] = go.reasons[pid]
    if machines is None:
        spawned = site.spawned()
        go = clocks.ask_tracers(cluster_dir, name="program.*")
        for process in spawned:
            if reason := _reason(cluster_dir, go, process.pid):
                found[process.name][_name(process.pid)] = reason
    return {owner: dict(sorted(reasons.items())) for owner, reasons in sorted(found.items())}


def line(owner: str, reasons: Mapping[str, str]) -> str:
    """Return one owner's programs in words. Those that share a reason are named together."""
    groups = collections.defaultdict(list)
    for name, reason in reasons.items():
        groups[reason].append(name)
    return f"{owner}: " + ", ".join(f"{', '.join(names)} ({reason})" for reason, names in groups.items())


def _reason(cluster_dir: layout.Layout, go: clocks.GoPrograms, pid: int) -> str | None:
    """Return why a user's program keeps the host's time, or None if it has the cluster's."""
    if pid in go.following:
        return None
    if pid in go.reasons:  # Go does not ask the C library for the time, so libfaketime cannot help.
        return go.reasons[pid]
    if faketime.is_loaded(pid):
        return faketime.mistake(cluster_dir, pid)
    if go.silent_tracers:
        return f"kubette's tracer did not respond: {min(go.silent_tracers.values())}"
    return NOT_GO


def _name(pid: int) -> str:
    return read_text(f"/proc/{pid}/comm").strip()


def _follows_clock(process: Process, init_pid: int) -> bool:
    """Return whether a process follows the cluster's clock by itself.

    Our own programs read the clock's directory. They are warm-started from init, so they have its executable.
    """
    try:
        has_clock = os.path.isdir(f"/proc/{process.pid}/root{clock.FOLDER}")
        return has_clock and os.path.samefile(f"/proc/{process.pid}/exe", f"/proc/{init_pid}/exe")
    except OSError:  # It has ended meanwhile.
        return True
