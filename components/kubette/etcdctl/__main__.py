"""etcdctl's command line. `ETCDCTL_API=2` makes it the client of the v2 API, as the releases up to 3.5 did."""

import os
import sys
from collections.abc import Sequence

from kubette.etcdctl import endings


def main(argv: Sequence[str] | None = None) -> int:
    words = sys.argv[1:] if argv is None else list(argv)
    return endings.run(lambda: _main(words), words)


def _main(words: Sequence[str]) -> int:
    from kubette.etcdctl import own_release

    api = os.environ.get("ETCDCTL_API", "")
    has_one_api = own_release.since("3.6")
    if api == "2" and not (has_one_api and own_release.is_exact()):
        from kubette.etcdctl.v2 import program

        if has_one_api:
            name = f"etcdctl {own_release.number().rpartition('.')[0]}"
            print(own_release.lacking_note(name, "v2 API", "It ignores ETCDCTL_API."), file=sys.stderr)
        return program.main(words)
    if api not in ("", "3") and not has_one_api:
        print("unsupported API version:", api, file=sys.stderr)
        return 1
    from kubette.etcdctl import commands

    return commands.main(words)


if __name__ == "__main__":
    sys.exit(main())
