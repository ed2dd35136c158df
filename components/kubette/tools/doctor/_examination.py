"""Examines a cluster from beginning to end, for every command that shows the doctor's report."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from kubette.machines import layout, spec
from kubette.machines.isolation import processes
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.doctor import (
    _changes,
    _errors,
    _last_healthy,
    _logs,
    _plumbing,
    conditions,
    copies,
    finding,
    gather,
    machine_report,
    report,
    user_kubeconfig,
)
from kubette.tools.doctor._links import GATEWAY
from kubette.tools.doctor.conditions import host
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Finding


@dataclass(frozen=True, slots=True)
class Examination:
    cluster: str
    facts: Facts
    findings: list[Finding]
    observed: report._Observed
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
    remembers: bool = False,
) -> Examination:
    """Examine a cluster. `user_env` names a kubeconfig to try too. With `remembers`, a healthy cluster is recorded."""
    began = SYSTEM_CLOCK.monotonic()
    facts = _gather(cluster_dir, cluster)
    if user_env is not None and facts.knows("namespaces") and not cluster.by_hand:
        complaint = user_kubeconfig.complaint(dict(user_env), cluster.api_port, facts)
        facts = replace(facts, kubectl_complaint=complaint)
    table = conditions.TABLE if facts.machines else conditions.rules_in("host")
    findings = copies.examine(facts) if facts.copy else finding.examine(facts, table)
    has_failure = bool(finding.faults(findings))
    entries = _logs.read(cluster_dir, facts, has_failure, SYSTEM_CLOCK.monotonic() - began)
    present = _last_healthy.look(cluster_dir, cluster, facts.objects or {})
    api_error = facts.api_error if facts.is_running and facts.objects is None else ""
    events = _errors.of_events(facts, findings) if has_failure else []
    observed = _with_changes(report._Observed(entries, api_error, events=events), cluster_dir, facts, present)
    is_busy = any(each.id == host.BUSY for each in findings)  # That note also hides the timeouts of a firewall.
    if (has_failure or is_busy) and any(facts.powered):
        obstacles = machine_report._obstacles(host_view.running_machines(cluster_dir), facts.machines[0].address)
        observed = replace(observed, obstacles=obstacles)
    is_doubtful = facts.injected_faults or facts.operations or is_busy
    if remembers and not has_failure and not is_doubtful:
        _last_healthy.remember(cluster_dir, cluster, present)
    return Examination(cluster_dir.root.name, facts, findings, observed, len(copies.TABLE if facts.copy else table))


def _gather(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Facts:
    """Return the facts with the processes that are stalled. Without the supervisor, the facts have no machines."""
    if not cluster_dir.is_running():
        return gather.gather(cluster_dir, cluster)
    stopped = dict(_plumbing.on_host(cluster_dir))
    silent = {}
    if _plumbing.SUPERVISOR in stopped or _plumbing.is_supervisor_silent(cluster_dir):
        silent[_plumbing.SUPERVISOR] = "a request for its status has timed out"
        return Facts(SYSTEM_CLOCK.host_wall(), stopped=stopped, silent=silent)
    init_pids = host_view.running_machines(cluster_dir)
    before = _plumbing.components(init_pids)
    paused = {before[pid]: pid for pid in sorted(processes._stopped_by_signal() & before.keys())}
    stopped |= {_plumbing.name(*component): pid for component, pid in paused.items()}
    began = SYSTEM_CLOCK.monotonic()
    facts = gather.gather(cluster_dir, cluster, [name for program, name in paused if program == _plumbing.INIT])
    changed = before.items() ^ _plumbing.components(init_pids).items()
    restarted = tuple(sorted({machine for _, (program, machine) in changed if program == "kube-apiserver"}))
    if facts.objects is None and _plumbing.has_waiting_connections(cluster.api_port):
        silent[GATEWAY] = f"it accepts no connections on port {cluster.api_port}"
    # A busy host would slow down all machines alike.
    is_host_excused = facts.threads_per_cpu < host.BUSY_THREADS_PER_CPU or any(each.units for each in facts.powered)
    if is_host_excused and SYSTEM_CLOCK.monotonic() - began >= gather.SCRIPT_TIMEOUT_S:
        inits = [_plumbing.name(_plumbing.INIT, machine.name) for machine in facts.powered if not machine.units]
        silent |= dict.fromkeys(inits, "systemctl show did not return")
    return replace(facts, stopped=stopped, silent=silent, restarted_servers=restarted)


def _with_changes(
    observed: report._Observed, cluster_dir: layout.Layout, facts: Facts, present: _changes.Files
) -> report._Observed:
    records = _last_healthy.read(cluster_dir)
    if not records:
        return observed
    age_s = round(SYSTEM_CLOCK.host_wall() - records[0].time, 1)
    changes = _changes.between(records[0].files, present)
    earlier = _changes.between(records[-1].files, present) if not changes else []
    if rebooted := tuple(machine.name for machine in facts.powered if machine.started_at > records[0].time):
        changes.append(_changes.Change(rebooted, "", "rebooted"))
    compared = records[0].files.keys() & present.keys()
    uncompared = [name or "the API's objects" for name in sorted({_changes.API, *present} - compared)]
    return replace(observed, healthy_age_s=age_s, changes=changes, earlier_changes=earlier, uncompared=uncompared)
