"""Tells the user which operations are unfinished, and what to type about them."""

import datetime
from pathlib import Path
from typing import TypedDict

from kubette.cluster.operations import journal, lock
from kubette.machines import layout, spec
from kubette.machines.host import ownership
from kubette.stdx import shell_quoting


class Unfinished(TypedDict):
    """An element of `operations` in `kubette status -o json`."""

    kind: str
    interrupted: bool
    message: str
    remedy: str


def unfinished(cluster_dir: layout.Layout) -> list[Unfinished]:
    # The lock is asked first. Otherwise an operation that ends between the two reads would seem interrupted.
    working = {entry.pid for entry in lock.under_way(cluster_dir)}
    found = []
    for entry in journal.read(cluster_dir):
        is_interrupted = entry.pid not in working
        state = "was interrupted" if is_interrupted else f"is under way (pid {entry.pid})"
        message = f"{entry}{_start_time(entry)} {state}{_position(entry)}"
        what_next = remedy(cluster_dir) if is_interrupted else "wait for it"
        found.append(Unfinished(kind=entry.kind, interrupted=is_interrupted, message=message, remedy=what_next))
    return found


def lines(cluster_dir: layout.Layout) -> list[str]:
    return [f"{one['message']}; {one['remedy']}" for one in unfinished(cluster_dir)]


def load(cluster_dir: layout.Layout) -> spec.Cluster:
    """Like `cluster_dir.load`, but the error says so if the cluster is half made or half deleted."""
    if line := _incomplete(cluster_dir):
        raise spec.SpecError(line)
    return cluster_dir.load()


def incomplete_clusters(home: Path) -> list[str]:
    """Return a line for each cluster that is half made or half deleted. They take space, but no list has them."""
    found = [_incomplete(layout.Layout(root)) for root in sorted(home.glob("[!.]*"))]
    return [line for line in found if line]


def _incomplete(cluster_dir: layout.Layout) -> str:
    if not ownership.is_ours(cluster_dir.root) or cluster_dir.exists():
        return ""
    found = lines(cluster_dir)
    return f'cluster "{cluster_dir.root.name}" is incomplete: {found[-1]}' if found else ""


def remedy(cluster_dir: layout.Layout) -> str:
    if not cluster_dir.exists():
        return f"{typed(cluster_dir, 'down --purge')} removes what is left"
    return f"{typed(cluster_dir, 'up')} finishes it or rolls it back, and {typed(cluster_dir, 'abandon')} gives it up"


def typed(cluster_dir: layout.Layout, words: str) -> str:
    """Return a command for this cluster, in quotes. The caller quotes the names and paths in `words`."""
    name = cluster_dir.root.name
    flags = [] if name == spec.DEFAULT_NAME else ["--name", name]
    return f'"{shell_quoting.command(f"kubette {words}", flags=flags)}"'


def _start_time(entry: journal.Entry) -> str:
    if not entry.started:
        return ""
    started = datetime.datetime.fromtimestamp(entry.started, datetime.UTC).astimezone()
    return f" of {started:%Y-%m-%d %H:%M}"


def _position(entry: journal.Entry) -> str:
    if entry.is_undoing:
        return " in its rollback"
    index = len(entry.done)
    return f" at step {index + 1} of {len(entry.steps)} ({entry.steps[index]})" if index < len(entry.steps) else ""
