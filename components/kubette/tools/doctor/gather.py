"""Collects the facts: from the machines' files as the host sees them, from one script on each machine that has power,
from the API server if it responds, and from the probes.

Anything unavailable is left out, and nothing is judged here. There are two rounds, because the lists say what there is
to try. In each round the machines and the API server work at the same time.
"""

import asyncio
import dataclasses
import math
import os
import re
import time
from collections.abc import Collection

from kubette.client import kubeconfig, resources, rest
from kubette.cluster import fault_journal
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report as operations
from kubette.cluster.upstream import etcd_support
from kubette.machines import layout, os_errors, spec
from kubette.machines.disk import clocks
from kubette.machines.disk.outside_view import Disk
from kubette.machines.statuses import MachineStatus
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.doctor import copy_facts, logs, machine_files, machine_report, manifests, pki, settings
from kubette.tools.doctor.facts import BUSY_THREADS_PER_CPU, Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.probes import from_host, from_machines, lists, targets
from kubette.tools.log_check import reader

SCRIPT_TIMEOUT_S = 30.0
# The second round gets what the first has left of the whole time, but enough for a slow computer.
WHOLE_S = 12.5
SECOND_ROUND_S_MIN = 6.0
BUSY_TIMEOUT_S = 12.0  # On a busy computer, a silent API server gets this long before it counts as down.
RECOVERY_S = 90.0  # For this long after a fault, leases, back-offs and the nodes' statuses may still show it.


def gather(cluster_dir: layout.Layout, cluster: spec.Cluster, silent: Collection[str] = (), *, is_asked: bool) -> Facts:
    """Collect all facts about a cluster, and try what a user needs of it. Nothing in the cluster is changed.

    The machines in `silent` are not asked for a report, because their PID 1 would not respond.
    """
    began = SYSTEM_CLOCK.monotonic()
    load_before = _threads_per_cpu()
    status = host_view.status(cluster_dir) if cluster_dir.is_running() else None
    states = {each["name"]: each for each in status["machines"]} if status else {}
    installation = status["installation"] if status else []
    on = {name: each["pid"] for name, each in states.items() if each["state"] == "running"}
    pids = {machine.name: on[machine.name] for machine in cluster.nodes if machine.name in on}
    started = machine_report.start_all(cluster, {name: pid for name, pid in pids.items() if name not in silent})
    try:
        listing = _listing(cluster_dir, cluster, is_asked) if states else lists.Listing(error="the cluster is stopped")
        is_late = Failure.TIMEOUT in (classify(listing.error), *(probe.failure for probe in listing.probes))
        if is_late and max(load_before, _threads_per_cpu()) >= BUSY_THREADS_PER_CPU:
            listing = _listing(cluster_dir, cluster, is_asked, BUSY_TIMEOUT_S)
        # Ages are counted from here, so that slow probes do not make a lease look old.
        now = clocks.now(cluster_dir)
    finally:
        outputs = machine_report.outputs(started, SCRIPT_TIMEOUT_S)
    machines = tuple(_machine(cluster_dir, m, states.get(m.name), outputs.get(m.name, "")) for m in cluster.nodes)
    unusable = os_errors.disk_error(cluster_dir.root)
    facts = Facts(
        now,
        cluster.style,
        listing.version,
        "",
        bool(states),
        machines,
        listing.objects(),
        listing.error,
        (status.get("gateway") if status else None) or {},
        operations=tuple(operations.unfinished(cluster_dir)),
        wants_proxy=cluster.components.proxy_mode != "none",
        wants_cni=cluster.has_default_cni,
        by_hand=cluster.by_hand,
        dns_domain=cluster.dns_domain,
        is_asked=is_asked,
        being_deleted=listing.being_deleted(),
        utc_offset_s=time.localtime(now).tm_gmtoff,
        own_faults=tuple(reader.recent_faults(cluster_dir)),
        disk_fault=f"{cluster_dir.root}: {system_errors.cause(unusable)}" if unusable else "",
        disk_remedy=os_errors.remedy(unusable, cluster_dir.root) if unusable else "",
        moved_installation=next((path for path in installation if not os.path.exists(path)), ""),
        checks_etcd_version=etcd_support.is_checked(cluster),
        name="" if cluster_dir.root.name == spec.DEFAULT_NAME else cluster_dir.root.name,
        copy=copy_facts.read(cluster_dir, cluster),
    )
    named = tuple(dataclasses.replace(each, node=settings.node_name(facts, each)) for each in machines)
    facts = dataclasses.replace(facts, machines=named, endpoint=settings.endpoint(facts))
    published = facts.find(resources.CONFIGMAPS, "kube-system/extension-apiserver-authentication")
    authorities = pki.certificate_keys(settings.field(published, "data", "client-ca-file") or "")
    facts = dataclasses.replace(facts, logs=logs.of_pods(cluster_dir, facts), client_authorities=authorities)
    left_s = max(SECOND_ROUND_S_MIN, began + WHOLE_S - SYSTEM_CLOCK.monotonic())
    probes = tuple(_probes(facts, listing, pids, left_s))
    facts = dataclasses.replace(facts, probes=probes, threads_per_cpu=(load_before + _threads_per_cpu()) / 2)
    return _with_faults(cluster_dir, cluster, facts)


