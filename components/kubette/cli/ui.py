"""`kubette ui`: the cluster in a browser, served on loopback until Ctrl-C.

The `*_watch` modules fill one `world`, which remembers its past; `server` sends it to the page (`page/`). What the page does is a command of `actions`,
run as it is shown. A `recorder` collects what `journey` tells the way of a request from.
"""

from typing import Any

from kubette.cli import common_flags
from kubette.component_base.flags import FlagError, FlagSet

__path__: list[str] = []  # This was a package, and its modules stay importable: see moved.txt.


def flags() -> FlagSet:
    flag_set = common_flags.flag_set(
        "ui", "Show the cluster live in a browser, until Ctrl-C. Whoever has the address that is printed is its administrator."
    )
    flag_set.int("port", 0, "The port on 127.0.0.1; a free one unless told.")
    flag_set.bool("open", True, "Open the page in the desktop's browser, where there is one.")
    return flag_set


def run(options: Any) -> int:
    from kubette.machines import layout, spec
    from kubette.tools.ui.machine_sockets import MachineSockets

    if not 0 <= options.port <= 65535:
        raise FlagError(f"--port must be between 0 and 65535, got {options.port}")
    spec.check_name(options.name)
    place = layout.of(options.name)
    cluster = place.load()
    with MachineSockets() as sockets:  # it forks: before there are threads, and while this process is small
        from kubette.tools.ui import app

        return app.run(place, cluster, sockets, options.port, options.open)
