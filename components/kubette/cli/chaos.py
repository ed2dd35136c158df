"""`kubette chaos`: faults as commands.

`request` is their grammar and `api` their door for Python; both lead to the `keeper`, which injects each fault from outside the components, proves the
hit, writes the `journal` and heals. The kinds are in `*_faults`; `plan` and `storm` say which come when.
"""

import datetime
import json
import signal
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from kubette.cli import common_flags
from kubette.component_base.flags import FlagError, FlagSet, format_duration

if TYPE_CHECKING:
    from kubette.tools.chaos.api import Chaos

__path__: list[str] = []  # This was a package, and its modules stay importable: see moved.txt.


def flags() -> FlagSet:
    from kubette.tools.chaos import request  # not above: status and down read the journal, and need no grammar

    return request.flags()


def parse(words: Sequence[str]) -> Any:
    from kubette.tools.chaos import request

    return request.parse_options(words)


def run(options: Any) -> int:
    from kubette.cluster import fault_journal
    from kubette.machines import layout, spec
    from kubette.tools.chaos import api, request

    spec.check_name(options.name)
    if options.verb in request.FAULTS:
        request.parse(options.words)  # a mistake in the line needs no cluster to be told
    chaos = api.Chaos(layout.of(options.name))
    chaos.place.load()
    if options.verb == "list":
        common_flags.arguments(options, request.usage("list"), 0, 0)
        _list(fault_journal.read(chaos.place) if options.all else chaos.in_force(), options)
    elif options.verb == "heal":
        if odd := [word for word in options.args if not (word.isascii() and word.isdecimal() and len(word) < 10)]:
            raise FlagError(f'invalid ID "{odd[0]}": kubette chaos list shows the numbers of the faults')
        healed = chaos.heal([int(word) for word in options.args] or None)
        _tell(healed, options)
        if not healed and not options.output:
            print("Nothing to heal.")
    elif options.verb in ("run", "storm"):
        _play(chaos, options)
    else:
        _tell(chaos.records_of(options.words), options)
    return 0


def _play(chaos: "Chaos", options: Any) -> None:
    from kubette.tools.chaos import plan, player, request

    if options.verb == "run":
        (path,) = common_flags.arguments(options, request.usage("run"), 1, 1)
        made = player.read(path, chaos.place.load(), options.seed)
    else:
        common_flags.arguments(options, request.usage("storm"), 0, 0)
        made = player.storm(chaos.place.load(), options.seed, getattr(options, "for"), options.faults, not options.lose_quorum)
    if options.dry_run:
        print(json.dumps(plan.document(made), indent=2) if options.output else plan.text(made))
        return
    if options.verb == "storm" and not options.lose_quorum:
        player.check_whole(chaos)
    if not options.output:
        print(f"{len(made.steps)} faults in {format_duration(made.length_s)}, seed {made.seed}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # what is in force is healed on the way out
    player.play(chaos, made, lambda records: _tell(records, options))
    if not options.output:
        print(f"All {len(made.steps)} faults hit and are healed.")


def _tell(records: Iterable[dict[str, Any]], options: Any) -> None:
    for record in records:
        print(json.dumps(record) if options.output else f"fault {record['id']} {record['event']}: {record['proof']}", flush=True)


def _list(records: Sequence[dict[str, Any]], options: Any) -> None:
    from kubette.stdx.tables import table

    if options.output:
        print(json.dumps(records, indent=2))
    elif not records:
        print("No faults." if options.all else "No faults in force.")
    else:
        rows = [("ID", "TIME", "EVENT", "COMMAND", "PROOF")]
        for record in records:
            time = f"{datetime.datetime.fromtimestamp(record['time']):%H:%M:%S}"
            rows.append((str(record["id"]), time, record["event"], record["command"].removeprefix("kubette chaos "), record["proof"]))
        print(table(rows))
