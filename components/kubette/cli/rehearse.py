"""`kubette rehearse upgrade|drain|outage|restore`: says whether maintenance on another cluster would work."""

import contextlib
import json
import sys
import time

from kubette.cli import common_flags, path_flag
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.library import rehearsing
from kubette.rehearsal import as_text, report, request
from kubette.rehearsal.findings import Verdict
from kubette.stdx.terminal import print_exact, print_out

VERBS = tuple(request.JOBS)
USAGE = f"kubette rehearse {'|'.join(VERBS)} --from FILE [NODE...]"
FAILURE_CODE = 2  # An error decides nothing, and 1 says that the maintenance would fail.
_CODES = {Verdict.WORKS: 0, Verdict.FAILS: 1, Verdict.UNDECIDED: 2}
# A shorter run shows no progress, so that the verdict is its first line.
_QUIET_S = 10.0
_QUIET_ON_TERMINAL_S = 2.0


class Options(BaseOptions):
    from_: list[str] = option.array("A backup, a dump or a node's files, as for `kubette up`. May be repeated.")
    to: str = option.string("", "The release to upgrade to. The default is the next minor release.")
    at_once: int = option.integer(1, "How many nodes a drain takes in each wave.")
    zone: str = option.string("", "The zone that an outage loses. The default is each zone in turn.")
    over: list[str] = option.array("A later backup or dump, which the restore would replace. May be repeated.")
    accept: list[str] = option.array("The name of a finding that must not count for the verdict. May be repeated.")
    output: str = common_flags.output()
    html: str = path_flag.declare("", "Also write the report to this file, as a page that needs nothing else.")


def flags() -> FlagSet:
    description = (
        f"Say whether maintenance on another cluster would work: {USAGE}. "
        "The exit code is 0 if it would, 1 if not, and 2 if that cannot be decided."
    )
    return common_flags.flag_set("rehearse", description, positional=True, options=Options)


def run(options: Options) -> int:
    lifecycle.interrupt_on_signals()
    common_flags.check_output(options.output)
    if not options.args:
        raise FlagError(f"expected '{USAGE}', got 0 arguments")
    job, *nodes = options.args
    with _LateProgress() as progress:
        found = rehearsing.rehearse(
            job,
            options.from_,
            nodes=nodes,
            at_once=options.at_once if "at-once" in options.changed else None,
            zone=options.zone,
            to=options.to,
            over=options.over,
            accept=options.accept,
            progress=progress.advance,
        )
    if options.output == "json":
        print_exact(json.dumps(report.to_json(found), indent=2))
    else:
        print_out(as_text.render(found))
    if options.html:  # This comes last, so that a wrong path does not cost the result of a long run.
        rehearsing.write_page(found, options.html)
    return _CODES[found.verdict]


class _LateProgress(contextlib.ExitStack):
    """A phase that begins to show only when it has lasted a while."""

    def __init__(self) -> None:
        super().__init__()
        self._due = time.monotonic() + (_QUIET_ON_TERMINAL_S if sys.stderr.isatty() else _QUIET_S)
        self._progress: Progress | None = None

    def advance(self, amount: str) -> None:
        if self._progress is None and time.monotonic() > self._due:
            self._progress = Progress()
            self.enter_context(self._progress.phase("Rehearsing"))
        if self._progress:
            self._progress.advance(amount)
