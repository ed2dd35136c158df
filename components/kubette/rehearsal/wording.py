"""Pure: the words that the text and the page of a report share."""

from kubette.api import caveats
from kubette.apimachinery import timestamps
from kubette.rehearsal.findings import Severity, Verdict
from kubette.rehearsal.report import Dip, Report, Wave

MARKS = {Severity.FAILS: "✗", Severity.UNDECIDED: "?", Severity.NOTE: "·"}
CHANGES = {
    "lost": "Newer than the backup, and lost",
    "reverted": "Changed since, and reverted",
    "returned": "Deleted since, and brought back",
}


def counted(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def headline(report: Report) -> str:
    """Return the verdict as a sentence."""
    severities = [one.severity for one in report.findings]
    problems = counted(severities.count(Severity.FAILS), "problem")
    questions = counted(severities.count(Severity.UNDECIDED), "open question")
    accepted = f" ({len(report.accepted)} accepted)" if report.accepted else ""
    match report.verdict:
        case Verdict.WORKS:
            return f"{report.subject} would work{accepted}."
        case Verdict.UNDECIDED:
            return f"{report.subject} is undecided: {questions}{accepted}."
    also = f" and {questions}" if Severity.UNDECIDED in severities else ""
    return f"{report.subject} would fail: {problems}{also}{accepted}."


def result(wave: Wave) -> str:
    """Say whether a wave ends, and when."""
    duration = timestamps.human_duration(wave.seconds)
    if wave.held:
        return f"hangs on {caveats.abridged(wave.held)}"
    if not wave.etcd:
        return f"ends within {duration}" if wave.seconds else "ends at once"
    if not wave.ends:
        return f"does not recover fully; etcd {wave.etcd}"
    return f"{f'recovers within {duration}' if wave.dips else 'no workload loses a pod'}; etcd {wave.etcd}"


def total(report: Report) -> str:
    """Say how long a night of drains takes, if it ends."""
    if len(report.waves) < 2 or any(wave.etcd or not wave.ends for wave in report.waves):
        return ""
    duration = timestamps.human_duration(sum(wave.seconds for wave in report.waves))
    return f"All waves may take {duration}, besides the work on the nodes."


def lowest(dip: Dip) -> str:
    return f"{dip.lowest} of {dip.before} ready{f' ({dip.cause})' if dip.cause else ''}"
