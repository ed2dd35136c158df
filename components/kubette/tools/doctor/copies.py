"""Pure: how the doctor judges a copy (`kubette up --from`).

A copy's objects describe the original, and its machine has only a control plane. So no rule may compare the two, and
no probe may go where an object points. The rules are named one by one, so that a new rule is not applied by accident.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from kubette.api import caveats
from kubette.tools.doctor import commands, conditions, finding, reading
from kubette.tools.doctor.conditions import control_plane, failures, nodes
from kubette.tools.doctor.conditions.caveats import recorded
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Condition, Finding, Seen
from kubette.tools.doctor.parts import HOST, OBJECTS

_OF_MACHINE = (
    *conditions.rules_in("host", "machines", "certificates", "etcd"),
    *(control_plane.apiserver_down, failures.client_refused, failures.list_failed),
)
_OF_OBJECTS = (
    *(nodes.not_ready, nodes.cordoned, nodes.pressure, control_plane.webhook_down, control_plane.apiservers_skew),
    *(control_plane.component_skew, control_plane.kubelet_skew, control_plane.proxy_skew),
    *conditions.rules_in("references", "services", "workloads", "budgets", "deletions", "storage", "scheduling"),
    *conditions.rules_in("pods", "programs"),
)
# Advice that needs a container, a node's machine or an image, and what a user can do in its place.
_SUBSTITUTES = {
    r"kubectl logs (\S+) -c \S+( --previous)?": r"kubectl describe pod/\1",
    r"the journal of its node's kubelet .*": "look at its kubelet in the original",
    r"; for an image that you have built, .*": "",
}
_KUBECTL = re.compile(r"(^|[:;] )kubectl ")


@HOST.note(failures.untried.id, failures.untried.title)
def _untried(_: Facts) -> Iterator[Seen]:
    why = "this is a copy, which runs no pods and reaches nothing"
    what = f"{why}, so the checks of Services, DNS, pods' ports and logs, kubelets and webhooks do not apply"
    yield Seen("not tried", what, why, "check those in the original")


@OBJECTS.note("caveat", "a copy has guessed something")
def _guesses(facts: Facts) -> Iterator[Seen]:
    """Give each reason one note, because a large cluster has hundreds of caveats."""
    for reason, alike in sorted(reading.grouped(recorded(facts), lambda caveat: caveat.reason).items()):
        objects = commands.listed(caveat.object for caveat in alike)
        is_uniform = len({caveat.message for caveat in alike}) == 1
        what = f"{reason}: {alike[0].message if is_uniform else f'{len(alike)} caveats'}"
        remedy = f"kubectl get events -A -l {caveats.LABEL} --field-selector reason={reason}"
        yield Seen(objects, what, "the original may behave otherwise", remedy)


TABLE = (*(each for each in conditions.TABLE if each in (*_OF_MACHINE, *_OF_OBJECTS)), _untried, _guesses)


def examine(facts: Facts, rules: Iterable[Condition] = TABLE) -> list[Finding]:
    """Return the findings, with advice that works on a copy and cannot reach another cluster."""
    assert facts.copy is not None
    found = finding.examine(facts, rules)
    return [each if each.cure else replace(each, remedy=_advice(each.remedy, facts.copy.kubectl)) for each in found]


def _advice(remedy: str, kubectl: str) -> str:
    for pattern, substitute in _SUBSTITUTES.items():
        remedy = re.sub(pattern, substitute, remedy)
    if "--kubeconfig=" in remedy:  # It is meant for a file on the machine.
        return remedy
    return _KUBECTL.sub(lambda found: f"{found[1]}{kubectl} ", remedy)
