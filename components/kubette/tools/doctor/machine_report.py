"""Collects a report from all machines at once. A process on each prints sections (`tell`), which are parsed here."""

import functools
import json
import os
import re
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from kubette.cluster import diagnosis
from kubette.cluster.access import on_machines
from kubette.cluster.access.calls import Programs
from kubette.machines import spec
from kubette.stdx import inotify
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import etcd_processes, machine_files, manifests
from kubette.tools.doctor.facts import BALANCERS, CONTROL_PLANE, HOLLOW_NODES, Container, Etcd, File, Machine
from kubette.tools.doctor.probes import etcd, pod_networks

UNITS = ("kubelet", "containerd", "kube-proxy", *CONTROL_PLANE, *BALANCERS)
_UNITS_OF_COPY = (*CONTROL_PLANE, HOLLOW_NODES)
PROPERTIES = (
    "Id,LoadState,ActiveState,SubState,Result,NRestarts,NeedDaemonReload,UnitFileState,ExecMainStatus,FragmentPath,User"
    ",LoadError"
)
JOURNAL_LINES = 200
LOG_LINES = 20
_OBSTACLES_S = 5.0
_MARK = "=====kubette:"
_LAST_WORDS = re.compile(r'\] "command failed"|\] "Error \w+ controllers"|"level":"(fatal|panic)"|--help\' for usage')


def of_this_boot(containers: tuple[Container, ...], booted: float) -> tuple[Container, ...]:
    """Leave out the containers that ended with an earlier boot. They look as if they had crashed."""
    return tuple(each for each in containers if each.state == "CONTAINER_RUNNING" or each.created >= booted)


def tell(cluster: spec.Cluster, name: str, programs: Programs) -> int:
    """Print the machine's report. This runs on the machine itself."""
    _section("inotify")
    print(inotify.refusal() or "")
    _section("units")
    units = UNITS if cluster.abilities.machines_are_nodes else _UNITS_OF_COPY
    programs.call(["systemctl", "show", *(f"{unit}.service" for unit in units), "-p", PROPERTIES])
    for unit in units:
        if not any(os.path.exists(f"{folder}/{unit}.service") for folder in manifests.UNIT_FOLDERS):
            continue
        _section(f"journal {unit}")
        # What an earlier boot has logged says nothing about this one.
        programs.call(["journalctl", "-b", "-u", unit, f"-n{JOURNAL_LINES}", "--no-pager", "-o", "cat"], silent=True)
    _section("kubelet")
    # Its unit takes flags from several files, which the host may not see.
    print(*next(iter(etcd_processes.of_program("kubelet").values()), ()), sep="\n")
    _section("containers")
    # The user's /etc/crictl.yaml may be wrong, so it counts only if the usual socket is not there.
    config = ["--config=/dev/null"] if os.path.exists("/run/containerd/containerd.sock") else []
    programs.call(["crictl", *config, "--timeout=3s", "ps", "-a", "-o", "json"], silent=True)
    for folder in Path("/var/log/pods").glob("kube-system_*/*"):
        _section(f"log {folder}")
        for log in sorted(folder.glob("*.log"), key=lambda path: (len(path.name), path.name))[-2:]:
            print(*log.read_text(errors="replace").splitlines()[-LOG_LINES:], sep="\n")
    _section("warnings")  # Warnings from etcd's client must not be taken for the last container's log.
    if answer := etcd.ask(cluster.style, any(member.name == name for member in cluster.etcd_members)):
        _section("etcd")
        print(json.dumps(asdict(answer)))
    # The files come last, because output beyond a limit is cut off.
    for title, files in (("folders", machine_files.read_folders(Path("/"))), ("files", machine_files.read_own())):
        _section(title)
        print(json.dumps({path: asdict(file) for path, file in files.items()}))
    return 0


def _section(name: str) -> None:
    print(f"{_MARK}{name}", flush=True)  # Programs may bypass the buffer of sys.stdout.


def start_all(cluster: spec.Cluster, pids: Mapping[str, int]) -> dict[str, on_machines.Started]:
    return {
        name: on_machines.start(pid, functools.partial(tell, cluster, name, Programs())) for name, pid in pids.items()
    }


