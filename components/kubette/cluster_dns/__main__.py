"""coredns: parses the command line and runs."""

import sys
from collections.abc import Sequence

from kubette.cluster_dns import app
from kubette.component_base import run
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet


def flag_set() -> FlagSet:
    return option.flag_set(app.CommandLine, "coredns", "CoreDNS serves the names of the cluster.", single_dash=True)


def main(argv: Sequence[str] | None = None) -> int:
    return run.run(flag_set(), argv, app.serve, version_line=app.version_line())


if __name__ == "__main__":
    sys.exit(main())
