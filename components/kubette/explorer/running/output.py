"""The explorer's progress bar and the files of its report."""

import os
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import format_duration
from kubette.explorer.decisions import bug_report, documents, page, results
from kubette.explorer.decisions.results import Report
from kubette.machines.host import ownership
from kubette.stdx import files

BAR_WIDTH = 16
PAGE = "report.html"
FAILED_RUN = f"{results.LOGS}/failed-run"
_DOCUMENTS = {PAGE: page.as_html, "report.json": documents.as_json, "junit.xml": documents.as_junit}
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
        elapsed = format_duration(round(elapsed_s))
        line = f"[{bar}] {done}/{report.planned or '?'}, {len(report.findings)} found, {elapsed}: {activity}"
        self._write(_CLEAR_LINE + line[: shutil.get_terminal_size().columns - 1] if self._is_terminal else f"{line}\n")

    def say(self, text: str) -> None:
        self.close()
        self._write(f"{text}\n")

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
        for name in _DOCUMENTS:
            ownership.check_output(directory / name, _SIGNED)
        for path in _bug_reports(directory):
            ownership.check_output(path, _SIGNED)
        logs = directory / results.LOGS
        if os.path.lexists(logs):
            ownership.claim(logs)
    except OSError as error:
        raise CommandError(f"cannot write the report to {directory}: {error.strerror or error}") from None


def write(report: Report, directory: Path) -> None:
    """Replace an earlier report. A search that has ended before its trials writes only the logs of its failed run."""
    prepare(directory)
    try:
        _write_logs(directory, FAILED_RUN, report.files)
        if not report.planned:
            return
        for earlier in directory.glob(f"{results.LOGS}/trial-[0-9]*"):
            ownership.remove(earlier)
        for result in report.results:
            _write_logs(directory, report.logs_of(result), result.files)
        for earlier in _bug_reports(directory):
            earlier.unlink()
        for number, finding in enumerate(report.findings, 1):
            text = bug_report.as_markdown(report, finding)
            files.write_atomic(directory / f"finding-{number}.md", text.encode(errors="replace"))
        for name, render in _DOCUMENTS.items():
            files.write_atomic(directory / name, render(report).encode(errors="replace"))
    except OSError as error:
        raise CommandError(f"cannot write the report to {directory}: {error.strerror}") from None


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
    lines = [f"Report: {directory / PAGE}"] if report.planned else []
    for number in range(1, len(report.findings) + 1):
        lines.append(f"To paste into a bug report: {directory / f'finding-{number}.md'}")
    if report.files:
        lines.append(f"Output and logs of the failed run: {directory / FAILED_RUN}")
    return lines
