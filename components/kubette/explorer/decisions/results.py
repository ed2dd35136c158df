"""Pure: what an exploration has found, and its text."""

import collections
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.component_base.cli.flags import format_duration
from kubette.explorer.decisions.findings import FindingIndex, KeptFinding
from kubette.explorer.decisions.recording import Recording, Request
from kubette.explorer.decisions.reference import LEFT_OVER, MISSING, Difference, Reference
from kubette.explorer.decisions.trial import SkippedState, Trial
from kubette.stdx import shell_quoting
from kubette.stdx.printable import paragraphs, prefixed, printable

SIGNATURE = "kubette explore"  # It is near the beginning of every file of a report.
LOGS = "trial-logs"
EVENTS = "events.txt"  # among the logs of a trial
PASSED = "passed"
NOT_STALE = "passed without a stale read"
MISSED = "did not hit"
FOUND = "found"
AGAIN = "found again"
UNCONFIRMED = "did not repeat"
TOO_SLOW = "outlasted the scenario's timeout"
NO_TAKEOVER = "brought no other replica to take over"
NOT_COMPARED = "not compared"
REFUSED = "refused by the operator"
GOOD = (PASSED, NOT_STALE)
VOID = (MISSED, TOO_SLOW, NO_TAKEOVER, NOT_COMPARED)  # Such a trial has tested nothing.
DIFFERENCES_SHOWN = 6
_STORAGE = ("PersistentVolumeClaim ", "PersistentVolume ")
_BOOKKEEPING = (".status.", ".metadata.annotations.")


class FieldVerdict(NamedTuple):
    """Says whether a field of the custom resource was checked, refused, not compared, skipped or not reached.

    Each of the `comparisons` is the replay line of a change whose result was compared with a creation.
    """

    path: str
    verdict: str
    reason: str = ""
    comparisons: tuple[str, ...] = ()


@dataclass
class Result:
    """How one trial has ended. `story` says what was done. Only a finding keeps its `recording`.

    `files` has the text of its logs by their names. A result that `is_earlier` comes from the search that was resumed.
    """

    trial: Trial
    verdict: str
    story: str
    seconds: float
    differences: list[Difference] = field(default_factory=list)
    recording: Recording | None = None
    hit_at: float = 0.0
    files: dict[str, str] = field(default_factory=dict)
    is_earlier: bool = False
    reference: Reference | None = None  # in a report that has several scenarios
    test_file: str = ""
    # A finding without a fault has these for its bug report, in the place of a recording.
    expectation: str = ""
    steps: Sequence[Request] = ()
    requests: Sequence[Request] = ()
    complaints: Sequence[str] = ()
    marks: frozenset[str] = frozenset()  # A symptom with one of these probably has the same cause.
    also_seen: Sequence[str] = ()  # the other scenarios that have shown such a symptom
    stack: Sequence[str] = ()  # the lines that the operator has logged about its crash
    # Those other scenarios whose symptoms are only similar. The finding is not gone until they have passed too.
    variants: Sequence["Result"] = ()
    signatures: frozenset[str] = frozenset()  # of the symptoms of the finding and of its variants

    def accept_patterns(self) -> list[str]:
        """Return the patterns that would silence a finding, if the operator's author may well intend all of it."""
        if not all(map(self._may_be_intended, self.differences)):
            return []
        return list(dict.fromkeys(difference.place for difference in self.differences))

    def _may_be_intended(self, difference: Difference) -> bool:
        if difference.is_final:
            return False
        # Operators keep data on purpose, and a step that was never seen leaves none.
        is_kept = difference.subject.startswith(_STORAGE) or difference.problem == LEFT_OVER
        is_never_made = isinstance(self.trial, SkippedState) and difference.problem == MISSING
        return is_kept or is_never_made or difference.path.startswith(_BOOKKEEPING)


