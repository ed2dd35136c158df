"""Examines a cluster from beginning to end, for every command that shows the doctor's report."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from kubette.machines import layout, spec
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.doctor import changes, conditions, copies, errors, finding, last_healthy, logs, plumbing, report
from kubette.tools.doctor.conditions import host
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Finding
from kubette.tools.doctor.machine_report import obstacles
from kubette.tools.doctor.user_kubeconfig import complaint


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
        return report.text(self.cluster, self.findings, self.checked, self.observed)

    def document(self) -> dict[str, object]:
        return report.document(self.cluster, self.findings, self.checked, self.observed)


def run(
    cluster_dir: layout.Layout, cluster: spec.Cluster, user_env: Mapping[str, str] | None = None, is_asked: bool = False
) -> Examination:
    """Examine a cluster. `user_env` names a kubeconfig to try too.

    `is_asked` means that the user has asked for the doctor. Only then may the probes reach their programs, and only
    then is a healthy cluster recorded, because their next question is compared with that record.
    """
    began = SYSTEM_CLOCK.monotonic()
    facts = plumbing.facts_of(cluster_dir, cluster, is_asked)
    if user_env is not None and facts.knows("namespaces") and not cluster.by_hand:
        facts = replace(facts, kubectl_complaint=complaint(dict(user_env), cluster.api_port, facts))
    table = conditions.TABLE if facts.machines else conditions.rules_in("host")
    findings = copies.examine(facts) if facts.copy else finding.examine(facts, table)
    has_failure = bool(finding.faults(findings))
    entries = logs.read(cluster_dir, facts, has_failure, SYSTEM_CLOCK.monotonic() - began)
    present = last_healthy.look(cluster_dir, cluster, facts.objects or {})
    api_error = facts.api_error if facts.is_running and facts.objects is None else ""
    events = errors.of_events(facts, findings) if has_failure else []
    observed = report.Observed(entries, facts.probes, api_error, events=events)
    observed = _with_changes(observed, cluster_dir, facts, present)
    is_busy = any(each.id == host.BUSY for each in findings)  # That note also hides the timeouts of a firewall.
    if (has_failure or is_busy) and any(facts.powered):
        found = obstacles(host_view.running_machines(cluster_dir), facts.machines[0].address)
        observed = replace(observed, obstacles=found)
    is_doubtful = facts.injected_faults or facts.operations or is_busy
    if is_asked and not has_failure and not is_doubtful:
        last_healthy.remember(cluster_dir, cluster, present)
    return Examination(cluster_dir.root.name, facts, findings, observed, len(copies.TABLE if facts.copy else table))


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
