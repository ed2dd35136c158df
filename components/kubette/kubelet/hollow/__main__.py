"""`hollow-nodes`: flags and the run loop, nothing else."""

import contextlib
import os
import sys
from collections.abc import Sequence

from kubette.component_base import run
from kubette.component_base.cli import option


def main(argv: Sequence[str] | None = None) -> int:
    from kubette.kubelet.hollow import app

    flags = option.flag_set(
        app.Options,
        "hollow-nodes",
        "Simulates many nodes in one process. Their pods are reported as running, but have no containers.",
    )
    run.collect_seldom()
    # Real nodes run on other computers. So a response that wakes this process must not take the CPU from the API server
    # that is sending it.
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    return run.run(flags, argv, app.serve)


if __name__ == "__main__":
    sys.exit(main())