@dataclass
class Report:
    """What a search has found so far. `replay_command` returns the command line that runs one trial again.

    `not_run` has the stories of the remaining trials. `files` has the logs of a run that has ended the search.
    `earlier` has the findings that the report's directory already holds.
    """

    scenario: str
    replay_command: Callable[[Trial], str]
    seed: int = 0
    planned: int = 0
    seconds: float = 0.0
    results: list[Result] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    reference: Reference | None = None
    not_run: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)
    accept_flag: str = "--accept"
    fields: list[FieldVerdict] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)  # They put all results in doubt.
    prerequisites: Sequence[Object] = ()  # They exist before the first step.
    client_flag: str = "--client"
    earlier: FindingIndex = field(default_factory=FindingIndex)
    is_replay: bool = False
    is_resumed: bool = False

    @property
    def findings(self) -> list[Result]:
        return [result for result in self.results if result.verdict == FOUND]

    @property
    def new_findings(self) -> list[Result]:
        """Return the findings without those that a resumed search has taken over."""
        return [finding for finding in self.findings if not finding.is_earlier]

    @property
    def finding_count(self) -> int:
        """Return how many findings make this call fail. A resumed search also has those of its beginning."""
        if not self.is_resumed:
            return len(self.findings)
        return len(self.findings) + sum(each.scenario == self.scenario for each in self.kept())

    def earlier_finding(self, trial: Trial) -> KeptFinding | None:
        return self.earlier.of_scenario(self.scenario).get(str(trial))

    def numbered(self) -> dict[int, Result]:
        """Return the findings in the order of their numbers."""
        found = {}
        last_number = self.earlier.last_number
        for finding in self.findings:
            earlier = self.earlier_finding(finding.trial)
            if earlier and earlier.number not in found:
                found[earlier.number] = finding
            else:
                last_number += 1
                found[last_number] = finding
        return dict(sorted(found.items()))

    def number_of(self, finding: Result) -> int:
        return next(number for number, each in self.numbered().items() if each is finding)

    def gone(self) -> list[KeptFinding]:
        """Return the earlier findings whose trials have all passed in this call, or are now refused openly."""
        earlier = self.earlier.of_scenario(self.scenario).values()
        return [each for each in earlier if self.has_settled(each.trial) and not self.unsettled_variants(each)]

    def has_settled(self, trial: str) -> bool:
        """Return whether this call has run the trial with this line, and found nothing wrong."""
        verdicts = {each.verdict for each in self.results if not each.is_earlier and str(each.trial) == trial}
        return bool(verdicts) and verdicts <= {*GOOD, REFUSED}

    def unsettled_variants(self, finding: KeptFinding) -> list[str]:
        return [trial for trial in finding.variants if not self.has_settled(trial)]

    def kept(self) -> list[KeptFinding]:
        """Return the earlier findings that this call has neither found again nor shown to be gone."""
        settled = {*self.numbered(), *(each.number for each in self.gone())}
        return [each for each in self.earlier.findings if each.number not in settled]

    def still_valid(self, remembered: Sequence[Result]) -> list[Result]:
        """Return the results that a resumed search can take over. A replay may have settled a finding since."""
        is_any_gone = any(each.verdict == FOUND and not self.earlier_finding(each.trial) for each in remembered)
        valid = []
        for result in remembered:
            if self.earlier_finding(result.trial):
                is_valid = result.verdict not in GOOD
            else:
                is_valid = not (is_any_gone and result.verdict in (FOUND, AGAIN))
            if is_valid:
                valid.append(replace(result, is_earlier=True))
        return valid

    def is_replayed(self, finding: Result) -> bool:
        """Return whether a replay has only repeated a finding. Its files then stay as they are."""
        return self.is_replay and self.earlier_finding(finding.trial) is not None

    def logs_of(self, result: Result) -> str:
        """Return the directory for a result's files, below that of the report."""
        if result.verdict == FOUND and not self.is_replayed(result):
            return logs_of_finding(self.number_of(result))
        number = next(number for number, each in enumerate(self.results, 1) if each is result)
        return f"{self.logs_prefix}{number}"

    @property
    def logs_prefix(self) -> str:
        return f"{LOGS}/replay-" if self.is_replay else f"{LOGS}/trial-"

    def summary(self) -> str:
        counts = collections.Counter(result.verdict for result in self.results)
        del counts[FOUND]
        found = self.finding_count
        details = "".join(f"{count} {verdict}, " for verdict, count in sorted(counts.items(), reverse=True))
        if earlier := sum(result.is_earlier for result in self.results):
            details += f"{earlier} of them in an earlier call, "
        return (
            f"{found or 'No'} finding{'' if found == 1 else 's'} in {len(self.results)} of {self.planned} trials "
            f"({details}{format_duration(round(self.seconds))}, seed {self.seed})."
        )

    def explained(self, result: Result) -> str:
        lines = [result.story, *(f"  - {difference}" for difference in result.differences[:DIFFERENCES_SHOWN])]
        if more := len(result.differences[DIFFERENCES_SHOWN:]):
            lines.append(f"  - and {more} more")
        if when := self.when(result):
            lines.append(f"  {when}")
        lines.append(f"  Replay: {self.replay_command(result.trial)}")
        if result.test_file:
            lines.append(f"  Test: {result.test_file}")
        for variant in result.variants:
            lines.append(f"  Test of {variant.trial}: {variant.test_file}")
        if flags := self.accept_flags(result):
            lines.append(f"  If this is intended: {flags}")
        return printable(*lines)

    def when(self, result: Result) -> str:
        """Say at which moment the differences were seen, unless it was at the end."""
        moment = result.differences[0].moment if result.differences else None
        reference = result.reference or self.reference
        if moment is None or reference is None or moment not in reference.runs[0].moments:
            return ""
        before = reference.runs[0].moments[moment]
        return f"That was the state before step {len(before.steps) + 1} ({before.held})."

    def accept_flags(self, result: Result) -> str:
        return " ".join(f"{self.accept_flag}={shell_quoting.quote(pattern)}" for pattern in result.accept_patterns())

    def announcement(self, finding: Result) -> str:
        return prefixed(f"Finding {self.number_of(finding)}: ", self.explained(finding))

    def about_earlier(self) -> list[str]:
        """Return a paragraph for each earlier finding that is not among the results."""
        texts = [f"Finding {each.number} is gone: its trial shows it no more." for each in self.gone()]
        for each in self.earlier.of_scenario(self.scenario).values():
            if self.has_settled(each.trial) and (others := self.unsettled_variants(each)):
                reason = f"another of its trials has not passed: {others[0]}"
                texts.append(f"Finding {each.number} stays, because {reason}")
        if not self.is_replay:
            texts += map(str, self.kept())
        return texts

    def text(self) -> str:
        parts = [*map(self.announcement, self.numbered().values()), *self.about_earlier()]
        warnings = [prefixed("Warning: ", warning) for warning in self.warnings]
        return paragraphs(*parts, *warnings, *self.notes, *self._advice(), self.summary())

    def _advice(self) -> list[str]:
        if not any(result.verdict == TOO_SLOW for result in self.results):
            return []
        return ["A trial that outlasts the scenario proves nothing. Let the scenario wait longer than the patience."]


def logs_of_finding(number: int) -> str:
    return f"{LOGS}/finding-{number}"
