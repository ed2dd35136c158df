"""`kubette report`: what the pytest fixtures print about a cluster when a test has failed."""

import json
import time

from kubette.cli import common_flags
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.kernel import proc_stat
from kubette.library.cluster import Cluster
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import multiline
from kubette.stdx.terminal import print_exact, print_out
from kubette.testing import spawner_client


class Options(common_flags.ClusterOptions):
    since: float = option.duration(0.0, "Leave out the faults and requests that are older than this, such as 30s.")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = (
        "Print what may explain a failed test: objects, events, faults, the operator's last requests, and the logs of "
        "pods and spawned programs."
    )
    return common_flags.flag_set("report", description, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    if options.since < 0:
        raise FlagError("--since must not be negative")
    since = _command_start() - options.since if options.since else 0.0
    cluster = Cluster.open(options.name)
    if spawner := spawner_client.connect(cluster.cluster_dir):
        sections = spawner.call("Report", since=since)
    else:
        from kubette.testing import report

        sections = report.sections_since(cluster, since, since)
    if options.output:
        print_exact(json.dumps([{"title": title, "text": text} for title, text in sections], indent=2))
        return 0
    for title, text in sections:
        print_out(f"--- {title} ---", multiline(text))  # The text is printable, but JSON has lost its type.
    return 0


def _command_start() -> float:
    """Return when this process began. On a busy computer, its imports take long enough to lose a test's faults."""
    stat = proc_stat.read("self")
    assert stat is not None
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - stat.started / proc_stat.TICKS_PER_S
    return SYSTEM_CLOCK.host_wall() - age_s
