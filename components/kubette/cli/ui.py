"""`kubette ui`: show the cluster in a browser. The page is served on loopback until Ctrl-C."""

from kubette.cli import common_flags
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster


class Options(common_flags.ClusterOptions):
    port: int = option.integer(0, "The port on 127.0.0.1. The default is any free port.")
    open: bool = option.boolean(True, "Open the page in a browser, if there is a desktop.")


def flags() -> FlagSet:
    description = (
        "Show the cluster live in a browser, until Ctrl-C. Anyone who has the printed address is the "
        "cluster's administrator."
    )
    return common_flags.flag_set("ui", description, options=Options)


def run(options: Options) -> int:
    from kubette.tools.ui.machine_sockets import MachineSockets

    if not 0 <= options.port <= 65535:
        raise FlagError(f"--port must be between 0 and 65535, got {options.port}")
    cluster_dir = Cluster.open(options.name).cluster_dir
    cluster = cluster_dir.load()
    with MachineSockets() as sockets:  # This forks, so it must come before any thread, and while the process is small.
        from kubette.tools.ui import app

        return app.run(cluster_dir, cluster, sockets, options.port, options.open)
