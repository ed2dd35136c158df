"""Plays the loss of some nodes, until the cluster has replaced what it can."""

from collections.abc import Sequence

from kubette.api import hollow_nodes
from kubette.api.drains import Cause
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.program_options.kube_controller_manager import defaults
from kubette.rehearsal.night import outcome, workloads
from kubette.rehearsal.night.control_plane import ControlPlane
from kubette.rehearsal.night.stage import Played, Stage
from kubette.rehearsal.night.workloads import State
from kubette.rehearsal.report import Wave

SILENCE_S = 300
_HEADLESS = Cause("no control plane", "Nothing replaces its pods.", "Spread its pods with topologySpreadConstraints.")


async def play(stage: Stage, plane: ControlPlane, name: str, nodes: Sequence[str]) -> Played:
    witness = stage.witness
    tally = witness.tally
    tally.lose(set(nodes))
    moved = stage.by_workload(pod for one in tally.before for pod in tally.pods(one, State.LOST))
    moved = {workload: pod for workload, pod in moved.items() if workloads.is_serving(workload)}
    failure = plane.failure(nodes)
    seconds = 0.0 if failure else await _recover(stage, nodes)
    short = outcome.shortages(tally, witness.refusals, _HEADLESS if failure else None)
    dips = outcome.dips(tally, short, witness.preempted, is_drain=False)
    findings = [*filter(None, [failure]), *outcome.findings(dips, short, is_drain=False)]
    findings += outcome.of_jobs(witness.failed_jobs)
    wave = Wave(name, list(nodes), not short and not failure, round(seconds), dips, etcd=plane.etcd_after(nodes))
    return Played(wave, [*findings, *stage.bugs()], {} if failure else moved)


async def _recover(stage: Stage, nodes: Sequence[str]) -> float:
    """Silence the nodes, and return how long the cluster takes to come to rest."""
    witness = stage.witness
    silenced = {"metadata": {"annotations": {hollow_nodes.STATE_ANNOTATION: hollow_nodes.UNREACHABLE}}}
    for name in nodes:
        await stage.client.patch(resources.NODES, "", name, silenced)

    def is_silent(name: str) -> bool:
        return (meta.condition(witness.nodes.get(name) or {}, "Ready") or {}).get("status") == "Unknown"

    await witness.wait_until(lambda: all(map(is_silent, nodes)))
    witness.busy_s = 0.0  # The simulation has a longer grace period than the original.
    await witness.wait_until(lambda: False)
    return defaults.node_monitor_grace_period_s(stage.survey.contents.release.minor) + witness.busy_s
