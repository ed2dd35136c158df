"""kube-proxy: parses the command line and runs."""

import sys
from collections.abc import Sequence

from kubette.component_base import run
from kubette.component_base.installation import copy_marker, replacement
from kubette.kube_proxy import app
from kubette.program_options.kube_proxy import config


def main(argv: Sequence[str] | None = None) -> int:
    copy_marker.exit_if_set("kube-proxy")
    replacement.exec_if_replaced("kube-proxy", argv)
    return run.run(config.flag_set(), argv, app.serve)


if __name__ == "__main__":
    sys.exit(main())
