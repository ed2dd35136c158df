"""kube-apiserver."""

import sys
from collections.abc import Sequence

from kubette.component_base import replacement, run
from kubette.kube_apiserver import config


def main(argv: Sequence[str] | None = None) -> int:
    replacement.exec_if_replaced("kube-apiserver", argv)
    from kubette.kube_apiserver.app import serve  # everything heavy is behind this import; --help does not need it

    run.collect_seldom()
    return run.run(config.flag_set(), argv, serve)


if __name__ == "__main__":
    sys.exit(main())
