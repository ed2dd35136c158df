"""`kubette list`: the clusters of this user."""

import json
from typing import Any

from kubette.cli import common_flags
from kubette.cluster import causes
from kubette.cluster.operations import report
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_err, print_exact, print_out

_COLUMNS = {
    "NAME": "name",
    "STATUS": "status",
    "CONTROL-PLANES": "controlPlanes",
    "WORKERS": "workers",
    "VERSION": "kubernetesVersion",
    "API": "server",
}


class Options(BaseOptions):
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = "List the clusters."
    return common_flags.flag_set("list", description, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    unreadable = causes.unreadable_clusters(layout.home())
    clusters = [_description(cluster) for cluster in Cluster.open_all()]
    if options.output:
        print_exact(json.dumps(clusters, indent=2))
    elif clusters:
        print_out(table([tuple(_COLUMNS), *map(_row, clusters)]))
        for cluster in clusters:
            if inputs := cluster.get("copiedFrom"):
                print_out(f"{cluster['name']} is a copy of {', '.join(inputs)}")
    elif not unreadable:
        print_out("No clusters found; start one with: kubette up")
    for line in unreadable + report.incomplete_clusters(layout.home()):
        print_err(f"warning: {line}")
    return 0


def _row(description: dict[str, Any]) -> tuple[str, ...]:
    return tuple(str(description[field]) for field in _COLUMNS.values())


def _description(cluster: Cluster) -> dict[str, Any]:
    stored = cluster.cluster_dir.load()
    return {
        "name": stored.name,
        "status": "Running" if cluster.is_running else "Stopped",
        "controlPlanes": len(stored.control_planes),
        "workers": len(stored.workers),
        "kubernetesVersion": stored.kubernetes_version,
        "server": cluster.server,
        **({"copiedFrom": list(stored.copied_from)} if stored.is_copy else {}),
    }
