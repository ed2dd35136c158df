"""Examines a cluster from beginning to end, for every command that shows the doctor's report."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from kubette.machines import layout, spec
from kubette.machines.isolation import processes
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.doctor import (
    changes,
    conditions,
    copies,
    errors,
    finding,
    gather,
    last_healthy,
    logs,
    machine_report,
    plumbing,
    report,
    user_kubeconfig,
)
from kubette.tools.doctor.conditions import host
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Finding
from kubette.tools.doctor.links import GATEWAY


@dataclass(frozen=True, slots=True)
class Examination:
    cluster: str
    facts: Facts
    findings: list[Finding]
    observed: report.Observed
    checked: int  # the number of conditions that were looked for

    @property
    def has_failure(self) -> bool:
        return bool(finding.faults(self.findings))

    def text(self) -> str:
        return report.text(self.cluster, self.findings, self.checked, self.facts.probes, self.observed)

    def document(self) -> dict[str, object]:
        return report.document(self.cluster, self.findings, self.facts.probes, self.observed, self.checked)


def run(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    user_env: Mapping[str, str] | None = None,
    is_asked: bool = False,
) -> Examination:
    """Examine a cluster. `user_env` names a kubeconfig to try too.

    `is_asked` means that the user has asked for the doctor. Only then may the probes reach their programs, and only
    then is a healthy cluster recorded, because their next question is compared with that record.
    """
    began = SYSTEM_CLOCK.monotonic()
    facts = _gather(cluster_dir, cluster, is_asked)
    if user_env is not None and facts.knows("namespaces") and not cluster.by_hand:
        complaint = user_kubeconfig.complaint(dict(user_env), cluster.api_port, facts)
        facts = replace(facts, kubectl_complaint=complaint)
    table = conditions.TABLE if facts.machines else conditions.rules_in("host")
    findings = copies.examine(facts) if facts.copy else finding.examine(facts, table)
    has_failure = bool(finding.faults(findings))
    entries = logs.read(cluster_dir, facts, has_failure, SYSTEM_CLOCK.monotonic() - began)
    present = last_healthy.look(cluster_dir, cluster, facts.objects or {})
    api_error = facts.api_error if facts.is_running and facts.objects is None else ""
    events = errors.of_events(facts, findings) if has_failure else []
    observed = _with_changes(report.Observed(entries, api_error, events=events), cluster_dir, facts, present)
    is_busy = any(each.id == host.BUSY for each in findings)  # That note also hides the timeouts of a firewall.
    if (has_failure or is_busy) and any(facts.powered):
        obstacles = machine_report.obstacles(host_view.running_machines(cluster_dir), facts.machines[0].address)
        observed = replace(observed, obstacles=obstacles)
    is_doubtful = facts.injected_faults or facts.operations or is_busy
    if is_asked and not has_failure and not is_doubtful:
        last_healthy.remember(cluster_dir, cluster, present)
    return Examination(cluster_dir.root.name, facts, findings, observed, len(copies.TABLE if facts.copy else table))


def _gather(cluster_dir: layout.Layout, cluster: spec.Cluster, is_asked: bool) -> Facts:
    """Return the facts with the processes that are stalled. Without the supervisor, the facts have no machines."""
    if not cluster_dir.is_running():
        return gather.gather(cluster_dir, cluster, is_asked=is_asked)
    stopped = dict(plumbing.on_host(cluster_dir))
    silent = {}
    if plumbing.SUPERVISOR in stopped or plumbing.is_supervisor_silent(cluster_dir):
        silent[plumbing.SUPERVISOR] = "a request for its status has timed out"
        return Facts(SYSTEM_CLOCK.host_wall(), stopped=stopped, silent=silent)
    init_pids = host_view.running_machines(cluster_dir)
    before = plumbing.components(init_pids)
    paused = {before[pid]: pid for pid in sorted(processes.stopped_by_signal() & before.keys())}
    stopped |= {plumbing.name(*component): pid for component, pid in paused.items()}
    began = SYSTEM_CLOCK.monotonic()
    frozen = [name for program, name in paused if program == plumbing.INIT]
    facts = gather.gather(cluster_dir, cluster, frozen, is_asked=is_asked)
    changed = before.items() ^ plumbing.components(init_pids).items()
    restarted = tuple(sorted({machine for _, (program, machine) in changed if program == "kube-apiserver"}))
    if facts.objects is None and plumbing.has_waiting_connections(cluster.api_port):
        silent[GATEWAY] = f"it accepts no connections on port {cluster.api_port}"
    # A busy host would slow down all machines alike.
    is_host_excused = facts.threads_per_cpu < host.BUSY_THREADS_PER_CPU or any(each.units for each in facts.powered)
    if is_host_excused and SYSTEM_CLOCK.monotonic() - began >= gather.SCRIPT_TIMEOUT_S:
        inits = [plumbing.name(plumbing.INIT, machine.name) for machine in facts.powered if not machine.units]
        silent |= dict.fromkeys(inits, "systemctl show did not return")
    return replace(facts, stopped=stopped, silent=silent, restarted_servers=restarted)


def _with_changes(
    observed: report.Observed, cluster_dir: layout.Layout, facts: Facts, present: changes.Files
) -> report.Observed:
    records = last_healthy.read(cluster_dir)
    if not records:
        return observed
    age_s = round(SYSTEM_CLOCK.host_wall() - records[0].time, 1)
    recent = changes.between(records[0].files, present)
    earlier = changes.between(records[-1].files, present) if not recent else []
    if rebooted := tuple(machine.name for machine in facts.powered if machine.started_at > records[0].time):
        recent.append(changes.Change(rebooted, "", "rebooted"))
    compared = records[0].files.keys() & present.keys()
    uncompared = [name or "the API's objects" for name in sorted({changes.API, *present} - compared)]
    return replace(observed, healthy_age_s=age_s, changes=recent, earlier_changes=earlier, uncompared=uncompared)
