"""Reads logs from the machines' disks, which costs the cluster no request, and works while the API is down."""

import contextlib
import json
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.cluster import diagnosis
from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.stdx.printable import multiline
from kubette.tools.doctor import errors, log_causes, pod_states, reading
from kubette.tools.doctor.errors import Entry, Line
from kubette.tools.doctor.facts import CONTROL_PLANE, Container, Facts, LogLine, Machine

_RECENT_S = 600.0  # A container in a crash loop waits up to five minutes for its next start.
_RECOVERED_S = 120.0  # One that has run for this long since is well again.
_TAIL_BYTES = 256 << 10
_POD_TAIL_BYTES = 16 << 10  # A stack trace often follows the line that has the cause.
_LAST_WORDS_S = 2.0
_PRIORITY_WARNING = 4
_UNIT_EXIT = re.compile(r"Main process exited, (code=\w+, status=(?!15/TERM|143\b)[1-9].*)")
_KILLED = re.compile("exit code 137|status=9/KILL")  # Such a program has had no time for last words.
_PLANNED_CODES = (0, 143)  # A program ends with one of these when it is asked to.


def read(cluster_dir: layout.Layout, facts: Facts, has_failure: bool, probed_age_s: float) -> list[Entry]:
    """Return the entries, the oldest first. Pods other than add-ons count only if something fails."""
    lines: list[Line] = []
    exits: list[Line] = []
    workload_lines: list[Line] = []
    workload_exits: list[Line] = []
    pods = {meta.key(pod): pod for pod in facts.all(resources.PODS)}
    started_age_s = _RECENT_S
    for machine in facts.powered:
        root = cluster_dir.machine_root(machine.name)
        now = clocks.now(cluster_dir, machine.name)
        journal = _journal(root, machine)
        lines += journal
        exits += _unit_exits(journal)
        started_age_s = min(started_age_s, machine.uptime_s)
        for container in machine.containers:
            pod = pods.get(f"{container.namespace}/{container.pod}", {})
            if container.namespace == "kube-system":
                runs = _runs(root, machine, container)
                lines += runs[1]  # The errors of an earlier run have ended with it.
                exits += _container_exits(machine, pod, container, runs, now)
                started_age_s = min(started_age_s, now - container.created)
            elif has_failure or pod_states.is_addon(pod):
                runs = _runs(root, machine, container)
                workload_lines += runs[1]
                workload_exits += _container_exits(machine, pod, container, runs, now)
    repeated = errors.repeating(line for line in lines if line.age_s < _RECENT_S)
    repeated += [replace(entry, is_workload=True) for entry in errors.repeating(workload_lines)]
    repeated = [entry for entry in repeated if not errors.is_disproved(entry, facts, probed_age_s)]
    if not has_failure:
        repeated = [entry for entry in repeated if errors.persists(entry, started_age_s, probed_age_s)]
    entries = [*errors.exits(exits), *errors.exits(workload_exits, is_workload=True)]
    last_words = "\n".join(entry.text for entry in entries)
    entries += [error for error in repeated if error.text not in last_words]
    return sorted(entries, key=lambda entry: -entry.first_age_s)


def of_pods(cluster_dir: layout.Layout, facts: Facts) -> dict[tuple[str, str, int], tuple[LogLine, ...]]:
    """Return the logs of each container's last two runs, in the form of `Facts.logs`."""
    found = {}
    for pod in facts.all(resources.PODS):
        machine = facts.machine_of(pod["spec"].get("nodeName", ""))
        if machine is None:
            continue
        of_any_boot = Machine(machine.name)  # A Job may have failed before the last reboot.
        name = f"{meta.namespace(pod)}_{meta.name(pod)}_{meta.uid(pod)}"
        directory = cluster_dir.machine_root(machine.name) / "var/log/pods" / name
        for status in reading.container_statuses(pod):
            newest = status.get("restartCount", 0)
            for run in (newest - 1, newest):
                if lines := _of_run(directory / status["name"] / f"{run}.log", name, of_any_boot):
                    found[meta.uid(pod), status["name"], run] = tuple(LogLine(x.text, x.age_s) for x in lines)
    return found


def _tail(path: Path, machine: Machine, size: int = _TAIL_BYTES) -> tuple[list[str], float]:
    """Return a log's last lines and the age of the newest. A log of an earlier boot says nothing about this one."""
    try:
        # A link on a machine must not lead to a file of the host.
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            status = os.fstat(file.fileno())
            is_cut = file.seek(max(0, status.st_size - size)) > 0
            texts = file.read(size).decode(errors="replace").split("\n")[is_cut:-1]
    except OSError:
        return [], 0.0
    silent_s = max(0.0, SYSTEM_CLOCK.host_wall() - status.st_mtime)
    return texts if silent_s < machine.uptime_s else [], silent_s


def _aged(lines: Sequence[Line], silent_s: float) -> list[Line]:
    """Turn the times in `age_s` into ages. The machine's clock may differ from ours, so they count from the last."""
    aged: list[Line] = []
    for line in lines:
        if line.text.startswith("\t") and aged and "=<" in aged[-1].text:  # klog indents the lines of a long value.
            aged[-1] = aged[-1]._replace(text=aged[-1].text + line.text)
        elif line.age_s < lines[-1].age_s + 1:  # Otherwise the clock has been set back since.
            aged.append(line._replace(age_s=silent_s + lines[-1].age_s - line.age_s))
    # A program's colours and tabs would show as escapes where its line is quoted.
    return [line._replace(text=multiline(line.text).replace("\t", " ")) for line in aged]


