"""`kubette chaos`: inject, list and heal faults. Their grammar is in `tools/chaos/request.py`."""

import datetime
import json
import signal
from collections.abc import Iterable, Sequence

from kubette.cluster import fault_journal
from kubette.cluster.fault_journal import Record
from kubette.component_base.cli.flags import FlagError, FlagSet, format_duration
from kubette.library.cluster import Cluster
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_exact, print_out
from kubette.tools.chaos import request
from kubette.tools.chaos.api import Chaos
from kubette.tools.chaos.request import Options


def flags() -> FlagSet:
    return request.flags()


def parse(words: Sequence[str]) -> Options:
    return request.parse_options(words)


def discards(options: Options) -> bool:
    """A disk fault can damage a file for good, and a storm or a file may have one."""
    return options.verb in ("disk", "storm", "run") and not options.dry_run


def run(options: Options) -> int:
    if options.verb in request.FAULTS:
        request.parse(options.words)  # A mistake in the command line is reported even without a cluster.
    chaos = Cluster.open(options.name).chaos
    if options.verb == "list":
        options.arguments(request.usage("list"), 0, 0)
        _list(fault_journal.read(chaos.cluster_dir) if options.all else chaos.in_force(), options)
    elif options.verb == "heal":
        healed = chaos.heal(_ids(options.args) or None)
        _tell(healed, options)
        if not healed and not options.output:
            print_out("Nothing to heal.")
    elif options.verb == "wait":
        (number,) = _ids(options.arguments(request.usage("wait"), 1, 1))
        _tell([chaos.wait(number, options.timeout)], options)
    elif options.verb in ("run", "storm"):
        _play(chaos, options)
    else:
        _tell(chaos.records_of(options.words), options)
    return 0


def _ids(words: Sequence[str]) -> list[int]:
    if odd := [word for word in words if not (word.isascii() and word.isdecimal() and len(word) < 10)]:
        raise FlagError(f'invalid ID "{odd[0]}": kubette chaos list shows the numbers of the faults')
    return [int(word) for word in words]


def _play(chaos: Chaos, options: Options) -> None:
    from kubette.tools.chaos import plan, player

    if options.verb == "run":
        (path,) = options.arguments(request.usage("run"), 1, 1)
        made = player.read(path, chaos.cluster_dir.load(), options.seed)
    else:
        options.arguments(request.usage("storm"), 0, 0)
        made = player.storm(
            chaos.cluster_dir.load(), options.seed, options.for_s, options.faults, not options.lose_quorum
        )
    if options.dry_run:
        if options.output:
            print_exact(json.dumps(plan.document(made), indent=2))
        else:
            print_out(plan.text(made))
        return
    if options.verb == "storm" and not options.lose_quorum:
        player.check_whole(chaos)
    if not options.output:
        print_out(f"{len(made.steps)} faults in {format_duration(made.length_s)}, seed {made.seed}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Active faults are healed on the way out.
    player.play(chaos, made, lambda records: _tell(records, options))
    if not options.output:
        print_out(f"All {len(made.steps)} faults hit and are healed.")


def _tell(records: Iterable[Record], options: Options) -> None:
    for record in records:
        if options.output:
            print_exact(json.dumps(record))
        else:
            print_out(fault_journal.summary(record))


def _list(records: Sequence[Record], options: Options) -> None:
    if options.output:
        print_exact(json.dumps(records, indent=2))
    elif not records:
        print_out("No faults." if options.all else "No faults in force.")
    else:
        rows = [("ID", "TIME", "EVENT", "COMMAND", "PROOF")]
        for record in records:
            time = f"{datetime.datetime.fromtimestamp(record['time']):%H:%M:%S}"
            rows.append(
                (
                    str(record["id"]),
                    time,
                    record["event"],
                    record["command"].removeprefix("kubette chaos "),
                    record["proof"],
                )
            )
        print_out(table(rows))
