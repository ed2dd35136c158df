"""Pure: says for each field of the CRD how far it was tested, and why no further.

The search only adds records of what it has seen. Each verdict is derived from those here, so none can claim more.
"""

import collections
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from kubette.explorer.decisions.results import FieldVerdict
from kubette.explorer.generated import scenario, values
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.proposals import Omission, Proposal
from kubette.explorer.generated.scenario import Path

CHECKED = "checked"
REFUSED = "refused"
NOT_COMPARED = "not compared"
SKIPPED = "skipped"
NOT_REACHED = "not reached"
LISTED_MAX = 8
ORDER = (CHECKED, NOT_COMPARED, REFUSED, NOT_REACHED, SKIPPED)


class Record(NamedTuple):
    """How one step of a change has ended. If it shows a finding, `finding` is the replay line of that finding."""

    change: Proposal
    judgement: Judgement
    finding: str = ""

    @property
    def is_proof(self) -> bool:
        """Return whether the change's own step was compared with a creation, and gave a clear result.

        Undoing a change can show a bug. But if that works, the change itself may still not work.
        """
        compared = self.judgement.compared
        if compared is None:
            return False
        if self.finding:
            return set(compared.steps) == set(self.change.scenario.steps)
        return self.judgement.has_passed and compared == self.change.scenario

    @property
    def is_open(self) -> bool:
        return self.judgement.outcome is Outcome.SUSPECT and not self.finding


def compute_fields(
    planned: Iterable[Proposal | Omission], records: Iterable[Record], numbers: Mapping[str, int]
) -> list[FieldVerdict]:
    """Return the verdict of each field. `numbers` has the number of each finding, by its replay line."""
    recorded = collections.defaultdict[str, list[Record]](list)
    tried = set()
    for record in records:
        recorded[changed_field(record.change.edit.path)].append(record)
        tried.add(record.change.name)
    omitted = {}
    remaining = collections.Counter[str]()
    for each in planned:
        if isinstance(each, Omission):
            omitted[changed_field(each.path)] = each.reason
        elif each.name not in tried:
            remaining[changed_field(each.edit.path)] += 1

    found = []
    for field in sorted({*recorded, *omitted, *remaining}):
        own = sorted(recorded[field], key=lambda record: (not record.finding, not record.is_proof))
        reasons = [_reason(record, numbers) for record in own]
        if field in omitted:
            reasons.append(omitted[field])
        if remaining[field]:
            reasons.append(f"The search ended before {remaining[field]} of its changes.")
        proofs = dict.fromkeys(str(record.judgement.compared) for record in own if record.is_proof)
        verdict = _verdict(own, has_remaining=field in remaining)
        found.append(FieldVerdict(field, verdict, " ".join(dict.fromkeys(reasons)), tuple(proofs)))
    return found


def _verdict(records: Sequence[Record], has_remaining: bool) -> str:
    if any(each.is_proof and each.finding for each in records):
        return CHECKED
    if any(each.is_open for each in records):  # Another value that has passed must not make the field look right.
        return NOT_COMPARED
    if any(each.is_proof and not each.judgement.is_idle for each in records):
        return CHECKED
    idle = {each.change for each in records if each.is_proof}
    refused = {each.change for each in records if each.judgement.is_refusal}
    made = {each.change for each in records if each.judgement.outcome is not Outcome.SKIPPED}
    if made - refused - idle or any(each.finding for each in records):
        return NOT_COMPARED
    # One value without effect may be the operator's default. It counts only if there is nothing else to try.
    if len(idle) > 1 or (idle and not refused and not has_remaining):
        return CHECKED
    if idle and not refused:
        return NOT_COMPARED
    if refused:
        return REFUSED
    return NOT_REACHED if has_remaining else SKIPPED


def _reason(record: Record, numbers: Mapping[str, int]) -> str:
    judgement = record.judgement
    if record.finding:
        return f"It shows finding {numbers[record.finding]}."
    if judgement.detail or not judgement.has_passed:
        return str(judgement)
    if not record.is_proof:
        return "Undoing a change ends as a creation does." if judgement.compared else "A difference was only noise."
    if record.change.companions:
        return f"A change ends as a creation does, in one step with {scenario.step_text(record.change.companions)}."
    return "A change ends as a creation does."


def changed_field(path: Path) -> str:
    """A new key of a map and a new item of a list are changes of that map or list."""
    if isinstance(path[-1], int) or values.MADE_UP.fullmatch(path[-1]):
        path = path[:-1]
    return values.MADE_UP.sub("*", scenario.path_text(path))


def summary(fields: Sequence[FieldVerdict]) -> Iterator[str]:
    """Yield a line for each verdict."""
    for verdict in ORDER:
        paths = [each.path for each in fields if each.verdict == verdict]
        if verdict == CHECKED:
            yield f"Fields checked: {len(paths)} of {len(fields)}. The report gives the reason for each field."
        elif paths:
            yield f"Fields {verdict}: {some(sorted(paths, key=lambda path: path.count('.')))}."


def some(texts: Sequence[str]) -> str:
    distinct = list(dict.fromkeys(texts))
    more = len(distinct[LISTED_MAX:])
    return "; ".join(distinct[:LISTED_MAX]) + (f"; and {more} more" if more else "")
