"""kube-apiserver."""

import gc
import sys
from collections.abc import Sequence

from kubette.component_base import run
from kubette.kube_apiserver import config

# At Python's 700 the collector walks over each request under way several times, for a twentieth of the server's time.
NEW_OBJECTS_BETWEEN_COLLECTIONS = 10_000


def main(argv: Sequence[str] | None = None) -> int:
    from kubette.kube_apiserver.app import serve  # everything heavy is behind this import; --help does not need it

    gc.set_threshold(NEW_OBJECTS_BETWEEN_COLLECTIONS)
    return run.run(config.flag_set(), argv, serve)


if __name__ == "__main__":
    sys.exit(main())
