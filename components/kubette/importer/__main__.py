"""The importer's process. Its argument is a `protocol.Request`, and it prints a `protocol.Report`, both as JSON."""

import gc
import json
import os
import signal
import sys
from pathlib import Path

from kubette.api import releases
from kubette.api.copies import protocol, record
from kubette.etcd.storage import snapshot_files
from kubette.importer import account, gaps, guesses, original, settings, wholeness
from kubette.importer.reading import database, inputs
from kubette.importer.reading.errors import InputError
from kubette.importer.survey import Survey
from kubette.kernel import syscalls
from kubette.stdx import files, system_errors
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import printable


def run(request: protocol.Request) -> protocol.Report:
    """Read the inputs, and write etcd's data and the record of the original to the machine's disk."""
    asked = releases.parse(request["release"]) if request["release"] else None
    contents = inputs.read(request["inputs"], asked)
    now = SYSTEM_CLOCK.host_wall()
    survey = Survey(contents)
    found = gaps.find(survey)
    known = original.build(survey, found.resources)
    made_up = list(gaps.made_up(survey))
    for obj in made_up:
        contents.add(obj)
    shortcomings = wholeness.shortcomings(survey, found)
    warnings = [f"{one.cause} {one.change}" for one in shortcomings]
    for guess in guesses.found(survey, found, warnings, now):
        contents.add(guesses.event(guess, now))
    root = Path(request["root"])
    record_file = root / record.PATH.lstrip("/")
    record_file.parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(record_file, json.dumps(known), 0o600)
    rules = list(dict.fromkeys(one.rule for one in shortcomings))
    files.write_atomic(root / protocol.SHORTCOMINGS_PATH.lstrip("/"), json.dumps(rules), 0o600)
    snapshot = record_file.with_name("original.db")
    database.write(snapshot, contents)
    report: protocol.Report = {
        "release": str(contents.release),
        "account": account.lines(survey, known, made_up, asked is not None, now),
        "warnings": warnings,
        "flags": settings.flags(survey, found),
        "schedulers": guesses.other_schedulers(survey),
    }
    _restore(snapshot, root / request["dataDir"].lstrip("/"), request["member"], request["peerUrl"])
    return report


def _restore(snapshot: Path, data_dir: Path, member: str, peer_url: str) -> None:
    target = snapshot_files.Target(
        member, data_dir, data_dir / "member/wal", [peer_url], f"{member}={peer_url}", "copy"
    )
    snapshot_files.restore(snapshot, target)
    snapshot.unlink()


def main() -> int:
    request: protocol.Request = json.loads(sys.argv[1])
    # Whatever ends the caller, this must not go on writing into a cluster that the next command removes.
    syscalls.prctl(syscalls.PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != request["caller"]:
        return 1
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()  # Parsed objects have no cycles, and the collector would walk them again and again.
    try:
        report = run(request)
    except (InputError, snapshot_files.SnapshotFileError) as error:
        sys.exit(printable(str(error)))
    except OSError as error:
        sys.exit(printable(f"cannot write the copy: {error.filename or request['root']}: {system_errors.cause(error)}"))
    except MemoryError:
        sys.exit("cannot read the inputs: this computer has too little memory for them")
    json.dump(report, sys.stdout)
    return 0


if __name__ == "__main__":
    sys.exit(main())
