"""Lists the machines' processes from the host's /proc. It asks no kubelet or runtime, because it looks for processes
that they have lost.

With any runtime, a container's termination log is mounted from a directory that names the pod and the container.
"""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from kubette.kernel import mount_entries, mount_table, proc_stat
from kubette.machines import layout
from kubette.tools import host_view, pod_mounts
from kubette.tools.check.running import Running

COMPONENTS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "containerd",
)


def running(cluster_dir: layout.Layout, inits: Mapping[str, int]) -> list[Running]:
    """Return what is running on the machines with these PID 1s.

    All results were alive at one moment, so they never include both a process and its successor.
    """
    children: dict[int, list[tuple[int, int]]] = {}
    for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
        if stat := proc_stat.read_living(pid):
            children.setdefault(stat.parent, []).append((pid, stat.started))
    found = [
        each
        for machine, init in inits.items()
        for each in _of_machine(machine, init, children, _pod_names(cluster_dir.machine_root(machine)))
    ]
    return [each for each in found if (stat := proc_stat.read_living(each.pid)) and stat.started == each.started]


def _of_machine(
    machine: str, init: int, children: Mapping[int, list[tuple[int, int]]], pods: Mapping[str, str]
) -> Iterator[Running]:
    trees: set[int] = set()
    waiting = list(children.get(init, ()))
    # Go oldest first, so that a process from `kubectl exec` does not count as a second container.
    while waiting:
        pid, started = oldest = min(waiting, key=lambda each: each[::-1])
        waiting.remove(oldest)
        mounts = mount_table.text_if_alive(f"/proc/{pid}")
        words = host_view.read_text(f"/proc/{pid}/cmdline").rstrip("\0").split("\0")
        uid, container = pod_mounts.uid_and_container(mounts)
        if uid:
            tree = next(mount_entries.parse(mounts)).number  # A mount ID belongs to only one namespace.
            if tree not in trees:
                trees.add(tree)
                yield Running(machine, pid, started, container, pods.get(uid, uid), uid)
        elif os.path.basename(words[0]) in COMPONENTS:
            yield Running(machine, pid, started, " ".join(words))
        else:
            waiting += children.get(pid, ())


def _pod_names(root: Path) -> dict[str, str]:
    folders = (folder.name.split("_") for folder in root.glob("var/log/pods/*_*_*"))
    return {words[2]: f"{words[0]}/{words[1]}" for words in folders}
