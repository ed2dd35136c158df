"""The rehearsal's process. Its argument is a `Request` in JSON.

It prints a line of JSON for each step of its progress, which is a string, and then one for the report.
"""

import gc
import json
import os
import signal
import sys

from kubette.importer.reading.errors import InputError
from kubette.kernel import syscalls
from kubette.rehearsal import jobs, report
from kubette.rehearsal.request import Request
from kubette.stdx.printable import printable
from kubette.stdx.terminal import print_exact


def _send(message: object) -> None:
    print_exact(json.dumps(message))


def main() -> None:
    request: Request = json.loads(sys.argv[1])
    syscalls.prctl(syscalls.PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != request["caller"]:
        sys.exit(1)
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()  # Parsed objects have no cycles, and the collector would walk them again and again.
    try:
        _send(report.to_json(jobs.run(request, _send)))
    except InputError as error:
        sys.exit(printable(str(error)))
    except MemoryError:
        sys.exit("cannot rehearse this: this computer has too little memory")
    os._exit(0)  # A simulation has thousands of tasks, and nothing that needs to be closed.


if __name__ == "__main__":
    main()
