"""Functions that `kubette.cli.up` used to have. They remain for programs that import them: see moved.txt."""

from kubette.cli.up import Options
from kubette.cluster import config, lifecycle
from kubette.machines import spec


def planned(options: Options) -> spec.Cluster:
    """Return the new cluster that the flags describe."""
    return config.plan(config.ClusterConfig.from_dict(options.settings()))


def adjusted(cluster: spec.Cluster, options: Options) -> spec.Cluster:
    """Return the cluster with the flags applied that can change at each start."""
    settings = options.settings()
    changes = {name: value for name, value in settings.items() if not config.FIELDS[name].metadata["is_fixed"]}
    return lifecycle.resolve(cluster, changes)
