"""Sets up a simulation with its witness, and lets it come to rest."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from kubette.api.copies import record
from kubette.apimachinery import k8s
from kubette.importer import original
from kubette.importer.gaps import Gaps
from kubette.importer.survey import Survey
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night import doubts, workloads
from kubette.rehearsal.night.witness import Witness
from kubette.rehearsal.report import Wave
from kubette.rehearsal.simulation.cluster import Simulation


@dataclass(frozen=True, slots=True)
class Played:
    """The result of a wave. `moved` has one pod of each workload that had to leave its node."""

    wave: Wave
    findings: list[Finding]
    moved: dict[str, k8s.Pod]


class Stage:
    """A simulation at rest. `ready` counts each workload's pods, and `scales` says whether nodes come by themselves."""

    def __init__(self, survey: Survey, gaps: Gaps, silence_s: int, tell: Callable[[str], None]) -> None:
        # A copy that lacks budgets would refuse every eviction. Here a finding says that instead.
        known = original.build(survey, [one for one in gaps.resources if one != record.BUDGETS])
        tally = workloads.Tally(survey, known)
        self.survey = survey
        self.gaps = gaps
        self.scales = doubts.has_autoscaler(survey)
        self.simulation = Simulation(survey, gaps, known, silence_s)
        self.client = self.simulation.client
        self.witness = Witness(self.simulation, tally, tell)
        # A snapshot may catch a rollout, or pods that are just starting.
        self.simulation.play(self.witness.wait_until(lambda: False))
        self.ready = {name: tally.count(name) for name in tally.workloads() if workloads.is_serving(name)}

    def bugs(self) -> Iterator[Finding]:
        for bug in self.simulation.bugs:
            text = f"One of kubette's components has failed, so the result may be wrong ({bug})."
            yield Finding(Severity.UNDECIDED, "internal-error", "kubette", text, "Please report this.")

    def by_workload(self, pods: Iterable[k8s.Pod]) -> dict[str, k8s.Pod]:
        return {self.witness.tally.workload_of(pod): pod for pod in pods}
