"""What kind's commands do in a trial of `kubette explore`, where every name means the trial's fork of the cluster.

The explorer starts and removes that cluster. So creating and deleting it only changes kubeconfigs. The list of
clusters is kept as the contexts of the run's own kubeconfig, which is new in each run.
"""

from pathlib import Path
from typing import Any

from kubette.cluster.access import admin_kubeconfig, kubeconfig_file
from kubette.machines import confinement, layout


def contexts(fork: layout.Layout) -> list[str]:
    return [each["name"] for each in kubeconfig_file.read(_own_path(fork)).get("contexts") or ()]


def kubeconfig(fork: layout.Layout, context: str) -> dict[str, Any]:
    """Return a kubeconfig with kind's names, whose requests pass the explorer's proxy as the scenario's."""
    return kubeconfig_file.renamed(kubeconfig_file.read(_own_path(fork)), fork.load().context, context)


def export(fork: layout.Layout, context: str, path: Path, config: dict[str, Any]) -> None:
    """Add a context to the run's kubeconfig. If `path` is another file, `config` is added to that."""
    own = _own_path(fork)
    if path != own:
        kubeconfig_file.add(path, config, fork)
    with kubeconfig_file.locked(own):
        kubeconfig_file.write(own, kubeconfig_file.with_alias(kubeconfig_file.read(own), context))


def forget(fork: layout.Layout, context: str, paths: list[Path]) -> None:
    """Remove a context. The run's kubeconfig keeps working, as the script may go on to create the cluster again."""
    own = _own_path(fork)
    for path in set(paths) - {own}:
        kubeconfig_file.remove_cluster(path, fork)
    with kubeconfig_file.locked(own):
        config = kubeconfig_file.without(kubeconfig_file.read(own), context, ["contexts"])
        kubeconfig_file.write(own, config | {"current-context": config.get("current-context") or fork.load().context})


def _own_path(fork: layout.Layout) -> Path:
    return confinement.kubeconfig() or admin_kubeconfig.of_cluster(fork, fork.load())
