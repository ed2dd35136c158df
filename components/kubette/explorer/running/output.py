"""The explorer's progress bar and the files of its report."""

import json
import os
import re
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import format_duration
from kubette.explorer.decisions import bug_report, concealment, documents, findings, page, results
from kubette.explorer.decisions.findings import FindingIndex, KeptFinding
from kubette.explorer.decisions.results import Report
from kubette.explorer.running import known_secrets
from kubette.machines.host import ownership
from kubette.stdx import files, input_files
from kubette.stdx.printable import printable
from kubette.tools.log_export import secret_values

BAR_WIDTH = 16
PAGE = "report.html"
FAILED_RUN = f"{results.LOGS}/failed-run"
_DOCUMENTS = {PAGE: page.as_html, "report.json": documents.as_json, "junit.xml": documents.as_junit}
_INDEX = "findings.json"
_OF_REPLAY = "replay-"  # A replay puts this before the names of its documents, so that a search's report stays.
_SIGNED = b'(?s).{0,80}[">]' + results.SIGNATURE.encode()
_CLEAR_LINE = "\r\x1b[K"


class ProgressBar:
    """A terminal has one line that is redrawn. Any other output gets a line for each run."""

    def __init__(self, write: Callable[[str], object], is_terminal: bool) -> None:
        self._write = write
        self._is_terminal = is_terminal
        self._said_once: set[str] = set()

    def show(self, report: Report, elapsed_s: float, activity: str) -> None:
        done = len(report.results)
        bar = ("#" * (BAR_WIDTH * done // (report.planned or 1))).ljust(BAR_WIDTH, "-")
        activity = known_secrets.mask().hide(activity)
        elapsed = format_duration(round(elapsed_s))
        line = f"[{bar}] {done}/{report.planned or '?'}, {len(report.findings)} found, {elapsed}: {printable(activity)}"
        self._write(_CLEAR_LINE + line[: shutil.get_terminal_size().columns - 1] if self._is_terminal else f"{line}\n")

    def say(self, text: str) -> None:
        self.close()
        text = known_secrets.mask().hide(text)
        self._write(f"{printable(text)}\n")

    def say_once(self, text: str) -> None:
        if text not in self._said_once:
            self._said_once.add(text)
            self.say(text)

    def close(self) -> None:
        if self._is_terminal:
            self._write(_CLEAR_LINE)


def prepare(directory: Path) -> None:
    """Make the report's directory, and refuse to overwrite a file that is not an earlier report."""
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for name in (_INDEX, *_DOCUMENTS, *(_OF_REPLAY + each for each in _DOCUMENTS)):
            ownership.check_output(directory / name, _SIGNED)
        for path in _bug_reports(directory):
            ownership.check_output(path, _SIGNED)
        logs = directory / results.LOGS
        if os.path.lexists(logs):
            ownership.claim(logs)
    except OSError as error:
        raise CommandError(f"cannot write the report to {directory}: {error.strerror or error}") from None


def read_findings(directory: Path, scenario: str = "") -> FindingIndex:
    """Return the findings of earlier calls. A user drops one by deleting its bug report. Raises CommandError.

    `scenario` is that of this call. Its findings are recognised although a secret in its command line was hidden.
    """
    path = directory / _INDEX
    if not path.exists():
        path = directory / "report.json"
    try:
        content = input_files.read(path) if path.is_file() else b""
        index = findings.parse(content) if content else FindingIndex()
    except OSError as error:
        raise CommandError(f"cannot read {path}: {error.strerror}") from None
    except ValueError as error:
        raise CommandError(f"cannot read the earlier findings in {path}: {error}; move the file away") from None
    numbers = [int(each.stem.removeprefix("finding-")) for each in _bug_reports(directory)]
    present = [_recognised(each, scenario) for each in index.findings if each.number in numbers]
    return FindingIndex(present, max([index.last_number, *numbers]))


def _recognised(finding: KeptFinding, scenario: str) -> KeptFinding:
    pattern = ".+".join(map(re.escape, finding.scenario.split(secret_values.MARK)))
    return finding._replace(scenario=scenario) if re.fullmatch(pattern, scenario, re.DOTALL) else finding


def write(report: Report, directory: Path) -> None:
    """Write a report. A search that has ended before its trials writes only the logs of its failed run.

    This takes the secrets out of `report` itself, because the caller goes on to print it.
    """
    _conceal(report)
    prepare(directory)
    try:
        _write_logs(directory, FAILED_RUN, report.files)
        if not report.planned:
            return
        # The user may have replayed something during the search, and an earlier release has hidden less.
        report.earlier = concealment.concealed(read_findings(directory), known_secrets.mask())
        _write_findings(report, directory)
        for outdated in directory.glob(f"{report.logs_prefix}[0-9]*"):
            ownership.remove(outdated)
        for result in report.results:
            _write_logs(directory, report.logs_of(result), result.files)
        prefix = _prefix(report, directory)
        for name, render in _DOCUMENTS.items():
            _write_text(directory / f"{prefix}{name}", render(report))
    except OSError as error:
        raise CommandError(f"cannot write the report to {directory}: {error.strerror}") from None


def _conceal(report: Report) -> None:
    mask = known_secrets.mask()
    replay_command = report.replay_command
    vars(report).update(vars(concealment.concealed(report, mask)))
    report.replay_command = lambda trial: mask.hide(replay_command(trial))


def _write_findings(report: Report, directory: Path) -> None:
    listed = {each.number: each for each in report.earlier.findings}
    if not report.is_replay:
        listed |= {each.number: _with_own_logs(each, directory) for each in report.kept()}
    for number, finding in report.numbered().items():
        if not report.is_replayed(finding):
            _write_text(directory / findings.file_name(number), bug_report.as_markdown(report, finding))
            listed[number] = _as_kept(report, finding)
    for gone in report.gone():
        (directory / findings.file_name(gone.number)).unlink(missing_ok=True)
        ownership.remove(directory / results.logs_of_finding(gone.number))
        del listed[gone.number]
    if last_number := max([report.earlier.last_number, *listed]):
        _write_text(directory / _INDEX, FindingIndex(list(listed.values()), last_number).as_json(results.SIGNATURE))


def _as_kept(report: Report, finding: results.Result) -> KeptFinding:
    # A shorter search may not have reached the variants that an earlier one has seen.
    earlier = report.earlier_finding(finding.trial)
    variants = dict(earlier.variants) if earlier else {}
    variants |= {str(each.trial): list(map(str, each.differences)) for each in finding.variants}
    return KeptFinding(
        number=report.number_of(finding),
        scenario=report.scenario,
        trial=str(finding.trial),
        story=finding.story,
        differences=list(map(str, finding.differences)),
        replay=report.replay_command(finding.trial),
        logs=report.logs_of(finding),
        marks=sorted(finding.marks),
        variants=variants,
    )


def _with_own_logs(finding: KeptFinding, directory: Path) -> KeptFinding:
    """Save the logs that an earlier release has stored among those of the other trials, which a search replaces."""
    own = results.logs_of_finding(finding.number)
    if re.fullmatch(rf"{results.LOGS}/trial-\d+", finding.logs) and (directory / finding.logs).is_dir():
        (directory / finding.logs).rename(directory / own)
    return finding._replace(logs=own)


def _prefix(report: Report, directory: Path) -> str:
    """Return what comes before the names of a report's documents."""
    path = directory / "report.json"
    if not report.is_replay or not path.is_file():
        return ""
    try:
        is_of_replay = json.loads(input_files.read(path)).get("is_replay")
    except ValueError:  # Whatever the file holds, a replay need not replace it.
        return _OF_REPLAY
    return "" if is_of_replay else _OF_REPLAY


def _write_text(path: Path, text: str) -> None:
    files.write_atomic(path, text.encode(errors="replace"))


def _bug_reports(directory: Path) -> list[Path]:
    return [path for path in directory.glob("finding-*.md") if path.stem.removeprefix("finding-").isdecimal()]


def _write_logs(directory: Path, name: str, texts: Mapping[str, str]) -> None:
    ownership.remove(directory / name)
    if texts:
        ownership.claim(directory / results.LOGS)
        (directory / name).mkdir()
    for file, text in texts.items():
        (directory / name / file).write_text(text, encoding="utf-8", errors="replace")


def places(report: Report, directory: Path) -> list[str]:
    """Return the lines that tell a user where `write` has put things."""
    lines = [f"Report: {directory / (_prefix(report, directory) + PAGE)}"] if report.planned else []
    for number in report.numbered():
        lines.append(f"To paste into a bug report: {directory / findings.file_name(number)}")
    if report.files:
        lines.append(f"Output and logs of the failed run: {directory / FAILED_RUN}")
    return lines
