"""`kubelet`: flags and the run loop, nothing else."""

import sys
from collections.abc import Sequence

from kubette.component_base import run, version
from kubette.component_base.installation import copy_marker, replacement
from kubette.program_options.kubelet import options


def main(argv: Sequence[str] | None = None) -> int:
    copy_marker.exit_if_set("kubelet")
    replacement.exec_if_replaced("kubelet", argv)
    from kubette.kubelet import app

    return run.run(options.flag_set(version.major_minor()), argv, app.serve)


if __name__ == "__main__":
    sys.exit(main())