def _with_faults(cluster_dir: layout.Layout, cluster: spec.Cluster, facts: Facts) -> Facts:
    def command(record: fault_journal.Record) -> str:
        """Return the command with the machines' own names. The user may have typed cp1 or w1."""
        return re.sub(r"(?<=[ ,])\w+(?![^ ,])", lambda word: cluster.full_name(word[0]), record["command"])

    in_force = [each for each in fault_journal.in_force(cluster_dir) if each["event"] != fault_journal.LAPSED]
    recent = [each for each in fault_journal.read(cluster_dir) if each["time"] > SYSTEM_CLOCK.host_wall() - RECOVERY_S]
    ended = [each for each in recent if each["event"] in (fault_journal.HEALED, fault_journal.LAPSED)]
    proofs = {command(each): each["proof"] if each["event"] == fault_journal.HIT else "" for each in in_force}
    ended_faults = tuple(map(command, ended)) if facts.is_running else ()
    return dataclasses.replace(facts, injected_faults=proofs, ended_faults=ended_faults)


def _threads_per_cpu() -> float:
    """Return how many threads want each processor at this moment. The load average would lag by a minute."""
    runnable = re.search(r"(\d+)/", host_view.read_text("/proc/loadavg"))
    return int(runnable[1]) / (os.cpu_count() or 1) if runnable else 0.0


def _probes(facts: Facts, listing: lists.Listing, pids: dict[str, int], timeout_s: float) -> list[Probe]:
    plans = {machine.name: targets.plan(facts, machine) for machine in facts.powered}
    # The forks come first, because a child must not inherit a running event loop.
    started = from_machines.start_all(pids, plans)
    try:
        if facts.copy:  # Dry runs are for webhooks, logs come from kubelets, and the leases are the original's.
            probes = [*listing.probes]
        elif listing.config:
            probes = [*listing.probes, *asyncio.run(from_host.run(listing, facts, timeout_s))]
        else:
            why = "the API server does not respond" if facts.is_running else listing.error
            probes = [Probe(need, "", Outcome.UNTRIED, why) for need in Need if need is not Need.CLIENT]
    finally:
        outputs = machine_report.outputs(started, from_machines.TIMEOUT_S)
    for name, output in outputs.items():
        probes += from_machines.read(name, plans[name], output)
    return probes


def _machine(cluster_dir: layout.Layout, machine: spec.Machine, state: MachineStatus | None, output: str) -> Machine:
    """Add what the host knows of a machine to what the machine has told."""
    root = cluster_dir.machine_root(machine.name)
    told = machine_report.read(machine.name, output)
    files = {**machine_files.read(root), **told.files}
    certificates, keys = pki.read({path: file.text for path, file in files.items() if file.text})
    uptime_s = SYSTEM_CLOCK.host_wall() - state["startedAt"] if state else math.inf
    booted = clocks.now(cluster_dir, machine.name) - uptime_s
    static_pods = sorted(path for path in files if path.startswith(MANIFESTS + "/") and "/." not in path)
    return dataclasses.replace(
        told,
        role=machine.role,
        address=machine.address,
        state=state["state"] if state else "off",
        reason=str(state["reason"] or "") if state else "",
        files=files,
        folders=told.folders or machine_files.read_folders(root),
        manifests=tuple(manifests.read(path, files[path].text) for path in static_pods),
        certificates=certificates,
        keys=keys,
        containers=machine_report.of_this_boot(told.containers, booted),
        commands=manifests.commands(Disk(root), told.commands),
        node=machine.node_name,
        api_port=machine.found.api_port,
        is_reset=machine.found.is_reset,
        uptime_s=uptime_s,
        started_at=state["startedAt"] if state else 0.0,
    )


def _listing(
    cluster_dir: layout.Layout, cluster: spec.Cluster, is_asked: bool, timeout_s: float = lists.TIMEOUT_S
) -> lists.Listing:
    try:
        config = kubeconfig.from_file(str(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
        return asyncio.run(lists.run(config, cluster.abilities.runs_pods, timeout_s, is_asked))
    except (*rest.FAILURES, CommandError) as error:
        return lists.Listing(error=str(error))
    except (OSError, ValueError, LookupError, kubeconfig.KubeconfigError) as error:
        return lists.Listing(error=f"cannot use {cluster_dir.kubeconfig.name}: {error}")
