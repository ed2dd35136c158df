"""Pure: checks a suspicion that comes from files against the behaviour of the running cluster.

Files alone often mislead. A guide may be half done, or a user may have set things up in a way that no rule knows. So
a remedy that overwrites or deletes something is given only when something is seen to fail.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.finding import Seen

UNTRUSTED = r"x509|Unauthorized|logged in|provide credentials|tls: |unknown ca|bad certificate"
_QUOTE_MAX = 300


def of_kubeconfig(facts: Facts, machine: Machine, path: str) -> Probe | None:
    """Return the request that was sent with a kubeconfig."""
    requests = (probe for probe in facts.probes if probe.need is Need.CLIENT and probe.machine == machine.name)
    return next((probe for probe in requests if probe.subject == path), None)


def failure(facts: Facts, machine: Machine, pattern: str) -> str | None:
    """Return a present error that matches the pattern, and that may concern this machine."""
    return next((error for error in _errors(facts, machine) if re.search(pattern, error)), None)


def _errors(facts: Facts, machine: Machine) -> Iterator[str]:
    # Every client of the cluster talks to a control plane, so all their errors count for it.
    for probe in facts.probes:
        if probe.outcome is Outcome.FAILED and (machine.is_control_plane or probe.machine == machine.name):
            yield probe.detail
    if machine.is_control_plane:
        yield facts.api_error
    if machine.etcd:
        yield machine.etcd.error
    for component in ("kubelet", *CONTROL_PLANE):
        is_stuck = machine.has_ended(component) or (facts.objects is None and component in ("etcd", "kube-apiserver"))
        for line in reversed(machine.log(component) if is_stuck else reading.recent(facts, machine.log(component))):
            yield reading.last_error([line]) or line


def weighed(seen: Seen, proof: str | None) -> Seen:
    """Return a suspicion as a fault that quotes its proof, or as a note that advises no change."""
    if proof:
        return replace(seen, why=f"{seen.why}; the cluster shows: {proof[:_QUOTE_MAX]}")
    what = f"{seen.what.partition(': ')[0]}: {seen.why}; but no failure was traced to it"
    return replace(seen, what=what, remedy="suspect it if something fails, and otherwise leave it", is_note=True)
