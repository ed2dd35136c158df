"""`kubette explore -- COMMAND...` repeats a script with faults, in a temporary fork of the cluster."""

import dataclasses
import functools
import os
import sys
from collections.abc import Callable
from pathlib import Path

from kubette.cli import common_flags, path_flag
from kubette.cli.spawn import WebhookOptions
from kubette.cluster import lifecycle
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.explorer.decisions import options as shared
from kubette.explorer.decisions import settings
from kubette.explorer.decisions.results import Report
from kubette.explorer.decisions.trial import Trial
from kubette.explorer.generated import preparation, scenario
from kubette.explorer.generated.exploration import Exploration, Task
from kubette.explorer.running import forks, output, script
from kubette.explorer.running.spawning import Webhooks
from kubette.library.cluster import Cluster
from kubette.machines.spec import DEFAULT_NAME
from kubette.stdx import shell_quoting
from kubette.stdx.terminal import print_err, print_out

USAGE = "kubette explore [FLAGS] -- COMMAND..."

_Explore = Callable[[forks.Source, Report, output.ProgressBar], None]


class Options(WebhookOptions):
    spawn: list[str] = option.array(
        "Run this command line on the host in every run. Use it for your operator. The last one gets the --webhooks."
    )
    sample: str = path_flag.declare("", "Run no COMMAND, and make scenarios from the custom resource in this file.")
    report_dir: str = path_flag.declare(shared.REPORT_DIR, "The directory for report.html, report.json and junit.xml.")


def flags() -> FlagSet:
    description = f"Find an operator's bugs by repeating a script with faults, in a fork of the cluster: {USAGE}"
    made = common_flags.flag_set("explore", description, positional=True, options=Options)
    for name, text in shared.HELP.items():
        if name in shared.REPEATABLE:
            made.array(name, text)
        elif name in shared.SWITCHES:
            made.bool(name, False, text)
        else:
            made.string(name, "", text)
    return made


def run(options: Options) -> int:
    given = shared.given(lambda name: getattr(options, name))
    explore = _of_sample(options, given) if options.sample else _of_command(options, given)
    source = _source(options)
    directory = Path(options.report_dir)
    output.prepare(directory)
    lifecycle.interrupt_on_signals()
    title = os.path.normpath(options.sample) if options.sample else shell_quoting.join(options.args)
    report = Report(
        title,
        functools.partial(_replay_command, options, given),
        earlier=output.read_findings(directory, title),
        is_replay="replay" in given,
        is_resumed="resume" in given,
    )
    bar = output.ProgressBar(functools.partial(print, end="", file=sys.stderr, flush=True), sys.stderr.isatty())
    bar.show(report, 0, "forking the cluster")
    try:
        explore(source, report, bar)
    except forks.EnvtestError as error:
        bar.say(f"note: {error}")
        report.files = {}
        if error.source.suite and (ignored := error.source.suite.ignored_flags):
            report.notes.append(f"These flags of the suite's API server are ignored: {', '.join(ignored)}.")
            bar.say(report.notes[-1])
        explore(error.source, report, bar)
    finally:
        _publish(report, directory)
    return 1 if report.finding_count else 0


def _publish(report: Report, directory: Path) -> None:
    try:
        output.write(report, directory)  # This comes first, because it settles the numbers of the findings.
    finally:
        if report.planned:
            print_out(report.text())
    for line in output.places(report, directory):
        print_out(line)


def _source(options: Options) -> forks.Source:
    """Return the cluster to fork, or a new one. A user whose script creates its own cluster may have none."""
    if "name" in options.changed or os.path.lexists(lifecycle.locate(options.name).root):
        return Cluster.open(options.name)
    print_err(f'note: there is no cluster "{options.name}", so a new one with one node is used')
    return forks.NewCluster()


def _of_command(options: Options, given: dict[str, object]) -> _Explore:
    command = common_flags.arguments(options, USAGE, 1, sys.maxsize)
    try:
        wanted = _settings(options, given)
    except ValueError as error:
        raise FlagError(str(error)) from None
    webhooks = _webhooks(options)
    return lambda source, report, bar: script.explore(source, command, options.spawn, wanted, report, bar, webhooks)


def _of_sample(options: Options, given: dict[str, object]) -> _Explore:
    if options.args:
        raise FlagError(f'--sample makes its own scenarios, so it takes no command such as "{options.args[0]}"')
    if "replay" in given and (others := sorted(given.keys() & {"faults", "resume"})):
        raise FlagError(f"replay and {others[0]} exclude each other")
    try:
        replay = [scenario.parse(line) for line in getattr(options, "replay", None) or ()]
        wanted = _settings(options, {name: value for name, value in given.items() if name != "replay"})
    except ValueError as error:
        raise FlagError(str(error)) from None
    sample = preparation.read(options.sample)
    webhooks = _webhooks(options)

    def explore(source: forks.Source, report: Report, bar: output.ProgressBar) -> None:
        task = Task(
            source, sample, options.spawn, Path(options.report_dir), replay, "faults" in given, webhooks, options.sample
        )
        Exploration(task, wanted, report, bar).explore()

    return explore


def _settings(options: Options, given: dict[str, object]) -> settings.Settings:
    if options.cluster_network and not options.spawn:
        raise FlagError("--cluster-network has no meaning without --spawn")
    return dataclasses.replace(settings.read(given), cluster_network=options.cluster_network)


def _webhooks(options: Options) -> Webhooks:
    if options.webhooks and not options.spawn:
        raise FlagError("--webhooks has no meaning without --spawn")
    return Webhooks(options.webhook_paths(), options.webhook_port)


def _replay_command(options: Options, given: dict[str, object], trial: Trial) -> str:
    words = [] if options.name == DEFAULT_NAME else ["--name", options.name]
    words += ["--sample", options.sample] if options.sample else []
    for line in options.spawn:
        words += ["--spawn", line]
    for path in options.webhooks:
        words += ["--webhooks", path]
    words += ["--webhook-port", str(options.webhook_port)] if "webhook-port" in options.changed else []
    words += ["--cluster-network"] if options.cluster_network else []
    words += ["--report-dir", options.report_dir] if "report-dir" in options.changed else []
    command = ["--", shell_quoting.join(options.args)] if options.args else []
    return " ".join(
        [shell_quoting.join(["kubette", "explore", *words]), shared.replaying("--", given, str(trial)), *command]
    )
