"""Pure: formats verdicts for people and for programs."""

from collections.abc import Sequence

from kubette.stdx.printable import printable
from kubette.tools.check.history import Fault, History
from kubette.tools.check.verdict import VIOLATIONS_MAX, Verdict, Violation

# exit codes
HOLDS = 0
VIOLATED = 1
UNDECIDED = 2
_WORDS = {HOLDS: "holds", VIOLATED: "violated", UNDECIDED: "undecided"}
_MARKS = {HOLDS: "✓", VIOLATED: "✗", UNDECIDED: "?"}
_FAULTS_SHOWN = 3


def outcome(*verdicts: Verdict) -> int:
    """Return the overall outcome. A promise that could not be checked has not passed."""
    if any(verdict.violations for verdict in verdicts):
        return VIOLATED
    return UNDECIDED if not verdicts or any(verdict.unseen for verdict in verdicts) else HOLDS


def text(history: History, verdicts: Sequence[Verdict]) -> str:
    """Render one line for each promise, and for a violated one the violation with the shortest history."""
    width = max((len(verdict.promise) for verdict in verdicts), default=0)
    lines = []
    for verdict in verdicts:
        lines.append(f" {_MARKS[outcome(verdict)]} {verdict.promise:<{width}}   {verdict.seen}".rstrip())
        lines += [f"     not checked: {why}" for why in verdict.unseen]
    for verdict in verdicts:
        if verdict.violations:
            count = len(verdict.violations)
            violation = min(verdict.violations, key=lambda each: len(each.history))
            among = "" if count == 1 else f" (the shortest of {count}{' or more' * (count == VIOLATIONS_MAX)})"
            lines += [
                "",
                f"Not true: {verdict.promise}.",
                f"  {violation.what}{among}",
                *(f"    {line}" for line in violation.history),
            ]
            if faults := _before(history.faults, violation):
                lines += ["  the last faults before it:", *(f"    {fault.time:9.3f} {fault.what}" for fault in faults)]
    outcomes = [outcome(verdict) for verdict in verdicts]
    counts = [outcomes.count(VIOLATED), outcomes.count(UNDECIDED)]
    summary = {
        HOLDS: f"no violation of {len(verdicts)} promises",
        VIOLATED: f"{counts[0]} of {len(verdicts)} promises violated",
        UNDECIDED: f"no violation seen, but {counts[1]} of {len(verdicts)} promises could not be checked"
        if verdicts
        else "nothing to judge",
    }[outcome(*verdicts)]
    subject = f'Cluster "{history.begin.cluster}"' if history.begin.cluster else "History"
    return printable(*lines, "", f"{subject}, {history.duration_s:.0f} s: {summary}.")


def _before(faults: Sequence[Fault], violation: Violation) -> list[Fault]:
    return [fault for fault in faults if fault.time <= violation.time][-_FAULTS_SHOWN:]


def document(history: History, verdicts: Sequence[Verdict]) -> dict[str, object]:
    return {
        "cluster": history.begin.cluster,
        "seconds": history.duration_s,
        "outcome": _WORDS[outcome(*verdicts)],
        "promises": [_promise(verdict) for verdict in verdicts],
        "faults": [fault._asdict() for fault in history.faults],
    }


def _promise(verdict: Verdict) -> dict[str, object]:
    return {
        "id": verdict.id,
        "promise": verdict.promise,
        "outcome": _WORDS[outcome(verdict)],
        "seen": verdict.seen,
        "notChecked": list(verdict.unseen),
        "violations": [violation._asdict() for violation in verdict.violations],
    }