def _journal(root: Path, machine: Machine) -> list[Line]:
    texts, silent_s = _tail(root / "var/log/journal/system.jsonl", machine)
    boots: dict[str, list[Line]] = {"": []}
    for text in texts:
        with contextlib.suppress(ValueError, TypeError, AttributeError):  # A power cut has torn the line.
            time_us, boot, _, unit, identifier, _, priority, message, *_ = json.loads(text)
            is_error = priority <= _PRIORITY_WARNING and not unit.endswith(".scope")  # A scope is a container.
            line = Line(unit.removesuffix(".service") or identifier, machine.name, time_us / 1e6, message, is_error)
            boots.setdefault(boot, []).append(line)
    return _aged([*boots.values()][-1], silent_s)


def _unit_exits(journal: Sequence[Line]) -> Iterator[Line]:
    runs: dict[str, list[Line]] = {}
    exits: dict[str, list[Line]] = {}
    for line in journal:
        unit = f"{line.source}.service"
        is_automatic = unit in runs and "Scheduled restart job" in runs[unit][-1].text
        if line.text.startswith((f"Stopped {unit}", f"Stopping {unit}")) and not is_automatic:
            exits.pop(unit, None)  # Someone has dealt with it, as kubeadm does with a kubelet that has no settings yet.
        elif line.text.startswith(f"{unit}: ") and (ended := _UNIT_EXIT.search(line.text)):
            own = [each for each in runs.pop(unit, []) if each.is_error or unit not in each.text]
            exits.setdefault(unit, []).append(line._replace(text=_ending(ended[1], own)))
        else:
            runs.setdefault(unit, []).append(line)
    for lines in exits.values():
        yield from (line for line in lines if line.age_s < _RECENT_S)


def _runs(root: Path, machine: Machine, container: Container) -> list[list[Line]]:
    """Return the logs of a container's previous run and of its present one."""
    pattern = f"var/log/pods/{container.namespace}_{container.pod}_*/{container.name}/{container.attempt}.log"
    try:
        present = max(root.glob(pattern), key=os.path.getmtime)  # An edited static pod has several directories.
    except (OSError, ValueError):
        return [[], []]
    source = container.name if container.namespace == "kube-system" else f"pod {container.namespace}/{container.pod}"
    size = _TAIL_BYTES if container.namespace == "kube-system" else _POD_TAIL_BYTES
    return [_of_run(path, source, machine, size) for path in (present.with_stem(str(container.attempt - 1)), present)]


def _of_run(path: Path, source: str, machine: Machine, size: int = _POD_TAIL_BYTES) -> list[Line]:
    """Return the end of a container's log file."""
    texts, silent_s = _tail(path, machine, size)
    lines = [Line(source, machine.name, reading.moment(t.partition(" ")[0]), diagnosis.content(t)) for t in texts]
    return _aged(lines, silent_s)


def _container_exits(
    machine: Machine, pod: k8s.Pod, container: Container, runs: Sequence[Sequence[Line]], now: float
) -> Iterator[Line]:
    ends: list[k8s.ContainerStateTerminated] = []
    for status in reading.container_statuses(pod):
        if status["name"] == container.name:
            ends += filter(None, (get_in(status, state, "terminated") for state in ("state", "lastState")))
    is_crash = container.name in CONTROL_PLANE or (ends and ends[0].get("exitCode"))  # Others may just be done.
    is_down = container.state == "CONTAINER_EXITED" and is_crash and runs[1]
    run = runs[1] if is_down else runs[0]
    if not run:
        return
    # The pod's status may still describe an earlier exit.
    fitting = [end for end in ends if now - reading.moment(end.get("finishedAt")) < run[-1].age_s + _LAST_WORDS_S]
    how = f"exit code {fitting[-1].get('exitCode')}, {fitting[-1].get('reason')}" if fitting else ""
    age_s = run[-1].age_s if is_down else now - container.created
    is_planned = fitting[-1].get("exitCode") in _PLANNED_CODES if fitting else not any(map(errors.is_error, run[-3:]))
    has_failed_probe = any(f"Container {container.name} failed" in line for line in machine.log("kubelet"))
    if (is_down and age_s < _RECENT_S) or ((has_failed_probe or not is_planned) and age_s < _RECOVERED_S):
        yield run[-1]._replace(age_s=age_s, text=_ending(how, run))


def _ending(how: str, run: Sequence[Line]) -> str:
    """Describe an exit with the program's last words. Its very last line is often only a part of its shutdown."""
    last = [line for line in run if line.age_s <= run[-1].age_s + _LAST_WORDS_S]
    telling = [line for line in last if errors.is_error(line)]
    if not telling and not _KILLED.search(how):
        telling = [line for line in last if not errors.HARMLESS.search(line.text)]
    words = errors.message(log_causes.most_telling([line.text for line in telling]))
    return "exited" + (f" ({how})" if how else "") + (errors.LAST_WORDS + words if words else "")
