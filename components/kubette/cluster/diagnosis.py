"""Reads from the machines' files which component has failed first, when a new cluster does not come up.

Components depend on each other in the order they are asked about; the first one that is missing, restarting or silent
is named. A cluster that has worked before stays on instead, and gets the doctor's diagnosis.
"""

import re
from collections.abc import Iterator
from pathlib import Path

from kubette.cluster.access import journal
from kubette.cluster.access.log_tail import tail
from kubette.cluster.errors import PhaseError
from kubette.cluster.provision import hard_way_files
from kubette.machines import client, errors, layout, spec
from kubette.stdx import polling

# A program that was killed may have died with its machine, whose PID 1 ends a moment later.
DEATH_SEEN_S = 1.0
CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")


def first_failure(cluster_dir: layout.Layout, cluster: spec.Cluster) -> tuple[str, list[str]]:
    """Return the first failed component and its last log lines. Both are empty if nothing looks broken."""
    try:
        with client.Control(cluster_dir) as control:
            states = {m["name"]: m for m in control.status()["machines"]}
    except errors.ControlError as error:
        return f"the cluster's supervisor ({error})", tail(cluster_dir.supervisor_log)
    for machine in cluster.machines:
        state = states[machine.name]
        if state["state"] not in ("running", "starting"):
            return f"machine {machine.name} is {state['state']} ({state['reason']})", tail(
                cluster_dir.console_log(machine.name)
            )
    for machine in cluster.machines:
        root = cluster_dir.machine_root(machine.name)
        if cluster.style == "systemd":
            for unit in hard_way_files.units_of(machine):
                lines = journal.tail(root, unit)
                if has_failed(lines):
                    return f"{unit} on {machine.name}", lines
            continue
        if machine.role == "etcd":
            lines = journal.tail(root, "etcd")
            if has_failed(lines):
                return f"etcd.service on {machine.name}", lines
            continue
        logs = {component: path for component, path in restarted(root, states[machine.name]["startedAt"]) if path}
        for component in (*CONTROL_PLANE, *sorted(logs.keys() - set(CONTROL_PLANE))):
            if component in logs:
                return f"{component} on {machine.name}", [content(line) for line in tail(logs[component])]
        if machine.role == "control-plane" and (root / "etc/kubernetes/manifests").is_dir():
            started = {path.parent.name for path in (root / "var/log/pods").glob("*/*/*.log")}
            for component in CONTROL_PLANE:
                if (root / f"etc/kubernetes/manifests/{component}.yaml").exists() and component not in started:
                    return f"kubelet on {machine.name} (it has not started {component})", journal.tail(root, "kubelet")
    return "", []


def explain(cluster_dir: layout.Layout, cluster: spec.Cluster, error: PhaseError) -> PhaseError:
    """Return the error with the first failed component in it, if one is found."""
    if any("[ERROR " in line for line in error.tail):
        return error  # kubeadm's preflight checks: nothing has been started yet that could have failed
    component, lines = first_failure(cluster_dir, cluster)
    if not component and error.killed:
        for _ in polling.Attempts(DEATH_SEEN_S, DEATH_SEEN_S / 10):
            component, lines = first_failure(cluster_dir, cluster)
            if component:
                break
    if not component:
        return error
    return PhaseError(component, f"{error}; the first component that failed is {component}", lines or error.tail)


def has_failed(lines: list[str]) -> bool:
    """Return whether these last lines of a unit's journal have a failure message from init."""
    return any(
        re.search(
            r" systemd\[1\]: \S+: (Failed with result|Scheduled restart job)| systemd\[1\]: Failed to start ", line
        )
        for line in lines
    )


def restarted(root: Path, booted_at: float = 0.0) -> Iterator[tuple[str, Path | None]]:
    """Yield each container that has ended and restarted since the boot, with its last log that is not empty.

    The boot itself restarts every container, so a count of restarts shows no failure.
    """
    for folder in sorted((root / "var/log/pods").glob("*/*")):
        runs = sorted((int(log.stem), log) for log in folder.glob("*.log") if log.stem.isdigit())
        if any(log.stat().st_mtime >= booted_at for _, log in runs[:-1]):
            filled = [log for _, log in runs if log.stat().st_size > 0]
            yield folder.name, filled[-1] if filled else runs[-1][1]


def content(line: str) -> str:
    """Return a line of the CRI log format without its time, stream and tag."""
    match = re.match(r"\S+ (?:stdout|stderr) [FP] (.*)", line)
    return match[1] if match else line
