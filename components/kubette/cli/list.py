"""`kubette list`: the clusters of this user."""

import sys

from kubette.cli import common_flags
from kubette.cluster import causes
from kubette.cluster.operations import report
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.stdx.tables import table


def flags() -> FlagSet:
    description = "List the clusters."
    return common_flags.flag_set("list", description, options=BaseOptions)


def run(options: BaseOptions) -> int:
    unreadable = causes.unreadable_clusters(layout.home())
    rows = [("NAME", "STATUS", "CONTROL-PLANES", "WORKERS", "VERSION", "API")]
    for cluster in Cluster.list():
        state = "Running" if cluster.is_running else "Stopped"
        stored = cluster.cluster_dir.load()
        counts = str(len(stored.control_planes)), str(len(stored.workers))
        rows.append((stored.name, state, *counts, stored.kubernetes_version, cluster.server))
    if len(rows) > 1:
        print(table(rows))
    elif not unreadable:
        print("No clusters found; start one with: kubette up")
    for line in unreadable + report.incomplete_clusters(layout.home()):
        print(f"warning: {line}", file=sys.stderr)
    return 0
