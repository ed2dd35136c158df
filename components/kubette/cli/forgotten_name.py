"""Notices that a command without --name may be meant for another cluster than the default one."""

import os
from collections.abc import Sequence

from kubette.cluster.errors import ClusterError, CommandError
from kubette.machines import layout


def refuse_to_guess(name: str) -> None:
    """Raise CommandError unless this cluster is the only one, or the one that kubectl uses."""
    others = _others(name)
    if not others or not os.path.lexists(layout.of(name).root):
        return
    current = _kubectls_cluster([layout.of(name), *others])
    if current == name:
        return
    if current:
        doubt = f'its default is cluster "{name}", but kubectl uses "{current}"'
        advice = f"add --name {current} or --name {name}"
    else:
        doubt = f"your clusters are {', '.join([name, *(each.root.name for each in others)])}"
        advice = "choose one with --name"
    raise CommandError(f"this command can discard data, and {doubt}; {advice}")


def other_context(name: str) -> str:
    """Return a note if kubectl works on another of the user's clusters than this one."""
    others = _others(name)
    if not others or not layout.of(name).exists():
        return ""
    current = _kubectls_cluster(others)
    if not current:
        return ""
    return f'this command works on cluster "{name}", but kubectl uses "{current}"; for that one, add --name {current}'


def other_clusters(name: str) -> str:
    """Return a note that names the user's clusters, if this one is not among them."""
    names = [each.root.name for each in _others(name)]
    if not names or layout.of(name).exists():
        return ""
    if len(names) == 1:
        return f'your only cluster is "{names[0]}"; to use it, add --name {names[0]}'
    return f"your clusters are {', '.join(names)}; choose one with --name"


def _others(name: str) -> list[layout.Layout]:
    return [each for each in layout.usable() if each != layout.of(name)]


def _kubectls_cluster(among: Sequence[layout.Layout]) -> str:
    """Return the cluster to which kubectl's context leads, or nothing if that is none of these or cannot be told."""
    from kubette.cluster.access import kubeconfig_file

    environ = dict(os.environ)
    try:
        entry = kubeconfig_file.current_cluster(environ)
    except ClusterError:  # A command that needs the damaged file reports it itself.
        return ""
    paths = kubeconfig_file.all_paths(environ)
    for cluster_dir in among:
        try:
            is_named = cluster_dir.load().context == entry
        except (ClusterError, OSError):
            continue
        # The real kind gives its entries the same names as the shim does.
        if is_named and any(kubeconfig_file.has_cluster(path, cluster_dir) for path in paths):
            return cluster_dir.root.name
    return ""
