"""`kind get kubeconfig` and `kind export kubeconfig`."""

from typing import Any

import yaml

from kubette.cli.kind import in_trial, names, options
from kubette.cluster.access import admin_kubeconfig, kubeconfig_file
from kubette.stdx.terminal import print_exact


def get(given: options.GetKubeconfig) -> None:
    print_exact(yaml.safe_dump(_kubeconfig(given)))


def export(given: options.ExportKubeconfig) -> None:
    config = _kubeconfig(given)
    if fork := names.trial_fork():
        in_trial.export(fork, config["current-context"], given.kubeconfig_path(), config)
    else:
        kubeconfig_file.add(given.kubeconfig_path(), config)
    options.say(f'Set kubectl context to "{config["current-context"]}"')


def _kubeconfig(given: options.GetKubeconfig) -> dict[str, Any]:
    name = given.cluster_name()
    complaint = (
        f"could not locate any control plane nodes for cluster named '{name}'. "
        "Use the --name option to select a different cluster"
    )
    cluster_dir = names.find(name, complaint)
    cluster = cluster_dir.load()
    if names.trial_fork():
        config = in_trial.kubeconfig(cluster_dir, names.context(name))
    else:
        config = kubeconfig_file.read(admin_kubeconfig.of_cluster(cluster_dir, cluster))
    if given.internal:
        config["clusters"][0]["cluster"]["server"] = f"https://{cluster.endpoint}"
    return config
