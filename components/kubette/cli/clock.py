"""`kubette clock [+SPAN] [--speed N]`: show the cluster's time, step it, or let it run faster."""

import json
import re
from collections.abc import Sequence

from kubette.apimachinery import timestamps
from kubette.cli import common_flags
from kubette.cluster.clock import spans
from kubette.cluster.clock.api import Clock
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.stdx.printable import printable
from kubette.stdx.terminal import print_err, print_exact, print_out

USAGE = "kubette clock [+DURATION] [--speed N]"
PROGRAMS_SHOWN = 10


class Options(common_flags.ClusterOptions):
    speed: float = option.number(0.0, "Run the clock this many times faster than real time, from 1 to 1000.")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = (
        "Show the cluster's time, or advance it by +DURATION (90s, 5m, 1h30m, 7d, 1y). The clock never goes back."
    )
    return common_flags.flag_set("clock", description, positional=True, options=Options)


def parse(words: Sequence[str]) -> Options:
    if words and re.match(r"-\d", words[0]):  # This is a negative span, not a flag.
        raise FlagError(f"cannot step the clock by {words[0]}: a cluster's time only goes forward")
    return flags().parse_as(Options, words)


def discards(options: Options) -> bool:
    """The clock never goes back, and what expires meanwhile is gone."""
    return bool(options.args) or "speed" in options.changed


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    steps = [_seconds(word) for word in common_flags.arguments(options, USAGE, 0, 1)]
    cluster = Cluster.open(options.name)
    clock = cluster.clock
    for seconds in steps:
        clock.check_step(seconds)
    if "speed" in options.changed:
        clock.set_speed(options.speed)
    for seconds in steps:
        for machine in clock.step(seconds):
            print_err(
                f"warning: the kubelet of {machine} did not rotate its certificate in time, and the "
                "certificate has expired"
            )
    if steps:
        _warn_of_certificates(cluster.cluster_dir)
    behind = _programs_behind(cluster)
    if options.output:
        names = {owner: list(reasons) for owner, reasons in behind.items()}
        print_exact(json.dumps({**_report(clock), "programsInHostTime": names, "reasonsForHostTime": behind}, indent=2))
    else:
        print_out(_text(clock), *_lines_of(behind))
    return 0


def _programs_behind(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return why each program keeps the host's time, by its owner and its name."""
    clock = cluster.clock
    skewed = [machine for machine in clock.machines if clock.offset(machine)]
    if not clock.offset() and not skewed:
        return {}
    from kubette.tools.chaos import host_time

    return host_time.search(cluster.cluster_dir, None if clock.offset() else skewed)


def _lines_of(behind: dict[str, dict[str, str]]) -> list[str]:
    if not behind:
        return []
    from kubette.tools.chaos import host_time

    lines = [f"  {host_time.line(owner, reasons)}" for owner, reasons in behind.items()]
    if len(lines) > PROGRAMS_SHOWN:
        lines[PROGRAMS_SHOWN:] = [f"  and {len(lines) - PROGRAMS_SHOWN} more, which -o json lists"]
    return ["These programs keep the host's time:", *lines]


def _warn_of_certificates(cluster_dir: layout.Layout) -> None:
    from kubette.cluster.clock import certificates

    if ended := certificates.ended(cluster_dir):
        print_err(
            f"warning: {len(ended)} certificates have expired; renew them as on any cluster, or let the "
            "next kubette up do it"
        )


def _seconds(word: str) -> float:
    try:
        seconds = spans.parse(word)
    except ValueError as error:
        raise FlagError(str(error)) from None
    if word[0] not in "+-":
        raise FlagError(f"a step begins with a plus: +{word}")
    return seconds


def _report(clock: Clock) -> dict[str, object]:
    own = clock.setting()
    of_machines = {name: clock.setting(name) for name in clock.machines}
    machines = [
        {
            "name": name,
            "time": timestamps.format_time(clock.now(name)),
            "skewSeconds": round(setting.skew_s, 3),
            "drift": setting.drift,
        }
        for name, setting in of_machines.items()
    ]
    return {
        "time": timestamps.format_time(clock.now()),
        "offsetSeconds": round(own.lead_s, 3),
        "speed": own.speed,
        "machines": machines,
    }


def _text(clock: Clock) -> str:
    own = clock.setting()
    lines = [
        f"Time:    {timestamps.format_time(clock.now())}",
        f"Offset:  {spans.text(own.lead_s)}",
        f"Speed:   {own.speed:g}",
    ]
    for name in clock.machines:
        setting = clock.setting(name)
        if setting.skew_s or setting.drift:
            skew = spans.text(setting.skew_s) if abs(setting.skew_s) >= 1 else f"{setting.skew_s * 1000:+.0f}ms"
            lines.append(f"Skew:    {name} {skew}" + (f", {setting.drift:+g}s a second" if setting.drift else ""))
    return printable(*lines)
