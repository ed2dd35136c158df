"""Reads the end of each container's log from its machine's disk, which costs the cluster no request."""

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.machines import layout
from kubette.tools.doctor import logs, reading
from kubette.tools.doctor.facts import Facts, LogLine, Machine


def read(cluster_dir: layout.Layout, facts: Facts) -> dict[tuple[str, str, int], tuple[LogLine, ...]]:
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
                if lines := logs.of_run(directory / status["name"] / f"{run}.log", name, of_any_boot):
                    found[meta.uid(pod), status["name"], run] = tuple(LogLine(x.text, x.age_s) for x in lines)
    return found