def outputs(started: Mapping[str, on_machines.Started], timeout_s: float) -> dict[str, str]:
    """Wait for processes on several machines. The timeout is for all of them together."""
    deadline = SYSTEM_CLOCK.monotonic() + timeout_s
    return {name: on_machines.finish(one, deadline - SYSTEM_CLOCK.monotonic()).output for name, one in started.items()}


def obstacles(pids: Mapping[str, int], address: str) -> dict[str, str]:
    """Return each machine's settings that can stop packets. They live in its kernel, so no file shows their change."""

    def tell_obstacles() -> int:
        print(" and ".join(pod_networks.obstacles(address)), end="", flush=True)
        return 0

    told = outputs({name: on_machines.start(pid, tell_obstacles) for name, pid in pids.items()}, _OBSTACLES_S)
    return {name: text for name, text in told.items() if text}


def read(machine: str, output: str) -> Machine:
    """Parse the sections that `tell` has printed."""
    sections: dict[str, list[str]] = {}
    current: list[str] = []
    for line in output.splitlines():
        if line.startswith(_MARK):
            current = sections.setdefault(line.removeprefix(_MARK), [])
        else:
            current.append(line)
    units = []
    for block in "\n".join(sections.get("units", [])).split("\n\n"):
        units.append(dict(pair.partition("=")[::2] for pair in block.splitlines()))
    journals = [name for name in sections if name.startswith("journal ")]
    files = {}
    for kind in ("files", "folders"):
        files[kind] = {path: File(**fields) for path, fields in (_json(sections.get(kind, [])[:1]) or {}).items()}
    return Machine(
        machine,
        units={unit["Id"].removesuffix(".service"): unit for unit in units if unit.get("Id")},
        journals={name.removeprefix("journal "): tuple(sections[name]) for name in journals},
        containers=_containers(sections),
        commands={"kubelet": tuple(sections["kubelet"])} if any(sections.get("kubelet", ())) else {},
        etcd=_etcd(sections.get("etcd", [])),
        inotify_error="".join(sections.get("inotify", ())),
        files=files["files"],
        folders=files["folders"],
        knows_containers=_json(sections.get("containers", [])) is not None,
    )


def _json(lines: list[str]) -> Any:
    try:
        return json.loads("\n".join(lines))
    except ValueError:
        return None


def _containers(sections: Mapping[str, list[str]]) -> tuple[Container, ...]:
    """Return each container's newest attempt with the last two logs, because a new attempt has written nothing.

    The newest container comes first, because the runtime still lists those of a replaced pod for a while.
    """
    listed = (_json(sections.get("containers", [])) or {}).get("containers") or []
    newest: dict[tuple[str, str, str], Container] = {}
    for each in sorted(listed, key=lambda each: -int(each["createdAt"])):
        name = each["metadata"]["name"]
        namespace, pod, uid = (each["labels"][f"io.kubernetes.pod.{key}"] for key in ("namespace", "name", "uid"))
        lines = tuple(map(diagnosis.content, sections.get(f"log /var/log/pods/{namespace}_{pod}_{uid}/{name}", [])))
        attempt = int(each["metadata"].get("attempt", 0))
        stand_in = get_in(each, "annotations", "kubette.dev/stand-in", default="")
        # In a crash loop, the next attempt runs for a moment before it has written anything.
        is_looping = attempt and lines and _LAST_WORDS.search(lines[-1])
        state = "CONTAINER_EXITED" if is_looping else each["state"]
        container = Container(name, pod, namespace, state, attempt, lines, stand_in, int(each["createdAt"]) / 1e9)
        newest.setdefault((namespace, pod, name), container)  # An edited static pod has a new UID, but the same name.
    return tuple(newest.values())


def _etcd(lines: list[str]) -> Etcd | None:
    fields = _json(lines[:1]) or {}
    lists = {name: tuple(value) for name, value in fields.items() if isinstance(value, list)}
    return Etcd(**fields | lists) if fields else None
